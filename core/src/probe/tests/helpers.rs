//! Which members a node asks to help with a probe, and how it helps others.

use alloc::sync::Arc;

use super::*;
use crate::context::delay::Place;
use crate::wire::Wire;
use crate::wire::message::{Accusation, IndirectPing};

impl Prober {
    /// Returns the helpers for a probe of a member, as one of many random keys chooses them.
    fn helpers(&self, member: Slot, key: u64) -> Vec<Slot> {
        let slot = |it: &Arc<Profile>| self.members.table().find((&it.name).into());
        let helpers = witnesses::choose(key, member, &self.members, &self.cx);
        helpers.iter().filter_map(slot).collect()
    }

    fn always_asks_neighbours_of(&self, member: Slot) -> bool {
        let has_both = |it: Vec<Slot>| it.contains(&(member - 1)) && it.contains(&(member + 1));
        (0..20).all(|key| has_both(self.helpers(member, key)))
    }

    /// Lets member 1 ask this node to ping another. Returns the number of that ping, if it is sent.
    fn help(&mut self, target: &str) -> Option<u32> {
        let ping = IndirectPing {
            seq: 77,
            target: target.into(),
            target_addr: fixture::addr_of(2),
            nack: true,
            source: fixture::addr_of(1),
            source_name: "node-1".into(),
        };
        let [requester, target] = [1, 2].map(|slot| self.cx.dest(&fixture::profile_of(slot)));
        self.detector
            .on_indirect_ping(&ping, requester, target, &mut self.cx);
        self.pings().pop().map(|(seq, _)| seq)
    }
}

#[test]
fn lifeguard_in_a_small_cluster_asks_the_neighbours_of_a_member() {
    assert!(Prober::among(32).always_asks_neighbours_of(10));
    assert!(!Prober::among(33).always_asks_neighbours_of(10));
    let plain = Config {
        lifeguard: Lifeguard::OFF,
        ..Config::lan()
    };
    assert!(!Prober::with(plain, fixture::table_of(32)).always_asks_neighbours_of(10));
    let mut legacy = Prober::among(32);
    legacy.cx.tree = false;
    assert!(!legacy.always_asks_neighbours_of(10));
}

#[test]
fn a_large_cluster_asks_the_neighbours_if_its_round_trips_are_too_long_for_one_network() {
    let asks_neighbours = |millis| {
        let mut node = Prober::among(100);
        let peer = Place::of_member(&fixture::profile_of(1));
        node.cx.site = Site::at(fixture::profile_of(0).position);
        node.cx
            .on_probe_round_trip(peer, Duration::from_millis(millis));
        node.always_asks_neighbours_of(10)
    };
    assert_eq!([9, 10].map(asks_neighbours), [false, true]);
}

#[test]
fn one_silent_helper_makes_a_member_overdue_only_if_a_link_may_lie_between() {
    let is_suspected_at_once = |millis| {
        let mut node = Prober::among(20);
        let peer = Place::of_member(&fixture::profile_of(1));
        node.cx.site = Site::at(fixture::profile_of(0).position);
        node.cx
            .on_probe_round_trip(peer, Duration::from_millis(millis));
        let (seq, _) = node.probe();
        node.ask_helpers();
        (0..2).for_each(|_| node.detector.on_nack(seq, &mut node.cx));
        node.end_probe(false).is_some()
    };
    assert_eq!([9, 10].map(is_suspected_at_once), [true, false]);
}

#[test]
fn a_member_behind_a_congested_link_gets_one_helper_from_this_side_unless_it_is_a_legacy_one() {
    let helpers = |uses_tree| {
        let mut table = fixture::table_of(100);
        for slot in 50..100 {
            let mut profile = fixture::profile_of(slot);
            profile.position |= 1 << 63;
            profile.tree = uses_tree;
            table.set_profile(slot, Arc::new(profile));
        }
        let mut node = Prober::with(Config::lan(), table);
        node.cx.site = Site::at(fixture::profile_of(0).position);
        let far = Site::at(fixture::profile_of(99).position | 1 << 63);
        for silent in [98, 99] {
            node.cx.on_timeout(far, fixture::addr_of(silent));
        }
        Vec::from_iter((0..20).map(|key| node.helpers(99, key)))
    };
    assert!(helpers(true).iter().all(|it| matches!(it[..], [1..50])));
    assert!(helpers(false).iter().all(|it| it.len() == 3));
}

#[test]
fn one_helper_is_from_the_region_of_a_member_in_another() {
    let mut table = fixture::table_of(100);
    for slot in [98, 99] {
        let mut profile = fixture::profile_of(slot);
        profile.position |= 1 << 63;
        table.set_profile(slot, Arc::new(profile));
    }
    let node = Prober::with(Config::lan(), table);
    assert!((0..20).all(|key| node.helpers(99, key).contains(&98)));
}

#[test]
fn a_late_member_helps_only_if_too_few_are_prompt() {
    for (size, helps) in [(6, false), (5, true)] {
        let mut node = Prober::among(size);
        node.ack_late(2, 1_000);
        assert!((0..20).all(|key| node.helpers(1, key).contains(&2) == helps));
    }
}

#[test]
fn a_helper_forwards_an_ack_once_and_then_needs_no_timer() {
    let mut node = Prober::among(3);
    let seq = node.help("node-2").expect("it pings");
    assert!(matches!(
        [node.ack(seq), node.ack(seq)],
        [Acked::Helped, Acked::Unknown]
    ));
    assert!(matches!(
        node.outputs()[..],
        [Output::Ack {
            seq: 77,
            forwarded: true,
            ..
        }]
    ));
    assert_eq!(
        [Timer::Nack, Timer::HelperProbe].map(|it| node.timer(it)),
        [None; 2]
    );
}

#[test]
fn a_helper_sends_its_nack_in_time_for_the_probe_and_gives_up_after_the_probe_timeout() {
    let mut node = Prober::among(3);
    let seq = node.help("node-2").expect("it pings");
    assert_eq!(
        [Timer::Nack, Timer::HelperProbe].map(|it| node.timer(it)),
        [Some(400), Some(500)]
    );
    node.go_to(400);
    node.detector.send_nacks(&mut node.cx);
    assert!(matches!(node.outputs()[..], [Output::Nack { seq: 77, .. }]));
    node.go_to(500);
    node.detector.expire_helping(&mut node.cx);
    assert!(matches!(node.ack(seq), Acked::Unknown));
}

#[test]
fn a_helper_counts_the_requests_that_are_malformed_or_too_many() {
    let config = Config {
        max_helper_probes: 1,
        ..Config::lan()
    };
    let mut node = Prober::with(config, fixture::table_of(3));
    let pings = ["", "node-2", "node-2"].map(|target| node.help(target).is_some());
    assert_eq!(pings, [false, true, false]);
    let counters = &node.cx.counters;
    assert_eq!(
        (counters.dropped_malformed, counters.refused_helper_probes),
        (1, 1)
    );
}

#[test]
fn an_accuser_gets_an_announcement_only_if_that_overrides_its_accusation() {
    let replies = |incarnation| {
        let mut node = Prober::among(2);
        let accusation = Accusation {
            incarnation,
            name: "me".into(),
            from: "node-1".into(),
        };
        let (from, Prober { members, cx, .. }) = (fixture::addr_of(1), &mut node);
        Detector::new(&cx.params, [1; 32]).reply_to_accuser(
            &accusation,
            from,
            Wire::Native,
            members,
            cx,
        );
        cx.counters.corrections
    };
    assert_eq!([0, 1].map(replies), [1, 0]);
}

/// Returns a node that has seen other addresses claim the names of some members.
fn with_claims(size: Slot, claimed: core::ops::Range<Slot>) -> Prober {
    let mut table = fixture::table_of(size);
    claimed.clone().for_each(|slot| table.claim(slot));
    let mut node = Prober::with(Config::lan(), table);
    claimed.for_each(|slot| node.detector.contest(slot));
    node
}

#[test]
fn holders_of_claimed_names_get_every_second_probe_unless_they_are_silent() {
    for (are_silent, expected) in [
        (false, [true, false, true, false]),
        (true, [true, true, true, false]),
    ] {
        let mut node = with_claims(60, 1..4);
        let are_contested = [(); 4].map(|()| {
            let (_, member) = node.probe();
            if are_silent {
                node.end_probe(false);
            }
            member < 4
        });
        assert_eq!(are_contested, expected);
    }
}

#[test]
fn a_member_is_not_probed_out_of_turn_once_its_claim_has_ended() {
    let mut node = with_claims(60, 1..2);
    node.members.on_probe_answered(1);
    assert_ne!(node.probe().1, 1);
}

#[test]
fn about_64_nodes_of_a_large_cluster_probe_each_claimed_name() {
    let node = with_claims(640, 1..3);
    let mut probes = [0; 3];
    for seed in 0..250 {
        let (mut contested, mut rng) = (
            node.detector.contested.clone(),
            Rng::new([seed; 32], Purpose::Probe),
        );
        probes[contested.take(&node.members, &mut rng).unwrap_or(0) as usize] += 1;
    }
    assert!(
        probes[1..].iter().all(|count| (15..40).contains(count)),
        "{probes:?}"
    );
}
