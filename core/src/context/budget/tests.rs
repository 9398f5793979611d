//! Tests of the budget.

use super::*;
use crate::Config;

const SITE: Site = Site(1);

/// Spends what a priority can afford now, and returns how many packets that is.
fn spend_all(priority: Priority, cx: &mut Cx) -> usize {
    let spend = || cx.try_spend(SITE, priority, PACKET_COST).then_some(());
    core::iter::from_fn(spend).count()
}

fn context() -> Cx {
    let mut cx = Cx::alone(Config::lan());
    cx.now = Instant::from_millis(60_000);
    cx.site = SITE;
    cx
}

#[test]
fn each_priority_leaves_something_to_the_next_and_to_other_sites() {
    let mut cx = context();
    let order = [
        Priority::Failing,
        Priority::Speculative,
        Priority::Search,
        Priority::Evidence,
        Priority::Retry,
    ];
    assert_eq!(order.map(|it| spend_all(it, &mut cx)), [26, 3, 9, 11, 9]);
    assert!(cx.can_afford(Site(2), Priority::Failing));
}

#[test]
fn guesses_towards_another_site_cost_double_and_acks_still_pay_for_them() {
    let mut cx = context();
    cx.site = Site(2);
    assert_eq!(spend_all(Priority::Retry, &mut cx), 29);
    (0..3).for_each(|_| cx.earn(SITE, POLLS_PER_ANSWER));
    assert_eq!(spend_all(Priority::Retry, &mut cx), 6);
}

#[test]
fn an_empty_budget_gains_its_floor_and_what_acks_earn() {
    let mut cx = context();
    spend_all(Priority::Retry, &mut cx);
    cx.now = cx.now + Duration::from_secs(7);
    assert_eq!(spend_all(Priority::Retry, &mut cx), 30);
    (0..3).for_each(|_| cx.earn(SITE, POLLS_PER_ANSWER));
    assert_eq!(spend_all(Priority::Retry, &mut cx), 6);
}

#[test]
fn a_refund_wakes_what_waits_for_the_budget() {
    let mut cx = context();
    cx.refund(SITE, PACKET_COST);
    assert!(!cx.timers.is_set(Timer::Replan));
    spend_all(Priority::Retry, &mut cx);
    cx.refund(SITE, PACKET_COST);
    assert_eq!(cx.timers.at(Timer::Replan), cx.now);
}

#[test]
fn refunds_never_fill_a_budget_beyond_its_capacity() {
    let mut cx = context();
    cx.refund(SITE, 10 * CAPACITY);
    assert_eq!(
        spend_all(Priority::Retry, &mut cx),
        CAPACITY.div_ceil(PACKET_COST)
    );
}

#[test]
fn a_queue_stops_guesses_until_it_has_drained() {
    let mut cx = context();
    cx.on_queue_ahead(SITE);
    assert!(
        cx.can_afford(SITE, Priority::Retry),
        "one peer may only have paused"
    );
    cx.on_queue_ahead(SITE);
    assert!(cx.is_congested(SITE) && !cx.can_afford(SITE, Priority::Retry));
    cx.on_queue_drained(SITE);
    assert!(!cx.is_congested(SITE) && cx.can_afford(SITE, Priority::Failing));
}

#[test]
fn prompt_answers_end_a_congestion() {
    let is_congested = |answers| {
        let mut cx = Cx::alone(Config::lan());
        cx.on_queue_ahead(cx.site);
        (0..answers).for_each(|_| cx.earn(cx.site, POLLS_PER_ANSWER));
        cx.is_congested(cx.site)
    };
    assert_eq!([9, 11].map(is_congested), [true, false]);
}

#[test]
fn a_budget_that_has_recovered_by_its_floor_is_not_congested_when_it_is_spent() {
    let mut cx = context();
    cx.on_queue_ahead(SITE);
    cx.now = cx.now + Duration::from_secs(8);
    spend_all(Priority::Retry, &mut cx);
    assert!(!cx.is_congested(SITE));
}

#[test]
fn two_silent_members_of_another_site_withhold_its_budget_until_one_answers() {
    let member = |host| core::net::SocketAddr::from(([10, 0, 0, host], 7946));
    let mut cx = context();
    (1..3).for_each(|host| cx.on_timeout(SITE, member(host)));
    assert!(!cx.is_silent(SITE), "its own site shares no link");

    cx.site = Site(2);
    cx.on_timeout(SITE, member(1));
    cx.on_answer_from(SITE);
    (0..3).for_each(|_| cx.on_timeout(SITE, member(2)));
    assert!(!cx.is_silent(SITE) && cx.can_afford(SITE, Priority::Failing));

    cx.on_timeout(SITE, member(1));
    assert!(cx.is_silent(SITE) && cx.is_congested(SITE));
    assert_eq!(spend_all(Priority::Evidence, &mut cx), 5);
    cx.on_answer_from(SITE);
    assert!(!cx.is_silent(SITE) && cx.can_afford(SITE, Priority::Failing));
}

#[test]
fn a_second_late_peer_stops_first_retries_unless_the_budget_has_recovered() {
    let can_retry_after = |millis| {
        let mut cx = Cx::alone(Config::lan());
        cx.on_queue_ahead(cx.site);
        cx.now = cx.now + Duration::from_millis(millis);
        cx.on_queue_ahead(cx.site);
        cx.can_afford(cx.site, Priority::Retry)
    };
    assert_eq!([4_000, 5_000].map(can_retry_after), [false, true]);
}

#[test]
fn guesses_towards_a_smaller_site_cost_as_many_times_more_up_to_sixteen() {
    let packets_towards = |size| {
        let mut cx = context();
        cx.site = Site(2);
        assert!(!cx.is_weighed(SITE));
        cx.weigh(SITE, 100, size);
        assert!(cx.is_weighed(SITE));
        (
            spend_all(Priority::Retry, &mut cx),
            cx.is_much_smaller(SITE),
        )
    };
    let expected = [(29, false), (20, false), (15, false), (12, true), (4, true)];
    assert_eq!([200, 33, 25, 20, 1].map(packets_towards), expected);
}

#[test]
fn a_budget_can_spare_what_leaves_half_of_it() {
    let mut cx = context();
    cx.spend(SITE, 1_000);
    assert_eq!(
        [1_000, 1_001].map(|bytes| cx.can_spare(SITE, bytes)),
        [true, false]
    );
    assert!(!cx.is_short_of_budget());
    cx.spend(SITE, 1_001);
    assert!(cx.is_short_of_budget());
}

#[test]
fn the_sites_beyond_the_limit_share_the_last_budget() {
    let mut cx = context();
    let sites = || (0..2 * MAX_SITES as u16).map(Site);
    sites().take(MAX_SITES).for_each(|site| cx.spend(site, 1));
    cx.spend(Site(1_000), 2 * CAPACITY);
    let with_budget = sites().filter(|site| cx.can_afford(*site, Priority::Retry));
    assert_eq!(with_budget.count(), MAX_SITES - 1);
}

#[test]
fn a_budget_takes_no_memory_once_it_is_full_again() {
    let mut cx = context();
    cx.spend(SITE, 600);
    let stored_after = [1, 1].map(|seconds| {
        cx.now = cx.now + Duration::from_secs(seconds);
        cx.reap_budgets();
        cx.budgets.0.len()
    });
    assert_eq!(stored_after, [1, 0]);
}
