//! Network state beyond single links: regions, uplink queues, loss bursts and replayed datagrams.

use std::collections::BTreeMap;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use crate::network::link::{Burst, nanos};
use crate::network::packet::sending_time;
use crate::rng::{Draws, scale};

/// An assignment of nodes to regions. The latency between regions is added to that of each link.
#[derive(Debug, Clone, PartialEq)]
pub struct Regions {
    of: Vec<u16>,
    distances: Vec<Vec<u64>>,
    jitter: f64,
}

impl Regions {
    /// Creates regions. `of` gives each node's region as an index into `distances`, and nodes past
    /// its end are in region 0. `distances[a][b]` is the one-way latency from region `a` to region
    /// `b`. Each packet is delayed by up to `jitter` times that latency in addition.
    ///
    /// # Panics
    /// Panics unless `distances` is square and covers every region in `of`.
    #[must_use]
    pub fn new(of: Vec<u16>, distances: &[Vec<std::time::Duration>], jitter: f64) -> Self {
        let count = distances.len();
        assert!(
            count > 0 && distances.iter().all(|row| row.len() == count),
            "the distances between {count} regions are {count} rows of {count}"
        );
        assert!(
            of.iter().all(|region| usize::from(*region) < count),
            "regions are numbered from 0 to {}",
            count - 1
        );
        let distances = distances
            .iter()
            .map(|row| row.iter().map(|time| nanos(*time)).collect())
            .collect();
        Self {
            of,
            distances,
            jitter: jitter.max(0.0),
        }
    }

    /// Returns the region of a node.
    pub(crate) fn of(&self, node: usize) -> usize {
        usize::from(self.of.get(node).copied().unwrap_or(0))
    }

    /// Returns the largest latency between regions, in nanoseconds.
    pub(crate) fn farthest(&self) -> u64 {
        let most = self.distances.iter().flatten().max().copied().unwrap_or(0);
        most + (most as f64 * self.jitter) as u64
    }

    /// Returns the nanoseconds from one node to another, without jitter.
    pub(crate) fn shortest(&self, from: usize, to: usize) -> u64 {
        self.distances[self.of(from)][self.of(to)]
    }

    /// Samples the latency between two nodes' regions, in nanoseconds.
    pub(crate) fn distance(&self, from: usize, to: usize, draws: &mut Draws) -> u64 {
        let base = self.shortest(from, to);
        let more = (base as f64 * self.jitter) as u64;
        base + if more > 0 {
            scale(draws.next(), more)
        } else {
            0
        }
    }
}

/// A limit on a node's outgoing bandwidth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Uplink {
    /// Bytes per second, at least 1.
    pub bytes_per_second: u64,
    /// The queue size in bytes. When it is full, datagrams are dropped and streams wait.
    pub queue: u64,
}

/// The uplinks of nodes that have a limit.
#[derive(Debug, Clone, Default)]
pub(crate) struct Uplinks {
    limits: BTreeMap<usize, (Uplink, u64)>,
    /// When the last queued packet leaves, even if its limit has been removed.
    busy_until: u64,
}

impl Uplinks {
    pub(crate) fn set(&mut self, node: usize, uplink: Option<Uplink>) {
        match uplink {
            Some(uplink) => drop(self.limits.insert(node, (uplink, 0))),
            None => drop(self.limits.remove(&node)),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.limits.is_empty()
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = usize> {
        self.limits.keys().copied()
    }

    pub(crate) const fn busy_until(&self) -> u64 {
        self.busy_until
    }

    /// Returns the nanoseconds until a datagram has been sent, or `None` if the queue is full.
    pub(crate) fn datagram(&mut self, node: usize, len: usize, now: u64) -> Option<u64> {
        if self.limits.is_empty() {
            return Some(0);
        }
        let Some((uplink, free_at)) = self.limits.get_mut(&node) else {
            return Some(0);
        };
        let room = sending(uplink, uplink.queue.saturating_add(len as u64));
        let end = (*free_at)
            .max(now)
            .saturating_add(sending(uplink, len as u64));
        if end - now > room {
            return None;
        }
        *free_at = end;
        self.busy_until = self.busy_until.max(end);
        Some(end - now)
    }

    /// Like [`datagram`](Self::datagram), for a stream segment, which is never dropped.
    pub(crate) fn segment(&mut self, node: usize, len: usize, now: u64) -> u64 {
        if self.limits.is_empty() {
            return 0;
        }
        let Some((uplink, free_at)) = self.limits.get_mut(&node) else {
            return 0;
        };
        *free_at = (*free_at)
            .max(now)
            .saturating_add(sending(uplink, len as u64));
        self.busy_until = self.busy_until.max(*free_at);
        *free_at - now
    }
}

/// Returns the transmission time of `bytes`, in nanoseconds.
fn sending(uplink: &Uplink, bytes: u64) -> u64 {
    sending_time(bytes, uplink.bytes_per_second)
}

/// The burst state of each (from, to) link. Never iterated, so hash order does not matter.
#[derive(Debug, Clone)]
pub(crate) struct Bursts(HashMap<(u32, u32), BurstState, FixedState>);

#[derive(Debug, Clone, Copy)]
struct BurstState {
    since: u64,
    until: u64,
    bad: bool,
}

impl Default for Bursts {
    fn default() -> Self {
        Self(HashMap::with_hasher(FixedState::with_seed(0)))
    }
}

impl Bursts {
    /// The maximum number of state changes to simulate for a link that was idle. Earlier ones have
    /// no influence on its state.
    const STEPS: usize = 64;

    /// Advances the link's state to `now`, and returns `true` during a burst.
    pub(crate) fn is_bad(
        &mut self,
        burst: &Burst,
        seed: u64,
        (from, to): (usize, usize),
        now: u64,
    ) -> bool {
        let (from, to) = (from as u32, to as u32);
        let state = self.0.entry((from, to)).or_insert(BurstState {
            since: 0,
            until: 0,
            bad: true,
        });
        let mean = |bad| nanos(if bad { burst.lasts } else { burst.every });
        let cycle = mean(true).saturating_add(mean(false));
        let reach = cycle.saturating_mul(Self::STEPS as u64 / 4);
        state.until = state.until.max(now.saturating_sub(reach));
        for _ in 0..Self::STEPS {
            if state.until > now {
                break;
            }
            state.since = state.until;
            state.bad = !state.bad;
            let word = Draws::burst(seed, from, to, state.since).next();
            let unit = ((word >> 11) + 1) as f64 / (1u64 << 53) as f64;
            let lasts = -libm::log(unit) * mean(state.bad) as f64;
            state.until = state.since.saturating_add((lasts as u64).max(1));
        }
        state.bad
    }
}

/// A past datagram's source, destination and payload.
pub(crate) type Old = (u32, u32, Vec<u8>);

/// A sample of past datagrams to replay.
#[derive(Debug, Clone, Default)]
pub(crate) struct Replays(Vec<Old>);

impl Replays {
    const KEPT: usize = 256;

    /// Samples a sent datagram. A stored one replaces a random entry.
    pub(crate) fn note(&mut self, from: usize, to: usize, payload: &[u8], draws: &mut Draws) {
        let old = || (from as u32, to as u32, payload.to_vec());
        if self.0.len() < Self::KEPT {
            self.0.push(old());
        } else if scale(draws.next(), 16) == 0 {
            let place = scale(draws.next(), Self::KEPT as u64) as usize;
            self.0[place] = old();
        }
    }

    pub(crate) fn pick(&self, draws: &mut Draws) -> Option<Old> {
        let place = scale(draws.next(), self.0.len() as u64) as usize;
        self.0.get(place).cloned()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::network::Ratio;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn an_uplink_sends_one_after_the_other_and_loses_what_it_cannot_queue() {
        let mut uplinks = Uplinks::default();
        assert_eq!(uplinks.datagram(1, 1_000, 0), Some(0), "no limit");
        let uplink = Uplink {
            bytes_per_second: 1_000,
            queue: 1_500,
        };
        uplinks.set(1, Some(uplink));
        assert_eq!(uplinks.datagram(1, 1_000, 0), Some(SECOND));
        assert_eq!(uplinks.datagram(1, 1_000, 0), Some(2 * SECOND));
        assert_eq!(uplinks.datagram(1, 1_000, 0), None, "the queue is full");
        assert_eq!(uplinks.segment(1, 1_000, 0), 3 * SECOND, "a stream waits");
        assert_eq!(uplinks.datagram(2, 1_000, 0), Some(0));
        assert_eq!(uplinks.datagram(1, 1_000, 9 * SECOND), Some(SECOND));
        uplinks.set(1, None);
        assert_eq!(uplinks.busy_until(), 10 * SECOND, "it still has to leave");
    }

    #[test]
    fn distances_depend_on_the_regions_of_both_ends() {
        let ms = Duration::from_millis;
        let distances = [vec![ms(0), ms(40)], vec![ms(60), ms(1)]];
        let regions = Regions::new(vec![0, 1], &distances, 0.5);
        let mut draws = Draws::new(1, 2, 3, 4, 5);
        let mut of = |from, to| regions.distance(from, to, &mut draws) / 1_000_000;
        assert_eq!(of(0, 0), 0);
        assert!((40..60).contains(&of(0, 1)));
        assert!((60..90).contains(&of(1, 0)));
        assert!(
            (40..60).contains(&of(7, 1)),
            "unnamed nodes are in region 0"
        );
    }

    #[test]
    fn bursts_take_their_share_of_time_and_keep_together() {
        let burst = Burst {
            every: Duration::from_secs(9),
            lasts: Duration::from_secs(1),
            loss: Ratio::ALWAYS,
        };
        let mut bursts = Bursts::default();
        let lost: Vec<bool> = (0..200_000u64)
            .map(|n| bursts.is_bad(&burst, 7, (0, 1), n * SECOND / 10))
            .collect();
        let share = lost.iter().filter(|lost| **lost).count();
        let changes = lost.windows(2).filter(|pair| pair[0] != pair[1]).count();
        assert!((16_000..24_000).contains(&share), "{share} of 200,000 lost");
        assert!((3_000..5_000).contains(&changes), "{changes} changes");
        let after_a_rest = bursts.is_bad(&burst, 7, (0, 1), u64::MAX / 2);
        let _either_is_right: bool = after_a_rest;
    }

    #[test]
    fn old_datagrams_come_back_unchanged() {
        let mut replays = Replays::default();
        let mut draws = Draws::new(1, 2, 3, 4, 5);
        assert_eq!(replays.pick(&mut draws), None);
        for n in 0..10_000u32 {
            replays.note(n as usize, 1, &n.to_le_bytes(), &mut draws);
        }
        let (from, to, payload) = replays.pick(&mut draws).expect("there are some");
        assert_eq!((to, payload), (1, from.to_le_bytes().to_vec()));
        assert!(replays.0.len() == Replays::KEPT);
    }
}
