//! Leaves out the figures that the model of HashiCorp's agent cannot predict; see [`Model::withheld`].

use serf_sim::scenario::model::Model;
use serf_sim::scenario::{Report, Required};

/// What stands in place of such a figure.
pub const WITHHELD: &str = "withheld";

/// Explains that word.
pub const WHY: &str = "withheld: the preset `hashicorp` keeps our verification of suspects and our redialling, so it cannot\n\
predict false failures, flaps or the healing of a partition. A stated expectation about them keeps its verdict,\n\
but a pass says nothing about real agents.";

/// The result of an expectation that has been met by a withheld figure.
const MET: &str = "passed, which says nothing about real agents";

/// Returns [`WHY`] as a further paragraph if anything is withheld, and otherwise nothing.
pub fn legend(is_needed: bool) -> String {
    match is_needed {
        true => format!("\n{WHY}\n"),
        false => String::new(),
    }
}

/// Returns a cell of a table, unless it is withheld.
pub fn cell(is_withheld: bool, text: String) -> String {
    match is_withheld {
        true => WITHHELD.to_owned(),
        false => text,
    }
}

/// The names of the statistics that are withheld for a cluster.
#[derive(Debug, Clone, Default)]
pub struct Withheld(pub Vec<String>);

impl Withheld {
    /// Returns those of a scenario.
    pub fn of(model: &Model) -> Self {
        Self(model.withheld().into_iter().map(str::to_owned).collect())
    }

    /// Returns `true` if all nodes are the model, so that false failures and flaps are withheld.
    pub fn any(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns `true` if the time until all views agree is withheld too.
    pub fn has_healing(&self) -> bool {
        self.has("converged after [s]")
    }

    /// Returns `true` if the statistic of this name is withheld.
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|own| own == name)
    }

    /// Returns the text of a statistic, unless it is withheld.
    pub fn cell(&self, name: &str, text: String) -> String {
        cell(self.has(name), text)
    }
}

/// Returns each requirement of a run with its verdict, but without withheld figures.
pub fn required(model: &Model, report: &Report) -> Vec<Required> {
    let mut all = model.required(report);
    let withheld = Withheld::of(model);
    if !withheld.any() {
        return all;
    }
    let predicted = without_withheld_expectations(model, &withheld).requirements();
    for Required { what, found, .. } in &mut all {
        let is_unmet = found == "VIOLATED" || found.to_lowercase().starts_with("undecided");
        if !is_unmet && !predicted.contains(what) {
            MET.clone_into(found);
        } else if withheld.has_healing() && found.starts_with("not judged") {
            // The number of wrong views follows the reason.
            found.truncate(found.find(';').unwrap_or(found.len()));
        }
    }
    all
}

fn without_withheld_expectations(model: &Model, withheld: &Withheld) -> Model {
    let mut model = model.clone();
    let expect = &mut model.expect;
    expect.no_false_failure = false;
    expect.taken_for_failed = None;
    expect.missing_at_once = None;
    expect.settles_within = None;
    expect.endures = None;
    for bounds in &mut expect.sides {
        bounds.flaps = None;
        bounds.failures = None;
    }
    if withheld.has_healing() {
        expect.converged_within = None;
        expect.recovers = false;
    }
    model
}
