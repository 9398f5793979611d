//! Infers the faults that explain the failures.
//!
//! A member's own record shows whether it stalled or stopped. The remaining failures are explained
//! in chronological order: the first one leads to two [`Sides`], and the traffic between them shows
//! whether the far side was partitioned or down, and for how long.

use std::collections::BTreeSet;

use super::case::{Case, Condition};
use super::evidence::{Evidence, Verdict};
use super::fit::{dials, host_fault, partition};
use super::outage::{DELAY_PROBES, Kind, Outage};
use super::sides::Sides;

/// Host faults of one kind are merged if they start and end within this many seconds.
const TOGETHER: f64 = 5.0;

/// Returns the faults in chronological order.
pub(super) fn infer(evidence: &Evidence, cases: &[Case]) -> Vec<Outage> {
    let mut outages = Vec::new();
    for outage in cases.iter().filter_map(|case| recorded(evidence, case)) {
        merge(&mut outages, outage);
    }
    // HashiCorp's agents mark a leaving member as failed first, which is not a case. A member whose
    // log shows no trouble gets no fault, because there is no traffic to check one against.
    let needs_cause = |it: &Verdict| {
        let has_journal = evidence
            .journals
            .iter()
            .any(|journal| journal.0 == it.member);
        case_of(evidence, cases, it)
            .is_some_and(|case| has_journal || case.condition != Condition::Well)
    };
    let mut open: Vec<Verdict> = evidence
        .verdicts
        .iter()
        .copied()
        .filter(needs_cause)
        .collect();
    loop {
        open.retain(|it| {
            !outages
                .iter()
                .any(|outage| outage.explains(it, evidence.probe))
        });
        let Some((&first, later)) = open.split_first() else {
            break;
        };
        let sides = Sides::of(evidence, first, later);
        for outage in unreachable(evidence, cases, &sides, &outages) {
            merge(&mut outages, outage);
        }
        // Drop this failure even if no outage explains it, so that it is not tried again.
        open.retain(|it| it.member != first.member || it.suspected > first.failed);
    }
    for outage in outages.iter_mut().filter(|it| it.kind == Kind::Stop) {
        let contacts = evidence.contacts(outage.from, outage.until.unwrap_or(f64::MAX));
        let (refused, unanswered) = dials(contacts, |it| outage.nodes.contains(&it.to));
        if unanswered > refused {
            outage.kind = Kind::PowerOff;
        } else if refused > 0 {
            outage.kind = Kind::Crash;
        }
    }
    outages.sort_by(|one, other| one.from.total_cmp(&other.from));
    outages
}

/// Sets the condition of members whose journals show no cause, but which were partitioned.
pub(super) fn mark_partitioned(cases: &mut [Case], outages: &[Outage], evidence: &Evidence) {
    let end = evidence.end();
    for case in cases {
        let healthy = match case.condition {
            Condition::Well => true,
            Condition::StoodStill(..) => recorded(evidence, case).is_none(),
            _ => false,
        };
        if !healthy {
            continue;
        }
        let Some(member) = evidence.node(&case.member) else {
            continue;
        };
        let cause = outages.iter().find(|it| {
            let mut by = case.by.iter().filter_map(|name| evidence.node(name));
            matches!(it.kind, Kind::Partition { .. })
                && it.overlaps(case.accused_at, case.failed_at)
                && by.any(|by| it.separates(by, member))
        });
        if let Some(it) = cause {
            case.condition =
                Condition::CutOff(it.from, it.until.unwrap_or(end.max(case.failed_at)));
        }
    }
}

/// Returns the host fault that a member's own record shows.
fn recorded(evidence: &Evidence, case: &Case) -> Option<Outage> {
    let node = evidence.node(&case.member)?;
    let (kind, from, until) = match case.condition {
        Condition::StoodStill(from, until) => {
            // A busy host has short stalls that have nothing to do with the failure.
            let overlap = until.min(case.failed_at) - from.max(case.accused_at);
            let long =
                2.0 * overlap >= case.failed_at - case.accused_at || until - from >= TOGETHER;
            if !long {
                return None;
            }
            (Kind::Pause, from, Some(until))
        }
        Condition::Ended(at) => {
            let restarts = evidence
                .journals
                .iter()
                .filter(|it| it.0 == node && it.1 > at);
            let restart = restarts.map(|it| it.1).chain(evidence.recovery(node, at));
            (Kind::Stop, at, restart.min_by(f64::total_cmp))
        }
        // The first suspicion follows the fault by about a probe interval.
        Condition::Silent(from, Some(until)) => (Kind::Pause, from - evidence.probe, Some(until)),
        Condition::Silent(from, None) => (
            Kind::Stop,
            from - evidence.probe,
            evidence.recovery(node, from),
        ),
        _ => return None,
    };
    Some(Outage {
        kind,
        nodes: BTreeSet::from([node]),
        from,
        until,
        guessed: false,
    })
}

fn case_of<'a>(evidence: &Evidence, cases: &'a [Case], verdict: &Verdict) -> Option<&'a Case> {
    cases.iter().find(|case| {
        case.member == evidence.names[verdict.member]
            && (case.failed_at..=case.over_at.unwrap_or(f64::MAX)).contains(&verdict.failed)
    })
}

/// Adds an outage, or its nodes to a simultaneous host fault of the same kind.
fn merge(outages: &mut Vec<Outage>, new: Outage) {
    let same = |it: &&mut Outage| {
        let same_end = match (it.until, new.until) {
            (Some(one), Some(other)) => (one - other).abs() < TOGETHER,
            (one, other) => one == other,
        };
        it.kind == new.kind
            && !matches!(it.kind, Kind::Partition { .. })
            && (it.from - new.from).abs() < TOGETHER
            && same_end
    };
    match outages.iter_mut().find(same) {
        // The times of a recorded member are more exact than those of a guess.
        Some(it) if new.guessed && !it.guessed => it.nodes.extend(new.nodes),
        Some(it) => {
            it.nodes.extend(new.nodes);
            it.from = it.from.min(new.from);
            it.until = it.until.zip(new.until).map(|(one, other)| one.min(other));
        }
        None => outages.push(new),
    }
}

/// Explains why the far side was unreachable. Returns nothing if traffic crossed both ways.
fn unreachable(
    evidence: &Evidence,
    cases: &[Case],
    sides: &Sides,
    known: &[Outage],
) -> Vec<Outage> {
    let Some(partition) = partition(evidence, sides) else {
        return Vec::new();
    };
    let has_record = |it: &Verdict| {
        let case = case_of(evidence, cases, it);
        sides.far.contains(&it.by) || case.is_some_and(|case| case.condition != Condition::Unknown)
    };
    let one_way = matches!(partition.kind, Kind::Partition { one_way: true, .. });
    if one_way || sides.verdicts.iter().any(has_record) {
        return vec![partition];
    }
    let hosts: Vec<Outage> = sides
        .verdicts
        .iter()
        .map(|it| host_fault(evidence, it))
        .collect();
    // A single late ack can also be one that crossed a partition as it healed.
    let paused = 2 * hosts.iter().filter(|it| it.kind == Kind::Pause).count() > hosts.len();
    // Members that ran during the outage suspected the near side, and gossip that when they return.
    let accused = partition.until.is_some_and(|end| {
        let returned = hosts
            .iter()
            .filter_map(|it| it.until)
            .fold(f64::MAX, f64::min);
        let from = end - evidence.probe;
        let until = returned + DELAY_PROBES * evidence.probe;
        // A witness that returns from a fault of its own also refutes.
        let returns = |node| {
            known
                .iter()
                .any(|it| it.nodes.contains(&node) && it.overlaps(from, until))
        };
        let mut refutations = evidence.refutations.iter();
        let mut suspicions = evidence.suspicions(from, until).iter();
        refutations.any(|(at, node)| (from..until).contains(at) && !returns(*node))
            || suspicions.any(|it| {
                sides.far.contains(&it.accuser)
                    && !sides.far.contains(&it.member)
                    && !returns(it.member)
            })
    });
    // A witness that loses most of the cluster is more likely cut off than a lone survivor.
    let outnumbered = sides.far.len() > 1 && 2 * sides.far.len() > evidence.names.len();
    match !paused && (accused || outnumbered) {
        true => vec![Outage {
            guessed: true,
            ..partition
        }],
        false => hosts,
    }
}
