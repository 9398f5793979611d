//! Suspicions and their verdicts in a cluster that is large enough for batches.

use super::batches::{
    NODES, cluster, cluster_with, receive, receive_encoded, roots, stop_probes, total,
};
use super::*;
use crate::batch::codec::{Encoder, Update, fingerprint};
use crate::context::timers::Timer;
use crate::membership::Source;
use crate::membership::accusations::Silent;
use crate::membership::suspicion::tolerance::Lead;
use crate::wire::message::Accusation;

const SUSPICION: Update<'_> = Update::SuspectOfRoot(1);

/// Longer than half of the minimum timeout, so that a verdict is not early.
const WARNING: Duration = Duration::from_secs(5);

/// Drops all datagrams to and from `member`.
fn silence(cluster: &mut Cluster, member: usize) {
    for peer in 0..NODES {
        cluster.deaf.extend([(peer, member), (member, peer)]);
    }
}

/// Returns a cluster without probes, in which node 0 alone has suspected `members` for `time`.
fn suspected(members: &[usize], time: Duration) -> Cluster {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    // Without a budget it notifies none of them, so they do not refute.
    let cx = &mut cluster.nodes[0].cx;
    cx.advance(cluster.now);
    cx.spend(cx.site, 2_500);
    receive(&mut cluster, 0, members, SUSPICION);
    cluster.run(time);
    cluster
}

/// Returns a verdict on the profile that node 0 has of a member.
fn verdict(cluster: &Cluster, member: &str) -> Update<'static> {
    let record = cluster.nodes[0].members.named(member.into());
    Update::Dead(1, fingerprint(&record.expect("a member").profile, 1))
}

/// Passes a batch with verdicts to node 0.
fn receive_verdicts(cluster: &mut Cluster, members: &[usize]) {
    let names = Vec::from_iter(members.iter().map(|n| name(*n)));
    let mut encoder = Encoder::default();
    for name in &names {
        encoder.push(name.as_bytes(), verdict(cluster, name));
    }
    receive_encoded(cluster, 0, &encoder);
}

fn failed_at_node_0(cluster: &Cluster) -> Vec<usize> {
    let has_failed = |n: &usize| cluster.status(0, *n) == Some(Status::Failed);
    (0..NODES).filter(has_failed).collect()
}

#[test]
fn all_nodes_ping_a_suspect_before_they_mark_it_as_failed() {
    for rank in [0, 50] {
        let mut cluster = cluster();
        let member = roots(&cluster)[rank];
        cluster.down.insert(member);
        cluster.run(15 * SECOND);
        for node in (0..NODES).filter(|it| *it != member) {
            assert_eq!(cluster.kinds(node, member), [MemberEventKind::Failed]);
            let pings = cluster.nodes[node].counters().verification_pings;
            assert!((1..=10).contains(&pings), "{pings}");
        }
    }
}

#[test]
fn a_root_that_has_probed_the_suspect_marks_it_as_failed_with_the_others() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    let (root, member) = (roots(&cluster)[0], roots(&cluster)[50]);
    cluster.down.insert(member);
    let node = &mut cluster.nodes[root];
    node.cx.advance(cluster.now);
    let silent = Silent {
        slot: node
            .members
            .table()
            .find((&name(member)).into())
            .expect("a member"),
        refused: false,
        overdue_for: Duration::ZERO,
    };
    let change = node.members.on_failed_probe(silent, &mut node.cx);
    node.changed(change, Source::Local);
    cluster.run(10 * SECOND);
    for node in (0..NODES).filter(|it| *it != member) {
        assert_eq!(cluster.status(node, member), Some(Status::Failed), "{node}");
    }
}

#[test]
fn a_verdict_counts_only_if_the_member_does_not_answer() {
    for (is_silent, failed) in [(true, &[7][..]), (false, &[])] {
        let mut cluster = suspected(&[7], WARNING);
        if is_silent {
            silence(&mut cluster, 7);
        }
        receive_verdicts(&mut cluster, &[7]);
        assert!(failed_at_node_0(&cluster).is_empty());
        cluster.run(SECOND);
        assert_eq!(failed_at_node_0(&cluster), failed);
    }
}

#[test]
fn a_verdict_without_a_suspicion_only_begins_one() {
    let mut cluster = suspected(&[], WARNING);
    silence(&mut cluster, 7);
    receive_verdicts(&mut cluster, &[7]);
    cluster.run(SECOND);
    assert!(cluster.nodes[0].member("node-7").unwrap().suspected());
}

#[test]
fn an_early_verdict_counts_only_for_an_isolated_member_that_refuses_connections() {
    for (suspects, refuses, failed) in [
        (&[7][..], true, &[7][..]),
        (&[7], false, &[]),
        (&[7, 8], true, &[]),
    ] {
        let mut cluster = suspected(suspects, 2 * SECOND);
        silence(&mut cluster, 7);
        if refuses {
            cluster.refusing.insert((0, 7));
        } else {
            cluster.filtered.insert((0, 7));
        }
        receive_verdicts(&mut cluster, &[7]);
        cluster.run(SECOND);
        assert_eq!(failed_at_node_0(&cluster), failed);
    }
}

/// A node that has missed the verdict learns of the failure by repair.
#[test]
fn a_member_that_a_peer_lists_as_dead_fails_early_if_it_refuses_connections() {
    let mut cluster = suspected(&[7], 2 * SECOND);
    silence(&mut cluster, 7);
    cluster.refusing.insert((0, 7));
    let dead = Accusation {
        incarnation: 1,
        name: "node-7".into(),
        from: "node-2".into(),
    };
    let Node { cx, members, .. } = &mut cluster.nodes[0];
    cx.advance(cluster.now);
    let _ = members.on_listed_dead(&dead, cx);
    // The early round ends after 2.6 s, and the minimum timeout after 6 s.
    cluster.run(3 * SECOND);
    assert_eq!(failed_at_node_0(&cluster), [7]);
}

#[test]
fn an_early_verdict_waits_for_a_longer_refusal_timeout_and_then_counts() {
    let config = Config {
        refusal_timeout: 6 * SECOND,
        ..Config::lan()
    };
    let mut cluster = cluster_with(|n, it| *it = node(n, config.clone(), 1, it.cx.now));
    stop_probes(&mut cluster);
    silence(&mut cluster, 7);
    cluster.refusing.insert((0, 7));
    receive(&mut cluster, 0, &[7], SUSPICION);
    receive_verdicts(&mut cluster, &[7]);
    cluster.run(2 * SECOND);
    assert!(failed_at_node_0(&cluster).is_empty());
    cluster.run(SECOND);
    assert_eq!(failed_at_node_0(&cluster), [7]);
}

#[test]
fn each_verdict_counts_only_the_silence_that_its_prober_has_seen() {
    let mut cluster = suspected(&[7, 8], WARNING);
    let mut encoder = Encoder::default();
    // The first is about no suspect, and must not pass its lead on.
    for (name, millis) in [("node-6", 3_250), ("node-7", 600), ("node-8", 3_250)] {
        encoder.push_lead(Lead(millis));
        encoder.push(name.as_bytes(), verdict(&cluster, name));
    }
    for member in [7, 8] {
        silence(&mut cluster, member);
        cluster.filtered.insert((0, member));
    }
    receive_encoded(&mut cluster, 0, &encoder);
    cluster.run(2 * SECOND);
    assert_eq!(failed_at_node_0(&cluster), [8]);
    cluster.run(2 * SECOND);
    assert_eq!(failed_at_node_0(&cluster), [7, 8]);
}

#[test]
fn a_verdict_that_comes_in_half_the_time_counts_half_of_its_lead() {
    // The minimum timeout is 8 s. A prober whose clock runs twice as fast has seen 1.6 s of silence, and not 3.25 s.
    let mut cluster = suspected(&[7, 8], WARNING / 2);
    let mut encoder = Encoder::default();
    encoder.push_lead(Lead(3_250));
    encoder.push(b"node-7", verdict(&cluster, "node-7"));
    silence(&mut cluster, 7);
    cluster.filtered.insert((0, 7));
    receive_encoded(&mut cluster, 0, &encoder);
    cluster.run(Duration::from_millis(3_800));
    assert!(failed_at_node_0(&cluster).is_empty());
    cluster.run(SECOND / 2);
    assert_eq!(failed_at_node_0(&cluster), [7]);
}

#[test]
fn an_early_verdict_ends_the_suspicion_at_the_minimum_timeout_and_not_a_round_later() {
    // Ages grow in steps of 17 ms, and the minimum timeout of 10 s ends just after one.
    let config = Config {
        suspicion_mult: 5,
        ..Config::lan()
    };
    for offset in (0..17).step_by(2).map(Duration::from_millis) {
        let mut cluster = cluster_with(|n, it| *it = node(n, config.clone(), 1, it.cx.now));
        stop_probes(&mut cluster);
        receive(&mut cluster, 0, &[7, 8], SUSPICION);
        cluster.run(WARNING + offset);
        let mut encoder = Encoder::default();
        encoder.push_lead(Lead::NONE);
        encoder.push(b"node-7", verdict(&cluster, "node-7"));
        silence(&mut cluster, 7);
        cluster.filtered.insert((0, 7));
        receive_encoded(&mut cluster, 0, &encoder);
        cluster.run(5 * SECOND + SECOND / 10);
        assert_eq!(failed_at_node_0(&cluster), [7], "{offset:?}");
    }
}

#[test]
fn the_verdict_of_a_node_that_has_seen_no_silence_needs_only_one_round() {
    // Ages grow in steps of 17 ms.
    for offset in (0..17).step_by(4).map(Duration::from_millis) {
        let mut cluster = cluster();
        stop_probes(&mut cluster);
        cluster.run(offset);
        silence(&mut cluster, 7);
        cluster.filtered.extend((0..NODES).map(|node| (node, 7)));
        let accusation = Accusation {
            incarnation: 1,
            name: "node-7".into(),
            from: "stranger".into(),
        };
        cluster.nodes[0].cx.advance(cluster.now);
        cluster.nodes[0].on_suspect(&accusation, Source::Local);
        // The minimum timeout is 8 s, and a round takes 600 ms.
        cluster.run(8 * SECOND + SECOND / 5);
        let has_failed = |node: &usize| cluster.status(*node, 7) == Some(Status::Failed);
        let count = (0..NODES).filter(has_failed).count();
        assert_eq!(count, NODES - 1, "{offset:?}");
    }
}

#[test]
fn a_suspect_that_is_old_or_has_just_returned_delays_no_early_verdict() {
    for has_returned in [false, true] {
        let mut cluster = cluster();
        stop_probes(&mut cluster);
        silence(&mut cluster, 8);
        receive(&mut cluster, 0, &[8], SUSPICION);
        if has_returned {
            let node = &mut cluster.nodes[0];
            let slot = node.members.table().find((&name(8)).into()).unwrap();
            node.members.on_return(slot, false, &mut node.cx);
        } else {
            cluster.run(10 * SECOND);
        }
        silence(&mut cluster, 7);
        cluster.refusing.insert((0, 7));
        receive(&mut cluster, 0, &[7], SUSPICION);
        cluster.run(2 * SECOND);
        receive_verdicts(&mut cluster, &[7]);
        cluster.run(SECOND);
        assert_eq!(failed_at_node_0(&cluster), [7]);
    }
}

#[test]
fn a_verdict_waits_for_its_ping_while_others_have_used_up_the_limit() {
    let gone: Vec<usize> = (10..26).collect();
    let mut cluster = suspected(&[&gone[..], &[7]].concat(), 2 * WARNING);
    cluster.down.extend(&gone);
    receive_verdicts(&mut cluster, &gone);
    cluster.run(SECOND * 11 / 20);
    receive_verdicts(&mut cluster, &[7]);
    cluster.run(SECOND * 7 / 10);
    assert_eq!(failed_at_node_0(&cluster), gone);
    assert!(!cluster.kinds(0, 7).contains(&MemberEventKind::Failed));
}

#[test]
fn many_verdicts_are_verified_by_a_sample() {
    let members: Vec<usize> = (10..50).collect();
    for (are_silent, failed) in [(true, &members[..]), (false, &[])] {
        let mut cluster = suspected(&[], Duration::ZERO);
        cluster.down.extend(&members);
        receive(&mut cluster, 0, &members, SUSPICION);
        cluster.run(WARNING);
        if !are_silent {
            cluster.down.clear();
        }
        receive_verdicts(&mut cluster, &members);
        cluster.run(SECOND * 7 / 10);
        assert_eq!(failed_at_node_0(&cluster), failed);
        assert_eq!(cluster.nodes[0].counters().verification_pings, 1);
    }
}

/// The root lists a member that has moved at its former address, and so does not publish its refutation.
#[test]
fn a_verdict_on_a_former_address_fails_no_member_with_a_sample() {
    let members: Vec<usize> = (10..50).collect();
    for moved in [10, 49] {
        let mut cluster = suspected(&[], Duration::ZERO);
        cluster.down.extend(&members);
        receive(&mut cluster, 0, &members, SUSPICION);
        cluster.run(WARNING);
        cluster.down.remove(&moved);
        let names = Vec::from_iter(members.iter().map(|n| name(*n)));
        let mut encoder = Encoder::default();
        for (name, &member) in names.iter().zip(&members) {
            let update = match member == moved {
                true => Update::Dead(1, [0; 2]),
                false => verdict(&cluster, name),
            };
            encoder.push(name.as_bytes(), update);
        }
        receive_encoded(&mut cluster, 0, &encoder);
        cluster.run(SECOND);
        let others = members.iter().copied().filter(|it| *it != moved);
        assert_eq!(failed_at_node_0(&cluster), Vec::from_iter(others));
    }
}

/// Returns a cluster whose node 0 has a verdict on `members`, for which it waits 16 s because of a warning in an outage.
fn with_deferred_verdict(members: &[usize]) -> Cluster {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    cluster.down.extend(members);
    // A refused connection would end the wait.
    cluster.filtered.extend(members.iter().map(|it| (0, *it)));
    receive(&mut cluster, 0, members, SUSPICION);
    cluster.run(2 * WARNING);
    let node = &mut cluster.nodes[0];
    node.handle_tick(cluster.now);
    node.cx.on_outage();
    node.cx.on_warning(crate::member::UNTAGGED);
    receive_verdicts(&mut cluster, members);
    cluster
}

#[test]
fn a_suspect_that_lags_gets_another_round_at_the_end_of_its_wait() {
    let mut cluster = with_deferred_verdict(&[7]);
    cluster.run(15 * SECOND);
    assert_eq!(cluster.nodes[0].counters().verification_pings, 2);
    assert!(failed_at_node_0(&cluster).is_empty());
    cluster.run(3 * SECOND);
    assert_eq!(cluster.nodes[0].counters().verification_pings, 4);
    assert_eq!(failed_at_node_0(&cluster), [7]);
}

#[test]
fn a_refusal_that_expires_during_the_last_round_is_renewed() {
    let mut cluster = with_deferred_verdict(&[7]);
    cluster.filtered.clear();
    let Node { cx, members, .. } = &mut cluster.nodes[0];
    cx.now = cluster.now - Duration::from_millis(1_450);
    members.on_refusal(&name(7), cx);
    cx.now = cluster.now;
    cluster.run(SECOND);
    assert_eq!(failed_at_node_0(&cluster), [7]);
}

#[test]
fn no_suspect_fails_with_a_sample_that_has_refuted() {
    let members: Vec<usize> = (10..50).collect();
    for remaining in [10, 49] {
        let mut cluster = with_deferred_verdict(&members);
        cluster.run(SECOND);
        assert_eq!(cluster.nodes[0].counters().verification_pings, 1);
        cluster.down.clear();
        for &member in members.iter().filter(|it| **it != remaining) {
            let record = cluster.nodes[member].own_record().clone();
            let refutation = Alive {
                incarnation: 2,
                ..record.alive()
            };
            cluster.nodes[0].on_alive(&refutation, Source::Cluster);
        }
        cluster.run(20 * SECOND);
        assert!(failed_at_node_0(&cluster).is_empty());
    }
}

#[test]
fn a_verdict_does_not_count_the_silence_before_an_answer() {
    let mut cluster = suspected(&[7], 2 * WARNING);
    let node = &mut cluster.nodes[0];
    node.handle_tick(cluster.now);
    let slot = node.members.table().find((&name(7)).into()).unwrap();
    node.members.on_answer(slot, &mut node.cx);
    silence(&mut cluster, 7);
    cluster.filtered.extend((0..NODES).map(|node| (node, 7)));
    receive_verdicts(&mut cluster, &[7]);
    // The minimum timeout is 8 s.
    cluster.run(7 * SECOND);
    assert!(failed_at_node_0(&cluster).is_empty());
    cluster.run(2 * SECOND);
    assert_eq!(failed_at_node_0(&cluster), [7]);
}

#[test]
fn a_suspect_that_has_answered_is_pinged_until_it_refutes() {
    let mut cluster = suspected(&[7], SECOND);
    let node = &mut cluster.nodes[0];
    node.handle_tick(cluster.now);
    let slot = node.members.table().find((&name(7)).into()).unwrap();
    node.members.on_answer(slot, &mut node.cx);
    cluster.deaf.insert((0, 7));
    cluster.run(4 * SECOND);
    cluster.deaf.clear();
    cluster.run(2 * SECOND);
    assert!(!cluster.nodes[0].member("node-7").unwrap().suspected());
}

#[test]
fn a_node_that_stalls_during_the_last_round_repeats_it() {
    let mut cluster = suspected(&[7], WARNING);
    silence(&mut cluster, 7);
    receive_verdicts(&mut cluster, &[7]);
    cluster.nodes[0].handle_tick(cluster.now + 3 * SECOND);
    assert!(failed_at_node_0(&cluster).is_empty());
}

#[test]
fn a_member_that_answers_soon_after_a_missed_ping_is_not_suspected() {
    for (silence_lasts, is_suspected) in [(5 * SECOND / 2, false), (4 * SECOND, true)] {
        let config = Config {
            stream_ping: false,
            ..Config::lan()
        };
        let mut cluster = cluster_with(|n, it| *it = node(n, config.clone(), 1, it.cx.now));
        silence(&mut cluster, 7);
        cluster.nodes[7].cx.timers.stop(Timer::Probe);
        let is_probing = |node: &Node| {
            let slot = node.members.table().find((&name(7)).into());
            slot.is_some_and(|slot| node.detector.probes(slot))
        };
        while !cluster.nodes.iter().any(is_probing) {
            cluster.run(SECOND / 10);
        }
        cluster.run(silence_lasts);
        cluster.deaf.clear();
        cluster.run(5 * SECOND);
        assert_eq!(total(&cluster, |it| it.suspicions) > 0, is_suspected);
        assert_eq!(cluster.nodes[7].incarnation() > 1, is_suspected);
    }
}

#[test]
fn a_suspect_that_is_announced_at_another_address_is_timed_without_a_verdict() {
    let mut cluster = suspected(&[7], Duration::ZERO);
    let record = cluster.nodes[7].own_record().clone();
    let alive = Alive {
        addr: addr(NODES),
        incarnation: 2,
        ..record.alive()
    };
    cluster.nodes[0].on_alive(&alive, Source::Cluster);
    cluster.down.extend(1..NODES);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.status(0, 7), Some(Status::Failed));
}

#[test]
fn a_suspicion_whose_verdict_never_comes_ends_without_a_probe() {
    for (is_down, status) in [(true, Status::Failed), (false, Status::Alive)] {
        let mut cluster = suspected(&[7], Duration::ZERO);
        if is_down {
            cluster.down.insert(7);
        }
        let is_suspect = |it: &Cluster| it.nodes[0].member("node-7").unwrap().suspected();
        cluster.run(45 * SECOND);
        assert!(is_suspect(&cluster));
        cluster.run(45 * SECOND);
        assert!(!is_suspect(&cluster));
        assert_eq!(cluster.status(0, 7), Some(status));
    }
}

#[test]
fn a_node_without_members_refutes_to_the_peer_that_has_forwarded_its_accusation() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    cluster.nodes[7] = node(7, Config::lan(), 2, cluster.now);
    receive(&mut cluster, 7, &[7], Update::SuspectOfRoot(1));
    cluster.run(SECOND);
    for node in &cluster.nodes {
        assert_eq!(node.member(&name(7)).unwrap().incarnation(), 2);
    }
}

#[test]
fn members_that_are_accused_by_the_thousand_refute_in_turns() {
    let mut cluster = cluster();
    stop_probes(&mut cluster);
    let accused = Vec::from_iter(0..4_512);
    for node in 0..cluster.nodes.len() {
        receive(&mut cluster, node, &accused, Update::Notice(1));
    }
    let mut refuted_after = |time| {
        cluster.run(time);
        let members = cluster.nodes[0].members();
        members.filter(|member| member.incarnation() == 2).count()
    };
    assert!((20..60).contains(&refuted_after(SECOND / 2)));
    assert_eq!(refuted_after(SECOND), 100);
}
