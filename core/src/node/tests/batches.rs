//! Membership updates in a cluster that is large enough for batches.

use super::*;
use crate::Wires;
use crate::batch::Kind;
use crate::batch::codec::{Encoder, Suffix, Update, fingerprint};
use crate::context::timers::Timer;
use crate::message::{Accusation, Batch};
use crate::node::updates::Source;
use crate::wire::CALLS;

const NODES: usize = 100;

/// Returns a converged cluster, in which `prepare` has changed each node before it was introduced.
fn cluster_with(prepare: impl Fn(usize, &mut Node)) -> Cluster {
    let mut cluster = Cluster::new(NODES, Config::lan());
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

fn cluster() -> Cluster {
    cluster_with(|_, _| ())
}

/// Returns the nodes in the order in which they are tried as roots.
fn roots(cluster: &Cluster) -> Vec<usize> {
    let mut nodes: Vec<_> = (0..NODES).collect();
    nodes.sort_by_key(|n| cluster.nodes[*n].own_record().profile.id);
    nodes
}

/// Makes `member` refute a suspicion, and returns how many nodes know that after `time`.
fn refute(cluster: &mut Cluster, member: usize, time: Duration) -> usize {
    let accused = name(member);
    cluster.nodes[member].on_suspect(&Accusation {
        incarnation: 1,
        name: (&accused).into(),
        from: "stranger".into(),
    });
    cluster.run(time);
    let knows = |node: &&Node| node.member(&accused).unwrap().incarnation() == 2;
    cluster.nodes.iter().filter(knows).count()
}

fn total(cluster: &Cluster, counter: fn(&crate::Counters) -> u64) -> u64 {
    cluster.nodes.iter().map(|it| counter(it.counters())).sum()
}

/// Passes a batch with one update about node 7 to a node, from the root of this rank.
fn receive(cluster: &mut Cluster, node: usize, rank: usize, update: Update<'_>) {
    receive_from(cluster, node, rank, update, addr(NODES));
}

fn receive_from(
    cluster: &mut Cluster,
    node: usize,
    rank: usize,
    update: Update<'_>,
    relay: SocketAddr,
) {
    let (from, mut encoder) = (name(roots(cluster)[rank]), Encoder::default());
    encoder.push(b"node-7", update);
    let mut sender = cluster.nodes[roots(cluster)[rank]].cx.clone();
    sender.advance(cluster.nodes[node].cx.now);
    let batch = Batch {
        from: (&from).into(),
        sent: Some(crate::batch::age::ticks(&sender)),
        updates: &encoder.bytes,
    };
    cluster.nodes[node].on_batch(&batch, relay);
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
fn a_report_goes_to_the_next_root_if_the_first_ones_are_down() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    cluster.down.extend(&roots[..3]);
    assert_eq!(refute(&mut cluster, roots[50], SECOND * 4 / 5), NODES - 3);
}

/// Nodes that disagree about the root do not trust its verdicts, and all of them ping each suspect.
#[test]
fn a_member_that_refutes_its_forced_leave_is_the_root_again() {
    let mut cluster = cluster();
    let (root, observer) = (name(roots(&cluster)[0]), bystander(&cluster));
    let trusts = |node: &mut Node| {
        (node.batcher).trusts((&root).into(), &node.members, &node.broadcast, &node.cx)
    };
    let node = &mut cluster.nodes[observer];
    node.force_leave(root.as_str(), false, cluster.now).unwrap();
    assert!(!trusts(node));
    cluster.run(3 * SECOND);
    assert!(trusts(&mut cluster.nodes[observer]));
}

#[test]
fn a_node_that_reaches_no_root_gossips() {
    let mut cluster = cluster();
    let roots = roots(&cluster);
    let (member, deaf) = (roots[50], &roots[..32]);
    cluster.deaf.extend(deaf.iter().map(|root| (member, *root)));
    let rounds = cluster.nodes[member].counters().gossip_rounds;
    // Without pings, whose checksums would start a repair.
    for node in &mut cluster.nodes {
        node.cx.timers.stop(Timer::Probe);
    }
    assert_eq!(refute(&mut cluster, member, 5 * SECOND), NODES);
    assert!(cluster.nodes[member].counters().gossip_rounds > rounds);
}

#[test]
fn only_a_few_members_ping_a_suspect_and_all_accept_the_verdict() {
    for rank in [0, 50] {
        let mut cluster = cluster();
        let member = roots(&cluster)[rank];
        cluster.down.insert(member);
        cluster.run(15 * SECOND);
        for node in (0..NODES).filter(|it| *it != member) {
            assert_eq!(cluster.kinds(node, member), [MemberEventKind::Failed]);
        }
        let pingers = total(&cluster, |it| it.verification_pings.min(1));
        assert!((4..NODES as u64 / 3).contains(&pingers), "{pingers}");
    }
}

#[test]
fn a_verdict_counts_only_from_the_root_for_the_same_profile_and_after_a_lasting_suspicion() {
    for (rank, wait, run, status) in [
        (0, 0, 7, Status::Alive),
        (0, 3, 8, Status::Alive),
        (1, 3, 7, Status::Alive),
        (0, 3, 7, Status::Failed),
    ] {
        let mut cluster = cluster();
        let by = Suffix::new(b"node-2", b"node-7");
        receive(&mut cluster, 0, rank, Update::Suspect(1, by));
        cluster.nodes[0].cx.advance(cluster.now + wait * SECOND);
        let profile = fingerprint(&cluster.nodes[run].own_record().profile, 1);
        receive(&mut cluster, 0, rank, Update::Dead(1, profile));
        assert_eq!(cluster.status(0, 7), Some(status));
    }
}

#[test]
fn a_suspect_that_is_announced_at_another_address_is_timed_without_a_verdict() {
    let mut cluster = cluster();
    let is_bystander = |n: &usize| {
        let Node { members, cx, .. } = &cluster.nodes[0];
        !members.is_observer_of(members.table().find((&name(*n)).into()).unwrap(), cx)
    };
    let moved = (1..NODES).find(is_bystander).unwrap();
    let (record, name) = (cluster.nodes[moved].own_record().clone(), name(moved));
    let Node { members, cx, .. } = &mut cluster.nodes[0];
    let suspect = Accusation {
        incarnation: 1,
        name: (&name).into(),
        from: "node-2".into(),
    };
    let _ = members.on_batched_suspect(&suspect, false, cx);
    let mut alive = record.alive();
    (alive.addr, alive.incarnation) = (addr(NODES), 2);
    cluster.nodes[0].on_alive(&alive, Source::Tree);
    cluster.nodes[0].cx.timers.stop(Timer::Probe);
    cluster.down.extend(1..NODES);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.status(0, moved), Some(Status::Failed));
}

/// Returns a node that is not among the observers of node 7.
fn bystander(cluster: &Cluster) -> usize {
    let observes = |n: &usize| {
        let Node { members, cx, .. } = &cluster.nodes[*n];
        members.is_observer_of(members.table().find("node-7".into()).unwrap(), cx)
    };
    (8..NODES).find(|n| !observes(n)).unwrap()
}

/// Makes `relay` forward the root's suspicion of node 7 to one node only.
fn suspect(cluster: &mut Cluster, node: usize, relay: SocketAddr) {
    let by = Suffix::new(b"node-2", b"node-7");
    receive_from(cluster, node, 0, Update::Suspect(1, by), relay);
}

#[test]
fn a_suspicion_that_reaches_only_the_root_s_children_is_refuted() {
    let mut cluster = cluster();
    let (root, child) = (roots(&cluster)[0], bystander(&cluster));
    suspect(&mut cluster, child, addr(root));
    cluster.run(3 * SECOND);
    assert_eq!(cluster.nodes[7].counters().refutations, 1);
}

#[test]
fn a_node_that_gets_a_suspicion_under_another_key_observes_it() {
    let [old, new] = [1, 2].map(|fill| crate::keyring::Key::new(&[fill; 32]).unwrap());
    let mut cluster = cluster();
    let bystander = bystander(&cluster);
    let relay = roots(&cluster)[1];
    for (n, node) in cluster.nodes.iter_mut().enumerate() {
        let mut keys = crate::keyring::Keyring::new(old.clone());
        keys.install(new.as_bytes()).unwrap();
        if n == relay {
            keys.use_key(new.as_bytes()).unwrap();
        }
        node.set_keyring(keys, cluster.now);
    }
    cluster.nodes[relay]
        .send(&name(bystander), b"", cluster.now)
        .unwrap();
    cluster.run(SECOND / 10);
    suspect(&mut cluster, bystander, addr(relay));
    cluster.run(3 * SECOND);
    assert_eq!(cluster.nodes[7].counters().refutations, 1);
}

#[test]
fn a_refutation_of_the_root_s_own_suspicion_does_not_depend_on_the_root() {
    let mut cluster = cluster();
    let (root, accused) = (roots(&cluster)[0], name(7));
    cluster.down.insert(root);
    cluster.nodes[7].on_suspect(&Accusation {
        incarnation: 1,
        name: (&accused).into(),
        from: (&name(root)).into(),
    });
    cluster.run(SECOND / 50);
    let knows = |node: &&Node| node.member(&accused).unwrap().incarnation() == 2;
    assert!(cluster.nodes.iter().filter(knows).count() > NODES / 2);
}

#[test]
fn a_refutation_is_ignored_by_a_node_with_another_profile() {
    let mut cluster = cluster();
    let [other, own] = [8, 7].map(|n| fingerprint(&cluster.nodes[n].own_record().profile, 5));
    for (profile, incarnation) in [(other, 1), (own, 5)] {
        receive(&mut cluster, 0, 0, Update::Refutation(5, profile));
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
        receive(&mut cluster, node, 0, Update::Notice(1));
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
            let without_batches = own.meta().strip_suffix(&[CALLS]).unwrap();
            let memberlist = crate::tags::announce(&Tags::new(), own.versions, Wires::Memberlist);
            let meta = [without_batches, &memberlist.unwrap()][n % 2].to_vec();
            if n < count {
                let profile = crate::Profile::new(name(n), addr(n), own.versions, &meta);
                node.members.set_own_profile(profile, &node.cx);
            }
        });
        assert_eq!(cluster.nodes[50].uses_batches(), uses_batches);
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

/// Returns the status of node 7 at node 0 after a lasting suspicion and a verdict of the root.
fn status_after_verdict(mut cluster: Cluster) -> Option<Status> {
    receive(&mut cluster, 0, 0, Update::SuspectOfRoot(1));
    cluster.nodes[0].cx.advance(cluster.now + 3 * SECOND);
    let verdict = Update::Dead(1, fingerprint(&cluster.nodes[7].own_record().profile, 1));
    receive(&mut cluster, 0, 0, verdict);
    cluster.status(0, 7)
}

#[test]
fn a_verdict_that_was_sent_long_ago_is_verified() {
    for (age, status) in [(1, Status::Failed), (2, Status::Alive), (6, Status::Alive)] {
        let mut cluster = cluster();
        let (root, now) = (roots(&cluster)[0], cluster.now);
        cluster.nodes[root].set_wall_time(1_000 * SECOND, now);
        cluster.nodes[0].set_wall_time((1_000 + age) * SECOND, now);
        assert_eq!(status_after_verdict(cluster), Some(status));
    }
}

#[test]
fn a_lasting_offset_of_the_root_s_clock_does_not_make_its_verdicts_late() {
    for (lasts, status) in [(30, Status::Alive), (60, Status::Failed)] {
        let mut cluster = cluster();
        let root = roots(&cluster)[0];
        cluster.nodes[root].set_wall_time(1_000 * SECOND, cluster.now);
        cluster.nodes[0].set_wall_time(1_010 * SECOND, cluster.now);
        receive(&mut cluster, 0, 0, Update::Notice(1));
        cluster.run(lasts * SECOND);
        assert_eq!(status_after_verdict(cluster), Some(status));
    }
}

#[test]
fn the_verdict_after_a_very_short_suspicion_is_verified() {
    for (suspicion_mult, status) in [(2, Status::Alive), (3, Status::Failed)] {
        let config = Config {
            suspicion_mult,
            ..Config::lan()
        };
        let cluster = cluster_with(|n, it| *it = node(n, config.clone(), 1, it.cx.now));
        assert_eq!(status_after_verdict(cluster), Some(status));
    }
}

#[test]
fn a_node_that_cannot_decrypt_a_peer_verifies_the_verdicts() {
    let mut cluster = cluster();
    let Node { transport, cx, .. } = &mut cluster.nodes[0];
    transport.envelope.not_decrypted(addr(1), cx);
    assert_eq!(status_after_verdict(cluster), Some(Status::Alive));
}

#[test]
fn a_root_with_a_slow_uplink_is_passed_over() {
    let mut cluster = cluster();
    let (root, member) = (roots(&cluster)[0], roots(&cluster)[50]);
    for node in &mut cluster.nodes {
        node.cx.timers.stop(Timer::Probe);
        node.cx.timers.stop(Timer::PushPull);
    }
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

#[test]
fn the_verdict_that_makes_a_cluster_small_is_still_batched() {
    let mut cluster = Cluster::joined(33, Config::lan());
    let rounds = total(&cluster, |it| it.gossip_rounds);
    cluster.down.insert(7);
    cluster.run(15 * SECOND);
    assert_eq!(cluster.status(0, 7), Some(Status::Failed));
    assert_eq!(total(&cluster, |it| it.gossip_rounds), rounds);
}

/// A dead message in the member's own name would be a leave.
#[test]
fn a_member_that_is_suspected_before_its_announcement_is_reported_does_not_accuse_itself() {
    let mut cluster = cluster();
    let (reporter, record) = (bystander(&cluster), cluster.nodes[7].own_record().clone());
    let mut alive = record.alive();
    alive.incarnation = 2;
    cluster.nodes[reporter].on_alive(&alive, Source::Local);
    receive(&mut cluster, reporter, 0, Update::SuspectOfRoot(2));
    cluster.down.insert(7);
    cluster.run(SECOND / 10);
    let accusers = cluster.events.iter().filter_map(|(_, event)| match event {
        Event::Suspected { by, .. } => Some(by),
        _ => None,
    });
    let accusers: Vec<_> = accusers.collect();
    assert!(accusers.len() > NODES / 2 && !accusers.contains(&&name(7)));
}

/// The root of the other side of a partition knows the arrivals, and would not announce them to this side.
#[test]
fn a_merge_is_reported_to_the_first_root_that_has_been_live_for_a_while() {
    for (arrivals, arrives, arrived_before, rank) in [
        (40, false, None, 0),
        (40, true, None, 1),
        (40, false, Some(SECOND), 1),
        (40, false, Some(11 * SECOND), 0),
        // Members that join one by one are no merge.
        (1, true, None, 0),
    ] {
        let mut cluster = cluster();
        let (roots, merger) = (roots(&cluster), bystander(&cluster));
        let slot = |node: &Node, n| node.members.table().find((&name(n)).into()).unwrap();
        let id = |cluster: &Cluster, n: usize| cluster.nodes[n].own_record().profile.id;
        let (first, expected) = (id(&cluster, roots[0]), id(&cluster, roots[rank]));
        if let Some(time) = arrived_before {
            let node = &mut cluster.nodes[merger];
            let root = slot(node, roots[0]);
            // Fills the cache of candidates, as the verdicts of a partition do.
            (node.batcher).is_first_root(&node.members, &node.broadcast, &node.cx);
            node.batcher.roots.on_arrival(first, root, &node.cx);
            cluster.run(time);
        }
        let node = &mut cluster.nodes[merger];
        for &n in roots[NODES - 40..].iter().chain(&roots[..arrives.into()]) {
            for kind in [Kind::Profile, Kind::Arrival] {
                node.batcher.push(slot(node, n), kind, true, &mut node.cx);
            }
        }
        let before = node.batcher.len() - 2 * arrivals;
        node.batcher.on_merged(before);
        node.handle_tick(cluster.now);
        let is_sending = |n: &usize| {
            let id = cluster.nodes[*n].own_record().profile.id;
            cluster.nodes[merger].broadcast.is_sending(id).then_some(id)
        };
        let recipients: Vec<_> = roots.iter().filter_map(is_sending).collect();
        assert_eq!(recipients, [expected], "{arrives} {arrived_before:?}");
    }
}

/// After a partition, a batch of the other side reaches this side only through members that it still lists.
#[test]
fn a_root_passes_on_another_root_s_refutations_shortly_after_a_large_batch_of_its_own() {
    for (updates, pause, passes_on) in [(40, 1, true), (1, 1, false), (40, 3, false)] {
        let mut cluster = cluster();
        let root = roots(&cluster)[0];
        let node = &mut cluster.nodes[root];
        for slot in 20..20 + updates {
            node.batcher.push(slot, Kind::Profile, true, &mut node.cx);
        }
        cluster.run(pause * SECOND);
        let profile = fingerprint(&cluster.nodes[7].own_record().profile, 5);
        receive(&mut cluster, root, 1, Update::Refutation(5, profile));
        cluster.run(SECOND / 10);
        let knows = |it: &&Node| it.member("node-7").unwrap().incarnation() >= 5;
        let informed = cluster.nodes.iter().filter(knows).count();
        assert_eq!(informed == NODES, passes_on, "{updates}, {pause} s");
    }
}

/// A node may miss the batches that end a partition although all its probes have succeeded.
#[test]
fn a_healthy_node_that_refutes_also_plans_a_repair() {
    let mut cluster = cluster();
    let node = bystander(&cluster);
    let refuted = cluster.nodes[node].cx.now;
    refute(&mut cluster, node, Duration::ZERO);
    let planned = cluster.nodes[node].cx.timers.at(Timer::CatchUp);
    assert_eq!(planned, refuted + SECOND);
}

/// After a partition the small side probes rarely, and has missed the batches that revived it.
#[test]
fn a_node_that_refutes_in_poor_health_repairs_its_members_without_waiting_for_a_probe() {
    let mut cluster = cluster();
    for node in &mut cluster.nodes {
        node.detector.adjust_health(7, &mut node.cx);
    }
    cluster.run(SECOND);
    let roots = roots(&cluster);
    let (subject, stale) = (roots[NODES - 1], &roots[50..60]);
    let record = cluster.nodes[subject].own_record().clone();
    let mut alive = record.alive();
    (alive.name, alive.incarnation) = ("missed".into(), 1);
    for (n, node) in cluster.nodes.iter_mut().enumerate() {
        if !stale.contains(&n) {
            node.on_alive(&alive, Source::Tree);
        }
    }
    for &n in stale {
        refute(&mut cluster, n, Duration::ZERO);
    }
    cluster.run(3 * SECOND + SECOND / 2);
    let knows = |n: &usize| cluster.nodes[*n].members.named(alive.name).is_some();
    assert!(stale.iter().all(knows));
}
