//! A server keeps answering under overload, and recovers from it.

use std::time::Duration;

use serf_tests::load::Setup;

const SERVER: Setup = Setup {
    work: Duration::from_millis(10),
    timeout: Duration::from_secs(1),
    clients: 1,
    warm_up: 3,
    counted: 3,
};

#[test]
fn every_call_succeeds_again_soon_after_a_burst() {
    let setup = Setup {
        warm_up: 5,
        ..SERVER
    };
    let calls = setup.run(|second| if second < 2 { 5.0 } else { 0.8 });
    assert!(calls.succeeded > 0.7, "{calls:?}");
    assert_eq!((calls.refused, calls.failed), (0.0, 0.0));
}

#[test]
fn ten_times_the_capacity_gets_the_capacity_and_mostly_refusals() {
    for clients in [1, 8] {
        let calls = Setup { clients, ..SERVER }.run(|_| 10.0);
        assert!(calls.succeeded > 0.9, "{calls:?}");
        assert!(calls.refused > 2.0 * calls.failed, "{calls:?}");
    }
}
