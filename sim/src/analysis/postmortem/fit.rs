//! Fits the kind, start and end of one fault to the traffic that the witnesses recorded.

use std::collections::BTreeSet;

use super::evidence::{Contact, Evidence, Outcome, Verdict};
use super::outage::{DELAY_PROBES, Kind, Outage, Streams};
use super::sides::Sides;

/// The typical time from the end of a partition to the first contact across it, in probe intervals.
const HEALING_PROBES: f64 = 3.0;

/// Fits a partition to the traffic between two sides.
pub(super) fn partition(evidence: &Evidence, sides: &Sides) -> Option<Outage> {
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
    let open = if one_way {
        None
    } else {
        open_streams(evidence, sides)
    };
    let passed = |it: &Contact| match it.result {
        Outcome::Received => blocked(it),
        Outcome::Connected => crosses(it) && open.is_none(),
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
    // Over open connections, members recover while datagrams are still blocked.
    let recoveries = sides.verdicts.iter().filter_map(|it| it.over);
    let recoveries = recoveries.filter(|_| open.is_none());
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
    let streams = open.unwrap_or(match refused > unanswered {
        true => Streams::Rejected,
        false => Streams::Dropped,
    });
    let nodes = (0..evidence.names.len()).filter(|node| is_far(*node) == side_is_far);
    Some(Outage {
        kind: Kind::Partition { one_way, streams },
        nodes: nodes.collect(),
        from,
        until,
        guessed: false,
    })
}

/// Returns which connections crossed between two sides while no datagram did, if any.
fn open_streams(evidence: &Evidence, sides: &Sides) -> Option<Streams> {
    let is_far = |node| sides.far.contains(&node);
    let crosses = |it: &&Contact| is_far(it.from) != is_far(it.to);
    let (from, certain) = sides.certain;
    let mut later = evidence.contacts(certain, f64::MAX).iter().filter(crosses);
    let datagram = later.find(|it| it.result == Outcome::Received);
    // A connection shortly before the first datagram is the one that found the partition healed.
    let healing = datagram.map_or(evidence.end(), |it| it.at) - DELAY_PROBES * evidence.probe;
    let during = evidence.contacts(from, healing.max(certain));
    let any_from = |far, result| {
        let mut crossing = during.iter().filter(crosses);
        crossing.any(|it| is_far(it.from) == far && it.result == result)
    };
    let connects = |far| any_from(far, Outcome::Connected);
    let fails = |far| any_from(far, Outcome::Refused) || any_from(far, Outcome::Unanswered);
    match (connects(false), connects(true)) {
        (false, false) => None,
        (true, false) if fails(true) => Some(Streams::HalfOpen),
        (false, true) if fails(false) => Some(Streams::HalfOpen),
        _ => Some(Streams::Open),
    }
}

/// Fits a host fault to a member that left no record.
pub(super) fn host_fault(evidence: &Evidence, verdict: &Verdict) -> Outage {
    let member = verdict.member;
    // Connections prove nothing here: the kernel accepts them for a paused process.
    let passed = |it: &Contact| it.from == member && it.result == Outcome::Received;
    let stopped = |it: &Contact| {
        it.to == member && matches!(it.result, Outcome::Refused | Outcome::Unanswered)
    };
    let verdicts = evidence.verdicts.iter();
    let mut same = verdicts.filter(|it| it.member == member && it.failed >= verdict.suspected);
    let suspected = same.next().unwrap_or(verdict).suspected;
    let until = evidence.recovery(member, verdict.suspected);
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
pub(super) fn dials(contacts: &[Contact], selected: impl Fn(&Contact) -> bool) -> (usize, usize) {
    let count = |result| {
        contacts
            .iter()
            .filter(|it| it.result == result && selected(it))
            .count()
    };
    (count(Outcome::Refused), count(Outcome::Unanswered))
}

#[cfg(test)]
mod tests {
    use serf_core::Name;

    use super::*;

    /// The simulator has no such firewall, so there is no round trip for it.
    #[test]
    fn connections_from_one_side_do_not_end_a_partition() {
        let contact = |at, from, result| Contact {
            at: f64::from(at),
            from,
            to: 1 - from,
            result,
        };
        let contacts = (0..60).flat_map(|at| match at {
            12..47 => [
                contact(at, 0, Outcome::Unanswered),
                contact(at, 1, Outcome::Connected),
            ],
            _ => [0, 1].map(|from| contact(at, from, Outcome::Received)),
        });
        let verdict = Verdict {
            by: 0,
            member: 1,
            suspected: 13.0,
            failed: 17.0,
            over: Some(47.0),
        };
        let evidence = Evidence {
            names: ["a", "b"].map(|it| Name::new(it).unwrap()).into(),
            probe: 1.0,
            journals: vec![(0, 0.0, 60.0), (1, 0.0, 60.0)],
            contacts: contacts.collect(),
            verdicts: vec![verdict],
            ..Evidence::default()
        };
        let found = partition(&evidence, &Sides::of(&evidence, verdict, &[])).unwrap();
        let kind = Kind::Partition {
            one_way: false,
            streams: Streams::HalfOpen,
        };
        assert_eq!(
            (found.kind, found.from, found.until),
            (kind, 12.0, Some(46.5))
        );
    }
}
