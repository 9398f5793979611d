//! Tests of the records of delay.

mod ailing;
mod limits;

use alloc::vec::Vec;

use super::*;
use crate::Config;
use crate::context::budget::{Priority, Site};

const PROMPT: Duration = Duration::from_millis(1);
const LATE: Duration = Duration::from_millis(900);

fn place(region: u16, host: u8) -> Place {
    Place {
        addr: SocketAddr::from(([10, region as u8, 0, host], 7946)),
        region,
    }
}

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn wait(time: u64, cx: &mut Cx) {
    cx.now = cx.now + millis(time);
}

fn after(acks: &[(Place, Duration)]) -> Cx {
    let mut cx = Cx::alone(Config::lan());
    for &(from, round_trip) in acks {
        cx.now = cx.now + Duration::from_millis(100);
        cx.on_round_trip(from, round_trip, Seen::Nothing);
    }
    cx
}

#[test]
fn a_late_ack_counts_for_its_peer_until_that_is_prompt_again() {
    let (slow, other) = (place(0, 1), place(0, 2));
    let mut cx = after(&[(slow, LATE), (other, PROMPT)]);
    assert_eq!((cx.lag(slow), cx.lag(other)), (LATE * 2, Duration::ZERO));
    cx.on_round_trip(slow, PROMPT, Seen::Nothing);
    assert_eq!(cx.lag(slow), Duration::ZERO);
}

#[test]
fn two_late_peers_count_for_their_site_until_any_of_its_members_is_prompt() {
    let acks = [
        (place(1, 1), LATE),
        (place(0, 1), PROMPT),
        (place(1, 2), LATE),
    ];
    let mut cx = after(&acks);
    assert_eq!(cx.lag(place(1, 9)), LATE * 2);
    assert_eq!(cx.lag(place(0, 9)), Duration::ZERO);
    assert!(cx.has_full_link());

    cx.on_round_trip(place(1, 3), PROMPT, Seen::Nothing);
    assert_eq!(cx.lag(place(1, 9)), Duration::ZERO);
    assert_eq!(cx.lag(place(1, 1)), LATE * 2);
    assert!(!cx.has_full_link());
}

#[test]
fn peers_that_are_known_to_be_late_count_for_others_only_in_an_outage() {
    let slow = [(place(0, 1), LATE), (place(0, 2), LATE)];
    let mut cx = after(&[&slow[..], &[(place(0, 3), PROMPT)], &slow].concat());
    assert_eq!(cx.lag(place(0, 9)), Duration::ZERO);
    cx.on_outage();
    assert_eq!(cx.lag(place(0, 9)), LATE * 4);
    assert_eq!(cx.own_delay(place(0, 9)), Duration::ZERO);
}

#[test]
fn the_delay_of_an_outage_ends_with_a_prompt_ack_of_either_peer_that_has_shown_it() {
    let (first, second) = (place(0, 1), place(0, 2));
    for peer in [first, second] {
        let mut cx = after(&[(first, LATE), (second, LATE), (place(0, 3), PROMPT)]);
        cx.on_outage();
        cx.forget_delay(peer.addr);
        assert_eq!(cx.lag(place(0, 9)), LATE * 4);
        cx.on_round_trip(peer, PROMPT, Seen::Nothing);
        assert_eq!(cx.lag(place(0, 9)), Duration::ZERO);
    }
}

#[test]
fn peers_that_have_only_met_a_short_queue_do_not_lag() {
    let mut cx = after(&[1, 2, 3, 4].map(|region| (place(region, 1), LATE)));
    cx.on_round_trip(place(5, 1), LATE / 9, Seen::Queue);
    assert!(!cx.has_sign_of_full_link());
    cx.on_round_trip(place(5, 1), LATE, Seen::Nothing);
    assert!(cx.has_sign_of_full_link());
}

#[test]
fn a_late_peer_shows_a_queue_to_its_whole_site_only_if_that_is_another() {
    let mut cx = after(&[(place(0, 1), PROMPT), (place(1, 1), PROMPT)]);
    cx.site = Site(0);
    for region in [0, 1] {
        cx.on_round_trip(place(region, 1), LATE, Seen::Nothing);
        assert!(cx.is_behind_queue(place(region, 1)));
        assert_eq!(cx.is_behind_queue(place(region, 2)), region == 1);
    }
}

#[test]
fn an_outage_puts_no_prompt_member_behind_a_queue() {
    let mut cx = after(&[
        (place(0, 1), LATE),
        (place(0, 2), LATE),
        (place(0, 3), PROMPT),
    ]);
    cx.site = Site(0);
    cx.on_outage();
    assert!(!cx.lag(place(0, 3)).is_zero());
    assert!(!cx.is_behind_queue(place(0, 3)));
}

#[test]
fn an_ailing_member_is_behind_a_queue_only_until_it_answers_promptly() {
    let (mut cx, member) = (after(&[]), place(0, 1));
    cx.site = Site(0);
    cx.on_declaration(member.addr, LATE);
    assert!(cx.is_behind_queue(member));
    cx.on_round_trip(member, PROMPT, Seen::Nothing);
    assert!(cx.is_ailing(member.addr) && !cx.is_behind_queue(member));
}

#[test]
fn a_queue_within_the_probe_timeout_delays_links_and_no_ping() {
    let mut cx = after(&[]);
    cx.on_round_trip(place(0, 1), LATE / 3, Seen::Queue);
    assert!(cx.is_congested(Site(0)));
    assert_eq!(cx.delay(place(0, 1)), LATE * 2 / 3);
    assert_eq!(cx.lag(place(0, 1)), Duration::ZERO);
}

#[test]
fn the_usual_round_trip_follows_a_distant_fifth_and_not_a_slow_tenth() {
    let usual_with_one_in = |period: u32| {
        let mut cx = after(&[]);
        for probe in 1..100 {
            let round_trip = match probe % period {
                0 => LATE / 3,
                _ => PROMPT,
            };
            cx.on_probe_round_trip(place(0, 1), round_trip);
        }
        cx.usual_round_trip(place(0, 1))
    };
    assert!(usual_with_one_in(5) > LATE / 5);
    assert!(usual_with_one_in(10) < LATE / 5);
}

#[test]
fn the_late_acks_that_end_a_pause_do_not_raise_the_usual_round_trip() {
    let mut cx = after(&[]);
    cx.on_probe_round_trip(place(0, 1), PROMPT);
    for host in (2..8).cycle().take(30) {
        cx.on_round_trip(place(0, host), LATE * 20, Seen::Nothing);
    }
    assert_eq!(cx.usual_round_trip(place(0, 1)), PROMPT);
}

#[test]
fn a_peer_that_lags_is_probed_less_often() {
    let addr = place(0, 1).addr;
    let name = crate::Name::new("slow").expect("a valid name");
    let peer = Profile::new(name, addr, crate::Versions::CURRENT, &[]);
    let turns_after = |round_trip| {
        let mut cx = after(&[(place(0, 1), round_trip)]);
        let takes_turn = |_: &u32| {
            cx.now = cx.now + Duration::from_millis(1);
            cx.takes_turn(&peer)
        };
        (0..1_000).filter(takes_turn).count()
    };
    assert_eq!(turns_after(PROMPT), 1_000);
    assert!((80..140).contains(&turns_after(Duration::from_secs(2))));
}

#[test]
fn the_probes_of_ailing_members_do_not_raise_the_usual_round_trip() {
    let (sick, other) = (place(0, 1), place(0, 2));
    let mut cx = after(&[]);
    cx.on_probe_round_trip(other, PROMPT);
    cx.on_declaration(sick.addr, LATE / 3);
    cx.on_probe_round_trip(sick, LATE / 3);
    assert_eq!(cx.usual_round_trip(other), PROMPT);
}

#[test]
fn a_late_ack_empties_the_budget_of_its_site_unless_its_sender_is_known_to_be_sick() {
    let has_budget = |cx: &Cx, region| cx.can_afford(Site(region), Priority::Speculative);
    let slow = place(0, 1);
    let mut cx = after(&[(slow, LATE), (place(0, 2), PROMPT)]);
    assert!(!has_budget(&cx, 0) && has_budget(&cx, 1));
    cx.now = cx.now + cx.params.probe_interval * 6;
    assert!(has_budget(&cx, 0));

    let ailing = place(0, 3);
    cx.on_declaration(ailing.addr, LATE / 3);
    for sick in [slow, ailing] {
        cx.on_round_trip(sick, LATE * 10, Seen::Nothing);
    }
    assert!(has_budget(&cx, 0));
}

#[test]
fn peers_that_were_late_before_they_stopped_do_not_slow_the_probes_of_an_outage() {
    let mut cx = after(&[(place(0, 1), LATE), (place(0, 2), LATE)]);
    cx.now = cx.now + cx.params.probe_interval * 10;
    cx.on_outage();
    assert_eq!(cx.lag(place(0, 1)), LATE * 2);
    assert_eq!(cx.lag(place(0, 9)), Duration::ZERO);
}

#[test]
fn short_queues_do_not_shorten_the_delay_of_an_outage() {
    let mut cx = after(&[(place(0, 1), LATE), (place(0, 2), LATE)]);
    cx.on_outage();
    for host in 3..9 {
        cx.on_round_trip(place(0, host), LATE / 9, Seen::Queue);
    }
    assert_eq!(cx.lag(place(0, 9)), LATE * 4);
}

#[test]
fn peers_that_declare_themselves_ailing_stop_delaying_others_in_an_outage() {
    for declared in [PROMPT, LATE * 2] {
        let mut cx = after(&[
            (place(0, 1), LATE),
            (place(0, 2), LATE),
            (place(0, 3), PROMPT),
        ]);
        cx.on_outage();
        assert_eq!(cx.lag(place(0, 9)), LATE * 4);
        cx.on_declaration(place(0, 2).addr, declared);
        assert_eq!(cx.lag(place(0, 9)), Duration::ZERO);
        assert_eq!(cx.lag(place(0, 2)), LATE * 2);
    }
}

#[test]
fn a_node_warns_once_of_a_lag_that_lasts_and_not_of_the_late_acks_that_end_a_pause() {
    let warning_after_prompt_ack = |cx: &mut Cx| {
        cx.on_round_trip(place(0, 3), PROMPT, Seen::Nothing);
        cx.take_warning(100)
    };
    let mut cx = after(&[(place(0, 1), LATE), (place(0, 2), LATE)]);
    cx.on_outage();
    cx.now = cx.now + cx.params.probe_timeout;
    assert_eq!(warning_after_prompt_ack(&mut cx), None);

    cx.on_round_trip(place(0, 1), LATE, Seen::Nothing);
    let (region, lag) = (0, LATE * 2);
    assert_eq!(
        warning_after_prompt_ack(&mut cx),
        Some(Warning { region, lag })
    );
    assert_eq!(warning_after_prompt_ack(&mut cx), None);
}

#[test]
fn an_outage_extends_warnings_and_late_acks_only_to_their_own_site() {
    let mut cx = after(&[
        (place(2, 1), LATE * 2),
        (place(2, 2), LATE * 2),
        (place(2, 3), PROMPT),
    ]);
    cx.on_warning(1);
    let lags = |cx: &Cx| [0, 1, 2].map(|region| cx.lag(place(region, 9)).as_secs());
    assert_eq!(lags(&cx), [0, 0, 0]);
    cx.on_outage();
    assert_eq!(lags(&cx), [0, 8, 7]);
}

#[test]
fn the_timeouts_of_ailing_peers_behind_relays_slow_no_other_link() {
    let backoff_if = |are_ailing| {
        let mut cx = Cx::alone(Config::lan());
        for peer in [place(0, 1), place(0, 2)] {
            if are_ailing {
                cx.on_declaration(peer.addr, PROMPT);
            }
            cx.on_relay_timeout(peer.addr, 600);
        }
        cx.relay_backoff().as_millis()
    };
    assert_eq!([false, true].map(backoff_if), [1_000, 0]);
}

#[test]
fn late_peers_that_get_no_second_ping_are_cleared_by_the_answer_of_another() {
    let mut cx = after(&[]);
    cx.now = cx.now + Duration::from_secs(60);
    let mut pings = 0;
    for host in 1..10 {
        // The prompt member keeps the site from explaining their delay.
        cx.on_round_trip(place(0, 99), PROMPT, Seen::Nothing);
        pings += usize::from(cx.on_round_trip(place(0, host), LATE * 2, Seen::Nothing));
    }
    assert_eq!(pings, 1);
    assert!(cx.has_sign_of_full_link());
    cx.on_round_trip(place(0, 1), PROMPT, Seen::Nothing);
    assert!(!cx.has_late_peers());
}

/// Returns a node in an outage, which has pinged `near` after two other members of its site were late.
fn beside_a_full_link(near: Place) -> Cx {
    let mut cx = after(&[(place(1, 1), LATE), (place(1, 2), LATE)]);
    cx.site = Site(1);
    cx.on_outage();
    cx.now = cx.now + Duration::from_secs(2);
    assert!(cx.has_lagging_part() && cx.try_to_test_member(near));
    cx
}

#[test]
fn a_member_that_is_prompt_beside_a_full_link_keeps_its_timeouts() {
    let (near, unknown) = (place(1, 3), place(1, 4));
    let mut cx = beside_a_full_link(near);
    assert!(!cx.lag(near).is_zero());
    cx.on_round_trip(near, PROMPT, Seen::Nothing);
    cx.on_declaration(near.addr, 4 * LATE);
    assert!(cx.lag(near).is_zero() && !cx.lag(unknown).is_zero());
}

#[test]
fn only_the_unknown_members_of_the_own_site_are_tested_and_each_once() {
    let near = place(1, 3);
    let mut cx = beside_a_full_link(near);
    let tested = [near, place(1, 1), place(2, 1), place(1, 4)].map(|it| cx.try_to_test_member(it));
    assert_eq!(tested, [false, false, false, true]);
}

#[test]
fn no_member_stays_spared_when_a_spared_one_is_late() {
    let (near, other) = (place(1, 3), place(1, 4));
    let mut cx = beside_a_full_link(near);
    for peer in [near, other] {
        cx.on_round_trip(peer, PROMPT, Seen::Nothing);
    }
    cx.on_round_trip(other, LATE, Seen::Nothing);
    assert!(!cx.lag(near).is_zero());
}
