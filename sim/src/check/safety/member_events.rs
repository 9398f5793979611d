//! Member events describe every change of a node's member list.

use std::collections::BTreeMap;

use serf_core::{
    Cause, Event, Instant, Member, MemberEvent, MemberEventKind as Kind, Name, Node, Status,
};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// The number of nodes that are followed, as each takes a copy of its member list.
const FOLLOWED_NODES: usize = 16;

/// Checks that an application that applies a node's member events has that node's member list.
///
/// Each event must also be a change: a live member does not join, and a failed one does not fail.
/// The list starts with all members of the node's snapshot, and a member that is gone is reaped
/// after its timeout. The first 16 nodes are checked.
#[derive(Debug, Clone, Default)]
pub struct MemberEvents {
    /// By node; `None` until the node first waits.
    lists: [Option<BTreeMap<Name, Member>>; FOLLOWED_NODES],
    /// By node and member: the local time at which it failed or left, and which it did.
    gone_since: BTreeMap<(usize, Name), (Instant, Status)>,
    events: u64,
    reaped: u64,
}

/// No event announces that a member is about to leave.
fn status(member: &Member) -> Status {
    match member.status() {
        Status::Leaving => Status::Alive,
        status => status,
    }
}

fn apply(list: &mut BTreeMap<Name, Member>, event: &MemberEvent) -> Verdict {
    use Status::*;

    let name = event.member.name();
    let after = status(&event.member);
    let before = match event.kind {
        Kind::Reap => list.remove(name),
        _ => list.insert(name.clone(), event.member.clone()),
    };
    match (event.kind, before.as_ref().map(status), after) {
        (Kind::Join, None | Some(Failed | Left), Alive)
        | (Kind::Update, Some(Alive), Alive)
        | (Kind::Failed, Some(Alive | Left), Failed)
        | (Kind::Leave, Some(Alive | Failed), Left)
        | (Kind::Reap, Some(_), _) => Ok(()),
        (kind, before, _) => Err(format!(
            "{kind} for {name}, which was {before:?} and is {after:?}"
        )),
    }
}

fn compare(list: &BTreeMap<Name, Member>, node: &Node) -> Verdict {
    // The node finds a member by its hash, which is cheaper than a search of the list.
    for (name, copy) in list {
        let Some(member) = node.member(name) else {
            bail!("forgot {name} without an event");
        };
        // The profile of a member from a snapshot is completed without an event.
        let same_profile =
            || copy.addr() == member.addr() && copy.profile().meta() == member.profile().meta();
        if status(copy) != status(&member) || status(copy) == Status::Alive && !same_profile() {
            bail!("lists {member:?}, but its events say {copy:?}");
        }
    }
    if list.len() != node.member_count() {
        let unreported = node.members().find(|it| !list.contains_key(it.name()));
        bail!("lists {unreported:?} without an event");
    }
    Ok(())
}

impl Check for MemberEvents {
    describe! { "member events match the member list", STARTED | EVENTS | WAITS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let index = seen.node;
        let (Some(list), Some(node)) = (self.lists.get_mut(index), world.node(index)) else {
            return Ok(());
        };
        match (seen.what, list) {
            (What::Started { snapshot, .. }, list) => {
                let peers = snapshot.iter().flat_map(|it| [it.alive(), it.failed()]);
                let mut saved = peers.flatten().map(|(name, _)| name);
                let has_room = node.member_count() < node.params().max_members as usize;
                if let Some(name) = saved.find(|it| has_room && node.member(it).is_none()) {
                    bail!("node {index} did not restore {name}");
                }
                self.gone_since.retain(|key, _| key.0 != index);
                *list = None;
            }
            (What::Waits { .. }, list @ None) => {
                let named = |member: Member| (member.name().clone(), member);
                *list = Some(node.members().map(named).collect());
            }
            (What::Event(Event::Member(event)), Some(list)) => {
                self.events += 1;
                self.reaped += u64::from(event.cause == Cause::Expired);
                let key = (index, event.member.name().clone());
                let now = world.hosts[index].clock.local(seen.at);
                let gone = (now, status(&event.member));
                match event.kind {
                    Kind::Failed | Kind::Leave => self.gone_since.insert(key, gone),
                    _ => self.gone_since.remove(&key),
                };
                apply(list, event).map_err(|wrong| format!("node {index} emitted {wrong}"))?;
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        for (index, list) in self.lists.iter().enumerate() {
            if let Some(list) = list
                && let Some(node) = world.node(index)
            {
                compare(list, node).map_err(|wrong| format!("node {index} {wrong}"))?;
            }
        }
        for ((index, name), &(since, status)) in &self.gone_since {
            let host = &world.hosts[*index];
            let params = &world.hosts[*index].params;
            let timeout = match status {
                Status::Left => params.tombstone_timeout,
                _ => params.reconnect_timeout,
            };
            let due = since + timeout + 2 * params.reap_interval;
            if host.is_healthy() && due < host.clock.local(world.now()) {
                bail!("node {index} has not reaped {name} after its timeout");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("member events applied", self.events),
            ("members reaped", self.reaped),
        ]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serf_core::Params;

    use super::*;

    #[test]
    fn a_repeated_join_and_an_unreported_member_fail() {
        let world = World::builder(1).nodes(1).build();
        let node = world.node(0).unwrap();
        let join = MemberEvent {
            kind: Kind::Join,
            member: node.local(),
            cause: Cause::Announced,
        };
        let mut list = BTreeMap::new();
        assert!(compare(&list, node).is_err());
        assert_eq!(apply(&mut list, &join), Ok(()));
        assert_eq!(compare(&list, node), Ok(()));
        assert!(apply(&mut list, &join).is_err());
    }

    #[test]
    fn a_member_that_outstays_its_timeout_fails() {
        let mut world =
            crate::check::tests::misconfigured(Default::default(), MemberEvents::default());
        let config = serf_core::Config {
            reconnect_timeout: Duration::from_secs(10),
            ..Default::default()
        };
        world.hosts[0].params = Params::new(config).unwrap();
        world.crash(7);
        let found = world.run_for(Duration::from_secs(90)).unwrap_err().found;
        assert_eq!(found, "node 0 has not reaped node-7 after its timeout");
    }

    #[test]
    fn a_member_of_the_snapshot_must_be_listed() {
        let world = World::builder(1).nodes(2).build();
        let mut state = serf_core::snapshot::State::new(false);
        let name = world.name(1).clone();
        let addr = world.address_of(1);
        state.apply(&serf_core::snapshot::Record::Alive { name, addr });
        let params = &world.params;
        let snapshot = Some(&state);
        let started = What::Started { params, snapshot };
        let verdict = crate::check::tests::show(&mut MemberEvents::default(), &world, 0, started);
        assert_eq!(verdict.unwrap_err(), "node 0 did not restore node-1");
    }
}
