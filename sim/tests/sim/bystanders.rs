//! Sick members harm no others. Each scenario has shown such harm.

use serf_sim::scenario::model::Model;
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

/// The polls of the dead members use up the budget, and repair does not cover queries.
#[test]
fn a_short_query_gets_past_dead_forwarders_in_another_site() {
    let text = "lasts = '18s'
        cluster = { nodes = 48, joined = true, region_tags = true }
        config.profile = 'local'
        network.regions = { nodes = [24, 24], distances = [['1ms', '14ms'], ['14ms', '1ms']] }
        expect = { pairs = true, pairs_within = '10s' }
        work = [{ every = '250ms', until = '7s', query.payload = 10 }]
        fault = [{ at = '3s', power_off.nodes = [0, 1, 2, 9, 10, 14, 18, 24, 25, 27, 28, 33, 42, 45] }]";
    holds(text, 10);
}

#[test]
fn a_short_query_reaches_the_small_side_of_a_partition_from_within() {
    let text = "lasts = '24s'
        cluster = { nodes = 70, joined = true }
        config.profile = 'local'
        expect = { pairs = true, pairs_within = '10s' }
        work = [{ every = '250ms', until = '13s', query.payload = 10 }]
        fault = [{ at = '3s', for = '9s', partition.side = [5, 12, 18, 21, 22, 30, 33, 39, 42, 49, 56, 59, 60, 62, 64, 66, 68] }]";
    holds(text, 8);
}

/// The searches for the dead members take most of the budget, and one of those members can be a relay.
#[test]
fn a_power_failure_holds_up_no_response_across_a_partial_partition() {
    let text = "lasts = '50s'
        cluster = { nodes = 90, joined = true }
        expect = { pairs = true, pairs_within = '10s' }
        work = [
            { every = '1s', from = '10s', until = '38s', query.payload = 400 },
            { every = '400ms', until = '38s', event.payload = 400 },
        ]
        [[fault]]
        partition.side = [1, 9, 11, 30, 34, 38, 64]
        partition.other = [2, 7, 8, 10, 12, 20, 21, 22, 23, 26, 28, 29, 39, 42, 49, 52, 58, 60, 63, 66, 68, 69, 73, 82, 87, 88, 89]
        [[fault]]
        at = '20s'
        power_off.nodes = [32]
        [[fault]]
        at = '28s'
        power_off.nodes = [6]";
    holds(text, 16);
}

/// Such a member acknowledges polls, so its link never stays silent.
#[test]
fn members_whose_paths_drop_large_packets_delay_no_events_of_others() {
    let text = "lasts = '40s'
        cluster = { nodes = 40, joined = true }
        expect = { delivered_to_all_within = '1s', except = [1, 6, 11, 16] }
        work = [
            { every = '200ms', until = '35s', event = { nodes = '17..40', payload = 460 } },
            { every = '300ms', until = '35s', event = { nodes = '17..40', payload = 50 } },
        ]
        fault = [{ link = { mtu = 500, side = [1, 6, 11, 16] } }]";
    holds(text, 4);
}

#[test]
fn relays_that_drop_large_datagrams_are_replaced_one_after_another() {
    let text = "lasts = '60s'
        cluster = { nodes = 12, joined = true }
        expect.pairs = true
        work = [{ every = '300ms', from = '10s', until = '45s', message = { nodes = [0, 1], payload = 800 } }]
        fault = [
            { partition = { side = [0], other = [1] } },
            { link = { mtu = 500, side = '2..5' } },
        ]";
    holds(text, 24);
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

#[test]
fn distant_members_in_every_region_cause_no_warning_that_delays_a_detection() {
    let sick: Vec<_> = (4..200).step_by(10).collect();
    let text = format!(
        "lasts = '25s'
        cluster = {{ nodes = 200, joined = true, region_tags = true }}
        network.regions.nodes = ['34%', '33%', '33%']
        network.regions.distances = [['0s', '2ms', '2ms'], ['2ms', '0s', '2ms'], ['2ms', '2ms', '0s']]
        expect = {{ detected_within = '15s', except = {sick:?} }}
        work = [{{ every = '200ms', until = '20s', event.nodes = '0..200' }}]
        fault = [
            {{ at = '5s', power_off.nodes = 1 }},
            {{ at = '12s', link = {{ side = {sick:?}, latency = '300ms' }} }},
        ]"
    );
    holds(&text, 2);
}

#[test]
fn members_that_have_resumed_together_do_not_delay_the_next_detection() {
    let text = "lasts = '35s'
        cluster = { nodes = 60, joined = true }
        expect.detected_within = '15s'
        work = [{ every = '1s', until = '30s', event.nodes = '0..10' }]
        fault = [{ at = '5s', for = '9s', block.nodes = '40..52' }, { at = '16s', power_off.nodes = 30 }]";
    holds(text, 4);
}

#[test]
fn members_that_were_congested_do_not_delay_a_later_detection() {
    let text = "lasts = '75s'
        cluster = { nodes = 60, joined = true }
        expect = { detected_within = '20s', except = [11, 39, 51] }
        fault = [
            { at = '18s', for = '24s', link = { side = [11, 39, 51], bytes_per_second = 1000, queue = 4000 } },
            { at = '50s', power_off.nodes = 59 },
        ]";
    holds(text, 20);
}

#[test]
fn a_download_to_an_untagged_site_does_not_delay_detection_within_this_one() {
    let text = "lasts = '90s'
        cluster = { nodes = 24, joined = true }
        network.regions = { nodes = [12, 12], distances = [['0s', '10ms'], ['10ms', '0s']], bytes_per_second = 250000, queue = 500000 }
        expect = { detected_within = '14s', except = '12..24' }
        work = [{ every = '1s', from = '25s', until = '85s', event.nodes = '0..9' }]
        fault = [
            { at = '15s', link = { side = '0..12', one_way = true, cross_traffic = 275000 } },
            { at = '70s', power_off.nodes = 11 },
        ]";
    // The wait for the first probes is random, so this is a target for most runs.
    let in_time = runs(text, 20).filter(Report::held).count();
    assert!(in_time >= 18, "{in_time} of 20");
}

/// With this many distant members, nodes extend the timeouts of every suspect.
#[test]
fn many_distant_members_do_not_delay_the_verdict_on_a_crashed_one() {
    let sick: Vec<_> = (3..60).step_by(4).chain([57]).collect();
    let text = format!(
        "lasts = '60s'
        cluster = {{ nodes = 60, joined = true }}
        work = [{{ until = '40s', every = '500ms', event.payload = 0 }}]
        fault = [
            {{ link = {{ side = {sick:?}, latency = '700ms' }} }},
            {{ at = '40s', crash.nodes = [20] }},
        ]"
    );
    for report in runs(&text, 5) {
        // A distant member needs 2.1 s to receive the verdict and a refusal.
        let spread = report.noticed_last[0] - report.noticed_first[0];
        assert!(spread < 2.5, "{report}");
    }
}

#[test]
fn overloaded_members_do_not_delay_the_detection_of_several_failures() {
    let text = "lasts = '25s'
        cluster = { nodes = 30, joined = true }
        config.suspicion_mult = 1
        expect.pairs = true
        fault = [
            { at = '4s', power_off.nodes = '20..25' },
            { at = '5s', slow = { nodes = '0..5', per_input = '180ms' } },
        ]";
    holds(text, 6);
}

#[test]
fn hasty_members_shorten_no_default_tolerance_in_a_large_cluster() {
    let text = "lasts = '15s'
        cluster = { nodes = 96, joined = true }
        expect.pairs = true
        variant = [{ nodes = '0..12', detection_time = '2s' }]
        fault = [{ at = '5s', for = '10s', starve.nodes = [20, 30, 40, 50, 60, 70, 80] }]";
    holds(text, 5);
}

#[test]
fn a_verdict_that_a_hasty_member_has_held_back_shortens_no_default_tolerance() {
    // The pauses are shorter than the tolerance, and their late acks make the members lag.
    let text = "lasts = '40s'
        cluster = { nodes = 60, joined = true }
        expect.pairs = true
        variant = [{ nodes = '10..22', detection_time = '2s' }]
        [[fault]]
        at = '5s'
        for = '35s'
        pause.nodes = [2, 27, 30, 48, 54]
        recur = { every = '10s', lasts = '5600ms' }";
    holds(text, 12);
}

#[test]
fn a_prober_that_was_cut_off_shortens_no_tolerance_of_a_later_pause() {
    let text = "lasts = '25s'
        cluster = { nodes = 60, joined = true }
        expect.pairs = true
        fault = [
            { at = '5s', for = '8s', partition.side = '0..8' },
            { at = '11s', for = '6800ms', pause.nodes = '30..44' },
        ]";
    holds(text, 8);
}

#[test]
fn a_suspect_that_runs_briefly_between_two_pauses_learns_of_its_suspicion() {
    let text = "lasts = '20s'
        cluster = { nodes = 60, joined = true }
        expect = { pairs = true, pairs_within = '10s' }
        work = [{ every = '100ms', until = '17s', event.nodes = '0..30' }]
        fault = [
            { at = '5s', for = '5s', pause.nodes = [33, 38, 44, 51, 57] },
            { at = '10200ms', for = '6500ms', pause.nodes = [33, 38, 44, 51, 57] },
        ]";
    holds(text, 10);
}

#[test]
fn a_slightly_shorter_suspicion_shortens_no_default_tolerance() {
    let text = "lasts = '20s'
        cluster = { nodes = 200, joined = true }
        expect.pairs = true
        variant = [{ nodes = '0..60', config.suspicion_mult = 3 }]
        fault = [{ at = '3s', for = '15s', pause.nodes = [100, 120, 140, 160, 180] }]";
    holds(text, 3);
}

#[test]
fn the_responses_that_queue_at_a_requester_are_sent_only_once() {
    let text = "lasts = '3s'
        cluster = { nodes = 1000, joined = true }
        hosts = { per_input = '100us', per_kilobyte = '100us' }
        work = [{ every = '1s', until = '3s', query.payload = 400 }]";
    for report in runs(text, 1) {
        // A probe, a query, and a response with at most one poll, each with its ack.
        assert!(report.datagrams_per_node_per_second < 8.0, "{report}");
    }
}

#[test]
fn distant_members_delay_no_bypass_when_a_partition_begins() {
    let text = "lasts = '60s'
        cluster = { nodes = 40, joined = true }
        expect.pairs = true
        work = [{ every = '200ms', from = '20s', until = '50s', event.nodes = '2..20' }]
        fault = [
            { link = { side = [0, 1], latency = '700ms' } },
            { at = '25s', for = '30s', partition.side = '30..' },
        ]";
    holds(text, 3);
}

#[test]
fn starved_neighbours_forward_no_events_to_others() {
    let text = "lasts = '50s'
        cluster = { nodes = 60, joined = true }
        expect.pairs = true
        work = [{ every = '100ms', from = '15s', until = '45s', event.nodes = '0..10' }]
        fault = [{ for = '50s', starve.nodes = [10, 11, 12, 25, 26, 27, 40, 41, 42, 43, 50, 51] }]";
    holds(text, 5);
}

#[test]
fn early_timeouts_do_not_fill_the_slow_link_to_a_small_site() {
    // Without tags, probes have to show the distance first.
    for (has_tags, from) in [(false, "20s"), (true, "0s")] {
        let text = format!(
            "lasts = '60s'
            cluster = {{ nodes = 43, joined = true, region_tags = {has_tags} }}
            network.regions = {{ nodes = [12, 31], distances = [['1ms', '60ms'], ['60ms', '1ms']] }}
            expect.delivered_to_all_within = '2s'
            work = [{{ every = '500ms', from = '{from}', until = '55s', event.payload = 10 }}]
            fault = [{{ link = {{ side = '0..12', bytes_per_second = 16000 }} }}]"
        );
        holds(&text, 5);
    }
}

#[test]
fn a_starved_member_delays_no_range_of_a_parent_that_missed_its_declaration() {
    let seed = 273;
    let report = Model::draw_with_sick_members(seed, None).run(seed);
    assert!(report.held(), "{report}");
}

#[test]
fn a_member_whose_relay_passes_only_small_packets_forwards_for_no_others() {
    let (walled, narrow) = ("11, 21, 31", "10, 12, 14, 16, 20, 22, 24, 30, 32, 34");
    // The queries give these members the time to notice their state.
    let text = format!(
        "lasts = '45s'
        cluster = {{ nodes = 40, joined = true }}
        expect = {{ delivered_to_all_within = '1s', except = [{walled}, {narrow}] }}
        work = [
            {{ every = '300ms', until = '30s', query = {{ nodes = '0..10', payload = 400 }} }},
            {{ every = '300ms', from = '30s', until = '40s', event = {{ nodes = '0..10', payload = 400 }} }},
        ]
        fault = [{{ firewall.side = [{walled}] }}, {{ link = {{ side = [{narrow}], mtu = 500 }} }}]"
    );
    holds(&text, 3);
}

/// Returns a scenario in which every third member is behind one link, and events are sent until the second `until`.
fn shared_link(bytes_per_second: u32, payload: u32, until: u32, deadline: &str) -> String {
    let side = Vec::from_iter((0..168).step_by(3));
    format!(
        "lasts = '{}s'
        cluster = {{ nodes = 168, joined = true }}
        expect.delivered_to_all_within = '{deadline}'
        work = [{{ from = '5s', until = '{until}s', every = '1s', event.payload = {payload} }}]
        fault = [{{ link = {{ side = {side:?}, bytes_per_second = {bytes_per_second} }} }}]",
        until + 5
    )
}

#[test]
fn events_do_not_fill_a_link_that_every_third_member_shares() {
    holds(&shared_link(180_000, 180, 15, "1s"), 3);
}

#[test]
fn repair_does_not_keep_a_shared_link_full() {
    holds(&shared_link(120_000, 180, 25, "15s"), 3);
}

#[test]
fn searches_and_false_suspicions_do_not_keep_a_shared_link_full() {
    for report in runs(&shared_link(100_000, 100, 45, "25s"), 3) {
        assert!(report.held(), "{report}");
        let timely = report.delivered_after.iter().filter(|time| **time < 5.0);
        assert!(timely.count() > 20, "{report}");
    }
}

#[test]
fn the_storm_on_a_full_shared_link_ends_although_its_members_keep_refuting() {
    for report in runs(&shared_link(100_000, 180, 75, "80s"), 2) {
        assert!(report.held(), "{report}");
        let prompt = report.delivered_after.iter().filter(|time| **time < 1.0);
        assert!(prompt.count() > 15, "{report}");
    }
}

#[test]
fn many_senders_that_fill_the_link_to_a_site_are_refused_before_events_are_lost() {
    let text = "lasts = '150s'
        cluster = { nodes = 29, joined = true, region_tags = true }
        config.event_buffer = 256
        network.regions = { nodes = [9, 20], distances = [['1ms', '51ms'], ['51ms', '1ms']] }
        expect = { delivered_to_all_within = '90s', allow_refusals = true }
        work = [{ until = '50s', every = '15ms', event = { nodes = '9..29', payload = 400 } }]
        fault = [{ link = { side = '0..9', bytes_per_second = 16000 } }]";
    holds(text, 1);
}
