use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::clock::LamportTime;
use crate::member::{Name, Versions};

fn record(name: &str, state: State) -> Record {
    record_at(name, state, 1)
}

fn record_at(name: &str, state: State, host: u8) -> Record {
    let name = Name::new(name).expect("test names are valid");
    let addr = SocketAddr::from(([10, 0, 0, host], 7946));
    let profile = Profile::new(name, addr, Versions::CURRENT, &[]);
    Record::new(Arc::new(profile), 1, state)
}

fn state(n: u8) -> State {
    [State::Alive, State::Suspect, State::Dead, State::Left][usize::from(n % 4)]
}

/// Returns a table that is large enough to use its pool.
fn pooled_table() -> Table {
    let mut table = Table::new(7);
    table.pool = Some(ProfilePool::new());
    for n in 0..MIN_POOLED {
        table.insert(record(&format!("member-{n}"), State::Alive));
    }
    table
}

/// Returns for each page whether two tables store it in the same memory.
fn shared_pages(one: &Table, other: &Table) -> Vec<bool> {
    let pairs = one.pages.stored.iter().zip(&other.pages.stored);
    pairs.map(|(one, other)| Arc::ptr_eq(one, other)).collect()
}

proptest! {
    /// Compares the table with a map from name to state.
    #[test]
    fn lookups_and_counts_follow_any_history(ops: Vec<(u8, u8, u8)>) {
        let mut table = Table::new(7);
        let mut model = BTreeMap::<String, State>::new();
        for (op, name, new) in ops {
            let name = format!("member-{}", name % 100);
            let found = table.find((&*name).into());
            prop_assert_eq!(found.is_some(), model.contains_key(&name));
            match (op % 5, found) {
                (0, None) => {
                    table.insert(record(&name, state(new)));
                    model.insert(name, state(new));
                }
                (1, Some(slot)) => {
                    table.remove(slot);
                    model.remove(&name);
                }
                (2, Some(slot)) => {
                    table.set_state(slot, state(new), 2, Instant::from_millis(5));
                    model.insert(name, state(new));
                }
                (3, Some(slot)) => {
                    let moved = record_at(&name, state(new), new).profile;
                    table.set_profile(slot, moved);
                }
                (4, Some(slot)) => {
                    let time = LamportTime::new(u64::from(new) + 1);
                    let intent = match new % 2 {
                        0 => Intent::leave(time),
                        _ => Intent::join(time),
                    };
                    table.set_intent(slot, intent, Instant::from_millis(7));
                }
                _ => {}
            }
            prop_assert_eq!(table.len(), model.len());
            let mut digests = Digests::default();
            table.iter().for_each(|(_, record)| digests.replace(Digests::default(), Digests::of(record)));
            prop_assert!(table.epoch() >= digests.epoch);
            digests.epoch = table.epoch();
            prop_assert_eq!(table.digests, digests);
            for n in 0..4 {
                let counted = model.values().filter(|&&s| s == state(n)).count();
                prop_assert_eq!(table.count(state(n)), counted);
            }
        }
        let listed: BTreeMap<String, State> = table
            .iter()
            .map(|(_, record)| (String::from(record.profile.name.as_str()), record.state()))
            .collect();
        prop_assert_eq!(listed, model);
    }
}

#[test]
fn a_clone_shares_pages_until_one_side_writes() {
    let mut table = Table::new(7);
    for n in 0..200 {
        table.insert(record(&format!("member-{n}"), State::Alive));
    }
    let mut clone = table.clone();
    assert_eq!(shared_pages(&table, &clone), [true; 4]);
    clone.set_state(70, State::Dead, 1, Instant::ZERO);
    assert_eq!(shared_pages(&table, &clone), [true, false, true, true]);
    assert_eq!(table.get(70).map(Record::state), Some(State::Alive));
}

#[test]
fn forks_share_memory_while_their_views_agree() {
    let table = pooled_table();
    let mut forks = [table.fork(), table.fork()];
    for (fork, millis) in forks.iter_mut().zip([1_000, 9_000]) {
        (0..200)
            .for_each(|slot| fork.set_state(slot, State::Dead, 1, Instant::from_millis(millis)));
    }
    assert_eq!(shared_pages(&forks[0], &forks[1]), [true; 5]);
    assert_eq!(shared_pages(&table, &forks[1])[..3], [false; 3]);
    assert!(Arc::ptr_eq(&forks[0].ring(), &forks[1].ring()));

    forks[0].set_state(71, State::Alive, 2, Instant::ZERO);
    forks[0].set_state(0, State::Alive, 2, Instant::ZERO);
    assert!(!shared_pages(&forks[0], &forks[1])[1]);
    assert_eq!(forks[1].get(71).map(|it| it.incarnation), Some(1));
}

#[test]
fn a_fork_indexes_only_its_own_changes() {
    let mut table = Table::new(7);
    let slot = table.insert(record("old", State::Alive));
    table.insert(record("kept", State::Alive));
    let mut fork = table.fork();
    fork.remove(slot);
    assert_eq!(fork.insert(record("new", State::Alive)), slot);
    let found = ["old", "new", "kept"].map(|name| fork.find(name.into()));
    assert_eq!(found, [None, Some(slot), Some(slot + 1)]);
    assert_eq!((fork.len(), fork.index.len()), (2, 1));
}

#[test]
fn ages_are_right_across_the_wrap_of_the_stored_time() {
    use core::time::Duration;
    let start = Instant::ZERO + Duration::from_secs(52 * 24 * 3600);
    let mut table = Table::new(7);
    let slot = table.insert(record("a", State::Alive));
    table.set_state(slot, State::Dead, 1, start);
    let age = table.age(slot, start + Duration::from_secs(86_400));
    assert!(
        age.abs_diff(Duration::from_secs(86_400)) < Duration::from_millis(300),
        "{age:?}"
    );
}

#[test]
fn a_second_notice_of_a_leave_does_not_delay_reaping() {
    let (mut table, later) = (Table::new(7), Instant::ZERO + Duration::from_secs(60));
    let slot = table.insert(record("member", State::Alive));
    table.set_intent(slot, Intent::leave(LamportTime::new(1)), Instant::ZERO);
    table.set_state(slot, State::Dead, 1, Instant::ZERO);
    table.set_state(slot, State::Left, 1, later);
    table.set_state(slot, State::Dead, 2, later);
    assert!(table.age(slot, later) >= Duration::from_secs(59));
}

proptest! {
    #[test]
    fn a_pool_changes_nothing_that_a_table_returns(writes in prop::collection::vec((0..270_u32, 0..5_u8), 0..40)) {
        let mut pooled = pooled_table();
        let mut plain = pooled.fork();
        plain.pool = None;
        let listed = |table: &Table| Vec::from_iter(table.iter().map(|(slot, it)| (slot, it.identity())));
        for (slot, new) in writes {
            for table in [&mut pooled, &mut plain] {
                match new {
                    4 => drop(table.remove(slot)),
                    _ => table.set_state(slot, state(new), 2, Instant::from_millis(100)),
                }
            }
            prop_assert_eq!(pooled.get(slot).map(Record::identity), plain.get(slot).map(Record::identity));
            prop_assert_eq!(pooled.identity(), plain.identity());
            prop_assert_eq!(listed(&pooled), listed(&plain));
        }
        let saved = |table: &Table| postcard::to_vec(&table.pages).unwrap();
        prop_assert_eq!(saved(&pooled), saved(&plain));
    }
}

#[test]
fn the_age_of_a_suspect_restarts_only_with_a_new_incarnation() {
    let mut table = Table::new(7);
    let slot = table.insert(record("a", State::Alive));
    let ages = [(1, 0), (1, 10), (2, 20)].map(|(incarnation, seconds)| {
        let now = Instant::ZERO + Duration::from_secs(seconds);
        table.set_state(slot, State::Suspect, incarnation, now);
        table.age(slot, now).as_secs_f64().round() as u64
    });
    assert_eq!(ages, [0, 10, 0]);
}

proptest! {
    #[test]
    fn tables_with_the_same_members_in_other_slots_share_their_ring(members: Vec<(u8, u8)>) {
        let meta = crate::tags::announce(&crate::Tags::new(), Versions::CURRENT, crate::Wires::Auto).unwrap();
        let records = Vec::from_iter(members.into_iter().enumerate().map(|(n, (host, its_state))| {
            let name = Name::new(&format!("member-{n}")).unwrap();
            let addr = SocketAddr::from(([10, 0, 0, host], 7946));
            let profile = Profile::new(name, addr, Versions::CURRENT, &meta);
            Record::new(Arc::new(profile), 1, state(its_state))
        }));
        let ring = |records: &[Record], pool: Option<&ProfilePool>| {
            let mut table = Table::new(7);
            table.pool = pool.cloned();
            for record in records {
                table.insert(record.clone());
            }
            table.ring()
        };
        let reversed = Vec::from_iter(records.iter().rev().cloned());
        let pool = ProfilePool::new();
        let shared = ring(&records, Some(&pool));
        prop_assert!(Arc::ptr_eq(&shared, &ring(&reversed, Some(&pool))));
        prop_assert_eq!(&shared, &ring(&reversed, None));
        prop_assert!(shared.is_sorted_by_key(|it| it.position));
        prop_assert_eq!(shared.len(), records.iter().filter(|it| it.state().is_live()).count());
    }

    /// The times are stored in another form while many members are not alive.
    #[test]
    fn ages_are_kept_while_an_outage_comes_and_goes(
        waves in prop::collection::vec((0..63_u32, 1..63_usize, any::<bool>()), 1..20),
    ) {
        let mut table = Table::new(7);
        for n in 0..63 {
            table.insert(record(&format!("member-{n}"), State::Alive));
        }
        let mut failed = BTreeMap::new();
        for (second, (first, count, fails)) in (0..).zip(waves) {
            let now = Instant::from_millis(second * 1_000);
            for slot in (first..63).chain(0..first).take(count) {
                if fails {
                    table.set_state(slot, State::Dead, 1, now);
                    failed.entry(slot).or_insert(second);
                } else {
                    table.set_state(slot, State::Alive, 1, now);
                    failed.remove(&slot);
                }
            }
            let seconds = |age: Duration| age.as_secs_f64().round() as u64;
            let departed = table.departed(Duration::ZERO, now).map(|(age, slot, _)| (slot, seconds(age)));
            prop_assert!(departed.eq(failed.iter().map(|(slot, since)| (*slot, second - since))));
            for slot in 0..63 {
                let expected = failed.get(&slot).map_or(0, |since| second - since);
                prop_assert_eq!(seconds(table.age(slot, now)), expected);
            }
        }
    }
}
