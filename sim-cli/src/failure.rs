//! A failed seed: when and where it went wrong, the messages and faults behind that, and how to look at it.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serf_sim::chronicle::Chain;
use serf_sim::scenario::model::{Fault, Model};
use serf_sim::scenario::{Report, Trial, Wrong};
use serf_sim_report::table::heading;

/// How many of the latest faults are named.
const FAULTS: usize = 5;

/// A seed that failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failed {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) wrong: Wrong,
    trace: String,
    /// The command that reproduces it.
    repeat: String,
    /// The faults that touched the chain of messages or, without one, the latest that had begun.
    #[serde(default)]
    faults: Vec<String>,
    /// Whether `faults` are those of a chain of messages.
    #[serde(default)]
    explained: bool,
    /// That chain. A sweep keeps it only for its first failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) messages: Vec<String>,
}

impl Failed {
    /// Explains a run, if it failed. `arguments` select its scenario.
    pub(crate) fn of(trial: &Trial, report: &Report, arguments: &str) -> Option<Self> {
        let wrong = report.failure.clone()?;
        Some(Self {
            seed: report.seed,
            faults: faults_before(wrong.at, &trial.model(), report),
            explained: false,
            messages: Vec::new(),
            wrong,
            trace: report.trace.clone(),
            repeat: repeat(arguments, report.seed),
        })
    }

    /// Adds the chain of messages, if there is one, and keeps only the faults that touched it.
    pub(crate) fn with_chain(
        mut self,
        trial: &Trial,
        report: &Report,
        chain: Option<&Chain>,
    ) -> Self {
        if let Some(chain) = chain {
            let model = trial.model();
            let faults = chain.faults.iter().take(FAULTS);
            self.faults = faults
                .map(|&nth| describe(&model.faults[nth], &model, report))
                .collect();
            self.messages = chain.lines();
            self.explained = true;
        }
        self
    }

    /// Reports one of many seeds on standard error.
    pub(crate) fn announce(&self) {
        errln!("seed {} {self}", self.seed);
    }

    /// Like [`announce`](Self::announce), in one line, if the details follow later.
    pub(crate) fn mention(&self) {
        let expected = heading(&self.wrong.expected);
        errln!("seed {}: {expected}; repeat it: {}", self.seed, self.repeat);
    }
}

/// The first line is the violation, and begins with its time.
impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { wrong, repeat, .. } = self;
        let expected = heading(&wrong.expected);
        writeln!(f, "at {:.3} s: {expected}: {}", wrong.at, wrong.found)?;
        for line in &self.messages {
            writeln!(f, "  {line}")?;
        }
        match (self.explained, self.faults.is_empty()) {
            (true, true) => writeln!(f, "  no fault that the scenario lists touched its messages")?,
            (true, false) => writeln!(f, "  its messages were hindered")?,
            (false, false) => writeln!(f, "  the cause is not traced; the failure came")?,
            (false, true) => {}
        }
        for fault in &self.faults {
            writeln!(f, "    after the fault {fault}")?;
        }
        writeln!(f, "  repeat it: {repeat}")?;
        writeln!(f, "  see it:    {repeat} --report seed-{}.html", self.seed)?;
        write!(f, "  trace:     {}", self.trace)
    }
}

/// Returns the command that reproduces a seed.
pub(crate) fn repeat(arguments: &str, seed: u64) -> String {
    format!("serf-sim run{arguments} --seed {seed}")
}

/// Describes the latest faults that began by `at`. Times count from the start of the run, as in traces.
fn faults_before(at: f64, model: &Model, report: &Report) -> Vec<String> {
    // Faults begin only when all nodes have joined.
    if report.joined_after.is_none() && !model.cluster.cold && report.nodes > 1 {
        return Vec::new();
    }
    let has_begun = |fault: &&Fault| report.began_at + fault.at.0.as_secs_f64() <= at;
    let mut begun = Vec::from_iter(model.faults.iter().filter(has_begun));
    begun.sort_by_key(|fault| fault.at);
    let latest = begun.iter().skip(begun.len().saturating_sub(FAULTS));
    latest.map(|fault| describe(fault, model, report)).collect()
}

fn describe(fault: &Fault, model: &Model, report: &Report) -> String {
    let time = |since: std::time::Duration| report.began_at + since.as_secs_f64();
    let keys = serde_json::to_value(fault).unwrap_or_default();
    let kind = fault.kind();
    let end = fault.end(report.nodes).filter(|end| *end > fault.at.0);
    let until = end.map_or(String::new(), |end| format!(" until {:.3} s", time(end)));
    let from = time(fault.at.0);
    let mut text = format!("at {from:.3} s{until}: {kind} = {}", inline(&keys[kind]));
    if fault.recur.is_some() {
        text += &format!(", recur = {}", inline(&keys["recur"]));
    }
    if let Some(targets) = model.targets(fault) {
        text += &format!(", that is {targets}");
    }
    text
}

/// Formats a value as it would stand in a scenario file.
fn inline(value: &Value) -> String {
    let Value::Object(table) = value else {
        return value.to_string();
    };
    let set = table.iter().filter(|(_, value)| !value.is_null());
    let pairs = Vec::from_iter(set.map(|(key, value)| format!("{key} = {}", inline(value))));
    format!("{{ {} }}", pairs.join(", "))
}
