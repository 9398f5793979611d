//! Each journal has times by the clock of its node, which starts with the node. A datagram that one
//! node sent and another one got says how the two clocks differ; where there are none, `failures` does.

use std::collections::BTreeMap;
use std::time::Duration;

use super::failures::apart;
use super::witness::{Nanos, Witness};

/// What brings the clocks of all witnesses together, and what the network between them was like.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    /// What to add to the times of each witness; `None` if nothing compares it with the others.
    shifts: Vec<Option<Nanos>>,
    /// When the first journal begins.
    zero: Nanos,
    pub(super) latency: Option<Duration>,
    pub(super) loss: Option<f64>,
    /// From one witness to another: when a datagram was sent, by the clock of all, and whether it
    /// arrived.
    traffic: BTreeMap<(usize, usize), Vec<(Nanos, bool)>>,
}

/// So many datagrams that were lost one after the other are no chance: nothing gets through.
const CUT: usize = 6;

impl Clocks {
    pub(super) fn of(witnesses: &[Witness]) -> Self {
        let ways = ways(witnesses);
        let mut clocks = Self {
            shifts: all_shifts(witnesses, &ways),
            ..Self::default()
        };
        let begins = |nth: usize| witnesses[nth].began + clocks.shift(nth);
        let first = (0..witnesses.len()).filter(|nth| clocks.is_aligned(*nth));
        clocks.zero = first.map(begins).min().unwrap_or_default();
        let mut took: Vec<Nanos> = Vec::new();
        for ((from, to), way) in &ways {
            let apart = clocks.shift(*to) - clocks.shift(*from);
            took.extend(way.iter().map(|it| (it + apart).max(0)));
        }
        took.sort_unstable();
        let middle = took.get(took.len() / 2);
        clocks.latency = middle.map(|it| Duration::from_nanos(it.unsigned_abs()));
        clocks.traffic = traffic(witnesses, &clocks);
        clocks.loss = clocks.loss();
        clocks
    }

    /// The share of datagrams that got lost by chance.
    fn loss(&self) -> Option<f64> {
        let (mut all, mut lost) = (0, 0);
        for sent in self.traffic.values() {
            for run in sent.chunk_by(|one, other| one.1 == other.1) {
                let arrived = run[0].1;
                if arrived || run.len() < CUT {
                    all += run.len();
                    lost += if arrived { 0 } else { run.len() };
                }
            }
        }
        (all > 0).then(|| lost as f64 / all as f64)
    }

    /// From when to when nothing passed between a witness and others, if that began before `until` and
    /// was not over by `from`.
    pub(super) fn cut(
        &self,
        witness: usize,
        others: &[usize],
        (from, until): (Nanos, Nanos),
    ) -> Option<(Nanos, Nanos)> {
        let ways = others
            .iter()
            .flat_map(|other| [(witness, *other), (*other, witness)]);
        let sent = ways.filter_map(|way| self.traffic.get(&way)).flatten();
        let mut sent: Vec<(Nanos, bool)> = sent.copied().collect();
        sent.sort_unstable();
        let mut place = 0;
        for run in sent.chunk_by(|one, other| one.1 == other.1) {
            place += run.len();
            let next = sent.get(place).or(run.last()).map_or(0, |it| it.0);
            if !run[0].1 && run.len() >= CUT && run[0].0 <= until && next >= from {
                return Some((run[0].0, next));
            }
        }
        None
    }

    pub(super) fn is_aligned(&self, witness: usize) -> bool {
        self.shifts[witness].is_some()
    }

    fn shift(&self, witness: usize) -> Nanos {
        self.shifts[witness].unwrap_or_default()
    }

    /// The time of a witness by the clock of all.
    pub(super) fn common(&self, witness: usize, at: Nanos) -> Nanos {
        at + self.shift(witness)
    }

    /// The same in seconds since the first journal begins.
    pub(super) fn seconds(&self, witness: usize, at: Nanos) -> f64 {
        self.seconds_of(self.common(witness, at))
    }

    /// Seconds since the first journal begins, of a time by the clock of all.
    pub(super) fn seconds_of(&self, at: Nanos) -> f64 {
        (at - self.zero) as f64 / 1e9
    }
}

/// From one witness to another, for each datagram how much more the clock of the other one said.
type Ways = BTreeMap<(usize, usize), Vec<Nanos>>;

fn ways(witnesses: &[Witness]) -> Ways {
    let mut ways = Ways::new();
    for (from, sender) in witnesses.iter().enumerate() {
        let mut sent = sender.sent.clone();
        sent.sort_unstable();
        for same in sent.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1)) {
            // What went the same way twice, word for word, says nothing.
            let &[(mark, addr, at)] = same else { continue };
            let others = witnesses.iter().enumerate();
            for (to, witness) in others.filter(|(to, it)| *to != from && it.addr == addr) {
                let mut got = witness.got(mark, sender.addr);
                if let (Some(got), None) = (got.next(), got.next()) {
                    ways.entry((from, to)).or_default().push(got - at);
                }
            }
        }
    }
    ways
}

/// From the first witness on to all that can be compared with it, or with others that are known already.
fn all_shifts(witnesses: &[Witness], ways: &Ways) -> Vec<Option<Nanos>> {
    let mut shifts = vec![None; witnesses.len()];
    let mut next = (!witnesses.is_empty()).then_some((0, 0));
    while let Some((nth, shift)) = next {
        shifts[nth] = Some(shift);
        by_datagrams(&mut shifts, nth, ways);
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

/// From one witness on to all that it, or others that it leads to, talked with.
fn by_datagrams(shifts: &mut [Option<Nanos>], first: usize, ways: &Ways) {
    let shortest = |from, to| ways.get(&(from, to)).and_then(|way| way.iter().min());
    let mut known = vec![first];
    while let Some(from) = known.pop() {
        let shift = shifts[from].unwrap_or_default();
        let unknown = shifts.iter_mut().enumerate();
        for (to, unknown) in unknown.filter(|(_, it)| it.is_none()) {
            // The shortest way there and that back take the same time, as far as anybody can say.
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

/// What witnesses sent each other while both were well.
fn traffic(witnesses: &[Witness], clocks: &Clocks) -> BTreeMap<(usize, usize), Vec<(Nanos, bool)>> {
    let mut traffic = BTreeMap::<_, Vec<_>>::new();
    for (to, witness) in witnesses.iter().enumerate() {
        for (from, other) in witnesses.iter().enumerate() {
            if from == to || !(clocks.is_aligned(from) && clocks.is_aligned(to)) {
                continue;
            }
            for (mark, addr, at) in &other.sent {
                let common = clocks.common(from, *at);
                let there = common - clocks.shift(to);
                if *addr == witness.addr && witness.is_well(there) && other.is_well(*at) {
                    let arrived = witness.got(*mark, other.addr).next().is_some();
                    traffic
                        .entry((from, to))
                        .or_default()
                        .push((common, arrived));
                }
            }
        }
    }
    traffic
}
