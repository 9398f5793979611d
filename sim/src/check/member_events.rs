//! Member events describe every change of a node's member list.

use std::collections::BTreeMap;

use serf_core::{Event, Member, MemberEvent, MemberEventKind, Name, Node, Status};

use super::{Check, Observation, Tally, Wants, What};
use crate::world::World;

/// The number of nodes that are followed, as each takes a copy of its member list.
const FOLLOWED_NODES: usize = 16;

/// Checks that an application that applies a node's member events has that node's member list.
///
/// Each event must also be a change: a live member does not join, and a failed one does not fail.
/// The list starts with all members of the node's snapshot. The first 16 nodes are checked.
#[derive(Debug, Clone, Default)]
pub struct MemberEvents {
    /// By node; `None` until the node has finished starting.
    lists: [Option<BTreeMap<Name, Member>>; FOLLOWED_NODES],
    /// The members in the snapshot of each node that is starting.
    restored: [Vec<Name>; FOLLOWED_NODES],
    events: u64,
}

/// No event announces that a member is about to leave.
fn status(member: &Member) -> Status {
    match member.status() {
        Status::Leaving => Status::Alive,
        status => status,
    }
}

fn apply(list: &mut BTreeMap<Name, Member>, event: &MemberEvent) -> Result<(), String> {
    use {MemberEventKind as Kind, Status::*};

    let (name, after) = (event.member.name(), status(&event.member));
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

fn compare(list: &BTreeMap<Name, Member>, node: &Node) -> Result<(), String> {
    for member in node.members() {
        let matches = |copy: &Member| {
            // The profile of a member from a snapshot is completed without an event.
            let same_profile =
                || copy.addr() == member.addr() && copy.profile().meta() == member.profile().meta();
            status(copy) == status(&member) && (status(copy) != Status::Alive || same_profile())
        };
        let copy = list.get(member.name());
        if !copy.is_some_and(matches) {
            return Err(format!("lists {member:?}, but its events say {copy:?}"));
        }
    }
    if list.len() != node.member_count() {
        return Err("forgot a member without an event".to_owned());
    }
    Ok(())
}

/// Returns a member that the node does not list, although it has room.
fn first_unknown<'a>(names: &'a [Name], node: &Node) -> Option<&'a Name> {
    let has_room = node.member_count() < node.params().max_members as usize;
    names
        .iter()
        .find(|name| has_room && node.member(name).is_none())
}

impl Check for MemberEvents {
    fn name(&self) -> &'static str {
        "member events match the member list"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::WAITS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let Some(list) = self.lists.get_mut(seen.node) else {
            return Ok(());
        };
        match (seen.what, list) {
            (What::Started { snapshot, .. }, list) => {
                let saved = snapshot
                    .iter()
                    .flat_map(|it| it.alive().iter().chain(it.failed()));
                self.restored[seen.node] = saved.map(|(name, _)| name.clone()).collect();
                *list = None;
            }
            (What::Waits { .. }, list @ None) => {
                let named = |member: Member| (member.name().clone(), member);
                let node = seen.world.node(seen.node);
                *list = node.map(|node| node.members().map(named).collect());
                let restored = std::mem::take(&mut self.restored[seen.node]);
                if let Some(name) = node.and_then(|node| first_unknown(&restored, node)) {
                    return Err(format!("node {} did not restore {name}", seen.node));
                }
            }
            (What::Event(Event::Member(event)), Some(list)) => {
                self.events += 1;
                apply(list, event)
                    .map_err(|wrong| format!("node {} emitted {wrong}", seen.node))?;
            }
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        for (index, list) in self.lists.iter().enumerate() {
            if let Some(list) = list
                && let Some(node) = world.node(index)
            {
                compare(list, node).map_err(|wrong| format!("node {index} {wrong}"))?;
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("member events applied", self.events)]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Cause;

    use super::*;

    #[test]
    fn a_repeated_join_and_an_unreported_member_fail() {
        let world = World::builder(1).nodes(1).build();
        let node = world.node(0).unwrap();
        let join = MemberEvent {
            kind: MemberEventKind::Join,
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
    fn a_member_of_the_snapshot_must_be_listed() {
        let world = World::builder(1).nodes(2).build();
        let names = [world.name(0).clone(), world.name(1).clone()];
        let unknown = first_unknown(&names, world.node(0).unwrap());
        assert_eq!(unknown, Some(&names[1]));
    }
}
