use alloc::format;
use alloc::string::{String, ToString};

use proptest::prelude::*;

use super::*;
use crate::message::StateDelta;
use crate::wire::native::append_item;

const ROOM: usize = 1 << 20;

/// What goes around, or is fetched, encoded.
struct Parcel {
    generation: u64,
    since: LamportTime,
    upto: LamportTime,
    changes: Vec<u8>,
}

impl Parcel {
    fn new(state: &NodeState, since: LamportTime, changes: &[StateChange<'_>]) -> Self {
        let mut list = Vec::new();
        for change in changes {
            assert!(append_item(&mut list, usize::MAX, change));
        }
        Self {
            generation: state.generation(),
            since,
            upto: state.upto(),
            changes: list,
        }
    }

    fn reach(&self, state: &mut NodeState, fetched: bool) {
        let delta = StateDelta {
            node: "owner".into(),
            generation: self.generation,
            since: self.since,
            upto: self.upto,
            changes: &self.changes,
        };
        if let Merged::Changed(next) = state.merge(&delta, fetched, ROOM, Instant::ZERO) {
            *state = next;
        }
    }
}

/// `to` gets what it misses of what `from` has.
fn fetch(to: &mut NodeState, from: &NodeState) {
    if let Some(since) = from.missing(to.generation(), to.upto()) {
        let changes: Vec<_> = from.changes(since, Instant::ZERO).collect();
        Parcel::new(from, since, &changes).reach(to, true);
    }
}

fn values(state: &NodeState) -> Vec<(String, String)> {
    let values = state.iter();
    values
        .map(|(key, it)| (key.to_string(), it.text().to_string()))
        .collect()
}

proptest! {
    /// Changes come in any order, more than once or never, and what is fetched from each other repairs it.
    #[test]
    fn all_end_up_with_what_the_owner_has(
        steps in prop::collection::vec((0..8_u8, 0..90_u8, any::<bool>(), 0..100_usize), 1..300)
    ) {
        let mut owner = NodeState::default().begin(0, 7, LamportTime::ZERO);
        let mut others = [NodeState::default(), NodeState::default()];
        let (mut parcels, mut version) = (Vec::new(), LamportTime::ZERO);
        for (step, key, set, nth) in steps {
            let other = usize::from(key % 2);
            match step {
                0..4 => {
                    let since = owner.upto();
                    version = version.after(1 + u64::from(key % 3));
                    let (key, value) = (format!("key-{key}"), format!("{nth}"));
                    let value = set.then_some(&*value);
                    owner = owner.change(&key, value, version, None);
                    let change = owner.changes(since, Instant::ZERO).next();
                    parcels.extend(change.map(|it| Parcel::new(&owner, since, &[it])));
                }
                4..6 => {
                    let late = parcels.len().checked_sub(nth % 10 + 1);
                    if let Some(parcel) = late.and_then(|it| parcels.get(it)) {
                        parcel.reach(&mut others[other], false);
                    }
                }
                6 => {
                    let from = others[1 - other].clone();
                    fetch(&mut others[other], &from);
                }
                _ if set && nth < 10 => {
                    version = version.after(1);
                    owner = owner.begin(owner.generation(), 9, version);
                }
                _ => fetch(&mut others[other], &owner),
            }
            prop_assert!(others.iter().all(|it| it.upto() <= owner.upto()));
        }
        let [first, second] = &mut others;
        fetch(first, &owner);
        fetch(second, first);
        for parcel in &parcels {
            parcel.reach(first, false);
        }
        prop_assert_eq!(values(first), values(&owner));
        prop_assert_eq!(values(second), values(&owner));
    }
}
