//! A failed seed: when and where it went wrong, the messages and faults behind that, and how to look at it.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serf_sim::chronicle::Chain;
use serf_sim::scenario::model::{Fault, Model, failure_kind};
use serf_sim::scenario::{Report, Trial, Wrong};
use serf_sim_report::table::heading;

use crate::output::rounded;

/// How many faults are named.
const FAULTS: usize = 5;

/// A seed that failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failed {
    pub(crate) seed: u64,
    #[serde(flatten)]
    pub(crate) wrong: Wrong,
    trace: String,
    /// The command that reproduces it.
    pub(crate) repeat: String,
    /// The faults that touched the chain of messages or, without one, those that it needs or else the suspects.
    #[serde(default)]
    faults: Vec<String>,
    /// Whether `faults` are those of a chain of messages.
    #[serde(default)]
    explained: bool,
    /// The number of faults that it needs, if further runs have found them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    needs: Option<usize>,
    /// The chain. A sweep keeps it only for its first failure.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) messages: Vec<String>,
}

impl Failed {
    /// Explains a run, if it failed. `arguments` select its scenario.
    pub(crate) fn of(trial: &Trial, report: &Report, arguments: &str) -> Option<Self> {
        let wrong = report.failure.clone()?;
        let model = trial.model();
        Some(Self {
            seed: report.seed,
            faults: described(&model.suspects(report), &model, report),
            needs: None,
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
            self.faults = described(&chain.faults, &trial.model(), report);
            self.messages = chain.lines();
            self.explained = true;
        }
        self
    }

    /// Keeps only the faults that the failure [needs](Model::causes).
    pub(crate) fn with_causes(mut self, trial: &Trial, report: &Report, causes: &[usize]) -> Self {
        self.faults = described(causes, &trial.model(), report);
        self.needs = Some(causes.len());
        self
    }

    /// Returns a name for a file about it, which another run with the same seed does not get.
    pub(crate) fn file_name(&self) -> String {
        let hash = self.trace.chars().filter(char::is_ascii_hexdigit).take(8);
        format!("seed-{}-{}.toml", self.seed, String::from_iter(hash))
    }

    /// Returns what failures with one cause share: the requirement, the way in which it was violated, and the kinds
    /// of the faults that were traced. Times and nodes differ from seed to seed.
    pub(crate) fn kind(&self) -> String {
        let report = Report {
            failure: Some(self.wrong.clone()),
            ..Report::default()
        };
        let traced = self.faults.iter().filter(|_| self.explained);
        let kinds = traced.filter_map(|fault| fault.split(" = ").next()?.rsplit(' ').next());
        format!(
            "{:?} {:?}",
            failure_kind(&report),
            BTreeSet::from_iter(kinds)
        )
    }
}

/// The first line is the violation, and begins with its time.
impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { wrong, repeat, .. } = self;
        let expected = heading(&wrong.expected);
        writeln!(
            f,
            "at {:.3} s: {expected}: {}",
            wrong.at,
            rounded(&wrong.found)
        )?;
        for line in &self.messages {
            writeln!(f, "  {line}")?;
        }
        match (self.explained, self.faults.is_empty()) {
            _ if self.needs == Some(0) => writeln!(f, "  it also fails without any of the faults")?,
            _ if self.needs.is_some() => {
                writeln!(f, "  it needs only these faults, and each of them; it came")?
            }
            (true, true) => writeln!(f, "  no fault that the scenario lists touched its messages")?,
            (true, false) => writeln!(f, "  its messages were hindered")?,
            (false, false) => writeln!(
                f,
                "  the cause is not traced; these faults are the closest to it, and it came"
            )?,
            (false, true) => {}
        }
        for fault in &self.faults {
            writeln!(f, "    after the fault {fault}")?;
        }
        if let Some(more) = self.needs.and_then(|all| all.checked_sub(FAULTS + 1)) {
            writeln!(f, "    and {} more", more + 1)?;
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

/// Describes the first few of the faults at these indices.
fn described(faults: &[usize], model: &Model, report: &Report) -> Vec<String> {
    let first = faults.iter().take(FAULTS);
    first
        .map(|&nth| describe(&model.faults[nth], model, report))
        .collect()
}

/// Describes a fault. Times count from the start of the run, as in traces.
pub(crate) fn describe(fault: &Fault, model: &Model, report: &Report) -> String {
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
