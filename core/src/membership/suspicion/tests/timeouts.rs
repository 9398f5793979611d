//! The timer of a suspicion.

use proptest::prelude::*;

use super::*;

fn accuser(number: u32) -> Accuser {
    Accuser::member(number)
}

/// Returns settings and a scale that give these bounds of the timeout, in seconds.
fn settings(min_s: u32, max_s: u32) -> (Config, Scale) {
    let config = Config {
        suspicion_mult: min_s,
        suspicion_max_mult: max_s / min_s,
        ..Config::lan()
    };
    (config, Scale::of(10))
}

#[test]
fn timeout_shrinks_with_confirmations_as_in_hashicorp_serf() {
    let bounds = (Duration::from_secs(2), Duration::from_secs(30));
    let timeouts = [0, 1, 2, 3].map(|n| timeout(n, 3, bounds).as_millis());
    assert_eq!(timeouts, [30_000, 16_000, 7_810, 2_000]);
}

#[test]
fn each_confirmation_advances_the_deadline() {
    let (config, scale) = settings(2, 30);
    let start = Instant::from_millis(500);
    let mut s = Suspicion::new(accuser(0), 3, scale, &config, start);
    let mut ends = vec![s.deadline().since(start).as_millis()];
    for n in 1..=3 {
        assert!(s.confirm(accuser(n), &config, Instant::ZERO));
        ends.push(s.deadline().since(start).as_millis());
    }
    assert_eq!(ends, [30_000, 16_000, 7_810, 2_000]);
    s.postpone(Duration::from_secs(1), &Config::lan(), s.deadline());
    assert_eq!(s.deadline().since(start).as_millis(), 3_000);
}

#[test]
fn a_single_confirmation_that_is_wanted_is_waited_for() {
    let bounds = (Duration::from_secs(2), Duration::from_secs(30));
    assert_eq!([0, 1].map(|n| timeout(n, 1, bounds).as_secs()), [30, 2]);
}

#[test]
fn a_late_confirmation_never_moves_the_deadline_into_the_past() {
    let (config, scale) = settings(2, 30);
    let start = Instant::from_millis(500);
    let mut s = Suspicion::new(accuser(0), 3, scale, &config, start);
    let late = start + Duration::from_secs(20);
    assert!(s.confirm(accuser(1), &config, late));
    assert_eq!(s.deadline(), late);
    let later = late + Duration::from_secs(1);
    assert!(s.confirm(accuser(2), &config, later));
    assert!(s.deadline() <= late, "it was to end before");
}

#[test]
fn a_shortened_suspicion_ends_at_the_minimum_timeout() {
    let (config, scale) = settings(2, 30);
    let start = Instant::from_millis(500);
    for (accusers, after, end) in [
        (1, 0, 2),
        (1, 1, 2),
        (1, 10, 10),
        (2, 1, 2),
        (2, 15, 15),
        (3, 9, 7),
    ] {
        let mut s = Suspicion::new(accuser(0), 3, scale, &config, start);
        for n in 1..accusers {
            assert!(s.confirm(accuser(n), &config, start));
        }
        let due = s.deadline();
        let now = start + Duration::from_secs(after);
        s.hasten(&config, now);
        assert!(s.deadline() <= due && s.deadline() >= now.min(due));
        assert_eq!(s.deadline().since(start).as_secs(), end);
        assert!(s.is_confirmed());
        assert!(!s.confirm(accuser(9), &config, start));
    }
}

#[test]
fn duplicate_and_surplus_confirmations_are_ignored() {
    let (config, scale) = settings(1, 6);
    for wanted in [2, 5] {
        let mut s = Suspicion::new(accuser(0), wanted, scale, &config, Instant::ZERO);
        assert!(!s.confirm(accuser(0), &config, Instant::ZERO));
        for n in 1..=wanted {
            assert!(!s.is_confirmed());
            assert!(s.confirm(accuser(n), &config, Instant::ZERO));
            assert!(!s.confirm(accuser(n), &config, Instant::ZERO));
        }
        assert!(s.is_confirmed());
        assert!(!s.confirm(accuser(99), &config, Instant::ZERO));
        let expected: Vec<Accuser> = (0..=wanted).map(accuser).collect();
        assert_eq!(s.accusers().collect::<Vec<_>>(), expected);
        let last = s.accusers_mut().last().expect("there is one");
        *last = accuser(70);
        assert_eq!(s.accusers().last(), Some(accuser(70)));
    }
}

#[test]
fn a_suspicion_that_needs_no_confirmations_has_the_minimum_timeout() {
    let (config, scale) = settings(4, 24);
    let mut s = Suspicion::new(accuser(0), 0, scale, &config, Instant::ZERO);
    assert_eq!(s.deadline().since(Instant::ZERO), Duration::from_secs(4));
    assert!(!s.confirm(accuser(1), &config, Instant::ZERO));
}

proptest! {
    #[test]
    fn timeout_never_grows_and_stays_within_bounds(
        wanted in 0u32..20, mult in 1u32..100, factor in 1u32..20, members in 1usize..100_000,
        accusers: Vec<u8>,
    ) {
        let config = Config {
            suspicion_mult: mult,
            suspicion_max_mult: factor,
            ..Config::lan()
        };
        let scale = Scale::of(members);
        let bounds = suspicion_timeouts(&config, scale);
        let mut s = Suspicion::new(accuser(300), wanted, scale, &config, Instant::ZERO);
        let mut last = s.deadline().since(Instant::ZERO);
        prop_assert!(last <= bounds.1);
        for n in accusers {
            s.confirm(accuser(u32::from(n)), &config, Instant::ZERO);
            let timeout = s.deadline().since(Instant::ZERO);
            prop_assert!(bounds.0 <= timeout && timeout <= last);
            last = timeout;
        }
        if s.is_confirmed() {
            prop_assert_eq!(last, bounds.0);
        }
    }
}

#[test]
fn a_ping_can_be_answered_until_the_very_end_of_its_round() {
    let mut cx = Cx::alone(Config::lan());
    let mut pings = pings::Pings::default();
    pings.send(1, &mut cx);
    cx.now = cx.now + round_time(&cx.params);
    assert_eq!(pings.in_flight(&cx), 1);
    cx.now = cx.now + Duration::from_nanos(1);
    assert_eq!(pings.in_flight(&cx), 0);
}
