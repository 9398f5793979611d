//! Estimates the network's background loss, without the datagrams that an incident destroyed.

use std::collections::BTreeMap;

use super::evidence::{Contact, Evidence, Outcome};
use super::outage::Outage;

/// Datagrams within this many probe intervals of a fault or a suspicion belong to the incident.
const MARGIN_PROBES: f64 = 5.0;

/// With fewer datagrams than this between suspicions, the suspicions are attributed to steady loss.
const QUIET_DATAGRAMS: usize = 20;

/// Returns the share of datagrams between witnesses that were lost, or `None` without a sample.
pub(super) fn estimate(evidence: &Evidence, outages: &[Outage]) -> Option<f64> {
    let margin = MARGIN_PROBES * evidence.probe;
    let mut links = BTreeMap::<_, Vec<&Contact>>::new();
    for it in &evidence.contacts {
        if matches!(it.result, Outcome::Delivered | Outcome::Lost) {
            links.entry((it.from, it.to)).or_default().push(it);
        }
    }
    // A datagram counts only if its link delivered the previous and the next one. That leaves
    // independent loss unbiased, and excludes outages that caused no failure.
    let triples = links.values().flat_map(|link| link.windows(3));
    let sample: Vec<&Contact> = triples
        .filter(|it| it[0].result == Outcome::Delivered && it[2].result == Outcome::Delivered)
        .map(|it| it[1])
        .filter(|it| {
            let during = |outage: &&Outage| outage.overlaps(it.at - margin, it.at + margin);
            !outages
                .iter()
                .filter(during)
                .any(|outage| outage.separates(it.from, it.to))
        })
        .collect();
    // A short outage can hit a single datagram of a link, but it also raises suspicions.
    let is_quiet = |it: &&Contact| {
        evidence
            .suspicions(it.at - margin, it.at + margin)
            .is_empty()
    };
    let quiet: Vec<&Contact> = sample.iter().copied().filter(is_quiet).collect();
    let sample = if quiet.len() < QUIET_DATAGRAMS {
        sample
    } else {
        quiet
    };
    let lost = sample
        .iter()
        .filter(|it| it.result == Outcome::Lost)
        .count();
    (!sample.is_empty()).then(|| lost as f64 / sample.len() as f64)
}
