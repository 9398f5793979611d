//! Links that have only half of their bandwidth to spare, or none.
//!
//! Random scenarios size their links by a generous estimate of the load. These bandwidths are twice what a calm run sends.

use serf_sim::scenario::Trial;

fn holds_in_seeds(text: &str, seeds: u64) {
    let trial = Trial::parse(text).unwrap();
    for seed in 0..seeds {
        let report = trial.run(seed);
        assert!(report.held(), "{text}\n{report}");
    }
}

/// Two sites of 50 nodes send 20 events per second. Their `link` is cut for a second.
fn recovers_from_cut(has_tags: bool, link: &str) {
    let text = format!(
        "lasts = '48s'
        cluster = {{ nodes = 100, joined = true, region_tags = {has_tags} }}
        network.regions = {{ nodes = [50, 50], distances = [['1ms', '10ms'], ['10ms', '1ms']] }}
        work = [{{ every = '50ms', from = '10s', until = '47s', event.payload = 400 }}]
        fault = [
            {{ for = '48s', link = {{ side = '0..50', queue = 8000, {link} }} }},
            {{ at = '25s', for = '1s', partition.side = '0..50' }},
        ]
        expect = {{ back_to_normal_within = '10s', taken_for_failed = 0 }}"
    );
    holds_in_seeds(&text, 3);
}

#[test]
fn bypasses_do_not_keep_a_short_queue_between_tagged_sites_full() {
    recovers_from_cut(true, "bytes_per_second = 21000");
}

#[test]
fn spare_copies_and_repairs_do_not_keep_a_lossy_link_between_untagged_sites_full() {
    recovers_from_cut(false, "bytes_per_second = 125000");
    recovers_from_cut(false, "bytes_per_second = 125000, policer = true");
}

/// The senders offer three times what the link carries, even if each event crossed it only once. Updates of members
/// wait behind that too, so views differ for longer than in a healed cluster.
#[test]
fn a_flood_between_large_untagged_sites_fails_no_member() {
    let text = "lasts = '35s'
        cluster = { nodes = 120, joined = true }
        network.regions = { nodes = [60, 60], distances = [['0s', '10ms'], ['10ms', '0s']], bytes_per_second = 16000 }
        work = [{ every = '8ms', from = '10s', until = '30s', event = { nodes = '0..3', payload = 400 } }]
        expect = { taken_for_failed = 0, allow_refusals = true, unchecked = ['differences'] }";
    holds_in_seeds(text, 3);
}
