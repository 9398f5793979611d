//! Membership updates in a cluster that is large enough for batches.

use super::*;
use crate::batch::codec::{Encoder, Update, fingerprint};
use crate::context::timers::Timer;
use crate::membership::Source;
use crate::wire::BATCHES;
use crate::wire::message::{Accusation, Batch};
use crate::{Dissemination, GossipReason, Wires};

pub(super) const NODES: usize = 100;

/// Returns a converged cluster, in which `prepare` has changed each node before it was introduced.
pub(super) fn cluster_with(prepare: impl Fn(usize, &mut Node)) -> Cluster {
    cluster_of(NODES, prepare)
}

/// Like [`cluster_with`], for any number of nodes.
pub(super) fn cluster_of(nodes: usize, prepare: impl Fn(usize, &mut Node)) -> Cluster {
    let mut cluster = Cluster::new(nodes, Config::lan());
    for (n, node) in cluster.nodes.iter_mut().enumerate() {
        prepare(n, node);
    }
    let records: Vec<_> = cluster
        .nodes
        .iter()
        .map(Node::own_record)
        .cloned()
        .collect();
    for (n, node) in cluster.nodes.iter_mut().enumerate() {
        for record in records.iter().filter(|it| it.profile.name != name(n)) {
            node.members.insert(record.clone());
        }
        node.events.buffer.follow(node.events.clock.time());
    }
    cluster.run(2 * SECOND);
    cluster
}

pub(super) fn cluster() -> Cluster {
    cluster_with(|_, _| ())
}

/// Returns the nodes in the order in which they are tried as roots.
pub(super) fn roots(cluster: &Cluster) -> Vec<usize> {
    let mut nodes: Vec<_> = (0..NODES).collect();
    nodes.sort_by_key(|n| cluster.nodes[*n].own_record().profile.id);
    nodes
}

/// Makes `member` refute a suspicion, and returns how many nodes know that after `time`.
pub(super) fn refute(cluster: &mut Cluster, member: usize, time: Duration) -> usize {
    let accused = name(member);
    cluster.nodes[member].on_suspect(
        &Accusation {
            incarnation: 1,
            name: (&accused).into(),
            from: "stranger".into(),
        },
        Source::Local,
    );
    cluster.run(time);
    let knows = |node: &&Node| node.member(&accused).unwrap().incarnation() == 2;
    cluster.nodes.iter().filter(knows).count()
}

pub(super) fn total(cluster: &Cluster, counter: fn(&crate::Counters) -> u64) -> u64 {
    cluster.nodes.iter().map(|it| counter(it.counters())).sum()
}

/// Passes a batch to one node, with the same update about each of `members`.
pub(super) fn receive(cluster: &mut Cluster, node: usize, members: &[usize], update: Update<'_>) {
    let names: Vec<Name> = members.iter().map(|n| name(*n)).collect();
    let mut encoder = Encoder::default();
    for name in &names {
        encoder.push(name.as_bytes(), update);
    }
    receive_encoded(cluster, node, &encoder);
}

/// Passes a batch to one node.
pub(super) fn receive_encoded(cluster: &mut Cluster, node: usize, encoder: &Encoder<'_>) {
    let leads = encoder.leads();
    let batch = Batch {
        from: "node-2".into(),
        sent: Some(0),
        updates: &encoder.bytes,
        leads: leads.as_deref(),
    };
    cluster.nodes[node].cx.advance(cluster.now);
    cluster.nodes[node].on_batch(&batch, addr(0));
}

/// Stops the probes, whose checksums would start a repair.
pub(super) fn stop_probes(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        node.cx.timers.stop(Timer::Probe);
        node.cx.timers.stop(Timer::PushPull);
    }
}

/// Lets a node that has reported before take `member` for one that has just become live.
pub(super) fn see_arrive(cluster: &mut Cluster, reporter: usize, member: usize) {
    refute(cluster, reporter, SECOND);
    let Node {
        batcher,
        members,
        cx,
        ..
    } = &mut cluster.nodes[reporter];
    let slot = members.table().find((&name(member)).into()).unwrap();
    batcher.on_arrival(members.get(slot).unwrap().profile.id, slot, cx);
}

fn batches_through(root: usize) -> Dissemination {
    Dissemination::Batches { root: name(root) }
}

#[test]
fn each_node_receives_an_update_once_and_does_not_gossip_it() {
    let mut cluster = cluster();
    let (member, rounds) = (roots(&cluster)[50], total(&cluster, |it| it.gossip_rounds));
    assert_eq!(refute(&mut cluster, member, SECOND / 50), NODES);
    assert_eq!(total(&cluster, |it| it.batches), NODES as u64 - 1);
    assert_eq!(total(&cluster, |it| it.gossip_rounds), rounds);
}

#[test]
fn a_root_that_is_a_suspect_gets_no_report() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let (accused, node) = (name(roots[0]), &mut cluster.nodes[roots[50]]);
    let accusation = Accusation {
        incarnation: 1,
        name: (&accused).into(),
        from: "stranger".into(),
    };
    node.on_suspect(&accusation, Source::Local);
    assert_eq!(node.dissemination(), batches_through(roots[1]));
}

#[test]
fn a_report_goes_to_the_next_root_if_the_first_ones_are_down() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    cluster.down.extend(&roots[..3]);
    assert_eq!(refute(&mut cluster, roots[50], SECOND * 3 / 2), NODES - 3);
}

#[test]
fn a_report_goes_to_the_next_root_if_the_first_acknowledges_and_drops_it() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let member = roots[50];
    stop_probes(&mut cluster);
    // The root does not know the member, and refuses its announcement.
    let root = &mut cluster.nodes[roots[0]];
    let slot = root.members.table().find((&name(member)).into()).unwrap();
    root.forget(&[slot], &crate::Cause::Expired);
    root.enable_admission();
    cluster.refuses.insert((roots[0], member));

    let accused = name(member);
    let accusation = Accusation {
        incarnation: 1,
        name: (&accused).into(),
        from: "stranger".into(),
    };
    cluster.nodes[member].on_suspect(&accusation, Source::Local);
    cluster.run(SECOND);
    let knows = |node: &&Node| {
        node.member(&accused)
            .is_some_and(|it| it.incarnation() == 2)
    };
    assert_eq!(cluster.nodes.iter().filter(knows).count(), NODES - 1);
    assert_eq!(cluster.nodes[member].counters().reports_resent, 1);
}

#[test]
fn a_report_that_has_come_back_is_not_sent_again() {
    let mut cluster = cluster();
    let member = roots(&cluster)[50];
    assert_eq!(refute(&mut cluster, member, 5 * SECOND), NODES);
    assert_eq!(total(&cluster, |it| it.reports_resent), 0);
}

#[test]
fn a_report_of_what_all_nodes_know_is_given_up_and_not_broadcast() {
    let mut cluster = cluster();
    let member = roots(&cluster)[50];
    let Node { batcher, cx, .. } = &mut cluster.nodes[member];
    batcher.push(cx.me, crate::batch::Changes::PROFILE, Source::Local, cx);
    cluster.run(10 * SECOND);
    assert_eq!(total(&cluster, |it| it.reports_resent), 2);
    assert_eq!(total(&cluster, |it| it.batches), 0);
}

#[test]
fn a_root_publishes_reports_although_its_own_settings_rule_batches_out() {
    let root = roots(&cluster())[0];
    let config = Config {
        gossip_burst: 0,
        ..Config::lan()
    };
    let mut cluster = cluster_with(|n, it| {
        if n == root {
            *it = node(n, config.clone(), 1, it.cx.now);
        }
    });
    let reason = Dissemination::Gossip(GossipReason::Settings);
    assert_eq!(cluster.nodes[root].dissemination(), reason);
    let member = roots(&cluster)[50];
    assert_eq!(refute(&mut cluster, member, SECOND / 50), NODES);
}

#[test]
fn a_member_that_refutes_its_forced_leave_is_the_root_again() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let node = &mut cluster.nodes[roots[50]];
    node.force_leave(name(roots[0]).as_str(), false, cluster.now)
        .unwrap();
    assert_eq!(node.dissemination(), batches_through(roots[1]));
    cluster.run(3 * SECOND);
    let node = &cluster.nodes[roots[50]];
    assert_eq!(node.dissemination(), batches_through(roots[0]));
}

/// The root of the other side of a partition knows that side's members, and would not announce them to this one.
#[test]
fn a_member_that_has_just_become_live_is_not_the_root_yet() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let reporter = roots[50];
    see_arrive(&mut cluster, reporter, roots[0]);
    for root in [roots[1], roots[0]] {
        cluster.run(6 * SECOND);
        assert_eq!(
            cluster.nodes[reporter].dissemination(),
            batches_through(root)
        );
    }
}

#[test]
fn the_node_whose_join_makes_its_cluster_large_announces_the_newcomer() {
    let mut cluster = Cluster::joined(32, Config::lan());
    cluster.nodes.push(node(32, Config::lan(), 1, cluster.now));
    stop_probes(&mut cluster);
    cluster.nodes[5].join(&[addr(32)], cluster.now).unwrap();
    cluster.run(SECOND);
    assert!(cluster.nodes.iter().all(|it| it.alive_count() == 33));
}

#[test]
fn a_node_that_reaches_no_root_gossips() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let (member, deaf) = (roots[50], &roots[..32]);
    cluster.deaf.extend(deaf.iter().map(|root| (member, *root)));
    let without_relays = Config {
        indirect_checks: 0,
        ..Config::lan()
    };
    cluster.nodes[member].cx.params = Params::new(without_relays).unwrap();
    let rounds = cluster.nodes[member].counters().gossip_rounds;
    stop_probes(&mut cluster);
    assert_eq!(refute(&mut cluster, member, 20 * SECOND), NODES);
    assert!(cluster.nodes[member].counters().gossip_rounds > rounds);
}

#[test]
fn a_refutation_is_ignored_by_a_node_with_another_profile() {
    let mut cluster = cluster();
    let [other, own] = [8, 7].map(|n| fingerprint(&cluster.nodes[n].own_record().profile, 5));
    for (profile, incarnation) in [(other, 1), (own, 5)] {
        receive(&mut cluster, 0, &[7], Update::Refutation(5, profile));
        let member = cluster.nodes[0].member("node-7").unwrap();
        assert_eq!(member.incarnation(), incarnation);
    }
}

/// Otherwise each refutation of the member that has moved would revive it at its former address.
#[test]
fn addresses_with_the_same_fingerprint_differ_in_the_next_refutation() {
    let at = |n: u32| {
        let addr = SocketAddr::from((n.to_be_bytes(), 7946));
        crate::member::Profile::new(name(7), addr, Versions::CURRENT, &[])
    };
    let former = at(0);
    let collides = |it: &_, number| fingerprint(it, number) == fingerprint(&former, number);
    let moved = (1..1 << 20).map(at).find(|it| collides(it, 2)).unwrap();
    assert!(!collides(&moved, 3));
}

#[test]
fn a_notice_makes_only_its_member_react() {
    let mut cluster = cluster();
    for node in [0, 7] {
        receive(&mut cluster, node, &[7], Update::Notice(1));
    }
    let views = [0, 7].map(|n| cluster.nodes[n].member("node-7").unwrap());
    assert_eq!(
        views.map(|it| (it.suspected(), it.incarnation())),
        [(false, 1), (false, 2)]
    );
}

#[test]
fn members_without_batches_get_updates_from_gateways_or_else_by_gossip() {
    for (count, uses_batches) in [(3, true), (20, false)] {
        let mut cluster = cluster_with(|n, node| {
            let own = node.own_record().profile.clone();
            let without_batches = own.meta().strip_suffix(&[BATCHES]).unwrap();
            let memberlist = crate::tags::announce(&Tags::new(), own.versions, Wires::Memberlist);
            let meta = [without_batches, &memberlist.unwrap()][n % 2].to_vec();
            if n < count {
                let profile = crate::Profile::new(name(n), addr(n), own.versions, &meta);
                node.members.set_own_profile(profile, &node.cx);
            }
        });
        let gossips = Dissemination::Gossip(GossipReason::UnsupportedByMembers);
        assert_eq!(cluster.nodes[50].dissemination() != gossips, uses_batches);
        assert_eq!(refute(&mut cluster, 50, SECOND / 5), NODES);
    }
}

#[test]
fn a_join_reports_all_members_although_they_outnumber_the_pending_actions() {
    let config = Config {
        max_pending_actions: 64,
        ..Config::lan()
    };
    let mut cluster = cluster();
    cluster.nodes.push(node(NODES, config, 1, cluster.now));
    cluster.nodes[NODES].join(&[addr(0)], cluster.now).unwrap();
    cluster.run(SECOND);
    for member in 0..NODES {
        assert_eq!(cluster.kinds(NODES, member), [MemberEventKind::Join]);
    }
}

#[test]
fn a_root_with_a_slow_uplink_is_passed_over() {
    let mut cluster = cluster();
    let (root, member) = (roots(&cluster)[0], roots(&cluster)[50]);
    stop_probes(&mut cluster);
    cluster.lagging = Some(root);
    // Both links adapt their timeouts, so neither counts as silent.
    for (from, to) in [(root, member), (member, root)] {
        cluster.nodes[from]
            .send(&name(to), b"", cluster.now)
            .unwrap();
    }
    cluster.run(10 * SECOND);
    assert_eq!(refute(&mut cluster, member, SECOND / 2), NODES);
}

/// A dead message in the member's own name would be a leave.
#[test]
fn a_member_that_is_suspected_before_its_announcement_is_reported_does_not_accuse_itself() {
    let mut cluster = cluster();
    let (reporter, record) = (roots(&cluster)[50], cluster.nodes[7].own_record().clone());
    let mut alive = record.alive();
    alive.incarnation = 2;
    cluster.nodes[reporter].on_alive(&alive, Source::Local);
    let Node { members, cx, .. } = &mut cluster.nodes[reporter];
    let slot = members.table().find("node-7".into()).unwrap();
    let by = members.accuser("node-2".into(), cx);
    let _ = members.on_batched_suspect(slot, 2, by, cx);
    cluster.down.insert(7);
    cluster.run(SECOND / 10);
    let accusers = cluster.events.iter().filter_map(|(_, event)| match event {
        Event::Suspected { by, .. } => Some(by),
        _ => None,
    });
    let accusers: Vec<_> = accusers.collect();
    assert!(accusers.len() > NODES / 2 && !accusers.contains(&&name(7)));
}
