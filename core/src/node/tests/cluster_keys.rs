//! The keys that belong to the cluster.

use alloc::string::{String, ToString};
use alloc::sync::Arc;

use super::*;
use crate::{ClusterState, CommandError, LamportTime, NodeState, StateScope, StateWrites};

const MINUTE: Duration = Duration::from_secs(60);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

impl Cluster {
    /// Returns separate nodes whose wall clocks show these times since 1970.
    fn with_clocks(clocks: &[Duration]) -> Self {
        let mut cluster = Self::new(clocks.len(), Config::lan());
        for (node, clock) in cluster.nodes.iter_mut().zip(clocks) {
            node.set_wall_time(*clock, cluster.now);
        }
        cluster
    }

    fn with_years(years: &[u32]) -> Self {
        Self::with_clocks(&years.iter().map(|it| YEAR * *it).collect::<Vec<_>>())
    }

    fn join_to(&mut self, n: usize, seed: usize) {
        self.nodes[n]
            .join(&[addr(seed)], self.now)
            .expect("accepted");
        self.run(5 * SECOND);
    }

    /// Sets or deletes `count` keys, a thousand at a time.
    fn write_many(&mut self, n: usize, prefix: &str, count: usize, value: Option<&str>) {
        for first in (0..count).step_by(1_000) {
            let keys = (first..first + 1_000).map(|key| format!("{prefix}{key}"));
            let batch = keys.fold(StateWrites::new(), |batch, key| match value {
                Some(value) => batch.set(key, value),
                None => batch.remove(key),
            });
            assert_eq!(self.try_write(n, &batch), Ok(()));
            self.run(SECOND / 10);
        }
    }

    fn keys(&self, n: usize) -> Arc<ClusterState> {
        self.nodes[n].cluster_state().unwrap_or_default()
    }

    /// Returns the keys of node `of`, as node `at` has them.
    fn local_keys(&self, at: usize, of: usize) -> Vec<String> {
        let state = self.nodes[at].state(&name(of)).unwrap_or_default();
        state.iter().map(|(key, _)| key.into()).collect()
    }

    fn join_first(&mut self) {
        for node in &mut self.nodes[1..] {
            node.join(&[addr(0)], self.now).expect("accepted");
        }
        self.run(5 * SECOND);
    }

    fn try_write(&mut self, n: usize, batch: &StateWrites) -> Result<(), CommandError> {
        self.nodes[n]
            .write_state(StateScope::Cluster, batch, self.now)
            .map(drop)
    }

    fn write_max(&mut self, n: usize, value: &str) {
        assert_eq!(
            self.try_write(n, &StateWrites::new().set("max", value)),
            Ok(())
        );
        self.run(SECOND / 10);
    }

    #[track_caller]
    fn assert_max(&self, value: &str) {
        for node in &self.nodes {
            assert_eq!(
                node.cluster_state().unwrap_or_default().get("max"),
                Some(value)
            );
        }
    }
}

#[test]
fn the_later_write_wins_when_islands_merge() {
    for (busy, later) in [(0, 1), (1, 0)] {
        let mut cluster = Cluster::with_years(&[56; 3]);
        (0..5).for_each(|_| cluster.write_max(busy, "earlier"));
        cluster.write_max(later, "later");
        cluster.join_first();
        cluster.assert_max("later");
    }
}

#[test]
fn a_wrong_clock_is_reported_and_does_not_outlast_the_next_write() {
    for wrong in [0, 90] {
        let mut cluster = Cluster::with_years(&[56, 56, wrong]);
        cluster.join_first();
        cluster.write_max(0, "first");
        cluster.write_max(2, "skewed");
        cluster.assert_max("skewed");
        let reported = |(at, event): &(usize, Event)| {
            *at == 0 && matches!(event, Event::ClockSkew { member, .. } if *member == name(2))
        };
        assert!(cluster.events.iter().any(reported));

        cluster.deaf.extend([(0, 1), (2, 1)]);
        (0..3).for_each(|_| cluster.write_max(0, "earlier"));
        cluster.write_max(1, "later");
        cluster.deaf.clear();
        cluster.run(5 * SECOND);
        cluster.assert_max("later");
    }
}

#[test]
fn a_wrong_clock_gives_later_writes_no_advantage_over_a_node_that_never_saw_it() {
    let now = YEAR * 56;
    for wrong in [
        Duration::ZERO,
        now - 2 * MINUTE,
        now + 2 * MINUTE,
        YEAR * 90,
        YEAR * 900,
    ] {
        for (writers, joiner, seed) in [([0, 2], 2, 0), ([0, 2], 0, 2), ([2, 0], 2, 0)] {
            let mut cluster = Cluster::with_clocks(&[now, wrong, now]);
            cluster.join_to(1, 0);
            cluster.write_max(0, "first");
            cluster.write_max(1, "skewed");
            assert_eq!(cluster.keys(0).get("max"), Some("skewed"));
            for (writer, value) in writers.into_iter().zip(["earlier", "later"]) {
                cluster.run(2 * SECOND);
                cluster.write_max(writer, value);
            }
            cluster.join_to(joiner, seed);
            cluster.assert_max("later");
        }
    }
}

#[test]
fn the_later_write_wins_when_both_sides_have_overruled_a_wrong_clock() {
    let (now, hour) = (YEAR * 56, 60 * MINUTE);
    for (wrong, writers) in [now + hour, now - hour]
        .into_iter()
        .flat_map(|it| [(it, [0, 2]), (it, [2, 0])])
    {
        let mut cluster = Cluster::with_clocks(&[now, wrong, now, wrong]);
        for side in [0, 2] {
            cluster.join_to(side + 1, side);
            cluster.write_max(side, "first");
            cluster.write_max(side + 1, "skewed");
        }
        for (writer, value) in writers.into_iter().zip(["earlier", "later"]) {
            cluster.run(2 * SECOND);
            cluster.write_max(writer, value);
        }
        cluster.join_to(1, 3);
        cluster.run(30 * SECOND);
        cluster.assert_max("later");
    }
}

#[test]
fn an_overruled_value_does_not_return_when_its_time_has_come() {
    let now = YEAR * 56;
    let mut cluster = Cluster::with_clocks(&[now, now + 2 * MINUTE, now]);
    cluster.join_first();
    cluster.write_max(1, "skewed");
    cluster.down.insert(2);
    cluster.run(MINUTE);
    cluster.write_max(1, "skewed again");
    cluster.write_max(0, "corrected");
    cluster.run(MINUTE + 10 * SECOND);
    cluster.down.clear();
    cluster.join_to(2, 0);
    cluster.assert_max("corrected");
}

#[test]
fn a_deletion_is_remembered_whatever_the_clocks_of_the_writers() {
    for years in [[56, 55], [57, 56]] {
        let mut cluster = Cluster::with_years(&years);
        cluster.join_first();
        cluster.write_max(0, "stale");
        let saved = cluster.keys(0);
        cluster.write_many(0, "job/", 11_000, None);
        assert_eq!(
            cluster.try_write(1, &StateWrites::new().remove("max")),
            Ok(())
        );
        cluster.run(SECOND);
        cluster.nodes[0].restore_cluster_state(&saved, cluster.now);
        let keys = cluster.keys(0);
        assert_eq!(keys.get("max"), None);
        assert_eq!(keys.changes().count(), 10_001);
        assert!(keys.entry("job/999").is_none() && keys == cluster.keys(1));
    }
}

#[test]
fn a_deletion_on_a_quiet_island_outlasts_the_older_ones_of_a_busy_island() {
    let mut cluster = Cluster::with_years(&[56; 2]);
    cluster.write_max(0, "stale");
    cluster.write_many(0, "job/", 10_000, None);
    assert_eq!(
        cluster.try_write(1, &StateWrites::new().remove("max")),
        Ok(())
    );
    cluster.join_first();
    for n in 0..2 {
        assert!(cluster.keys(n).get("max").is_none() && cluster.keys(n).entry("max").is_some());
    }
}

#[test]
fn a_deletion_removes_every_writers_copy_but_no_local_key() {
    let mut cluster = Cluster::with_years(&[56; 3]);
    cluster.join_first();
    let mut write = |n: usize, scope, batch: StateWrites| {
        let written = cluster.nodes[n].write_state(scope, &batch, cluster.now);
        written.expect("within the limits");
        cluster.run(SECOND / 10);
    };
    write(0, StateScope::Local, StateWrites::new().set("load", "1"));
    for n in 0..3 {
        write(
            n,
            StateScope::Both,
            StateWrites::new().set("job", "1").set("kept", "1"),
        );
    }
    write(
        2,
        StateScope::Cluster,
        StateWrites::new().remove("job").remove("load"),
    );
    for at in 0..3 {
        assert_eq!(cluster.local_keys(at, 0), ["kept", "load"]);
        assert_eq!(cluster.local_keys(at, 1), ["kept"]);
        assert_eq!(cluster.local_keys(at, 2), ["kept"]);
    }
}

#[test]
fn a_restore_drops_the_copies_of_deleted_keys_from_files_without_scopes() {
    let mut cluster = Cluster::with_years(&[56]);
    assert_eq!(
        cluster.try_write(0, &StateWrites::new().remove("deleted")),
        Ok(())
    );
    let saved = ["deleted", "local"].map(|key| (key.into(), "1".into(), LamportTime::new(2)));
    let restored = cluster.nodes[0].restore_state(&NodeState::from_iter(saved), cluster.now);
    assert_eq!(restored, Ok(()));
    assert_eq!(
        cluster.try_write(0, &StateWrites::new().remove("local")),
        Ok(())
    );
    assert_eq!(cluster.local_keys(0, 0), ["local"]);
}

#[test]
fn three_full_islands_converge() {
    let mut cluster = Cluster::with_years(&[56; 3]);
    for n in 0..3 {
        for key in 0..34 {
            let page = StateWrites::new().set(format!("{n}/{key}"), "x".repeat(60_000));
            assert_eq!(cluster.try_write(n, &page), Ok(()));
        }
    }
    cluster.join_first();
    cluster.run(20 * SECOND);
    assert_eq!([0, 1, 2].map(|n| cluster.keys(n).iter().count()), [102; 3]);
}

#[test]
fn two_full_islands_merge_and_then_refuse_only_growth() {
    let mut cluster = Cluster::with_years(&[56; 2]);
    let page = |key: usize, len| StateWrites::new().set(key.to_string(), "x".repeat(len));
    for key in 0..68 {
        assert_eq!(cluster.try_write(key % 2, &page(key, 60_000)), Ok(()));
    }
    cluster.join_first();
    assert!(cluster.nodes[0].cluster_state() == cluster.nodes[1].cluster_state());
    let mut write = |batch| cluster.try_write(0, &batch);
    assert!(matches!(
        write(page(99, 1)),
        Err(CommandError::ClusterStateTooLarge { .. })
    ));
    assert!(matches!(
        write(page(0, 70_000)),
        Err(CommandError::WriteTooLarge { .. })
    ));
    assert_eq!(
        write(page(0, 1).ttl(SECOND)),
        Err(CommandError::ClusterKeyWithTtl)
    );
    assert_eq!(write(page(0, 1)), Ok(()));
}

#[test]
fn overruling_a_wrong_clock_does_not_bring_back_the_value_before_it() {
    let now = YEAR * 56;
    let mut cluster = Cluster::with_clocks(&[now, now + YEAR, now + 30 * SECOND]);
    cluster.join_first();
    cluster.write_max(2, "first");
    cluster.down.insert(2);
    cluster.write_max(1, "skewed");
    cluster.write_max(0, "corrected");
    cluster.run(6 * SECOND);
    cluster.down.clear();
    cluster.join_to(2, 0);
    cluster.assert_max("corrected");
}

#[test]
fn a_value_that_was_overruled_many_times_does_not_return_from_its_writers_snapshot() {
    let (now, fast) = (YEAR * 56, YEAR * 56 + 2 * MINUTE);
    let mut cluster = Cluster::with_clocks(&[now, fast, fast]);
    cluster.join_to(1, 0);
    cluster.write_max(1, "saved");
    let saved = cluster.keys(1);
    for _ in 0..10 {
        cluster.write_max(1, "skewed");
        cluster.write_max(0, "corrected");
    }
    cluster.nodes[2].restore_cluster_state(&saved, cluster.now);
    cluster.join_to(2, 0);
    cluster.assert_max("corrected");
}

#[test]
fn a_fast_clock_s_older_value_does_not_return_shortly_before_the_overruled_time() {
    let now = YEAR * 56;
    let mut cluster = Cluster::with_clocks(&[now, now + 80 * SECOND, now]);
    cluster.join_to(1, 0);
    cluster.write_max(1, "saved");
    let saved = cluster.keys(0);
    cluster.run(30 * SECOND);
    cluster.write_max(1, "skewed");
    cluster.write_max(0, "corrected");
    cluster.run(55 * SECOND);
    cluster.nodes[2].restore_cluster_state(&saved, cluster.now);
    cluster.join_to(2, 0);
    cluster.assert_max("corrected");
}

#[test]
fn copies_of_cluster_keys_make_way_for_any_write() {
    let mut cluster = Cluster::with_years(&[56; 2]);
    cluster.join_first();
    let write = |cluster: &mut Cluster, scope, writes: StateWrites| {
        let written = cluster.nodes[0].write_state(scope, &writes, cluster.now);
        cluster.run(SECOND);
        written.map(drop)
    };
    let own = |key: &str, len| StateWrites::new().set(key, "x".repeat(len));
    assert_eq!(
        write(&mut cluster, StateScope::Local, own("fact", 9)),
        Ok(())
    );
    for batch in 0..30 {
        let keys = (0..50).map(|n| format!("tenant/{batch}/{n}"));
        let writes = keys.fold(StateWrites::new(), |it, key| it.set(key, "v".repeat(batch)));
        assert_eq!(write(&mut cluster, StateScope::Both, writes), Ok(()));
    }
    let state = cluster.nodes[0].own_state().expect("written");
    assert!(state.get("tenant/0/0").is_none() && state.get("tenant/29/49").is_some());

    assert_eq!(
        write(&mut cluster, StateScope::Local, own("big", 60_000)),
        Ok(())
    );
    assert_eq!(
        write(&mut cluster, StateScope::Both, own("late", 9_000)),
        Ok(())
    );
    let refused = write(&mut cluster, StateScope::Local, own("more", 9_000));
    assert!(matches!(refused, Err(CommandError::StateTooLarge { .. })));

    cluster.run(5 * SECOND);
    assert_eq!(cluster.keys(1).iter().count(), 1501);
    let writer = cluster.nodes[0].local().name().clone();
    for node in &cluster.nodes {
        let state = node.state(&writer).expect("replicated");
        let keys = state.iter().map(|(key, _)| key);
        assert_eq!(Vec::from_iter(keys), ["big", "fact"]);
    }
}
