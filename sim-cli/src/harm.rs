//! What the users of a cluster would have suffered. Summaries lead with it, also if a run passed.

use serf_sim_report::harm::NO_AGREEMENT;
use serf_sim_report::table::{HARMS, heading, number};

use crate::distribution::Numbers;

/// Returns one line for each harm in any seed that is not withheld.
pub(crate) fn of_sweep(numbers: &Numbers) -> Vec<String> {
    let all = numbers.seeds;
    let withheld = numbers.withheld();
    let shown = HARMS.iter().filter(|name| !withheld.has(name));
    let counted = shown.filter_map(|name| {
        let of = numbers.get(name).filter(|it| it.seeds > 0)?;
        let name = heading(name);
        let most = number(of.quantile(1.0)?);
        Some(format!(
            "{name}: up to {most}, in {} of {all} seeds",
            of.seeds
        ))
    });
    let agreed = numbers.get("converged after [s]").map_or(0, |it| it.seeds);
    let disagreed = (agreed < all && !withheld.has_healing())
        .then(|| format!("{NO_AGREEMENT}, in {} of {all} seeds", all - agreed));
    counted.chain(disagreed).collect()
}

/// Formats the lines as a paragraph that ends with an empty line, or as nothing.
pub(crate) fn paragraph(lines: &[String]) -> String {
    match lines.is_empty() {
        true => String::new(),
        false => format!("users would have noticed:\n  {}\n\n", lines.join("\n  ")),
    }
}
