//! The keys that belong to the cluster.

use alloc::string::ToString;

use super::*;
use crate::{CommandError, StateBatch, StateScope};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

impl Cluster {
    /// Returns separate nodes whose wall clocks show these years since 1970.
    fn with_years(years: &[u32]) -> Self {
        let mut cluster = Self::new(years.len(), Config::lan());
        for (node, years) in cluster.nodes.iter_mut().zip(years) {
            node.set_wall_time(YEAR * *years, cluster.now);
        }
        cluster
    }

    fn join_first(&mut self) {
        for node in &mut self.nodes[1..] {
            node.join(&[addr(0)], self.now).expect("accepted");
        }
        self.run(5 * SECOND);
    }

    fn try_write(&mut self, n: usize, batch: &StateBatch) -> Result<(), CommandError> {
        self.nodes[n]
            .write_state(StateScope::Cluster, batch, self.now)
            .map(drop)
    }

    fn write_max(&mut self, n: usize, value: &str) {
        assert_eq!(
            self.try_write(n, &StateBatch::new().set("max", value)),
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
fn two_full_islands_merge_and_then_refuse_only_growth() {
    let mut cluster = Cluster::with_years(&[56; 2]);
    let page = |key: usize, len| StateBatch::new().set(key.to_string(), "x".repeat(len));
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
