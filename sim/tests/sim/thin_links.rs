//! Links that have only half of their bandwidth to spare, or none.
//!
//! Random scenarios size their links by a generous estimate of the load. These bandwidths are twice what a calm run sends.

use serf_sim::scenario::Trial;

pub(super) fn holds_in_seeds(text: &str, seeds: u64) {
    let trial = Trial::parse(text).unwrap();
    for seed in 0..seeds {
        let report = trial.run(seed);
        assert!(report.held(), "{text}\n{report}");
    }
}

const BUSY: &str = "every = '50ms', event.payload = 400";
const NEARLY_IDLE: &str = "every = '333ms', event.payload = 100";

/// Two sites of these `sizes` carry a `load`. Their `link` has a short queue, and is cut for a second.
fn recovers_from_cut(sizes: [usize; 2], has_tags: bool, load: &str, link: &str) {
    recovers_from_cut_of(1, sizes, has_tags, load, &format!("queue = 8000, {link}"));
}

fn recovers_from_cut_of(seconds: u32, sizes: [usize; 2], has_tags: bool, load: &str, link: &str) {
    let (until, end) = (46 + seconds, 47 + seconds);
    let (nodes, first) = (sizes[0] + sizes[1], sizes[0]);
    let text = format!(
        "lasts = '{end}s'
        cluster = {{ nodes = {nodes}, joined = true, region_tags = {has_tags} }}
        network.regions = {{ nodes = {sizes:?}, distances = [['1ms', '10ms'], ['10ms', '1ms']] }}
        work = [{{ from = '10s', until = '{until}s', {load} }}]
        fault = [
            {{ for = '{end}s', link = {{ side = '0..{first}', {link} }} }},
            {{ at = '25s', for = '{seconds}s', partition.side = '0..{first}' }},
        ]
        expect = {{ back_to_normal_within = '10s', taken_for_failed = 0 }}"
    );
    holds_in_seeds(&text, 3);
}

#[test]
fn bypasses_do_not_keep_a_lossy_link_between_tagged_sites_full() {
    for link in [
        "bytes_per_second = 21000",
        "bytes_per_second = 21000, policer = true",
    ] {
        recovers_from_cut([50, 50], true, BUSY, link);
    }
}

#[test]
fn failed_probes_do_not_keep_a_link_between_nearly_idle_sites_full() {
    for link in [
        "bytes_per_second = 10000",
        "bytes_per_second = 10000, policer = true",
    ] {
        recovers_from_cut([50, 50], true, NEARLY_IDLE, link);
    }
    recovers_from_cut([16, 54], true, NEARLY_IDLE, "bytes_per_second = 5400");
}

#[test]
fn a_cut_that_outlasts_a_probe_leaves_no_long_queue_full() {
    let link = "bytes_per_second = 10000, queue = 10000";
    recovers_from_cut_of(5, [50, 50], true, NEARLY_IDLE, link);
    let link = "bytes_per_second = 18000, queue = 18000";
    recovers_from_cut_of(2, [50, 50], false, NEARLY_IDLE, link);
}

#[test]
fn a_cut_of_seconds_leaves_no_policer_between_tagged_sites_full() {
    let link = "bytes_per_second = 21000, queue = 8000, policer = true";
    recovers_from_cut_of(2, [50, 50], true, BUSY, link);
    let link = "bytes_per_second = 10000, queue = 8000, policer = true";
    recovers_from_cut_of(5, [50, 50], true, NEARLY_IDLE, link);
}

#[test]
fn the_links_that_a_cut_has_left_silent_do_not_keep_queries_slow() {
    let text = "lasts = '50s'
        cluster = { nodes = 15, joined = true, region_tags = true }
        network.regions = { nodes = [7, 8], distances = [['1ms', '15ms'], ['15ms', '1ms']] }
        work = [{ from = '10s', until = '49s', every = '250ms', query.payload = 400 }]
        fault = [
            { for = '50s', link = { side = '0..7', bytes_per_second = 25000, queue = 12500, policer = true } },
            { at = '25s', for = '1500ms', partition.side = '0..7' },
        ]
        expect.back_to_normal_within = '10s'";
    holds_in_seeds(text, 12);
}

#[test]
fn overdue_members_quieten_an_untagged_cluster_before_its_link_returns() {
    let link = "bytes_per_second = 8400, queue = 8400";
    recovers_from_cut_of(3, [12, 12], false, NEARLY_IDLE, link);
}

/// The sites mark each other as failed. Their reunion, and then their backlogs, have to cross the policer.
#[test]
fn a_partition_heals_through_a_policer() {
    for (has_tags, bandwidth, seconds) in [(true, 3_600, 12), (false, 7_000, 30)] {
        let text = format!(
            "lasts = '120s'
            cluster = {{ nodes = 24, joined = true, region_tags = {has_tags} }}
            network.regions = {{ nodes = [12, 12], distances = [['1ms', '10ms'], ['10ms', '1ms']] }}
            work = [{{ from = '5s', until = '119s', {NEARLY_IDLE} }}]
            fault = [
                {{ for = '120s', link = {{ side = '0..12', bytes_per_second = {bandwidth}, queue = 8000, policer = true }} }},
                {{ at = '20s', for = '{seconds}s', partition.side = '0..12' }},
            ]
            expect.back_to_normal_within = '50s'"
        );
        holds_in_seeds(&text, 3);
    }
}

#[test]
fn spare_copies_and_repairs_do_not_keep_a_lossy_link_between_untagged_sites_full() {
    for link in [
        "bytes_per_second = 125000",
        "bytes_per_second = 125000, policer = true",
    ] {
        recovers_from_cut([50, 50], false, BUSY, link);
    }
}

#[test]
fn copies_for_silent_members_do_not_keep_a_policer_between_untagged_sites_full() {
    let text = "lasts = '46s'
        cluster = { nodes = 70, joined = true }
        work = [{ from = '5s', until = '45s', every = '50ms', state.size = 400 }]
        fault = [
            { for = '46s', link = { side = '0..35', bytes_per_second = 98500, queue = 8000, policer = true } },
            { at = '20s', for = '3s', partition.side = '0..35' },
        ]
        expect = { back_to_normal_within = '10s', taken_for_failed = 0 }";
    holds_in_seeds(text, 2);
}

#[test]
fn polls_do_not_keep_a_policer_between_untagged_sites_full() {
    let load = "every = '125ms', event.payload = 100";
    recovers_from_cut(
        [16, 54],
        false,
        load,
        "bytes_per_second = 24000, policer = true",
    );
}

/// The senders offer three times what the link carries, even if each event crossed it only once. Updates of members
/// wait behind that too, so views differ for longer than in a healed cluster.
fn flood_between_untagged_sites(nodes: usize) -> String {
    let half = nodes / 2;
    format!(
        "lasts = '35s'
        cluster = {{ nodes = {nodes}, joined = true }}
        network.regions = {{ nodes = [{half}, {half}], distances = [['0s', '10ms'], ['10ms', '0s']], bytes_per_second = 16000 }}
        work = [{{ every = '8ms', from = '10s', until = '30s', event = {{ nodes = '0..3', payload = 400 }} }}]
        expect = {{ taken_for_failed = 0, allow_refusals = true, unchecked = ['differences'] }}"
    )
}

/// The round trip exceeds a suspicion before any late ack returns, so only silent helpers can show the link.
#[test]
fn a_flood_between_small_untagged_sites_fails_no_member() {
    holds_in_seeds(&flood_between_untagged_sites(24), 20);
}

#[test]
fn a_flood_between_large_untagged_sites_fails_no_member() {
    holds_in_seeds(&flood_between_untagged_sites(120), 3);
}

#[test]
fn the_streams_of_late_messages_do_not_keep_a_link_full() {
    let text = "lasts = '46s'
        cluster = { nodes = 40, joined = true }
        network.regions = { nodes = [20, 20], distances = [['1ms', '1ms'], ['1ms', '1ms']] }
        work = [{ every = '50ms', from = '5s', until = '45s', message = { nodes = 'all', payload = 100 } }]
        fault = [
            { for = '46s', link = { side = '0..20', bytes_per_second = 6622, queue = 8000 } },
            { at = '20s', for = '1s', partition.side = '0..20' },
        ]
        expect = { back_to_normal_within = '10s', taken_for_failed = 0 }";
    holds_in_seeds(text, 4);
}

/// Such losses must not pass for a full link, which would stop the search for a path.
#[test]
fn ordinary_loss_does_not_hide_a_firewall_between_tagged_sites() {
    let text = "lasts = '50s'
        cluster = { nodes = 40, joined = true, region_tags = true }
        network.loss = 0.05
        network.regions = { nodes = [20, 20], distances = [['1ms', '20ms'], ['20ms', '1ms']] }
        work = [{ every = '100ms', from = '5s', until = '35s', event.payload = 100 }]
        fault = [{ at = '20s', for = '30s', partition = { side = '0..20', traffic = 'datagrams' } }]
        expect = { delivered_to_all_within = '10s', taken_for_failed = 0 }";
    holds_in_seeds(text, 3);
}
