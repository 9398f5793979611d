//! Decides which of the peers that the node reports as late are slow. Reads no clock, and performs no I/O.
//!
//! This finds the members that publish no symptoms, such as embedded nodes and older agents. A report alone proves
//! little: it can stem from one late answer, and a node that is slow itself finds all of its peers late.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Member, Name, Reachability};

use super::symptoms::{Pace, Reading, Symptoms, millis};

/// The probe intervals after which a peer that is still reported is slow, if more late answers have arrived.
const CONFIRMED_AFTER: u32 = 10;

/// The probe intervals after which it is slow even without further answers, as in a large cluster. The node reports
/// a single late answer for no longer than this.
const UNCONFIRMED_AFTER: u32 = 30;

/// The consecutive readings in which a peer was reported.
#[derive(Debug, Default)]
struct Streak {
    round_trip: Duration,
    /// When this node's other probes were first prompt meanwhile, which shows that the delay is not its own.
    since: Option<Duration>,
    /// Whether a late answer has arrived after that.
    is_confirmed: bool,
}

/// Follows the node's reports of late peers and sites. Times count from any fixed instant.
#[derive(Debug)]
pub(crate) struct LatePeers {
    pace: Pace,
    streaks: BTreeMap<Name, Streak>,
}

impl LatePeers {
    pub(crate) const fn new(pace: Pace) -> Self {
        Self {
            pace,
            streaks: BTreeMap::new(),
        }
    }

    /// Takes a reading, with the node's report and the other live members.
    pub(crate) fn record<'m>(
        &mut self,
        reading: &Reading,
        report: &Reachability,
        peers: impl Iterator<Item = &'m Member>,
        now: Duration,
    ) {
        let late = peers.filter_map(|peer| Some((peer.name(), late_round_trip(report, peer)?)));
        let late = Vec::from_iter(late);
        let mut before = std::mem::take(&mut self.streaks);
        // In both cases the cause may be this node, which its own symptoms then show.
        if 2 * late.len() > reading.peers || reading.delay >= self.pace.stall() {
            return;
        }
        let is_prompt = reading.round_trip.is_some_and(|it| it <= self.pace.timeout);
        for (peer, round_trip) in late {
            let streak = match before.remove(peer) {
                Some(streak) => Streak {
                    round_trip,
                    since: streak.since.or(is_prompt.then_some(now)),
                    is_confirmed: streak.is_confirmed
                        || (streak.since.is_some() && reading.late_acks > 0),
                },
                // A new streak ignores its first reading, which partly covers the time before the delay.
                None => Streak::default(),
            };
            self.streaks.insert(peer.clone(), streak);
        }
    }

    /// Adds the round trips of the slow peers to what members have published, as if each had measured its own.
    pub(crate) fn add_to(&self, symptoms: &mut BTreeMap<Name, Symptoms>, now: Duration) {
        for (peer, streak) in &self.streaks {
            let intervals = if streak.is_confirmed {
                CONFIRMED_AFTER
            } else {
                UNCONFIRMED_AFTER
            };
            let has_lasted = |since| now - since > self.pace.interval * intervals;
            if streak.since.is_some_and(has_lasted) {
                let published = &mut symptoms.entry(peer.clone()).or_default().round_trip_ms;
                *published = millis(streak.round_trip).max(*published);
            }
        }
    }
}

/// Returns the round trip of a peer if the node reports it, or its site, as late.
fn late_round_trip(report: &Reachability, peer: &Member) -> Option<Duration> {
    let peers = &report.slow_peers;
    if let Ok(index) = peers.binary_search_by(|slow| slow.member.cmp(peer.name())) {
        return Some(peers[index].round_trip);
    }
    if report.slow_sites.is_empty() {
        return None;
    }
    let region = peer.tags().remove("region");
    let site = report.slow_sites.iter().find(|site| site.region == region);
    site.map(|site| site.round_trip)
}

#[cfg(test)]
mod tests {

    use std::collections::BTreeSet;

    use serf_sim::{Latency, Link, World};

    use super::*;
    use crate::diagnostics::reachability::{Cause, Culprits};

    const PACE: Pace = Pace {
        interval: Duration::from_secs(1),
        timeout: Duration::from_millis(500),
    };

    const SIZE: usize = 6;

    fn world() -> World {
        World::builder(1).nodes(SIZE).joined().unchecked().build()
    }

    /// Makes each round trip of a node take 800 ms.
    fn slow_down(world: &mut World, node: usize) {
        let link = Link {
            latency: Latency::Constant(Duration::from_millis(400)),
            ..Link::lan()
        };
        for peer in (0..SIZE).filter(|peer| *peer != node) {
            world.set_link(node, peer, link);
            world.set_link(peer, node, link);
        }
    }

    /// Returns the members that node 0 calls slow at any time in the next minute. No member publishes symptoms.
    fn called_slow(world: &mut World) -> Vec<Name> {
        let mut late = LatePeers::new(PACE);
        let mut called = BTreeSet::new();
        for second in (2..=60).step_by(2) {
            let before = *world.node(0).unwrap().counters();
            world.run_for(2 * PACE.interval).unwrap();
            let node = world.node(0).unwrap();
            let reading = Reading {
                peers: SIZE - 1,
                ..Reading::of_probes(&before, node.counters())
            };
            let peers = Vec::from_iter(node.members().filter(|it| it.name() != world.name(0)));
            let now = Duration::from_secs(second);
            late.record(&reading, &node.reachability(), peers.iter(), now);
            let mut symptoms = BTreeMap::new();
            late.add_to(&mut symptoms, now);
            let culprits = Culprits::among(&symptoms, SIZE, true, PACE);
            assert_eq!(culprits.unclear, []);
            called.extend(culprits.names(&[Cause::Slow]));
        }
        Vec::from_iter(called)
    }

    #[test]
    fn a_slow_member_that_publishes_nothing_is_named() {
        let mut world = world();
        slow_down(&mut world, 3);
        assert_eq!(called_slow(&mut world), [world.name(3).clone()]);
    }

    #[test]
    fn a_slow_agent_does_not_blame_its_peers() {
        let mut world = world();
        slow_down(&mut world, 0);
        assert!(called_slow(&mut world).is_empty());
        assert!(world.node(0).unwrap().counters().late_acks > 0);
    }

    #[test]
    fn a_member_is_not_named_after_one_late_answer() {
        let mut world = world();
        slow_down(&mut world, 3);
        let is_reported = |world: &World| {
            let report = world.node(0).unwrap().reachability();
            !report.slow_peers.is_empty()
        };
        let limit = Duration::from_secs(30);
        world.run_until(limit, "a report", is_reported).unwrap();

        // No further answer arrives, so the report stays for as long as the node remembers it.
        let node = world.node(0).unwrap();
        let (report, peers) = (node.reachability(), Vec::from_iter(node.members()));
        let reading = Reading {
            peers: SIZE - 1,
            round_trip: Some(Duration::from_millis(1)),
            ..Reading::default()
        };
        let mut late = LatePeers::new(PACE);
        let mut named_at: Vec<u64> = Vec::new();
        for second in (0..40).step_by(2) {
            let now = Duration::from_secs(second);
            late.record(&reading, &report, peers.iter(), now);
            let mut symptoms = BTreeMap::new();
            late.add_to(&mut symptoms, now);
            named_at.extend((!symptoms.is_empty()).then_some(second));
        }
        assert_eq!(named_at, [34, 36, 38]);
    }
}
