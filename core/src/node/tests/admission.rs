//! Newcomers that the application admits or refuses.

use super::checkpoints::repeat;
use super::*;
use crate::journal::{Entry, Reader};
use crate::{Counters, Exclusion};

impl Cluster {
    /// Creates nodes with admission rules. `refuses` lists which node refuses which.
    fn choosy(count: usize, refuses: &[(usize, usize)]) -> Self {
        let mut cluster = Self::new(count, Config::lan());
        for &(by, who) in refuses {
            cluster.nodes[by].enable_admission();
            cluster.refuses.insert((by, who));
        }
        cluster
    }

    fn join_through(&mut self, seed: usize, nodes: Range<usize>) {
        for n in nodes {
            let now = self.now;
            let begun = self.nodes[n].join(&[addr(seed)], now);
            begun.expect("a join is accepted");
        }
    }

    fn total(&self, counter: impl Fn(&Counters) -> u64) -> u64 {
        self.nodes.iter().map(|it| counter(it.counters())).sum()
    }
}

#[test]
fn a_join_of_a_refused_node_is_declined_with_the_reason() {
    let mut cluster = Cluster::choosy(3, &[(0, 2)]);
    cluster.join_through(0, 1..3);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.status(0, 1), Some(Status::Alive));
    assert_eq!(cluster.status(0, 2), None);
    assert_eq!(cluster.nodes[2].member_count(), 1, "it learns of no peer");
    let failed = (addr(0), StreamFailure::NotAdmitted);
    let outcome = (
        2,
        Outcome::Join {
            contacted: Vec::new(),
            failed: [failed].into(),
        },
    );
    assert!(
        cluster.outcomes.contains(&outcome),
        "{:?}",
        cluster.outcomes
    );
    let is_notified = |event: &(usize, Event)| match event {
        (2, Event::Declined { reason, .. }) => reason == "not admitted: a reason",
        _ => false,
    };
    assert!(
        cluster.events.iter().any(is_notified),
        "{:?}",
        cluster.events
    );
    let why = Exclusion::Refused("a reason".into());
    let (name, addr) = ("node-2".into(), addr(2));
    let excluded = Event::Excluded { name, addr, why };
    let excluded = cluster
        .events
        .iter()
        .filter(|it| **it == (0, excluded.clone()));
    assert_eq!(excluded.count(), 1, "once");
}

#[test]
fn admitted_nodes_are_members_at_once_even_when_clusters_merge() {
    let mut cluster = Cluster::choosy(5, &[(0, 4), (3, 4)]);
    cluster.join_through(0, 1..2);
    cluster.join_through(3, 2..3);
    cluster.run(5 * SECOND);
    cluster.join_through(0, 3..4);
    cluster.run(5 * SECOND);
    for (n, node) in cluster.nodes[..4].iter().enumerate() {
        assert_eq!(node.alive_count(), 4, "node-{n}");
    }
}

#[test]
fn a_member_that_one_node_refuses_causes_no_push_pulls() {
    let mut cluster = Cluster::choosy(5, &[(0, 4)]);
    cluster.join_through(1, 0..1);
    cluster.join_through(1, 2..5);
    cluster.run(30 * SECOND);
    assert_eq!(cluster.status(0, 4), None);
    assert_eq!(cluster.nodes[1].alive_count(), 5);
    let (differences, syncs) = (
        |it: &Counters| it.differences,
        |it: &Counters| it.syncs_started,
    );
    let before = (cluster.total(differences), cluster.total(syncs));
    for second in 0..300_u64 {
        let now = cluster.now;
        if second % 10 == 0 {
            let result = cluster.nodes[1].user_event("news", &second.to_le_bytes(), false, now);
            result.expect("it fits");
        }
        // It keeps announcing itself, and peers keep accusing it.
        if second == 100 {
            let changed = cluster.nodes[4].set_tags(&tags(&[("a", "b")]), now);
            changed.expect("they fit");
        }
        cluster.run(SECOND);
    }
    let after = (cluster.total(differences), cluster.total(syncs));
    assert!(
        after.0 - before.0 <= 2 && after.1 - before.1 <= 2,
        "{before:?} {after:?}"
    );
    assert_eq!(cluster.status(0, 4), None);

    // Neither does its failure.
    cluster.down.insert(4);
    cluster.run(2 * DETECTION);
    let before = cluster.total(syncs);
    cluster.run(120 * SECOND);
    assert!(
        cluster.total(syncs) - before <= 120 / 30 + 2,
        "it is dialled, to come back"
    );
}

#[test]
fn a_refused_node_is_reconsidered_after_a_new_announcement_or_a_minute() {
    let mut cluster = Cluster::choosy(3, &[(0, 2)]);
    cluster.join_through(1, 0..1);
    cluster.join_through(1, 2..3);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.status(0, 2), None);
    cluster.refuses.clear();
    cluster.run(10 * SECOND);
    assert_eq!(
        cluster.status(0, 2),
        None,
        "it is not asked of all the time"
    );
    let now = cluster.now;
    let changed = cluster.nodes[2].set_tags(&tags(&[("a", "b")]), now);
    changed.expect("they fit");
    cluster.run(SECOND);
    assert_eq!(cluster.status(0, 2), Some(Status::Alive));
}

#[test]
fn a_journal_replays_admissions_and_direct_messages() {
    let mut cluster = Cluster::choosy(3, &[(0, 2)]);
    let (identity, params) = (Identity::new(name(0), addr(0)), Params::new(Config::lan()));
    let params = params.expect("valid settings");
    let recorded = Node::recorded(identity, params, [3; 32], cluster.now);
    cluster.nodes[0] = recorded.expect("it can be made");
    cluster.nodes[0].enable_admission();
    cluster.join_through(0, 1..3);
    cluster.run(5 * SECOND);
    let now = cluster.now;
    let sent = cluster.nodes[0].send("node-1", b"hello", now);
    sent.expect("it is there");
    cluster.run(5 * SECOND);
    assert_eq!(cluster.nodes[0].member_count(), 2);

    let mut journal = Vec::new();
    assert!(cluster.nodes[0].take_journal(&mut journal));
    let mut reader = Reader::new(&journal);
    let Ok(Some(Entry::Start(start))) = reader.next() else {
        panic!("it begins with how the node was made");
    };
    let mut node = start.build().expect("it can be made again");
    repeat(&mut reader, &mut node, start.at(), &[]);
    assert_eq!(node.member_count(), 2);
    assert_eq!(node.counters(), cluster.nodes[0].counters());
}
