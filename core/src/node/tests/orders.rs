//! Every order and duplication of a few updates leads to the same state.
//!
//! Random orders can miss the one that matters, and these spaces are small enough to try in full.

use alloc::string::String;
use core::fmt::Debug;

use super::merging::{Update, deliver, settled_view};
use super::*;
use crate::kv::data::{ClusterChange, Stamp};
use crate::{ClusterState, LamportTime};

/// A state machine, and the updates whose sequences are tried on it.
struct Orders<'a, S, U, V> {
    updates: &'a [U],
    apply: fn(&mut S, U),
    view: fn(&S) -> V,
}

/// The first sequence that had a certain set of updates, and its result.
type Results<V> = BTreeMap<BTreeSet<usize>, (Vec<usize>, V)>;

impl<S: Clone, U: Copy + Debug, V: PartialEq + Debug> Orders<'_, S, U, V> {
    /// Tries all sequences of up to `length` updates, and describes two that have the same ones and different results.
    fn check(&self, start: &S, length: usize) -> Result<(), String> {
        self.extend(start, &mut Vec::new(), length, &mut Results::new())
    }

    fn extend(
        &self,
        state: &S,
        sequence: &mut Vec<usize>,
        length: usize,
        results: &mut Results<V>,
    ) -> Result<(), String> {
        let view = (self.view)(state);
        let set = sequence.iter().copied().collect();
        match results.get(&set) {
            Some((other, expected)) if *expected != view => {
                let [one, other] = [&*sequence, other].map(|it| self.updates_of(it));
                return Err(format!(
                    "{one:?} gives {view:?}, but {other:?} gives {expected:?}"
                ));
            }
            Some(_) => {}
            None => drop(results.insert(set, (sequence.clone(), view))),
        }
        if sequence.len() < length {
            for (index, &update) in self.updates.iter().enumerate() {
                let mut next = state.clone();
                (self.apply)(&mut next, update);
                sequence.push(index);
                self.extend(&next, sequence, length, results)?;
                sequence.pop();
            }
        }
        Ok(())
    }

    fn updates_of(&self, sequence: &[usize]) -> Vec<U> {
        sequence.iter().map(|&index| self.updates[index]).collect()
    }
}

fn check_members(updates: &[Update], length: usize) -> Result<(), String> {
    let mut start = node(0, Config::lan(), 1, Instant::ZERO);
    deliver(&mut start, Update::Alive(1));
    let orders = Orders {
        updates,
        apply: deliver,
        view: |node| settled_view(node.clone()),
    };
    orders.check(&start, length)
}

#[test]
fn every_order_of_five_announcements_failures_and_leaves_gives_the_same_member() {
    use Update::{Alive, Dead, Left};
    let updates = [Dead(1), Left(1), Alive(2), Dead(2), Left(2), Alive(3)];
    assert_eq!(check_members(&updates, 5), Ok(()));
}

/// Only an announcement revives a member, so the suspicion is ignored if it comes second. This also shows that the
/// enumeration can fail.
#[test]
fn a_suspicion_and_an_older_leave_depend_on_their_order() {
    assert!(check_members(&[Update::Left(1), Update::Suspect(2)], 2).is_err());
}

#[test]
fn every_order_of_five_writes_and_deletions_gives_the_same_key() {
    let write = |(epoch, micros), value, version| ClusterChange {
        key: "key",
        stamp: Stamp { epoch, micros },
        value,
        version: LamportTime::new(version),
        deleter: value.is_none().then_some("c"),
    };
    let updates = [
        write((0, 1), Some(("a", "first")), 1),
        // These three are concurrent, and their clocks agree.
        write((0, 2), Some(("a", "on")), 2),
        write((0, 2), Some(("b", "off")), 3),
        write((0, 2), None, 2),
        write((0, 3), None, 4),
        // This has overruled a clock that was ahead.
        write((1, 1), Some(("b", "last")), 3),
    ];
    let orders = Orders {
        updates: &updates,
        apply: |state: &mut ClusterState, change| state.merge(&change, None),
        view: ClusterState::to_bytes,
    };
    assert_eq!(orders.check(&ClusterState::default(), 5), Ok(()));
}
