//! Compares the collections with those of the standard library.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;
use core::iter;
use core::ops::{Bound, RangeBounds as _};

use proptest::collection::vec;
use proptest::prelude::*;

use super::runs::Runs;
use super::{SharedSort as _, SortedMap, SortedSet};

/// Enough for a dozen runs, and few enough that keys are drawn again.
const KEYS: u16 = 500;

type Map = SortedMap<u16, usize>;
type Model = BTreeMap<u16, usize>;

/// Most changes apply to many consecutive keys, so that runs are split and merged.
#[derive(Debug, Clone)]
enum Change {
    Insert(u16, u16),
    Count(u16, u16),
    Remove(u16, u16),
    PopFirst(u16),
    KeepMultiples(u16),
    KeepOutside(u16, u16),
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        2 => (0..KEYS, 0..200_u16).prop_map(|(from, count)| Change::Insert(from, count)),
        2 => (0..KEYS, 0..200_u16).prop_map(|(from, count)| Change::Count(from, count)),
        2 => (0..KEYS, 0..100_u16).prop_map(|(from, count)| Change::Remove(from, count)),
        1 => (0..100_u16).prop_map(Change::PopFirst),
        1 => (1..8_u16).prop_map(Change::KeepMultiples),
        1 => (0..KEYS, 0..KEYS).prop_map(|(from, count)| Change::KeepOutside(from, count)),
    ]
}

fn retain(map: &mut Map, model: &mut Model, keep: impl Fn(u16) -> bool) {
    let mut visited = Vec::new();
    map.retain(|&key, _| {
        visited.push(key);
        keep(key)
    });
    assert!(visited.iter().eq(model.keys()));
    model.retain(|&key, _| keep(key));
}

fn apply(change: &Change, map: &mut Map, model: &mut Model) {
    match *change {
        Change::Insert(from, count) => {
            for key in (from..from + count).rev() {
                let value = model.len();
                assert_eq!(map.insert(key, value), model.insert(key, value));
            }
        }
        Change::Count(from, count) => {
            for key in (from..from + count).step_by(2) {
                *map.entry(key).and_modify(|it| *it /= 2).or_default() += 1;
                *model.entry(key).and_modify(|it| *it /= 2).or_default() += 1;
            }
        }
        Change::Remove(from, count) => {
            for key in from..from + count {
                assert_eq!(map.get(&key), model.get(&key));
                assert_eq!(map.remove(&key), model.remove(&key));
            }
        }
        Change::PopFirst(count) => {
            for _ in 0..count {
                assert_eq!(map.pop_first(), model.pop_first());
            }
        }
        Change::KeepMultiples(factor) => retain(map, model, |key| key % factor == 0),
        Change::KeepOutside(from, count) => {
            retain(map, model, |key| !(from..from + count).contains(&key));
        }
    }
}

fn bound() -> impl Strategy<Value = Bound<u16>> {
    prop_oneof![
        (0..KEYS).prop_map(Bound::Included),
        (0..KEYS).prop_map(Bound::Excluded),
        Just(Bound::Unbounded),
    ]
}

/// Takes each key from the end that the next bit of `from_the_front` selects.
fn read<'a>(
    mut keys: impl DoubleEndedIterator<Item = &'a u16>,
    mut from_the_front: u64,
) -> Vec<u16> {
    let next = || {
        from_the_front = from_the_front.rotate_left(1);
        if from_the_front & 1 == 1 {
            keys.next()
        } else {
            keys.next_back()
        }
    };
    iter::from_fn(next).copied().collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_map_behaves_like_a_b_tree(changes in vec(change(), 0..30)) {
        let (mut map, mut model) = (Map::new(), Model::new());
        for change in &changes {
            apply(change, &mut map, &mut model);
            prop_assert_eq!(map.len(), model.len());
            prop_assert!(map.iter().eq(&model));
            prop_assert!(map.values().rev().eq(model.values().rev()));
            prop_assert!(map.iter_mut().eq(&mut model));
            prop_assert_eq!(map.first_key_value(), model.first_key_value());
            prop_assert_eq!(map.last_key_value(), model.last_key_value());
            if let runs @ [_, _, ..] = map.0.runs() {
                prop_assert!(runs.iter().all(|run| (16..=64).contains(&run.len())));
            }
        }
        prop_assert_eq!(format!("{map:?}"), format!("{model:?}"));
        let json = serde_json::to_string(&model).unwrap();
        prop_assert_eq!(&serde_json::to_string(&map).unwrap(), &json);
        prop_assert_eq!(&serde_json::from_str::<Map>(&json).unwrap(), &map);
        prop_assert!(map.into_iter().eq(model));
    }

    #[test]
    fn a_range_is_read_from_both_ends(
        keys in vec(0..KEYS, 0..600),
        ranges in vec((bound(), bound()), 20),
        from_the_front: u64,
    ) {
        let mut map: SortedMap<_, _> = keys.iter().map(|&key| (key, ())).collect();
        let model: BTreeSet<_> = keys.into_iter().collect();
        for range in ranges {
            let expected = model.iter().filter(|key| range.contains(*key));
            let expected = read(expected, from_the_front);
            let found = map.range(range).map(|(key, ())| key);
            prop_assert_eq!(&read(found, from_the_front), &expected);
            let found = map.range_mut(range).map(|(key, ())| key);
            prop_assert_eq!(&read(found, from_the_front), &expected);
        }
    }

    #[test]
    fn a_set_behaves_like_a_b_tree(changes in vec((0..KEYS, 0..3), 0..600)) {
        let (mut set, mut model) = (SortedSet::new(), BTreeSet::new());
        for (item, kind) in changes {
            prop_assert_eq!(set.contains(&item), model.contains(&item));
            if kind == 0 {
                prop_assert_eq!(set.remove(&item), model.remove(&item));
            } else {
                prop_assert_eq!(set.insert(item), model.insert(item));
            }
            prop_assert_eq!(set.first(), model.first());
        }
        prop_assert_eq!(format!("{set:?}"), format!("{model:?}"));
        let bytes = postcard::to_allocvec(&model).unwrap();
        prop_assert_eq!(&postcard::to_allocvec(&set).unwrap(), &bytes);
        prop_assert_eq!(&postcard::from_bytes::<SortedSet<u16>>(&bytes).unwrap(), &set);
        let low_set: SortedSet<_> = (0..KEYS / 2).collect();
        let low_model: BTreeSet<_> = (0..KEYS / 2).collect();
        prop_assert!(set.intersection(&low_set).eq(model.intersection(&low_model)));
        prop_assert!(set.difference(&low_set).eq(model.difference(&low_model)));
        prop_assert!(set.into_iter().eq(model));
    }

    #[test]
    fn the_shared_sort_is_stable(mut items in vec((0..20_u8, any::<u8>()), 0..100)) {
        let mut expected = items.clone();
        expected.sort_by_key(|item| item.0);
        items.shared_sort_by_key(|item| item.0);
        prop_assert_eq!(items, expected);
    }
}

#[test]
fn a_map_frees_its_memory_after_a_burst() {
    let mut map: Map = (0..KEYS).map(|key| (key, 0)).collect();
    while map.pop_first().is_some() {}
    assert!(matches!(map.0, Runs::One(run) if run.capacity() <= 8));
}

#[test]
fn a_map_is_no_larger_than_a_b_tree() {
    assert_eq!(size_of::<Map>(), size_of::<Model>());
}
