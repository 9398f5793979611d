//! The member events of a cluster that begins joined, whose nodes never emit them.
//!
//! A subscription gets them once: at the service's first join, or when all services have first had to wait for
//! time to pass. The latter is for a service that leaves the join to the simulator.

use std::sync::Arc;

use serf_runtime::hosted::Hosted;
use serf_runtime::{Cause, Event, Member, MemberEvent, MemberEventKind, Status};
use serf_sim::{Action, Node, World};

use super::Bridge;

#[derive(Debug, Default)]
pub(super) struct Introductions {
    /// The nodes that have begun joined in this instant.
    waiting: Vec<usize>,
    /// The live members that were last introduced, with the identity of their table. Most nodes have the same.
    latest: Option<(u64, Arc<[Member]>)>,
}

impl Introductions {
    pub(super) fn introduce(&mut self, hosted: &mut Hosted, node: &Node) {
        hosted.introduce(node, || {
            let identity = node.table_identity();
            self.latest.take_if(|(known, _)| *known != identity);
            let (_, members) = self.latest.get_or_insert_with(|| {
                let alive = node
                    .members()
                    .filter(|member| member.status() == Status::Alive);
                (identity, alive.collect())
            });
            Arc::clone(members)
        });
    }
}

impl Bridge {
    /// Delivers the first event of any node, its own join.
    pub(super) fn begin_joined(&mut self, node: usize, world: &mut World) {
        let Some(started) = world.node(node) else {
            return;
        };
        let join = Event::Member(MemberEvent {
            kind: MemberEventKind::Join,
            member: started.local(),
            cause: Cause::Announced,
        });
        self.deliver(node, Action::Event(join), Vec::new(), world);
        self.introductions.waiting.push(node);
    }

    /// Introduces its peers to one node whose service has not joined. Returns `false` if none is left.
    pub(super) fn introduce_next(&mut self, world: &World) -> bool {
        let Some(node) = self.introductions.waiting.pop() else {
            return false;
        };
        if let Some(instance) = self.instances.get_mut(&node)
            && instance.history.skips_join
            && let (Some(hosted), Some(running)) = (&mut instance.hosted, world.node(node))
        {
            self.introductions.introduce(hosted, running);
        }
        true
    }
}
