//! Records crash detection times, and the running nodes that peers forget.

use std::time::Duration;

use serf_core::{Event, Instant, MemberEventKind, Status};

use crate::check::{Check, Observation, Tally, What, describe};
use crate::hosts::State;
use crate::node_set::NodeSet;
use crate::rows::grown;

/// Records crash detection times. It never fails.
#[derive(Debug, Clone, Default)]
pub struct Recorder {
    /// By node, oldest first.
    crashes: Vec<Vec<Noticed>>,
    /// The nodes that a peer reaped as failed while they ran.
    forgotten: NodeSet,
}

#[derive(Debug, Clone, Copy)]
struct Noticed {
    crashed: Instant,
    first: Duration,
    last: Duration,
    by: u64,
}

impl Recorder {
    /// Returns the time to the first and to the last detection of each detected crash.
    pub fn detections(&self) -> impl Iterator<Item = (Duration, Duration)> + '_ {
        self.crashes.iter().flatten().map(|it| (it.first, it.last))
    }
}

impl Check for Recorder {
    describe!("crashes are noticed", MEMBER_EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let What::Event(Event::Member(change)) = seen.what else {
            return Ok(());
        };
        let world = seen.world;
        if change.kind == MemberEventKind::Reap
            && change.member.status() == Status::Failed
            && let Some(node) = seen.index_of(&change.member)
            && world.hosts[node].is_up()
        {
            self.forgotten.insert(node);
        }
        if change.kind != MemberEventKind::Failed {
            return Ok(());
        }
        let node = seen.index_of(&change.member);
        if let Some(node) = node.filter(|node| world.state(*node) == State::Down) {
            let crashed = world.hosts[node].ended;
            let after = seen.at.since(crashed);
            let crashes = grown(&mut self.crashes, node);
            match crashes.last_mut().filter(|it| it.crashed == crashed) {
                Some(noticed) => (noticed.last, noticed.by) = (after, noticed.by + 1),
                None => crashes.push(Noticed {
                    crashed,
                    first: after,
                    last: after,
                    by: 1,
                }),
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let by = self.crashes.iter().flatten().map(|it| it.by).sum();
        vec![
            ("crashes noticed", self.detections().count() as u64),
            ("times they were", by),
            ("running nodes forgotten", self.forgotten.len() as u64),
        ]
    }
}
