//! Divides the cluster into the members that a witness could reach, and those that it could not.

use std::collections::BTreeSet;

use super::evidence::{Evidence, Outcome, Verdict};

/// Verdicts belong to one outage while each is suspected within this many probe intervals of an
/// earlier one's failure.
const ONSET_PROBES: f64 = 15.0;

/// The two sides of an outage, as seen by the witness of its first verdict.
pub(super) struct Sides {
    /// The members that the witness could not reach.
    pub(super) far: BTreeSet<usize>,
    /// The verdicts between the two sides.
    pub(super) verdicts: Vec<Verdict>,
    /// An interval in which the outage was certainly in effect.
    pub(super) certain: (f64, f64),
}

/// Evidence that two members were on the same side, or on opposite sides.
struct Edge {
    ends: (usize, usize),
    opposite: bool,
}

impl Sides {
    /// Finds the sides of the outage that caused `first`. `later` are the verdicts that remain to
    /// be explained, in order.
    pub(super) fn of(evidence: &Evidence, first: Verdict, later: &[Verdict]) -> Self {
        let mut verdicts = same_onset(evidence, first, later);
        // Witnesses that receive from their suspects are on the sending side of a one-way partition.
        let still_received =
            |it: &&Verdict| evidence.received(it, it.suspected, it.failed - evidence.probe);
        let sending_side: BTreeSet<usize> = verdicts
            .iter()
            .filter(still_received)
            .map(|it| it.by)
            .collect();
        if sending_side.is_empty() {
            // A member that was reachable after the first failure has a fault of its own.
            let reached = |it: &&Verdict| evidence.received(it, first.suspected, it.suspected);
            let reached: BTreeSet<usize> = verdicts
                .iter()
                .filter(reached)
                .map(|it| it.member)
                .collect();
            verdicts.retain(|it| !reached.contains(&it.member));
        }
        let from = first.suspected;
        let certain = first.failed - evidence.probe;
        // The outage lasted at least until the last failure before any recovery.
        let recovered = verdicts
            .iter()
            .filter_map(|it| it.over)
            .fold(f64::MAX, f64::min);
        let failed = verdicts
            .iter()
            .map(|it| it.failed)
            .filter(|at| *at < recovered);
        let until = failed.fold(first.failed, f64::max) - evidence.probe;
        let edge = |one, other, opposite| Edge {
            ends: (one, other),
            opposite,
        };
        let failures = verdicts.iter().map(|it| edge(it.by, it.member, true));
        let (own, others) = failures.partition(|it| it.ends.0 == first.by);
        let received = evidence.contacts(from, until).iter();
        let received =
            received.filter(|it| it.result == Outcome::Received && !sending_side.contains(&it.to));
        let suspicions = evidence.suspicions(from, until).iter();
        let is_far = colour(
            evidence.names.len(),
            first.by,
            &[
                own,
                others,
                received.map(|it| edge(it.from, it.to, false)).collect(),
                suspicions
                    .map(|it| edge(it.accuser, it.member, true))
                    .collect(),
            ],
        );
        // A large side soon suspects every member that it cannot reach. A small one cannot probe
        // them all, but it receives from its own members. Undecided members are therefore assigned
        // to the large side.
        let count = |side| is_far.iter().filter(|it| **it == Some(side)).count();
        let undecided = count(false) < count(true);
        let far = (0..is_far.len()).filter(|node| is_far[*node].unwrap_or(undecided));
        let far: BTreeSet<usize> = far.collect();
        verdicts.retain(|it| far.contains(&it.by) != far.contains(&it.member));
        Self {
            far,
            verdicts,
            certain: (from, certain),
        }
    }
}

/// Returns `first` and the verdicts that follow it without a long gap or a recovery.
fn same_onset(evidence: &Evidence, first: Verdict, later: &[Verdict]) -> Vec<Verdict> {
    let mut verdicts = vec![first];
    let mut last_failure = first.failed;
    for it in later {
        let horizon = last_failure + ONSET_PROBES * evidence.probe;
        if it.suspected > horizon.min(first.over.unwrap_or(horizon)) {
            break;
        }
        last_failure = last_failure.max(it.failed);
        verdicts.push(*it);
    }
    verdicts
}

/// Returns for each member whether it is opposite `start`, or `None` if no edges connect the two.
/// `ranks` lists the strongest evidence first, and weaker evidence never overrides it.
fn colour(members: usize, start: usize, ranks: &[Vec<Edge>]) -> Vec<Option<bool>> {
    let mut is_far = vec![None; members];
    is_far[start] = Some(false);
    let mut extend = |edges: &Vec<Edge>| {
        let mut changed = false;
        for Edge {
            ends: (one, other),
            opposite,
        } in edges
        {
            let (unknown, side) = match (is_far[*one], is_far[*other]) {
                (Some(side), None) => (*other, side),
                (None, Some(side)) => (*one, side),
                _ => continue,
            };
            is_far[unknown] = Some(side != *opposite);
            changed = true;
        }
        changed
    };
    while ranks.iter().any(&mut extend) {}
    is_far
}
