//! Lamport clocks and incarnations never decrease, and revival requires a higher incarnation.

use std::time::Duration;

use serf_core::{Event, Member, MemberEventKind};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::rows::{Rows, grown};
use crate::world::World;

/// Checks that a running node's member, event and query clocks never decrease.
#[derive(Debug, Clone, Default)]
pub struct Clocks {
    /// By node, in the order of [`NAMES`].
    times: Vec<[u64; 3]>,
    advances: u64,
}

const NAMES: [&str; 3] = ["member", "event", "query"];

impl Check for Clocks {
    describe!("Lamport clocks never go back", STARTED | WAITS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let (index, Some(node)) = (seen.node, seen.world.node(seen.node)) else {
            return Ok(());
        };
        self.times.resize(seen.world.len(), [0; 3]);
        let now = [node.member_time(), node.event_time(), node.query_time()].map(|it| it.get());
        let before = std::mem::replace(&mut self.times[index], now);
        if now != before && !matches!(seen.what, What::Started { .. }) {
            self.advances += 1;
            if let Some(clock) = (0..3).find(|&clock| now[clock] < before[clock]) {
                let name = NAMES[clock];
                let from = before[clock];
                let to = now[clock];
                bail!("the {name} clock of node {index} went from {from} to {to}");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("times a clock went on", self.advances)]
    }
}

/// Checks that a member's incarnation never decreases in a node's events.
///
/// A restart of the node, or a reap or move of the member, resets it. Incarnations above 65,534
/// compare as equal.
#[derive(Debug, Clone, Default)]
pub struct Incarnations {
    /// Incarnations above 1, which is where all members begin.
    known: Rows,
    compared: u64,
}

impl Check for Incarnations {
    describe!("incarnations never go back", STARTED | EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let (member, reaped) = match seen.what {
            What::Started { .. } => {
                self.known.start(seen.node, seen.world.name(seen.node));
                return Ok(());
            }
            What::Event(Event::Member(change)) => {
                (&change.member, change.kind == MemberEventKind::Reap)
            }
            What::Event(Event::Suspected { member, .. }) => (member, false),
            _ => return Ok(()),
        };
        let incarnation = u16::try_from(member.incarnation()).unwrap_or(u16::MAX);
        let Some(index) = seen.index_of(member) else {
            return Ok(());
        };
        let known = if reaped || incarnation <= 1 {
            0
        } else {
            incarnation
        };
        let before = self.known.replace(seen.node, index, known);
        self.compared += u64::from(incarnation > 1 || before > 0);
        if incarnation < before && !seen.world.hosts[index].moved {
            let node = seen.node;
            let name = member.name();
            bail!("node {node} knew {name} at {before} and now at {incarnation}");
        }
        Ok(())
    }

    fn verify(&mut self, _: &World) -> Verdict {
        self.known.share();
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("news at nodes that know of refutations", self.compared)]
    }
}

/// Checks that stale messages do not revive members.
///
/// A failed or departed member may only return at a new address, or with a higher incarnation that
/// it really had. A reaped member may return with any incarnation, unless it is down, and the world
/// has been [healed](World::healed_since) and free of old datagrams for the
/// [settling time](crate::check::settling_time). A node that never started is never alive.
#[derive(Debug, Clone, Default)]
pub struct Returns {
    /// One more than the incarnation at which a member failed or left.
    gone: Rows,
    /// The same, for members that have been reaped since.
    reaped: Rows,
    /// By member: an incarnation that it is known to have reached, or `None` until it has been seen
    /// running. This saves a visit to its host for each event.
    claimed: Vec<Option<u32>>,
    returns: u64,
}

/// Returns `true` if no node can still list a member as alive, and so announce it again.
fn is_long_down(world: &World, member: usize) -> bool {
    let settling = world.settling_time().unwrap_or_default();
    let bound = settling.max(Duration::from_secs(60));
    let is_current = world.now().since(world.network.stale_until()) > bound;
    !world.hosts[member].is_up() && world.is_healed_for(bound) && is_current
}

impl Returns {
    /// `gone` and `reaped` are the member's entries before the join.
    fn judge_join(
        &mut self,
        world: &World,
        index: usize,
        member: &Member,
        (gone, reaped): (u16, u16),
    ) -> Verdict {
        let name = member.name();
        let incarnation = member.incarnation();
        let number = number(member);
        let claimed = grown(&mut self.claimed, index);
        if *claimed < Some(incarnation) {
            if world.hosts[index].starts == 0 {
                bail!("lists {name} as alive although it never started");
            }
            *claimed = Some(world.highest_claimed(index));
        }
        if number <= gone && !world.hosts[index].moved {
            bail!("revived {name} at incarnation {incarnation}, at or after which it was gone");
        }
        if number <= reaped && is_long_down(world, index) {
            bail!("revived the reaped, long-dead member {name} at incarnation {incarnation}");
        }
        if gone > 0 && Some(incarnation) > *claimed {
            bail!("lists {name} at incarnation {incarnation}, which it never had");
        }
        Ok(())
    }
}

fn number(member: &Member) -> u16 {
    u16::try_from(member.incarnation().saturating_add(1)).unwrap_or(u16::MAX)
}

impl Check for Returns {
    describe! { "members return only by a newer word of their own", STARTED | MEMBER_EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        if let What::Started { .. } = seen.what {
            *grown(&mut self.claimed, node) = None;
            self.gone.start(node, world.name(node));
            self.reaped.start(node, world.name(node));
        }
        let What::Event(Event::Member(change)) = seen.what else {
            return Ok(());
        };
        let (gone, reaped) = match change.kind {
            MemberEventKind::Update => return Ok(()),
            MemberEventKind::Join => (0, 0),
            MemberEventKind::Failed | MemberEventKind::Leave => (number(&change.member), 0),
            MemberEventKind::Reap => (0, number(&change.member)),
        };
        let Some(index) = seen.index_of(&change.member) else {
            return Ok(());
        };
        let gone = self.gone.replace(node, index, gone);
        let before = (gone, self.reaped.replace(node, index, reaped));
        if change.kind != MemberEventKind::Join {
            return Ok(());
        }
        self.returns += u64::from(before != (0, 0));
        let verdict = self.judge_join(world, index, &change.member, before);
        verdict.map_err(|found| format!("node {node} {found}"))
    }

    fn verify(&mut self, _: &World) -> Verdict {
        self.gone.share();
        self.reaped.share();
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("returns", self.returns)]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::QueryParams;

    use super::*;

    /// Returns the verdict on node 1 as it is in one world and then in another.
    fn verdict(before: &World, after: &World, restarted: bool) -> Verdict {
        let mut check = Clocks::default();
        let mut observe = |world: &World, what| {
            check.observe(&Observation {
                at: world.now(),
                node: 1,
                what,
                world,
            })
        };
        let waits = What::Waits {
            until: None,
            ticked: false,
        };
        observe(before, waits)?;
        if restarted {
            let params = &before.params;
            let snapshot = None;
            observe(after, What::Started { params, snapshot })?;
        }
        observe(after, waits)
    }

    #[test]
    fn a_clock_may_go_back_only_in_a_restart() {
        let world = || World::builder(0).nodes(3).joined().build();
        let early = world();
        let leaves: fn(&mut World) = |world| drop(world.leave(1));
        let sends: fn(&mut World) = |world| drop(world.user_event(1, "deploy", b""));
        let asks: fn(&mut World) =
            |world| drop(world.query(1, "load", b"", &QueryParams::default()));
        for (clock, operation) in NAMES.into_iter().zip([leaves, sends, asks]) {
            let mut late = world();
            operation(&mut late);
            assert_eq!(verdict(&early, &late, false), Ok(()), "{clock}");
            let wrong = verdict(&late, &early, false).expect_err("it went back");
            assert!(wrong.contains(&format!("the {clock} clock")), "{wrong}");
            assert_eq!(verdict(&late, &early, true), Ok(()), "{clock}");
        }
    }
}
