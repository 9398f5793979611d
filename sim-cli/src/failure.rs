//! A failed seed: when and where it went wrong, the messages and faults behind that, and how to look at it.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serf_sim::chronicle::{Chain, Volume};
use serf_sim::scenario::model::{Fault, Model, Needs, failure_kind};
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
    /// The faults that it needs, or else those that touched the chain of messages, or else the suspects.
    #[serde(default)]
    faults: Vec<String>,
    /// Whether it has a chain of messages.
    #[serde(default)]
    explained: bool,
    /// Whether no fault touched that chain.
    #[serde(default)]
    untouched: bool,
    /// The number of faults that it needs, if further runs have found them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    needs: Option<usize>,
    /// The work and the settings that it needs, as far as further runs have found them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    conditions: Vec<String>,
    /// The shares of each kind of traffic, if there was too much of it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    traffic: Vec<String>,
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
            conditions: Vec::new(),
            traffic: Vec::new(),
            explained: false,
            untouched: false,
            messages: Vec::new(),
            wrong,
            trace: report.trace.clone(),
            repeat: repeat(arguments, report.seed),
        })
    }

    /// Adds the chain of messages, if there is one. If faults touched it, they replace the suspects.
    pub(crate) fn with_chain(
        mut self,
        trial: &Trial,
        report: &Report,
        chain: Option<&Chain>,
    ) -> Self {
        if let Some(chain) = chain {
            self.messages = chain.lines();
            self.explained = true;
            // A fault can delay a message without touching it, as by the views that it leaves behind.
            self.untouched = chain.faults.is_empty();
            if !self.untouched {
                self.faults = described(&chain.faults, &trial.model(), report);
            }
        }
        self
    }

    /// Names only what the failure [needs](Model::needs).
    pub(crate) fn with_needs(mut self, trial: &Trial, report: &Report, needs: &Needs) -> Self {
        let model = trial.model();
        self.faults = described(&needs.faults, &model, report);
        self.needs = (!model.faults.is_empty()).then_some(needs.faults.len());
        let file = serde_json::to_value(&model).unwrap_or_default();
        let work = needs.work.iter().flatten().map(|nth| format!("work.{nth}"));
        let keys = work.chain(needs.settings.iter().flatten().cloned());
        let describe = |key: String| match file.pointer(&format!("/{}", key.replace('.', "/"))) {
            // A list, such as that of the members, can be long.
            Some(value) if !value.is_array() => format!("{key} = {}", inline(value)),
            _ => key,
        };
        self.conditions = keys.map(describe).collect();
        self
    }

    pub(crate) fn with_traffic(mut self, volumes: &[Volume]) -> Self {
        self.traffic = volumes.iter().map(Volume::summary).collect();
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
        let traced = self
            .faults
            .iter()
            .filter(|_| self.explained && !self.untouched);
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
        for line in &self.traffic {
            writeln!(f, "  the bytes {line}")?;
        }
        match self.needs {
            Some(0) => writeln!(f, "  it also fails without any fault")?,
            Some(_) => writeln!(f, "  it needs only these faults, and each of them; it came")?,
            None if self.faults.is_empty() => {}
            None if self.explained && !self.untouched => {
                writeln!(f, "  its messages were hindered")?
            }
            None => writeln!(
                f,
                "  the cause is not traced; these faults are the closest to it, and it came"
            )?,
        }
        for fault in &self.faults {
            writeln!(f, "    after the fault {fault}")?;
        }
        if let Some(more) = self.needs.and_then(|all| all.checked_sub(FAULTS + 1)) {
            writeln!(f, "    and {} more", more + 1)?;
        }
        if !self.conditions.is_empty() {
            writeln!(f, "  it needs this work and these settings:")?;
        }
        for condition in &self.conditions {
            writeln!(f, "    {}", condition.replace(char::is_control, "?"))?;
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
