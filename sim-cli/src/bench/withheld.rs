//! Keeps the model's time to heal out of the verdicts and plots of benchmarks.

use serf_sim::scenario::Report;
use serf_sim::scenario::model::VERDICTS;
use serf_sim_report::withheld::{WHY, Withheld};

use super::{Args, Row};

/// Ends the caption of an image that lacks that time.
pub(super) const NOT_PLOTTED: &str = " Withheld: the model cannot predict healing.";

/// Returns what a page has to say about the rows that it does not plot.
pub(super) fn remarks(rows: &[Row]) -> Vec<String> {
    let is_needed = rows.iter().any(|row| row.is_withheld);
    Vec::from_iter(is_needed.then(|| WHY.to_owned()))
}

impl Args {
    /// Drops the failure of a run that has only healed too slowly, if that time is withheld. Expectations
    /// from the command line keep their verdicts.
    pub(super) fn excuse_healing(&self, withheld: &Withheld, report: &mut Report) {
        let mut keys = self.set.iter().chain(&self.beside);
        if !withheld.has_healing() || keys.any(|(key, _)| key.starts_with("expect")) {
            return;
        }
        let verdicts = report.checks.get(VERDICTS).into_iter().flatten();
        let unmet = Vec::from_iter(verdicts.filter_map(|(what, _)| {
            what.strip_suffix(" violated")
                .or(what.strip_suffix(" undecided"))
        }));
        let is_healing = |key: &&str| matches!(*key, "converged_within" | "agreement");
        if !unmet.is_empty() && unmet.iter().all(is_healing) {
            report.failure = None;
        }
    }
}
