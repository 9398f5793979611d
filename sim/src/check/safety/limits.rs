//! Queues, datagrams and deadlines stay within their limits.

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// The most intents, queries or user events that wait for gossip.
const MAX_QUEUED: usize = 4_096;

/// Checks each node's resource bounds.
///
/// A node has at most `max_members` members, one queued update per member, and 4,096 queued
/// messages of each kind. Its health score stays below `awareness_max`, and it drops no action.
#[derive(Debug, Clone, Default)]
pub struct Bounds {
    inspections: u64,
    most_members: u64,
}

impl Check for Bounds {
    describe!("queues and tables stay within bounds", WAITS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let index = seen.node;
        let Some(node) = world.node(index) else {
            return Ok(());
        };
        let params = &world.hosts[index].params;
        let members = node.member_count();
        let queued = node.queued_messages().into_iter().fold(0, usize::max);
        let score = node.health_score();
        let scores = params.awareness_max as usize;
        let dropped = node.counters().dropped_actions as usize;
        self.inspections += 1;
        self.most_members = self.most_members.max(members as u64);
        for (what, count, limit) in [
            ("members", members, node.params().max_members as usize),
            ("queued updates", node.queued_broadcasts(), members),
            ("queued messages of one kind", queued, MAX_QUEUED),
            ("points of health score", score.into(), scores - 1),
            ("dropped actions", dropped, 0),
        ] {
            if count > limit {
                bail!("node {index} has {count} {what}; the limit is {limit}");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("looks", self.inspections),
            ("most members", self.most_members),
        ]
    }
}

/// Checks that every datagram is non-empty and fits its sender's `packet_budget`.
#[derive(Debug, Clone, Default)]
pub struct Packets {
    packets: u64,
}

impl Check for Packets {
    describe!("datagrams fit in the packet budget", DATAGRAMS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let index = seen.node;
        if let (What::Datagram { to, bytes }, Some(node)) = (seen.what, seen.world.node(index)) {
            let len = bytes.len();
            let limit = node.params().packet_budget;
            self.packets += 1;
            if !(1..=limit).contains(&len) {
                bail!("node {index} sent {len} bytes to {to}, not 1 to {limit}");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("datagrams", self.packets)]
    }
}

/// Checks that a node's next deadline is in the future after a tick, so that adapters do not spin.
///
/// It also checks that no node detects a stall unless a node was paused or slowed down.
#[derive(Debug, Clone, Copy, Default)]
pub struct Deadlines {
    ticks: u64,
    stalls: u64,
}

impl Check for Deadlines {
    describe!("a drained node asks for a future deadline", WAITS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        if let (What::Waits { until, ticked }, index) = (seen.what, seen.node) {
            self.ticks += u64::from(ticked);
            if let Some(until) = until.filter(|&until| ticked && until <= seen.at) {
                bail!("after a tick, node {index} set its deadline to {until:?}");
            }
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let takes_time = world.hosts.iter().any(|host| host.cpu.is_some());
        let woken_late = takes_time || world.faults().pauses + world.faults().slow_downs > 0;
        self.stalls = 0;
        for node in 0..world.len() {
            self.stalls += world.node(node).map_or(0, |it| it.counters().stalls);
            if self.stalls > 0 && !woken_late {
                bail!("node {node} detected a stall although it was always woken on time");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("looks", self.ticks), ("stalls", self.stalls)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serf_core::{Config, Instant};

    use super::*;
    use crate::check::tests::{misconfigured, show};
    use crate::{Cut, Failure, FaultCounts};

    #[test]
    fn a_score_beyond_the_configured_limit_fails() {
        let config = Config {
            awareness_max: 64,
            ..Config::lan()
        };
        let mut world = misconfigured(config, Bounds::default());
        world.cut(Cut::between([0], 1..8));
        let found = world.run_for(Duration::from_secs(120)).unwrap_err().found;
        assert!(found.contains("health score; the limit is 7"), "{found}");
    }

    #[test]
    fn an_empty_datagram_and_one_past_the_budget_fail() {
        let world = World::builder(0).nodes(1).build();
        let to = world.address_of(0);
        let passes = [0, 1_400, 1_401].map(|len| {
            let bytes = &vec![0; len];
            show(
                &mut Packets::default(),
                &world,
                0,
                What::Datagram { to, bytes },
            )
            .is_ok()
        });
        assert_eq!(passes, [false, true, false]);
    }

    fn verdict(until: Option<u64>, ticked: bool) -> bool {
        let what = What::Waits {
            until: until.map(Instant::from_nanos),
            ticked,
        };
        let world = &World::builder(0).build();
        let at = Instant::from_nanos(10);
        let node = 0;
        let seen = Observation {
            at,
            node,
            what,
            world,
        };
        Deadlines::default().observe(&seen).is_ok()
    }

    #[test]
    fn only_a_ticked_node_with_a_due_deadline_is_wrong() {
        assert!(!verdict(Some(10), true));
        assert!(!verdict(Some(9), true));
        assert!(verdict(Some(11), true));
        assert!(verdict(None, true));
        assert!(verdict(Some(10), false));
    }

    #[test]
    fn a_stall_without_a_pause_fails() -> Result<(), Failure> {
        let mut world = World::builder(1).nodes(3).joined().build();
        let mut check = Deadlines::default();
        world.run_for(Duration::from_secs(10))?;
        assert_eq!((check.verify(&world), check.stalls), (Ok(()), 0));
        world.pause(1);
        world.run_for(Duration::from_secs(10))?;
        world.resume(1);
        world.run_for(Duration::from_secs(1))?;
        assert_eq!((check.verify(&world), check.stalls), (Ok(()), 1));
        world.network.faults = FaultCounts::default();
        let wrong = check.verify(&world).expect_err("no node was paused");
        assert!(wrong.starts_with("node 1 "), "{wrong}");
        Ok(())
    }
}
