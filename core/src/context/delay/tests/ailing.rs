//! A node's own health, and what members declare of theirs.

use super::*;
use crate::membership::fixture::is_as_new;

/// Gives a node acks from ever new peers, some milliseconds apart. Returns how many make it ailing.
fn acks_until_ailing(gap: u64, round_trip: Duration, seen: Seen) -> Option<u8> {
    let mut cx = after(&[]);
    (1..50).find(|host| {
        wait(gap, &mut cx);
        cx.on_round_trip(place(0, *host), round_trip, seen);
        cx.take_declaration(100).is_some()
    })
}

/// Gives a node enough late acks to make it ailing.
fn ail(round_trip: u64, cx: &mut Cx) {
    for host in 1..6 {
        wait(100, cx);
        cx.on_round_trip(place(1, host), millis(round_trip), Seen::Nothing);
    }
}

#[test]
fn four_late_acks_or_ten_that_needed_a_retry_make_a_node_ailing() {
    assert_eq!(acks_until_ailing(20, millis(501), Seen::Nothing), Some(4));
    assert_eq!(acks_until_ailing(20, millis(500), Seen::Nothing), None);
    assert_eq!(acks_until_ailing(0, PROMPT, Seen::Timeout), Some(10));
}

#[test]
fn the_acks_that_end_one_pause_and_those_of_one_peer_count_once() {
    assert_eq!(acks_until_ailing(0, LATE, Seen::Nothing), None);
    let mut cx = after(&[]);
    for _ in 0..50 {
        cx.on_round_trip(place(0, 1), PROMPT, Seen::Timeout);
    }
    assert!(!cx.sees_heavy_loss());
}

#[test]
fn loss_is_heavy_from_two_retries_in_a_row_until_prompt_acks_follow_or_a_peer_is_late() {
    let mut cx = after(&[]);
    let is_heavy = [1, 2].map(|host| {
        cx.on_round_trip(place(0, host), PROMPT, Seen::Timeout);
        cx.sees_heavy_loss()
    });
    assert_eq!(is_heavy, [false, true]);

    let mut beside_late_peer = cx.clone();
    beside_late_peer.on_round_trip(place(0, 3), LATE, Seen::Nothing);
    assert!(!beside_late_peer.sees_heavy_loss());

    cx.on_round_trip(place(0, 3), millis(100), Seen::Nothing);
    assert!(!cx.sees_heavy_loss(), "a distant peer counts too");
}

#[test]
fn a_node_asks_for_twice_its_recent_round_trip_and_at_most_eight_probe_intervals() {
    let asked_after = |round_trips: &[u64]| {
        let mut cx = after(&[]);
        round_trips.iter().for_each(|it| ail(*it, &mut cx));
        cx.take_declaration(100)
    };
    assert_eq!(asked_after(&[900]), Some(millis(1_800)));
    assert_eq!(asked_after(&[9_000]), Some(millis(8_000)));
    assert!(asked_after(&[3_000, 600]).is_some_and(|it| it < millis(5_000)));
}

#[test]
fn an_ailing_node_declares_again_only_if_it_needs_over_twice_as_long() {
    let declares_again = |(quiet_for, round_trip)| {
        let mut cx = after(&[]);
        ail(900, &mut cx);
        assert!(cx.take_declaration(100).is_some());
        wait(quiet_for, &mut cx);
        ail(round_trip, &mut cx);
        cx.take_declaration(100).is_some()
    };
    // After half a minute, it compares with one and a half probe intervals instead.
    let cases = [
        (20_000, 1_800),
        (20_000, 1_801),
        (30_000, 1_500),
        (30_000, 1_501),
    ];
    assert_eq!(cases.map(declares_again), [false, true, false, true]);
}

#[test]
fn no_node_declares_while_a_quarter_of_the_members_have() {
    let declares_among = |members| {
        let mut cx = after(&[]);
        (1..3).for_each(|host| cx.on_declaration(place(2, host).addr, PROMPT));
        ail(900, &mut cx);
        cx.take_declaration(members).is_some()
    };
    assert_eq!([11, 12].map(declares_among), [false, true]);
}

#[test]
fn about_128_nodes_of_a_large_cluster_may_declare_at_one_time() {
    let mut cx = after(&[]);
    ail(900, &mut cx);
    let declares = |_: &u32| {
        wait(1, &mut cx);
        cx.clone().take_declaration(1_280).is_some()
    };
    assert!((70..130).contains(&(0..1_000).filter(declares).count()));
}

#[test]
fn a_declaration_delays_its_member_for_five_minutes_without_making_it_late() {
    let (mut cx, member) = (after(&[]), place(0, 1));
    cx.on_declaration(member.addr, millis(500));
    assert!(!cx.has_late_peers());
    wait(299_999, &mut cx);
    cx.reap_delays();
    assert_eq!(cx.delay(member), millis(500));
    wait(1, &mut cx);
    assert!(!cx.is_ailing(member.addr));
    cx.reap_delays();
    assert!(is_as_new(&cx.delays));
}

#[test]
fn a_restart_ends_the_declaration_and_the_lag_of_a_member() {
    let (mut cx, member) = (after(&[]), place(0, 1));
    cx.on_declaration(member.addr, LATE * 2);
    assert_eq!(cx.peer_lag(member.addr), LATE * 2);
    cx.forget_delay(member.addr);
    assert_eq!(cx.delay(member), Duration::ZERO);
}

#[test]
fn peers_that_lag_because_they_are_ailing_are_no_sign_of_a_full_link() {
    let mut cx = after(&[]);
    (1..10).for_each(|host| cx.on_declaration(place(0, host).addr, LATE * 2));
    assert!(!cx.has_sign_of_full_link());
}

#[test]
fn a_timer_counts_if_it_is_late_by_over_half_the_probe_timeout_and_a_stall_counts_twice() {
    let timers_until_ailing = |late| {
        let mut cx = after(&[]);
        (1..10).find(|_| {
            let due = cx.now;
            wait(late, &mut cx);
            cx.on_overdue_timer(due);
            cx.take_declaration(100).is_some()
        })
    };
    let counts = [250, 251, 999, 1_000].map(timers_until_ailing);
    assert_eq!(counts, [None, Some(4), Some(4), Some(2)]);
}

#[test]
fn a_timely_ack_on_a_detour_to_a_leaf_says_nothing_about_health() {
    let mut cx = after(&[]);
    ail(900, &mut cx);
    let before = alloc::format!("{:?}", cx.delays);
    cx.on_detoured_ack(millis(500), false);
    assert_eq!(alloc::format!("{:?}", cx.delays), before);
}

#[test]
fn plain_swim_and_the_model_of_hashicorps_agent_keep_no_records() {
    let plain = Cx::alone(Config {
        lifeguard: Lifeguard::OFF,
        ..Config::lan()
    });
    let mut model = after(&[]);
    model.ignores_lag = true;
    for mut cx in [plain, model] {
        ail(900, &mut cx);
        cx.on_detoured_ack(LATE, true);
        assert!(is_as_new(&cx.delays));
    }
}

#[test]
fn late_acks_make_a_node_ailing_unless_another_peer_has_just_answered_at_once() {
    let late = [1, 2, 3, 4, 5, 6].map(|host| (place(0, host), LATE));
    let repeated = [late, late, late].concat();
    assert!(after(&repeated).take_declaration(100).is_some());
    let after_prompt = [&[(place(0, 9), PROMPT)], &repeated[..]].concat();
    assert!(after(&after_prompt).take_declaration(100).is_none());
    let a_second_later = [after_prompt, repeated].concat();
    assert!(after(&a_second_later).take_declaration(100).is_some());
}

#[test]
fn a_node_that_is_left_with_one_peer_recovers_by_its_probes() {
    let late = [1, 2, 3, 4, 5, 6].map(|host| (place(0, host), LATE));
    let mut cx = after(&[late, late, late].concat());
    for _ in 0..20 {
        cx.now = cx.now + cx.params.probe_interval;
        cx.on_probe_round_trip(place(0, 1), PROMPT);
        cx.on_round_trip(place(0, 1), PROMPT, Seen::Nothing);
    }
    assert_eq!(cx.take_declaration(100), None);
}

#[test]
fn a_node_is_ailing_if_nearly_all_of_its_children_need_a_detour_and_not_if_half_do() {
    let declares_with_direct_one_in = |period: u8| {
        let mut cx = after(&[]);
        (1..200).any(|host| {
            if host % period == 0 {
                cx.on_round_trip(place(0, host), PROMPT, Seen::Nothing);
            } else {
                cx.on_detoured_ack(PROMPT, true);
            }
            cx.take_declaration(100).is_some()
        })
    };
    assert!(declares_with_direct_one_in(20));
    assert!(!declares_with_direct_one_in(2));
}

#[test]
fn late_acks_on_a_detour_make_a_node_ailing_unless_direct_ones_overtake_them() {
    for is_overtaken in [false, true] {
        let mut cx = after(&[]);
        for host in 1..10 {
            cx.now = cx.now + cx.params.probe_interval;
            if is_overtaken {
                cx.on_round_trip(place(0, host), PROMPT, Seen::Nothing);
            }
            cx.on_detoured_ack(LATE, false);
        }
        assert_eq!(cx.take_declaration(100).is_none(), is_overtaken);
    }
}

#[test]
fn a_node_whose_timer_stays_overdue_is_ailing_and_one_that_has_paused_once_is_not() {
    let is_ailing_after = |input_times: [u64; 5]| {
        let mut cx = Cx::alone(Config::lan());
        let due = cx.now;
        for millis in input_times {
            cx.now = due + Duration::from_millis(millis);
            cx.on_overdue_timer(due);
        }
        cx.take_declaration(100).is_some()
    };
    assert!(is_ailing_after([300, 600, 900, 1_200, 1_500]));
    assert!(!is_ailing_after([5_000, 5_000, 5_001, 5_002, 5_003]));
}
