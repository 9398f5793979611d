//! The charts over time once more, for a part of a long run.

use serf_sim::chronicle::Chronicle;

use super::{Page, heat, panels, timeline};

/// A part of a run, in seconds on the scenario's clock, with the samples of only that part.
pub struct Zoom {
    /// Its start.
    pub from: f64,
    /// Its end.
    pub until: f64,
    /// Its samples.
    pub chronicle: Chronicle,
}

pub(super) fn section(whole: &Page<'_>) -> String {
    let Some(Zoom {
        from,
        until,
        chronicle,
    }) = whole.zoom
    else {
        return String::new();
    };
    let page = Page {
        scenario: whole.scenario.clone(),
        withheld: whole.withheld.clone(),
        chronicle,
        period: Some((*from, *until)),
        blamed: whole.blamed.clone(),
        sections: Vec::new(),
        lead: String::new(),
        ..*whole
    };
    format!(
        "<details open><summary>From {from:.0} s to {until:.0} s</summary>\n\
         <p class=\"note\">To zoom into another time, add <code>--zoom {from:.0}s..{until:.0}s</code> with other \
         times to the command.</p>\n{}{}{}</details>\n",
        timeline::faults(&page),
        panels::over_time(&page),
        heat::maps(&page),
    )
}
