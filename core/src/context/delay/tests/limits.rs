//! How long the records of delay last, and how many there are.

use super::*;
use crate::Name;
use crate::membership::fixture::{addr_of, is_as_new};

#[test]
fn a_member_is_late_from_over_the_probe_timeout_and_lags_from_over_twice_that_delay() {
    let mut cx = after(&[(place(0, 1), millis(501))]);
    cx.on_round_trip(place(1, 1), millis(500), Seen::Queue);
    assert_eq!(
        [place(0, 1), place(1, 1)].map(|it| cx.own_lag(it)),
        [millis(1_002), Duration::ZERO]
    );
    assert_eq!(cx.counters.late_acks, 1);
}

#[test]
fn an_answer_shows_a_queue_if_a_link_would_not_have_waited_for_it() {
    let shows_queue = |round_trip| after(&[]).on_queue(place(0, 1), millis(round_trip));
    assert_eq!([200, 201].map(shows_queue), [false, true]);
    let margins = [
        Config::lan(),
        Config::lan()
            .with_detection_time(millis(2_000))
            .expect("it is in range"),
    ];
    assert_eq!(
        margins.map(|it| retry_margin(&Cx::alone(it))),
        [millis(200), millis(50)]
    );
}

#[test]
fn a_peer_is_pinged_again_when_its_lag_begins_and_in_another_site_only_after_a_whole_interval() {
    let is_pinged = |region, round_trips: [u64; 2]| {
        let (mut cx, peer) = (after(&[]), place(region, 1));
        cx.site = Site(0);
        round_trips.map(|it| {
            cx.now = cx.now + millis(2_000);
            cx.on_round_trip(peer, millis(it), Seen::Queue)
        })
    };
    assert_eq!(is_pinged(0, [500, 501]), [false, true]);
    assert_eq!(is_pinged(1, [300, 999]), [false, false]);
    assert_eq!(is_pinged(1, [300, 1_000]), [false, true]);
    assert_eq!(is_pinged(1, [1_000, 1_000]), [true, false]);
}

#[test]
fn a_peer_that_has_had_its_second_ping_is_not_cleared_by_the_answer_of_another() {
    let (slow, paused, late) = (place(0, 1), place(1, 1), millis(1_000));
    let mut cx = after(&[(slow, late), (slow, late), (paused, late)]);
    cx.on_round_trip(paused, PROMPT, Seen::Nothing);
    assert_eq!(cx.lag(slow), late * 2);
}

#[test]
fn the_delay_of_a_peer_shrinks_by_a_quarter_with_each_late_ack() {
    let cx = after(&[(place(0, 1), millis(2_000)), (place(0, 1), millis(600))]);
    assert_eq!(cx.delay(place(0, 1)), millis(3_000));
}

#[test]
fn the_delay_of_a_peer_lasts_for_30_probe_intervals_or_as_many_of_its_round_trips() {
    for (round_trip, memory) in [(900, 30_000), (2_000, 60_000)] {
        let mut cx = after(&[(place(0, 1), millis(round_trip))]);
        let is_late_after = [memory - 1, 1].map(|time| {
            wait(time, &mut cx);
            cx.reap_delays();
            cx.has_late_peers()
        });
        assert_eq!(is_late_after, [true, false]);
    }
}

#[test]
fn two_late_peers_count_for_their_site_only_if_the_second_follows_in_time() {
    let site_lag = |(second, gap)| {
        let mut cx = after(&[(place(0, 1), millis(1_000))]);
        cx.forget_delay(place(0, 1).addr);
        wait(gap, &mut cx);
        cx.on_round_trip(place(0, second), millis(1_000), Seen::Nothing);
        cx.late_round_trip_of_site(0)
    };
    let cases = [(2, 8_999), (2, 9_000), (1, 100)];
    assert_eq!(cases.map(site_lag), [Some(millis(1_000)), None, None]);
}

#[test]
fn a_late_site_explains_its_further_members_and_a_prompt_ack_wakes_their_links() {
    let mut cx = after(&[1, 2, 3].map(|host| (place(0, host), LATE)));
    cx.on_round_trip(place(0, 1), LATE * 2, Seen::Nothing);
    assert_eq!(cx.peer_delay(place(0, 1).addr), LATE * 4);
    assert_eq!(cx.peer_delay(place(0, 3).addr), Duration::ZERO);
    for wakes_links in [true, false] {
        cx.timers.stop(Timer::Replan);
        cx.on_round_trip(place(0, 9), PROMPT, Seen::Nothing);
        assert_eq!(cx.timers.is_set(Timer::Replan), wakes_links);
    }
}

#[test]
fn a_full_link_lengthens_the_waits_that_depend_on_no_single_peer() {
    let one_late = after(&[(place(0, 1), LATE)]);
    let two_late = after(&[(place(0, 1), LATE), (place(0, 2), LATE)]);
    assert_eq!(
        [one_late, two_late].map(|cx| cx.time_of_probes(10).as_secs()),
        [10, 28]
    );
}

#[test]
fn a_loss_empties_the_budget_unless_it_is_of_a_large_packet_within_the_site() {
    let is_emptied = [(0, false), (1, false), (1, true), (0, true)].map(|(region, was_large)| {
        let mut cx = after(&[]);
        cx.site = Site(0);
        cx.on_lost_packet(place(region, 1), was_large);
        assert!(cx.has_lost_packets());
        cx.is_short_of_budget()
    });
    assert_eq!(is_emptied, [true, true, true, false]);
}

#[test]
fn another_site_lags_after_a_loss_until_its_budget_has_recovered() {
    let mut cx = after(&[]);
    cx.site = Site(0);
    cx.on_lost_packet(place(0, 1), false);
    cx.on_lost_packet(place(1, 1), false);
    let lags = |cx: &Cx| [0, 1, 2].map(|region| cx.lag(place(region, 9)).as_secs());
    assert_eq!(lags(&cx), [0, 2, 0]);
    wait(5_000, &mut cx);
    assert_eq!(lags(&cx), [0, 0, 0]);
}

/// Loses a packet in each of these seconds, and returns those in which that has emptied the budget.
fn holds(seconds: impl Iterator<Item = u64>, mut cx: Cx) -> Vec<u64> {
    let start = cx.now;
    cx.site = Site(0);
    let empties = |second: &u64| {
        cx.now = start + Duration::from_secs(*second);
        cx.on_queue_drained(cx.site);
        cx.on_lost_packet(place(0, 1), false);
        cx.is_congested(cx.site)
    };
    seconds.filter(empties).collect()
}

#[test]
fn losses_empty_the_budget_at_doubling_intervals_until_they_end() {
    let seconds = (0..50).chain(79..90);
    assert_eq!(holds(seconds, after(&[])), [0, 5, 10, 20, 40, 79, 84, 89]);
}

#[test]
fn heavy_loss_empties_the_budget_only_once() {
    let mut cx = after(&[]);
    for host in 1..5 {
        cx.on_round_trip(place(0, host), PROMPT, Seen::Timeout);
    }
    assert_eq!(holds(0..50, cx), [0]);
}

#[test]
fn a_link_allows_for_the_delay_of_other_members_only_while_the_budget_is_congested() {
    let near = place(0, 9);
    let mut cx = after(&[
        (place(0, 1), LATE),
        (near, PROMPT),
        (place(0, 2), LATE),
        (near, PROMPT),
    ]);
    let delays = [0, 8_000].map(|time| {
        wait(time, &mut cx);
        assert!(!cx.delays.records.of_part_of_site(0, cx.now).is_zero());
        cx.delay_of_link(place(0, 3))
    });
    assert_eq!(delays, [LATE * 2, Duration::ZERO]);
}

#[test]
fn an_outage_a_warning_and_a_lost_packet_each_count_for_a_fixed_time() {
    let mut cx = after(&[]);
    cx.on_outage();
    cx.on_warning(0);
    cx.on_lost_packet(place(0, 1), false);
    let in_force = [15_999, 1, 13_999, 1].map(|time| {
        wait(time, &mut cx);
        [
            cx.delays.records.has_warning_of(0, cx.now),
            cx.is_in_outage(),
            cx.has_lost_packets(),
        ]
    });
    assert_eq!(
        in_force,
        [
            [true; 3],
            [false, true, true],
            [false, true, true],
            [false; 3]
        ]
    );
    assert!(!cx.delays.records.has_late_site(cx.now) && !cx.is_healing());
}

#[test]
fn a_fixed_detection_time_shares_at_most_a_probe_interval_in_an_outage() {
    let mut cx = Cx::alone(
        Config::lan()
            .with_detection_time(millis(10_000))
            .expect("it is in range"),
    );
    cx.on_outage();
    cx.on_warning(0);
    assert_eq!(cx.delay_of_part(0), cx.params.probe_interval);
}

#[test]
fn a_node_warns_only_in_an_outage_after_a_prompt_ack_and_of_a_recent_lag() {
    let warns = |is_in_outage, quiet_for, has_prompt_ack, members| {
        let mut cx = after(&[(place(0, 1), LATE), (place(0, 2), LATE)]);
        wait(500, &mut cx);
        cx.on_round_trip(place(0, 1), LATE, Seen::Nothing);
        if is_in_outage {
            cx.on_outage();
        }
        wait(quiet_for, &mut cx);
        if has_prompt_ack {
            cx.on_round_trip(place(0, 3), PROMPT, Seen::Nothing);
        }
        cx.take_warning(members).is_some()
    };
    assert!(warns(true, 6_000, true, 100));
    assert!(!warns(true, 6_001, true, 100));
    assert!(!warns(false, 0, true, 100) && !warns(true, 0, false, 100));
    assert!(
        !warns(true, 0, true, usize::MAX),
        "few nodes of a large cluster do"
    );
}

#[test]
fn an_ailing_node_warns_of_no_lag() {
    let warns = |is_ailing| {
        let mut cx = after(&[1, 2, 1, 2, 1, 2, 1, 2].map(|host| (place(0, host), LATE)));
        if is_ailing {
            cx.on_declaration(place(9, 1).addr, PROMPT);
            cx.addr = place(9, 1).addr;
        }
        cx.on_outage();
        cx.on_round_trip(place(0, 3), PROMPT, Seen::Nothing);
        cx.take_warning(100).is_some()
    };
    assert_eq!([false, true].map(warns), [true, false]);
}

#[test]
fn the_backoff_of_relays_grows_with_the_cluster_up_to_two_probe_intervals() {
    let backoff_among = |members| {
        let mut cx = after(&[]);
        (1..3).for_each(|host| cx.on_relay_timeout(place(0, host).addr, members));
        cx.relay_backoff().as_millis()
    };
    assert_eq!([300, 1_200, 5_000].map(backoff_among), [500, 2_000, 2_000]);
}

#[test]
fn the_prompt_ack_of_a_probe_pays_for_two_polls_and_one_that_has_waited_for_none() {
    let is_paid_by = |round_trip| {
        let mut cx = after(&[]);
        cx.spend(Site(0), 2_140);
        cx.on_probe_round_trip(place(0, 1), millis(round_trip));
        cx.can_afford(Site(0), Priority::Speculative)
    };
    assert_eq!([41, 42].map(is_paid_by), [true, false]);
}

#[test]
fn one_slow_probe_at_most_doubles_the_usual_round_trip() {
    let mut cx = after(&[]);
    for round_trip in [50, 400] {
        cx.on_probe_round_trip(place(0, 1), millis(round_trip));
    }
    assert_eq!(
        cx.usual_round_trip(place(0, 1)),
        millis(100) + TIMEOUT_MARGIN
    );
}

#[test]
fn members_are_tested_only_while_several_lag() {
    assert!(!after(&[(place(0, 1), LATE)]).has_lagging_part());
    assert!(!after(&[]).tests_members() && beside_a_full_link(place(1, 3)).tests_members());
}

#[test]
fn the_records_of_peers_and_of_sites_are_bounded() {
    let mut cx = beside_a_full_link(place(1, 3));
    let peers = Vec::from_iter((0..300).map(|slot| Place {
        addr: addr_of(slot),
        region: 1,
    }));
    for &peer in &peers {
        cx.on_round_trip(peer, PROMPT, Seen::Nothing);
    }
    let spared = peers
        .iter()
        .filter(|it| cx.delays.records.spared.contains(it.addr));
    assert_eq!(spared.count(), 255, "one more has been pinged");

    let mut cx = after(&[]);
    for peer in &peers {
        cx.on_declaration(peer.addr, LATE * 2);
    }
    assert_eq!(peers.iter().filter(|it| cx.is_ailing(it.addr)).count(), 256);
    assert_eq!(cx.delays.records.peer_count(), 256);

    (0..40).for_each(|region| cx.on_probe_round_trip(place(region, 250), PROMPT));
    assert_eq!(cx.delays.records.regions().count(), 32);
}

#[test]
fn the_times_of_the_last_64_pings_are_kept_for_16_probe_intervals() {
    let (mut cx, peer) = (after(&[]), place(0, 1).addr);
    let name = Name::new("peer").expect("a valid name");
    for seq in 0..65 {
        cx.delays.pings.insert(seq, &name, peer, cx.now);
    }
    wait(15_999, &mut cx);
    cx.reap_delays();
    let acks = [(0, peer), (1, place(0, 2).addr), (1, peer), (1, peer)];
    let is_timed = acks.map(|(seq, from)| cx.delays.pings.on_ack(seq, from).is_some());
    assert_eq!(is_timed, [false, false, true, false]);
    wait(1, &mut cx);
    cx.reap_delays();
    assert!(is_as_new(&cx.delays));
}
