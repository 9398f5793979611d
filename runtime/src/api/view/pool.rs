//! Interns the views of a simulation's nodes, which would otherwise hold n² members.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serf_core::{Member, Node};

use super::members::{Chunk, Members};
use crate::threads::lock;

/// Shares what is equal in the views of many nodes. It does not affect behaviour.
#[derive(Debug, Clone, Default)]
pub struct ViewPool(Arc<Mutex<Sets>>);

#[derive(Debug, Default)]
struct Sets {
    chunks: Set<Chunk>,
    views: Set<Members>,
    /// The view that was last opened, with the identity of its node's table.
    opened: Option<(u64, Arc<Members>)>,
}

impl ViewPool {
    /// Returns a node's members, without reading them if the previous node had the same table.
    pub(super) fn open(&self, node: &Node) -> Arc<Members> {
        let identity = node.table_identity();
        if let Some((known, members)) = &lock(&self.0).opened
            && *known == identity
        {
            return Arc::clone(members);
        }
        let mut members = Arc::new(node.members().collect());
        self.share(&mut members);
        lock(&self.0).opened = Some((identity, Arc::clone(&members)));
        members
    }

    /// Replaces a view, or else its chunks, by equal ones of other nodes.
    pub(super) fn share(&self, view: &mut Arc<Members>) {
        let mut sets = lock(&self.0);
        let mut hash = 0;
        for chunk in &mut Arc::make_mut(view).chunks {
            if !chunk.is_pooled {
                Arc::make_mut(chunk).is_pooled = true;
                let hash = chunk.members.iter().fold(0, mix_member);
                let is_equal = |one: &Chunk, other: &Chunk| one.members == other.members;
                sets.chunks.share(hash, chunk, is_equal);
            }
            hash = mix(hash, Arc::as_ptr(chunk).addr() as u64);
        }
        sets.views.share(hash, view, |one, other| {
            let addresses = other.chunks.iter().map(Arc::as_ptr);
            one.chunks.iter().map(Arc::as_ptr).eq(addresses)
        });
    }
}

fn mix(hash: u64, word: u64) -> u64 {
    (hash.rotate_left(23) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

fn mix_member(hash: u64, member: &Member) -> u64 {
    let profile = Arc::as_ptr(member.profile()).addr() as u64;
    let state = u64::from(member.incarnation()) << 3
        | (member.status() as u64) << 1
        | u64::from(member.suspected());
    mix(mix(hash, profile), state)
}

/// Values by hash. Unused ones are freed whenever their number has doubled.
#[derive(Debug)]
struct Set<T> {
    values: BTreeMap<u64, Arc<T>>,
    sweep_at: usize,
}

const MIN_SWEEP: usize = 256;

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self {
            values: BTreeMap::new(),
            sweep_at: MIN_SWEEP,
        }
    }
}

impl<T> Set<T> {
    fn share(&mut self, hash: u64, value: &mut Arc<T>, is_equal: impl Fn(&T, &T) -> bool) {
        if let Some(known) = self.values.get(&hash)
            && is_equal(known, value)
        {
            *value = Arc::clone(known);
            return;
        }
        if self.values.len() >= self.sweep_at {
            self.values.retain(|_, it| Arc::strong_count(it) > 1);
            self.sweep_at = MIN_SWEEP.max(2 * self.values.len());
        }
        self.values.insert(hash, Arc::clone(value));
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Name, Status};

    use super::*;

    #[test]
    fn views_share_all_but_their_differences_and_those_once_they_end() {
        let member = |n| {
            let name = Name::new(&format!("web-{n}")).unwrap();
            Member::new(name, ([10, 0, 0, 1], 7946).into())
        };
        let all = Vec::from_iter((0..1_000).map(member));
        let pool = ViewPool::default();
        let [mut one, mut other] = [(); 2].map(|()| Arc::new(Members::from_iter(all.clone())));
        let failed = all[7].clone().with_status(Status::Failed);

        Arc::make_mut(&mut one).insert(failed.clone());
        pool.share(&mut one);
        pool.share(&mut other);
        let pairs = one.chunks.iter().zip(&other.chunks);
        assert_eq!(pairs.filter(|(a, b)| !Arc::ptr_eq(a, b)).count(), 1);
        assert_eq!(other.by_name()["web-7"].status(), Status::Alive);

        Arc::make_mut(&mut other).insert(failed);
        pool.share(&mut other);
        assert!(Arc::ptr_eq(&one, &other));
    }
}
