//! The members of a view, in chunks that the nodes of a simulation can share.
//!
//! A chunk begins at each name whose hash is a multiple of [`CHUNK`]. Equal views therefore have equal
//! chunks, whatever the order of their updates.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use serf_core::{Member, Name, Status};
use xxhash_rust::xxh3::xxh3_64;

/// The mean number of members in a chunk.
const CHUNK: u64 = 64;

/// Members, sorted by name.
#[derive(Debug, Clone)]
pub(super) struct Members {
    /// Only the first can be empty.
    pub(super) chunks: Vec<Arc<Chunk>>,
    /// Built on demand, because it takes three times the memory.
    by_name: OnceLock<Arc<BTreeMap<Name, Member>>>,
}

#[derive(Debug, Clone)]
pub(super) struct Chunk {
    pub(super) members: Vec<Member>,
    /// Whether a pool has it.
    pub(super) is_pooled: bool,
}

impl Chunk {
    fn new(members: Vec<Member>) -> Arc<Self> {
        let is_pooled = false;
        Arc::new(Self { members, is_pooled })
    }
}

fn begins_chunk(name: &Name) -> bool {
    xxh3_64(name.as_bytes()).is_multiple_of(CHUNK)
}

/// No event reports that a leave begins or is withdrawn, so a view that kept `Leaving` could keep it forever.
fn until_it_has_left(member: Member) -> Member {
    match member.status() {
        Status::Leaving => member.with_status(Status::Alive),
        _ => member,
    }
}

impl FromIterator<Member> for Members {
    fn from_iter<T: IntoIterator<Item = Member>>(members: T) -> Self {
        let mut sorted = Vec::from_iter(members.into_iter().map(until_it_has_left));
        sorted.sort_unstable_by(|one, other| one.name().cmp(other.name()));
        let mut chunks = Vec::new();
        let mut current = Vec::new();
        for member in sorted {
            if begins_chunk(member.name()) {
                chunks.push(Chunk::new(std::mem::take(&mut current)));
            }
            current.push(member);
        }
        chunks.push(Chunk::new(current));
        let by_name = OnceLock::new();
        Self { chunks, by_name }
    }
}

impl Members {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Member> {
        self.chunks.iter().flat_map(|chunk| &chunk.members)
    }

    pub(super) fn by_name(&self) -> Arc<BTreeMap<Name, Member>> {
        if let Some(known) = self.by_name.get() {
            return Arc::clone(known);
        }
        // Built outside of the cell, so that no reader waits for another to build it.
        let entries = self.iter().map(|it| (it.name().clone(), it.clone()));
        let built = Arc::new(entries.collect());
        Arc::clone(self.by_name.get_or_init(|| built))
    }

    /// Adds or replaces a member.
    pub(super) fn insert(&mut self, member: Member) {
        let member = until_it_has_left(member);
        let (index, position) = self.find(member.name());
        let members = self.edit(index);
        match position {
            Ok(at) => members[at] = member,
            Err(at) if begins_chunk(member.name()) => {
                let mut tail = members.split_off(at);
                tail.insert(0, member);
                self.chunks.insert(index + 1, Chunk::new(tail));
            }
            Err(at) => members.insert(at, member),
        }
    }

    pub(super) fn remove(&mut self, name: &Name) {
        let (index, Ok(at)) = self.find(name) else {
            return;
        };
        if begins_chunk(name) {
            let chunk = self.chunks.remove(index);
            self.edit(index - 1).extend_from_slice(&chunk.members[1..]);
        } else {
            self.edit(index).remove(at);
        }
    }

    /// Returns the index of the chunk for a name, and the result of searching it.
    fn find(&self, name: &Name) -> (usize, Result<usize, usize>) {
        let index = self.chunks[1..].partition_point(|chunk| chunk.members[0].name() <= name);
        let members = &self.chunks[index].members;
        (index, members.binary_search_by(|it| it.name().cmp(name)))
    }

    fn edit(&mut self, index: usize) -> &mut Vec<Member> {
        self.by_name.take();
        let chunk = Arc::make_mut(&mut self.chunks[index]);
        chunk.is_pooled = false;
        &mut chunk.members
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(n: u64) -> Member {
        let name = Name::new(&format!("web-{n}")).unwrap();
        Member::new(name, ([10, 0, 0, 1], 7946).into())
    }

    fn layout(members: &Members) -> Vec<&[Member]> {
        members.chunks.iter().map(|it| &it.members[..]).collect()
    }

    #[test]
    fn a_member_that_is_leaving_counts_as_alive_whenever_the_view_learns_of_it() {
        let leaving = |n| member(n).with_status(Status::Leaving);
        let mut members = Members::from_iter([leaving(0)]);
        members.insert(leaving(1));
        let statuses = Vec::from_iter(members.iter().map(Member::status));
        assert_eq!(statuses, [Status::Alive; 2]);
    }

    #[test]
    fn any_order_of_updates_yields_the_members_of_a_map_in_the_same_chunks() {
        let mut members = Members::from_iter([]);
        let mut expected = BTreeMap::new();
        for step in 0..5_000_u64 {
            let draw = xxh3_64(&step.to_le_bytes());
            let status = [Status::Alive, Status::Failed][(step % 2) as usize];
            let member = member(draw % 700).with_status(status);
            if (draw >> 32).is_multiple_of(3) {
                members.remove(member.name());
                expected.remove(member.name());
            } else {
                members.insert(member.clone());
                expected.insert(member.name().clone(), member);
            }
            if step.is_multiple_of(100) {
                assert_eq!(*members.by_name(), expected);
                let afresh = Members::from_iter(expected.values().rev().cloned());
                assert_eq!(layout(&members), layout(&afresh));
            }
        }
        assert!(members.chunks.len() > 3);
    }
}
