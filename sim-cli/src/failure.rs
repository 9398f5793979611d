//! A failed seed: when and where it went wrong, the faults before that, and how to look at it.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;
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
    /// The latest faults that had begun, oldest first.
    #[serde(default)]
    faults: Vec<String>,
}

impl Failed {
    /// Explains a run, if it failed. `arguments` select its scenario.
    pub(crate) fn of(trial: &Trial, report: &Report, arguments: &str) -> Option<Self> {
        let wrong = report.failure.clone()?;
        Some(Self {
            seed: report.seed,
            faults: faults_before(wrong.at, trial, report),
            wrong,
            trace: report.trace.clone(),
            repeat: repeat(arguments, report.seed),
        })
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
        for fault in &self.faults {
            writeln!(f, "  after the fault {fault}")?;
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
fn faults_before(at: f64, trial: &Trial, report: &Report) -> Vec<String> {
    // Faults begin only when all nodes have joined.
    if report.joined_after.is_none() && !trial.cluster.cold && report.nodes > 1 {
        return Vec::new();
    }
    let plain = trial.faults.iter().map(|it| (it, it.kind(), keys(it)));
    let hosts = trial.host_faults.iter();
    let hosts = hosts.map(|it| (&it.schedule, it.kind(), keys(it)));
    let time = |since: std::time::Duration| report.began_at + since.as_secs_f64();
    let mut begun = Vec::from_iter(plain.chain(hosts).filter(|it| time(it.0.at.0) <= at));
    begun.sort_by_key(|it| it.0.at);
    let latest = begun.iter().skip(begun.len().saturating_sub(FAULTS));
    let described = latest.map(|(fault, kind, keys)| {
        let end = fault.end(report.nodes).filter(|end| *end > fault.at.0);
        let until = end.map_or(String::new(), |end| format!(" until {:.3} s", time(end)));
        let from = time(fault.at.0);
        let mut text = format!("at {from:.3} s{until}: {kind} = {}", inline(&keys[*kind]));
        if !keys["recur"].is_null() {
            text += &format!(", recur = {}", inline(&keys["recur"]));
        }
        if let Some(targets) = trial.targets(fault) {
            text += &format!(", that is {targets}");
        }
        text
    });
    described.collect()
}

fn keys(fault: &impl Serialize) -> Value {
    serde_json::to_value(fault).unwrap_or_default()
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
