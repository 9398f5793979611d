//! The repair of members that follows a refutation in a large cluster.

use super::batches::{NODES, cluster, refute, roots};
use super::*;
use crate::context::timers::Timer;
use crate::membership::Source;

/// Returns a cluster whose nodes probe rarely, and ten of them that are no roots.
fn unhealthy_cluster() -> (Cluster, Vec<usize>) {
    let mut cluster = cluster();
    for node in &mut cluster.nodes {
        node.detector.adjust_health(7, &mut node.cx);
    }
    cluster.run(SECOND);
    let stale = roots(&cluster)[50..60].to_vec();
    (cluster, stale)
}

/// Announces a new member to all nodes but the `stale` ones.
fn announce_without(cluster: &mut Cluster, stale: &[usize]) {
    let subject = roots(cluster)[NODES - 1];
    let record = cluster.nodes[subject].own_record().clone();
    let mut alive = record.alive();
    (alive.name, alive.incarnation) = ("missed".into(), 1);
    for (n, node) in cluster.nodes.iter_mut().enumerate() {
        if !stale.contains(&n) {
            node.on_alive(&alive, Source::Cluster);
        }
    }
}

fn have_caught_up(cluster: &Cluster, stale: &[usize]) -> bool {
    let knows = |n: &usize| cluster.nodes[*n].members.named("missed".into()).is_some();
    stale.iter().all(knows)
}

/// Lets each of the `stale` nodes see the checksums of `peer`, which offers no repair.
fn show_checksums(cluster: &mut Cluster, stale: &[usize], peer: usize) {
    let theirs = cluster.nodes[peer].repair_handler().checksums();
    for &n in stale {
        let own = cluster.nodes[n].repair_handler().checksums();
        let Node { repair, cx, .. } = &mut cluster.nodes[n];
        repair.compare(own, theirs, cx).for_each(drop);
    }
}

/// A node may miss the batches that end a partition although all its probes have succeeded.
#[test]
fn a_healthy_node_that_refutes_also_plans_a_repair() {
    let mut cluster = cluster();
    let node = roots(&cluster)[50];
    let refuted = cluster.nodes[node].cx.now;
    refute(&mut cluster, node, Duration::ZERO);
    let planned = cluster.nodes[node].cx.timers.at(Timer::CatchUp);
    assert_eq!(planned, refuted + SECOND);
}

/// After a partition the small side probes rarely, and has missed the batches that revived it.
#[test]
fn a_node_that_refutes_in_poor_health_repairs_its_members_without_waiting_for_a_probe() {
    let (mut cluster, stale) = unhealthy_cluster();
    announce_without(&mut cluster, &stale);
    for &n in &stale {
        refute(&mut cluster, n, Duration::ZERO);
    }
    cluster.run(3 * SECOND + SECOND / 2);
    assert!(have_caught_up(&cluster, &stale));
}

/// A whole subtree may have missed the same batch.
#[test]
fn it_goes_on_after_its_checksum_has_matched_one_peer_s() {
    let (mut cluster, stale) = unhealthy_cluster();
    for &n in &stale {
        refute(&mut cluster, n, Duration::ZERO);
    }
    for _ in 0..3 {
        cluster.run(SECOND - SECOND / 100);
        show_checksums(&mut cluster, &stale, stale[0]);
    }
    cluster.run(SECOND / 10);

    announce_without(&mut cluster, &stale);
    let current = roots(&cluster)[0];
    show_checksums(&mut cluster, &stale, current);
    cluster.run(3 * SECOND);
    assert!(have_caught_up(&cluster, &stale));
}
