//! What the users of a cluster would have suffered in one run.

use serf_sim::scenario::Report;

use crate::table::{HARMS, heading};
use crate::withheld::Withheld;

/// The harm of a run that never converged.
pub const NO_AGREEMENT: &str = "views did not agree between the last fault and the end";

/// Returns one line for each harm in a run.
pub fn of_run(report: &Report) -> Vec<String> {
    of_run_without(report, &Withheld::default())
}

/// Like [`of_run`], but leaves out the harms that are withheld.
pub fn of_run_without(report: &Report, withheld: &Withheld) -> Vec<String> {
    let shown = HARMS.iter().filter(|name| !withheld.has(name));
    let counted = shown.filter_map(|name| {
        let count = report.tally(name).filter(|count| *count > 0)?;
        Some(format!("{}: {count}", heading(name)))
    });
    let disagreed = report.held() && report.converged_after.is_none() && !withheld.has_healing();
    let disagreed = disagreed.then(|| NO_AGREEMENT.to_owned());
    counted.chain(disagreed).collect()
}
