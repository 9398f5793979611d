//! Infers the faults that explain the failures.
//!
//! A member's own record shows whether it stalled or stopped. The remaining failures are explained
//! in chronological order: the first one leads to two [`Sides`], and the traffic between them shows
//! whether the far side was partitioned or down, and for how long.

use std::collections::BTreeSet;

use super::case::{Case, Condition};
use super::evidence::{Contact, Evidence, Outcome, Verdict};
use super::sides::Sides;

/// Host faults of one kind are merged if they start and end within this many seconds.
const TOGETHER: f64 = 5.0;

/// The effects of an outage appear within this many probe intervals of its start or end.
const DELAY_PROBES: f64 = 10.0;

/// The typical time from the end of a partition to the first contact across it, in probe intervals.
const HEALING_PROBES: f64 = 3.0;

/// An inferred fault. Times are seconds since the earliest record.
#[derive(Debug, Clone)]
pub(super) struct Outage {
    pub(super) kind: Kind,
    /// The affected hosts, or one side of a partition.
    pub(super) nodes: BTreeSet<usize>,
    pub(super) from: f64,
    /// `None` if it outlasted the records.
    pub(super) until: Option<f64>,
    /// Whether the kind is a guess, because no unreachable member left a record.
    pub(super) guessed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Pause,
    /// A crash or a power loss. Only connection attempts tell them apart.
    Stop,
    Crash,
    PowerOff,
    /// If `one_way`, only traffic from [`Outage::nodes`] is blocked.
    Partition {
        one_way: bool,
        refuse: bool,
    },
}

impl Outage {
    /// Returns `true` if it was in effect at any time in `from..=until`.
    pub(super) fn overlaps(&self, from: f64, until: f64) -> bool {
        self.from <= until && self.until.is_none_or(|end| end >= from)
    }

    /// Returns `true` if it keeps two members from exchanging messages.
    pub(super) fn separates(&self, one: usize, other: usize) -> bool {
        let (one, other) = (self.nodes.contains(&one), self.nodes.contains(&other));
        match self.kind {
            Kind::Partition { .. } => one != other,
            _ => one || other,
        }
    }

    /// Returns `true` if a verdict is its direct result, or a stale one that spread when it ended.
    fn explains(&self, verdict: &Verdict, probe: f64) -> bool {
        let Verdict {
            by,
            member,
            suspected,
            failed,
            ..
        } = *verdict;
        let aftermath = |end| (end - probe..end + DELAY_PROBES / 2.0 * probe).contains(&failed);
        match self.kind {
            Kind::Partition { .. } if self.until.is_some_and(aftermath) => true,
            _ => {
                self.separates(by, member)
                    && self.overlaps(suspected - DELAY_PROBES / 2.0 * probe, failed)
            }
        }
    }
}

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
        // What this attempt did not explain stays unexplained.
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
    let end = evidence.journals.iter().fold(0.0, |end, it| it.2.max(end));
    for case in cases {
        let healthy = match case.condition {
            Condition::Well => true,
            Condition::StoodStill(..) => recorded(evidence, case).is_none(),
            _ => false,
        };
        let Some(member) = evidence.node(&case.member).filter(|_| healthy) else {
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
            long.then_some((Kind::Pause, from, Some(until)))?
        }
        Condition::Ended(at) => {
            let restarts = evidence
                .journals
                .iter()
                .filter(|it| it.0 == node && it.1 > at);
            let restart = restarts.map(|it| it.1).chain(recovery(evidence, node, at));
            (Kind::Stop, at, restart.min_by(f64::total_cmp))
        }
        // The first suspicion follows the fault by about a probe interval.
        Condition::Silent(from, Some(until)) => (Kind::Pause, from - evidence.probe, Some(until)),
        Condition::Silent(from, None) => (
            Kind::Stop,
            from - evidence.probe,
            recovery(evidence, node, from),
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

/// Returns the first time after `since` at which a witness stopped listing a member as failed.
fn recovery(evidence: &Evidence, member: usize, since: f64) -> Option<f64> {
    let verdicts = evidence
        .verdicts
        .iter()
        .filter(|it| it.member == member && it.failed >= since);
    verdicts.filter_map(|it| it.over).min_by(f64::total_cmp)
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
    // Members that ran during the outage suspected the near side, and say so when they return.
    let accused = partition.until.is_some_and(|end| {
        let returned = hosts
            .iter()
            .filter_map(|it| it.until)
            .fold(f64::MAX, f64::min);
        let (from, until) = (
            end - evidence.probe,
            returned + DELAY_PROBES * evidence.probe,
        );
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

/// Fits a partition to the traffic between two sides.
fn partition(evidence: &Evidence, sides: &Sides) -> Option<Outage> {
    let first = sides.verdicts.first()?;
    let is_far = |node| sides.far.contains(&node);
    let crosses = |it: &Contact| is_far(it.from) != is_far(it.to);
    let received_from = |far| {
        let mut contacts = evidence.contacts(sides.certain.0, sides.certain.1).iter();
        contacts.any(|it| it.result == Outcome::Received && crosses(it) && is_far(it.from) == far)
    };
    let (side_is_far, one_way) = match (received_from(true), received_from(false)) {
        (true, true) => return None,
        (true, false) => (false, true),
        (false, true) => (true, true),
        (false, false) => (2 * sides.far.len() <= evidence.names.len(), false),
    };
    let blocked = |it: &Contact| crosses(it) && (!one_way || is_far(it.from) == side_is_far);
    let passed = |it: &Contact| match it.result {
        Outcome::Received => blocked(it),
        Outcome::Connected => crosses(it),
        _ => false,
    };
    let stopped = |it: &Contact| {
        blocked(it)
            && matches!(
                it.result,
                Outcome::Lost | Outcome::Refused | Outcome::Unanswered
            )
    };
    let from = start(evidence, first.suspected, passed, stopped);

    // Failed members are rarely contacted, so the end lies somewhere between the last blocked
    // attempt and the first successful one.
    let after = evidence.contacts(sides.certain.1.max(first.suspected), f64::MAX);
    let recoveries = sides.verdicts.iter().filter_map(|it| it.over);
    let healed = recoveries.chain(after.iter().find(|it| passed(it)).map(|it| it.at));
    let until = healed.min_by(f64::total_cmp).map(|healed| {
        let last = after
            .iter()
            .take_while(|it| it.at < healed)
            .filter(|it| stopped(it))
            .last();
        let usual = healed - HEALING_PROBES * evidence.probe;
        last.map_or(healed, |last| f64::midpoint(last.at, healed).max(usual))
    });
    let (refused, unanswered) = dials(evidence.contacts(from, until.unwrap_or(f64::MAX)), blocked);
    let nodes = (0..evidence.names.len()).filter(|node| is_far(*node) == side_is_far);
    Some(Outage {
        kind: Kind::Partition {
            one_way,
            refuse: refused > unanswered,
        },
        nodes: nodes.collect(),
        from,
        until,
        guessed: false,
    })
}

/// Fits a host fault to a member that left no record.
fn host_fault(evidence: &Evidence, verdict: &Verdict) -> Outage {
    let member = verdict.member;
    // Connections prove nothing here: the kernel accepts them for a paused process.
    let passed = |it: &Contact| it.from == member && it.result == Outcome::Received;
    let stopped = |it: &Contact| {
        it.to == member && matches!(it.result, Outcome::Refused | Outcome::Unanswered)
    };
    let verdicts = evidence.verdicts.iter();
    let mut same = verdicts.filter(|it| it.member == member && it.failed >= verdict.suspected);
    let suspected = same.next().unwrap_or(verdict).suspected;
    let until = recovery(evidence, member, verdict.suspected);
    // A resumed process answers the pings that waited in its socket.
    let resumed = until.is_some_and(|until| {
        let mut contacts = evidence
            .contacts(until - evidence.probe, until + evidence.probe)
            .iter();
        contacts.any(|it| it.from == member && it.result == Outcome::LateAck)
    });
    Outage {
        kind: if resumed { Kind::Pause } else { Kind::Stop },
        nodes: BTreeSet::from([member]),
        from: start(evidence, suspected, passed, stopped),
        until,
        guessed: true,
    }
}

/// Returns the start of the outage that led to a suspicion: the first blocked contact after the
/// last successful one, and at the latest the start of the failed probe.
fn start(
    evidence: &Evidence,
    suspected: f64,
    passed: impl Fn(&Contact) -> bool,
    stopped: impl Fn(&Contact) -> bool,
) -> f64 {
    let before = evidence.contacts(suspected - DELAY_PROBES * evidence.probe, suspected);
    let since = before.iter().rev().take_while(|it| !passed(it));
    let blocked = since.filter(|it| stopped(it)).map(|it| it.at);
    blocked.fold(suspected - evidence.probe, f64::min)
}

/// Counts the refused and the unanswered connections among the selected contacts.
fn dials(contacts: &[Contact], selected: impl Fn(&Contact) -> bool) -> (usize, usize) {
    let count = |result| {
        contacts
            .iter()
            .filter(|it| it.result == result && selected(it))
            .count()
    };
    (count(Outcome::Refused), count(Outcome::Unanswered))
}
