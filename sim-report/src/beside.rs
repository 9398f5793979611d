//! `run --beside`: the same seed with other settings, such as the model of HashiCorp's agent.

use serf_sim::scenario::model::Model;
use serf_sim::scenario::{Report, Trial};

use crate::table::{PASSED, heading, optional, rank, table};
use crate::withheld::{WHY, Withheld};

/// The run with the overrides of `--beside`.
pub struct Beside {
    /// The overrides, as they were given.
    pub label: String,
    /// The same as options of a command.
    pub arguments: String,
    /// The scenario with the overrides.
    pub scenario: Trial,
    /// Its result.
    pub report: Report,
}

/// Returns what a reader has to know about the settings of a run, and of the one beside it.
pub fn caveats(main: &Model, report: &Report, beside: Option<&Beside>) -> Vec<String> {
    let other = beside.map(|beside| beside.scenario.model());
    let mut all = Vec::from_iter(beside.map(|_| PASSED.to_owned()));
    for (model, run) in [
        (Some(main), "this run"),
        (other.as_ref(), "the run beside it"),
    ] {
        let ignored = model
            .into_iter()
            .flat_map(|model| model.config.overridden());
        all.extend(
            ignored.map(|(key, why)| format!("config.{key} has no effect in {run}: {why}.")),
        );
    }
    if let Some(beside) = beside.filter(|beside| beside.report.trace == report.trace) {
        all.push(format!(
            "{} has changed nothing: both runs are the same, packet for packet.",
            beside.label
        ));
    }
    if main.models_hashicorp() || other.as_ref().is_some_and(Model::models_hashicorp) {
        let limits = "The preset `hashicorp` is a model. It predicts the latency, detection and traffic of real \
             agents, but not their false failures or how they heal a partition. It keeps the scenario's \
             probe and gossip settings, which HashiCorp's agent takes only from its profile.";
        all.push(limits.to_owned());
    }
    let mut both = std::iter::once(main).chain(&other);
    if both.any(|model| Withheld::of(model).any()) {
        all.push(WHY.to_owned());
    }
    all
}

impl Beside {
    /// Returns the name of each statistic with its value in both runs, harms first.
    pub fn rows(&self, main: &Report) -> Vec<Vec<String>> {
        self.rows_without(main, &Withheld::default())
    }

    /// Like [`rows`](Self::rows), but leaves out the figures of the main run that are withheld.
    pub fn rows_without(&self, main: &Report, withheld: &Withheld) -> Vec<Vec<String>> {
        let both = [main.totals(), self.report.totals()];
        let withheld = [withheld, &Withheld::of(&self.scenario.model())];
        let mut names = Vec::new();
        for (name, _) in both.iter().flatten() {
            if !names.contains(name) {
                names.push(*name);
            }
        }
        names.sort_by_key(|name| rank(name));
        let row = |name: &str| {
            let values = both.iter().map(|all| all.iter().find(|it| it.0 == name));
            let values = values.map(|found| optional(found.map(|it| it.1)));
            let values = values
                .zip(withheld)
                .map(|(value, withheld)| withheld.cell(name, value));
            std::iter::once(heading(name)).chain(values).collect()
        };
        let result = vec![
            "result".to_owned(),
            outcome(main).to_owned(),
            outcome(&self.report).to_owned(),
        ];
        std::iter::once(result)
            .chain(names.into_iter().map(row))
            .collect()
    }

    /// Formats the rows for the terminal.
    pub fn table(&self, main: &Report) -> String {
        self.table_without(main, &Withheld::default())
    }

    /// Like [`table`](Self::table), but leaves out the figures of the main run that are withheld.
    pub fn table_without(&self, main: &Report, withheld: &Withheld) -> String {
        table(
            ["", "this run", &self.label],
            self.rows_without(main, withheld),
        )
    }
}

fn outcome(report: &Report) -> &'static str {
    match (&report.failure, report.stopped) {
        (Some(_), _) => "FAILED, cut short",
        (None, true) => "stopped",
        (None, false) => "passed",
    }
}
