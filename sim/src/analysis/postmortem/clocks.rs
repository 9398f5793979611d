//! Aligns the witnesses' clocks. A journal's clock starts with its node, so the offsets are estimated
//! from datagrams that appear in two journals. Logs are aligned by `failures`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::failures::apart;
use super::witness::{Nanos, Witness};

/// The offsets from each witness's clock to a common clock.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    /// The offset to add to each witness's times, or `None` if it cannot be aligned.
    shifts: Vec<Option<Nanos>>,
    /// The start of the earliest journal.
    zero: Nanos,
    pub(super) latency: Option<Duration>,
}

impl Clocks {
    pub(super) fn of(witnesses: &[Witness]) -> Self {
        let delays = delays(witnesses);
        let mut clocks = Self {
            shifts: all_shifts(witnesses, &delays),
            ..Self::default()
        };
        let begins = |nth: usize| witnesses[nth].began + clocks.shift(nth);
        let first = (0..witnesses.len()).filter(|nth| clocks.is_aligned(*nth));
        clocks.zero = first.map(begins).min().unwrap_or_default();
        let mut took: Vec<Nanos> = Vec::new();
        for ((from, to), way) in &delays {
            let apart = clocks.shift(*to) - clocks.shift(*from);
            took.extend(way.iter().map(|it| (it + apart).max(0)));
        }
        took.sort_unstable();
        let middle = took.get(took.len() / 2);
        clocks.latency = middle.map(|it| Duration::from_nanos(it.unsigned_abs()));
        clocks
    }

    pub(super) fn is_aligned(&self, witness: usize) -> bool {
        self.shifts[witness].is_some()
    }

    fn shift(&self, witness: usize) -> Nanos {
        self.shifts[witness].unwrap_or_default()
    }

    /// Converts a witness's time to the common clock.
    pub(super) fn common(&self, witness: usize, at: Nanos) -> Nanos {
        at + self.shift(witness)
    }

    /// Converts a witness's time to seconds since the earliest record.
    pub(super) fn seconds(&self, witness: usize, at: Nanos) -> f64 {
        self.seconds_of(self.common(witness, at))
    }

    /// Converts a time on the common clock to seconds since the earliest record.
    pub(super) fn seconds_of(&self, at: Nanos) -> f64 {
        (at - self.zero) as f64 / 1e9
    }
}

/// For each (sender, receiver) pair, the receive time minus the send time of each datagram.
type Delays = BTreeMap<(usize, usize), Vec<Nanos>>;

fn delays(witnesses: &[Witness]) -> Delays {
    let mut delays = Delays::new();
    for (from, sender) in witnesses.iter().enumerate() {
        for (mark, addr, at) in sender.sent_once() {
            let others = witnesses.iter().enumerate();
            for (to, witness) in others.filter(|(to, it)| *to != from && it.addr == addr) {
                let mut times = witness.arrivals(mark, sender.addr);
                if let (Some(arrived), None) = (times.next(), times.next()) {
                    delays.entry((from, to)).or_default().push(arrived - at);
                }
            }
        }
    }
    delays
}

/// Computes the offsets of all witnesses that can be aligned with the first, directly or
/// transitively.
fn all_shifts(witnesses: &[Witness], delays: &Delays) -> Vec<Option<Nanos>> {
    let mut shifts = vec![None; witnesses.len()];
    let mut next = (!witnesses.is_empty()).then_some((0, 0));
    while let Some((nth, shift)) = next {
        shifts[nth] = Some(shift);
        by_datagrams(&mut shifts, nth, delays);
        let known = (0..witnesses.len()).filter_map(|from| Some((from, shifts[from]?)));
        let unknown = |to: &usize| shifts[*to].is_none();
        let mut pairs = known.flat_map(|from| {
            (0..witnesses.len())
                .filter(unknown)
                .map(move |to| (from, to))
        });
        next = pairs.find_map(|((from, shift), to)| {
            Some((to, shift - apart(&witnesses[from], &witnesses[to])?))
        });
    }
    shifts
}

/// Propagates offsets from `first` along the pairs that exchanged datagrams.
fn by_datagrams(shifts: &mut [Option<Nanos>], first: usize, delays: &Delays) {
    let shortest = |from, to| delays.get(&(from, to)).and_then(|way| way.iter().min());
    let mut known = vec![first];
    while let Some(from) = known.pop() {
        let shift = shifts[from].unwrap_or_default();
        let unknown = shifts.iter_mut().enumerate();
        for (to, unknown) in unknown.filter(|(_, it)| it.is_none()) {
            // Assume that the minimum latency is the same in both directions.
            let ahead = match (shortest(from, to), shortest(to, from)) {
                (Some(there), Some(back)) => (there - back) / 2,
                (Some(there), None) => *there,
                (None, Some(back)) => -back,
                (None, None) => continue,
            };
            *unknown = Some(shift - ahead);
            known.push(to);
        }
    }
}
