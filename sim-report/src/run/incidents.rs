//! The timeline of each false positive: the failed probe, the suspicions, the verdict, and the
//! faults in effect.

use std::fmt::Write;

use serf_sim::chronicle::{Excuse, Incident};

use super::Page;
use crate::html::{escaped, grouped};
use crate::table::counted;

/// The maximum number of timelines shown.
const MAX_TIMELINES: usize = 24;

/// The maximum number of similar incidents listed under a timeline.
const MAX_SIMILAR: usize = 12;

pub(super) fn all(page: &Page<'_>) -> String {
    let incidents = page.chronicle.incidents();
    let counts = page.chronicle.incident_counts();
    let total: u64 = counts.values().sum();
    if total == 0 || page.withheld.any() {
        return String::new();
    }
    let mut out = String::from("<figure class=\"wide\"><h2>Running nodes marked as failed</h2>\n");
    let kinds: Vec<String> = counts
        .iter()
        .map(|(excuse, n)| format!("{} {}", grouped(*n), excuse.as_str()))
        .collect();
    let healthy = page.report.tally("false failures").unwrap_or_default();
    let _ = writeln!(
        out,
        "<p class=\"note\">{}: {}. Of these, {} concerned a healthy and reachable member.</p>",
        counted(grouped(total), "time"),
        kinds.join(", "),
        grouped(healthy)
    );
    let mut groups: Vec<Vec<&Incident>> = Vec::new();
    for incident in incidents {
        let is_reaped = |it| page.chronicle.forgotten(it).is_some();
        let is_alike =
            |it| signature(it) == signature(incident) && is_reaped(it) == is_reaped(incident);
        match groups.iter_mut().find(|it| is_alike(it[0])) {
            Some(alike) => alike.push(incident),
            None => groups.push(vec![incident]),
        }
    }
    // Unexplained incidents come first.
    groups.sort_by_key(|it| it[0].excuse);
    out.push_str("<ol class=\"chains\">\n");
    for alike in groups.iter().take(MAX_TIMELINES) {
        chain(&mut out, page, alike);
    }
    out.push_str("</ol>\n");
    let shown = groups
        .iter()
        .take(MAX_TIMELINES)
        .map(Vec::len)
        .sum::<usize>() as u64;
    if total > shown {
        let _ = writeln!(
            out,
            "<p class=\"note\">{} more are omitted; <code>--trace</code> writes all of \
             them.</p>",
            grouped(total - shown)
        );
    }
    out.push_str("</figure>\n");
    out
}

/// Returns the key that groups similar incidents: the cause, the source of the suspicion, and the
/// outcome.
fn signature(it: &Incident) -> (Excuse, Option<bool>, bool, bool, bool) {
    let first = it.accusations.first();
    (
        it.excuse,
        first.map(|accusation| accusation.probe.is_some()),
        it.believers > 0,
        it.refuted_at.is_some(),
        it.over_at.is_some(),
    )
}

/// Renders the first incident of a group in full, and lists the others with their times.
fn chain(out: &mut String, page: &Page<'_>, alike: &[&Incident]) {
    let [it, others @ ..] = alike else {
        return;
    };
    let names = page.scenario.names();
    let name = |node: usize| escaped(names.get(node).map_or("another node", String::as_str));
    let member = escaped(it.member.as_str());
    let _ = writeln!(
        out,
        "<li><h3>{member} <span>{}</span></h3><table>",
        it.excuse.as_str()
    );
    let mut steps: Vec<(f64, String)> = Vec::new();
    let mut step = |at: f64, text: String| steps.push((page.time(at), text));
    for (nth, accusation) in it.accusations.iter().enumerate() {
        let by = name(accusation.by);
        let how = match (accusation.probe, nth) {
            (None, _) => format!("{by} learns of the suspicion through push/pull"),
            (Some(probe), 0) => format!(
                "{by} suspects it after direct and indirect probes at about {:.2} s timed out",
                page.time(accusation.at - probe)
            ),
            (Some(_), _) => format!("{by} confirms the suspicion with its own probe"),
        };
        let fault = escaped(&accusation.fault);
        step(accusation.at, format!("{how}: <em>{fault}</em>"));
    }
    let more = it.accusers.saturating_sub(it.accusations.len() as u64);
    let by = name(it.declared_by);
    let mut declared = match it.heard.as_slice() {
        [] => format!("{by} declares it failed"),
        accusers => {
            let accusers: Vec<String> =
                accusers.iter().map(|name| escaped(name.as_str())).collect();
            let accusers = accusers.join(", ");
            format!("{by} declares it failed after the suspicion by {accusers} timed out")
        }
    };
    if more > 0 {
        declared.push_str(&format!(", with {}", counted(more, "more confirmation")));
    }
    step(it.declared_at, declared);
    if it.believers > 0 {
        let text = format!("marked as failed by {}", counted(it.believers, "more node"));
        step(it.believed_at, text);
    }
    if let Some(at) = it.refuted_at {
        step(at, format!("{member} refutes the suspicion"));
    }
    if let Some(forgotten) = page.chronicle.forgotten(it) {
        let by = name(forgotten.by);
        let text = format!("{by} is the first to reap it: it forgets the member, which still runs");
        step(forgotten.at, text);
        match forgotten.until {
            Some(at) => step(at, "all running nodes know it again".to_owned()),
            None => step(
                page.report.simulated,
                "some nodes have not relearned it".to_owned(),
            ),
        }
    } else if let Some(at) = it.over_at {
        step(at, "no node lists it as failed any more".to_owned());
    }
    steps.sort_by(|one, other| one.0.total_cmp(&other.0));
    for (at, text) in steps {
        let _ = writeln!(out, "<tr><td>{at:.2} s</td><td>{text}</td></tr>");
    }
    out.push_str("</table>\n");
    if !others.is_empty() {
        let some = others.iter().take(MAX_SIMILAR).map(|it| {
            let at = page.time(it.declared_at);
            format!("{} at {at:.2} s", escaped(it.member.as_str()))
        });
        let some = some.collect::<Vec<_>>().join(", ");
        let more = match others.len().saturating_sub(MAX_SIMILAR) {
            0 => String::new(),
            more => format!(", and {}", counted(grouped(more as u64), "more time")),
        };
        let _ = writeln!(
            out,
            "<p class=\"note\">The same happened to {some}{more}.</p>"
        );
    }
    out.push_str("</li>\n");
}
