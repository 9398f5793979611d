//! Aligns logs, which record no datagrams, by the failures that both witnesses saw at about the
//! same time.

use std::collections::BTreeSet;

use serf_core::{Event, MemberEventKind, Name};

use super::witness::{Nanos, Witness};

const SECOND: Nanos = 1_000_000_000;

/// All nodes learn of a failure within this time.
const TOGETHER: Nanos = 5 * SECOND;

/// Time zones differ by multiples of a quarter of an hour, up to 26 hours.
const ZONE: Nanos = 900 * SECOND;
const ZONES: Nanos = 26 * 4;

/// The number of failures that suffices for an estimate.
const ENOUGH: usize = 100;

/// Returns how far the clock of `other` is ahead. Two logs are assumed to differ only by time zone.
/// Returns `None` if both are journals, or if one is and they have no failure in common.
pub(super) fn apart(one: &Witness, other: &Witness) -> Option<Nanos> {
    let (here, there) = (failures(one), failures(other));
    let candidates: Vec<Nanos> = match (&one.log, &other.log) {
        (None, None) => return None,
        (Some(_), Some(_)) => {
            let zones = (1..=ZONES).flat_map(|nth| [nth * ZONE, -nth * ZONE]);
            [0].into_iter().chain(zones).collect()
        }
        _ => {
            let pairs = here
                .iter()
                .flat_map(|it| there.iter().map(move |that| (it, that)));
            let same = pairs.filter(|(it, that)| it.0 == that.0);
            same.map(|(it, that)| that.1 - it.1).collect()
        }
    };
    let agree = |apart: Nanos| {
        let seen = |(name, at): &&(&Name, Nanos)| {
            let around = (*name, at + apart - TOGETHER)..=(*name, at + apart + TOGETHER);
            there.range(around).next().is_some()
        };
        here.iter().filter(seen).count()
    };
    // On a tie, prefer the first candidate.
    candidates.into_iter().rev().max_by_key(|it| agree(*it))
}

fn failures(witness: &Witness) -> BTreeSet<(&Name, Nanos)> {
    let events = witness
        .events
        .iter()
        .filter_map(|(at, _, event)| match event {
            Event::Member(it) if it.kind == MemberEventKind::Failed => {
                Some((it.member.name(), *at))
            }
            _ => None,
        });
    events.take(ENOUGH).collect()
}
