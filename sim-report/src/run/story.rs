//! The course of a run in a few sentences, for a reader who will not study the charts.

use serf_sim::chronicle::Sample;
use serf_sim::scenario::model::Fault;

use super::Page;
use crate::html::list;

/// With more faults than this, their effects overlap, and only the charts can tell them apart.
const MOST_FAULTS: usize = 4;

/// Returns a sentence or two for each fault, and one for the end.
pub(super) fn sentences(page: &Page<'_>) -> Vec<String> {
    let faults = &page.scenario.faults;
    if faults.is_empty() || faults.len() > MOST_FAULTS || !page.report.held() {
        return Vec::new();
    }
    let mut all = Vec::from_iter(faults.iter().map(|fault| course(page, fault)));
    all.push(match page.report.converged_after {
        _ if page.withheld.has_healing() => {
            "The time until all views agreed is withheld.".to_owned()
        }
        Some(after) => format!("All views agreed {after:.1} s after the last fault."),
        None => "The views did not agree again before the end.".to_owned(),
    });
    all
}

/// Renders the faults, the work and the settings that the failure needs.
pub(super) fn needs(page: &Page<'_>) -> String {
    let Some(needs) = page.needs else {
        return String::new();
    };
    let faults = needs.faults.iter().map(|&nth| {
        let fault = &page.scenario.faults[nth];
        format!("fault.{nth}: {} at {}", fault.label(), fault.at)
    });
    let work = needs.work.iter().flatten().map(|&nth| {
        let work = &page.scenario.work[nth];
        format!("work.{nth}: {} every {}", work.kind(), work.every)
    });
    let settings = needs.settings.iter().flatten().cloned();
    list(
        "The failure needs",
        &Vec::from_iter(faults.chain(work).chain(settings)),
    )
}

fn course(page: &Page<'_>, fault: &Fault) -> String {
    let from = fault.at.0.as_secs_f64();
    let end = fault.end(page.report.nodes).map(|it| it.as_secs_f64());
    let mut text = match end {
        Some(end) if end > from => format!("From {from} s to {end} s: {}", fault.label()),
        _ => format!("At {from} s: {}", fault.label()),
    };
    if let Some(targets) = page.scenario.targets(fault) {
        text += &format!(", affecting {targets}");
    }
    text.push('.');
    if page.withheld.any() {
        return text;
    }
    let until = end.unwrap_or(f64::MAX);
    let is_during = |at: f64| from < page.time(at) && page.time(at) < until;
    let incidents = page.chronicle.incidents();
    let declared = incidents
        .iter()
        .map(|it| it.declared_at)
        .filter(|at| is_during(*at));
    if let Some(first) = declared.min_by(f64::total_cmp) {
        let after = page.time(first) - from;
        text += &format!(" After {after:.1} s, the first running node was marked as failed.");
    }
    if fault.partition.is_some() && fault.recur.is_none() {
        let samples = page.chronicle.samples().iter();
        let samples = Vec::from_iter(samples.filter(|it| is_during(it.at)));
        let agrees = |it: &&&Sample| it.agreeing == it.running;
        let settled = samples.iter().rev().take_while(agrees).last();
        // A cut that leaves a way around it changes no view.
        let has_divided = samples.iter().any(|it| it.agreeing < it.running);
        match settled.map(|it| page.time(it.at) - from) {
            _ if !has_divided => {}
            Some(after) => {
                text += &format!(
                    " After about {after:.0} s, each side was a cluster of its own, with the nodes \
                     of the other side marked as failed."
                );
            }
            None => text += " Until its end, some nodes listed members that they could not reach.",
        }
    }
    text
}
