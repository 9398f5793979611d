use alloc::format;
use alloc::string::{String, ToString};

use proptest::prelude::*;

use super::*;
use crate::wire::message::StateDelta;
use crate::wire::native::append_item;

const ROOM: usize = 1 << 20;

/// An encoded delta, from a broadcast or from repair.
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

    fn reach(&self, state: &mut NodeState) {
        let delta = StateDelta {
            node: "owner".into(),
            generation: self.generation,
            since: self.since,
            upto: self.upto,
            changes: &self.changes,
        };
        if let Merged::Changed(next) = state.merge(&delta, ROOM, Instant::ZERO) {
            *state = next;
        }
    }
}

/// Repairs `to` from `from`.
fn fetch(to: &mut NodeState, from: &NodeState) {
    if let Some(since) = from.missing(to.generation(), to.upto()) {
        let changes: Vec<_> = from.changes(since, Instant::ZERO).collect();
        Parcel::new(from, since, &changes).reach(to);
    }
}

fn values(state: &NodeState) -> Vec<(String, String)> {
    let values = state.iter();
    values
        .map(|(key, it)| (key.to_string(), it.text().to_string()))
        .collect()
}

proptest! {
    /// Changes are reordered, duplicated or lost, and repair between the copies recovers them.
    #[test]
    fn all_copies_converge_to_the_owners_state(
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
                    let writes = StateWrites::new().set("last", &value);
                    let writes = if set { writes.set(key, value) } else { writes.remove(key) };
                    owner = owner.write(StateScope::Local, &writes, version, Instant::ZERO);
                    let changes: Vec<_> = owner.changes(since, Instant::ZERO).collect();
                    parcels.push(Parcel::new(&owner, since, &changes));
                }
                4..6 => {
                    let late = parcels.len().checked_sub(nth % 10 + 1);
                    if let Some(parcel) = late.and_then(|it| parcels.get(it)) {
                        parcel.reach(&mut others[other]);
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
            parcel.reach(first);
        }
        prop_assert_eq!(values(first), values(&owner));
        prop_assert_eq!(values(second), values(&owner));
    }
}

fn cluster_change(key: &str, micros: u64, set: bool, version: u64) -> ClusterChange<'_> {
    ClusterChange {
        deleter: None,
        key,
        stamp: Stamp { epoch: 0, micros },
        value: set.then_some(("a", "on")),
        version: LamportTime::new(version),
    }
}

proptest! {
    #[test]
    fn cluster_keys_do_not_depend_on_the_order_of_arrival(
        writes in prop::collection::vec(("[ab]", 0..4_u64, any::<bool>(), 0..9_u64), 1..12)
    ) {
        let changes = writes.iter().map(|it| cluster_change(&it.0, it.1, it.2, it.3));
        let (mut forward, mut backward) = (ClusterState::default(), ClusterState::default());
        changes.clone().for_each(|it| forward.merge(&it, None));
        changes.rev().for_each(|it| backward.merge(&it, None));
        prop_assert_eq!(&forward, &backward);
        let saved = forward.to_bytes();
        prop_assert_eq!(ClusterState::from_bytes(&saved[..saved.len() - 1]), None);
        prop_assert_eq!(ClusterState::from_bytes(&saved), Some(forward));
    }
}

proptest! {
    #[test]
    fn saving_only_the_changed_keys_keeps_all_entries(
        steps in prop::collection::vec(("[a-e]", 0..4_u8), 1..40)
    ) {
        let (mut state, mut saved) = (ClusterState::default(), ClusterState::default());
        let mut entries = BTreeMap::new();
        for (time, (key, step)) in (1..).zip(&steps) {
            match step {
                0 | 1 => state.merge(&cluster_change(key, time, *step == 0, time), None),
                2 => state.forget(key),
                _ => {
                    for key in state.changed_since(&saved) {
                        entries.insert(key.to_string(), state.entry(key).unwrap_or_default());
                    }
                    saved = state.clone();
                    let bytes: Vec<u8> = entries.values().flatten().copied().collect();
                    prop_assert_eq!(ClusterState::from_entries(&bytes).to_bytes(), state.to_bytes());
                }
            }
        }
    }
}

#[test]
fn changes_are_found_however_old_the_earlier_snapshot_is() {
    let mut state = ClusterState::default();
    for key in ["forgotten", "kept", "rewritten"] {
        state.merge(&cluster_change(key, 1, true, 1), None);
    }
    let earlier = state.clone();
    state.forget("forgotten");
    for time in 2..5_000 {
        state.merge(&cluster_change("rewritten", time, true, time), None);
    }
    assert_eq!(
        state.changed_since(&earlier),
        ["forgotten", "rewritten"].into()
    );
    assert_eq!(
        state.with_prefix("k").map(|it| it.0).collect::<Vec<_>>(),
        ["kept"]
    );
}

#[test]
fn a_snapshot_of_cluster_keys_has_all_auto_traits() {
    use core::panic::{RefUnwindSafe, UnwindSafe};
    fn has<T: Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
    has::<ClusterState>();
}

#[test]
fn bytes_are_read_as_they_were_written() {
    for bytes in [&b""[..], b"text", b"\xff\0", b"data:;base64,AAAA"] {
        let text = value::text_of(bytes);
        assert_eq!(
            StateValue::new(Some(&text), LamportTime::ZERO, None).bytes(),
            bytes
        );
    }
}
