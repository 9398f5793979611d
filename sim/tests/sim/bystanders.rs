//! Sick members harm no others. Each scenario fails without one rule of the protocol.

use serf_sim::scenario::{Report, Trial};

fn runs(text: &str, seeds: u64) -> impl Iterator<Item = Report> {
    let trial = Trial::parse(text).unwrap();
    (0..seeds).map(move |seed| trial.run(seed))
}

fn holds(text: &str, seeds: u64) {
    for report in runs(text, seeds) {
        assert!(report.held(), "{report}");
    }
}

#[test]
fn distant_members_forward_no_events_to_others() {
    let text = "lasts = '60s'
        cluster = { nodes = 60, joined = true }
        work = [{ every = '500ms', until = '55s', event.nodes = '10..60' }]
        fault = [{ link = { side = [1, 4, 7], latency = '200ms' } }]";
    for report in runs(text, 2) {
        // The distant members are the last to get an event, after one slow hop.
        let delayed = report.delivered_after.iter().filter(|time| **time > 0.3);
        assert!(delayed.count() < 10, "{report}");
    }
}

#[test]
fn a_query_reaches_the_members_behind_a_forwarder_that_has_just_become_lossy() {
    let text = "lasts = '20s'
        cluster = { nodes = 40, joined = true }
        expect.pairs = true
        work = [{ every = '200ms', from = '5s', until = '8s', query.nodes = '10..40' }]
        fault = [{ at = '5s', link = { side = [1, 4, 7], loss = 0.5 } }]";
    holds(text, 10);
}

#[test]
fn a_hasty_member_shortens_no_default_tolerance_in_a_small_cluster() {
    let text = "lasts = '60s'
        cluster = { nodes = 20, joined = true }
        expect.pairs = true
        variant = [{ nodes = [1, 2], detection_time = '2s' }]
        fault = [{ at = '5s', for = '50s', pause.nodes = 7, recur = { every = '4s', lasts = '4500ms' } }]";
    holds(text, 10);
}

#[test]
fn two_members_that_pause_together_hardly_delay_the_detection_of_a_third() {
    let text = "lasts = '70s'
        cluster = { nodes = 60, joined = true }
        expect = { detected_within = '20s', except = [16, 43] }
        fault = [
            { for = '70s', pause.nodes = [16, 43], recur = { every = '200ms', lasts = '20s' } },
            { at = '36s', power_off.nodes = 59 },
        ]";
    holds(text, 3);
}
