//! A load that a link carries when calm is carried again after a brief fault.

use serf_sim::scenario::{Report, Trial};

use super::thin_links::holds_in_seeds;

fn run(link: &str, trigger: &str, keys: &[(&str, &str)]) -> Report {
    loaded_link(link, trigger, keys).run(0)
}

/// Forty events per second use a third of the link between two tagged sites. `link` has further keys of that link.
fn loaded_link(link: &str, trigger: &str, keys: &[(&str, &str)]) -> Trial {
    let text = format!(
        "lasts = '50s'
        cluster = {{ nodes = 60, joined = true, region_tags = true }}
        network.regions = {{ nodes = [30, 30], distances = [['0s', '10ms'], ['10ms', '0s']] }}
        work = [{{ every = '25ms', from = '5s', until = '45s', event = {{ nodes = '0..30', payload = 400 }} }}]
        fault = [
            {{ for = '50s', link = {{ side = '0..30', bytes_per_second = 80000, {link} }} }},
            {{ at = '20s', {trigger} }},
        ]
        expect = {{ back_to_normal_within = '10s', taken_for_failed = 0 }}"
    );
    Trial::parse_with(&text, keys).unwrap()
}

const CUT: &str = "for = '500ms', partition.side = '0..30'";

#[test]
fn no_brief_fault_tips_any_kind_of_link_into_lasting_overload() {
    let triggers = [
        CUT,
        "for = '2s', partition.side = '0..30'",
        "for = '1s', link = { side = '0..30', latency = '300ms' }",
        "for = '2s', link = { side = '0..30', cross_traffic = 200000 }",
    ];
    for trigger in triggers {
        for link in [
            "queue = 8000",
            "queue = 300000",
            "queue = 8000, policer = true",
        ] {
            let report = run(link, trigger, &[]);
            assert!(report.held(), "{link}, {trigger}: {report}");
        }
    }
}

/// The queue shrinks the windows below one packet, so few acks show that it has drained.
#[test]
fn the_backlog_behind_a_long_queue_drains_with_it() {
    let text = "lasts = '50s'
        cluster = { nodes = 10, joined = true, region_tags = true }
        network.regions = { nodes = [2, 8], distances = [['1ms', '70ms'], ['70ms', '1ms']] }
        work = [{ every = '34482758ns', from = '10s', until = '50s', event.payload = 400 }]
        fault = [
            { for = '50s', link = { side = '0..2', bytes_per_second = 32340, queue = 97020 } },
            { at = '25s', for = '1043ms', link = { side = '0..2', cross_traffic = 97020 } },
        ]
        expect.back_to_normal_within = '10s'";
    holds_in_seeds(text, 32);
}

/// Reminders keep the budget low, and the links to the forwarders need a poll before they are used again.
#[test]
fn queries_between_sites_are_prompt_again_after_a_moment_of_loss() {
    let text = "lasts = '50s'
        cluster = { nodes = 13, joined = true, region_tags = true }
        network.regions = { nodes = [5, 8], distances = [['1ms', '6ms'], ['6ms', '1ms']] }
        work = [{ every = '250ms', from = '10s', until = '50s', query.payload = 400 }]
        fault = [
            { for = '50s', link = { side = '0..5', bytes_per_second = 21760, queue = 8000, policer = true } },
            { at = '25s', for = '1408ms', link = { side = '0..5', loss = 0.5 } },
        ]
        expect.back_to_normal_within = '10s'";
    holds_in_seeds(text, 32);
}

#[test]
fn a_download_that_never_ends_is_no_return_to_normal() {
    let download = "link = { side = '0..30', cross_traffic = 100000 }";
    let report = run("queue = 100000", download, &[]);
    let found = report.failure.expect("the queue stays full").found;
    assert!(found.contains("operations took over"), "{found}");
}

#[test]
fn a_return_to_normal_is_undecided_without_work_before_and_after_the_fault() {
    for (key, value, why) in [
        ("work.0.from", "15s", "no fault begins after 10 s of work"),
        ("work.0.until", "25s", "must go on for over 10 s"),
    ] {
        let report = run("queue = 8000", CUT, &[(key, value)]);
        let found = report.failure.expect("nothing was shown").found;
        assert!(found.contains(why), "{found}");
    }
}

#[test]
fn cross_traffic_and_a_policer_need_a_limited_link() {
    for keys in ["cross_traffic = 1000", "policer = true"] {
        let text = format!(
            "lasts = '9s'\ncluster.nodes = 4\nfault = [{{ link = {{ side = 1, {keys} }} }}]"
        );
        let refusal = Trial::parse(&text).unwrap_err().to_string();
        assert!(refusal.contains("bytes_per_second"), "{refusal}");
    }
}

#[test]
fn a_burst_between_two_sites_is_not_multiplied() {
    let text = "lasts = '20s'
        cluster = { nodes = 120, joined = true, region_tags = true }
        network.regions = { nodes = [60, 60], distances = [['0s', '10ms'], ['10ms', '0s']], bytes_per_second = 125000 }
        work = [{ every = '1ms', from = '10s', until = '10100ms', event = { nodes = '0..60', payload = 400 } }]
        expect.delivered_to_all_within = '2s'";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(report.held(), "{report}");
}

#[test]
fn heavy_random_loss_does_not_starve_recovery() {
    let text = "lasts = '45s'
        cluster = { nodes = 30, joined = true }
        network.loss = 0.3
        work = [{ every = '100ms', until = '30s', event.payload = 100 }]
        expect.delivered_to_all_within = '10s'";
    holds_in_seeds(text, 6);
}

#[test]
fn a_site_that_has_missed_events_fetches_them_within_seconds() {
    let cut = "for = '2s', partition.side = '0..30'";
    let keys = [("expect.delivered_to_all_within", "8s")];
    let report = run("queue = 300000", cut, &keys);
    assert!(report.held(), "{report}");
}

#[test]
fn a_lasting_overload_without_tags_loses_no_event_and_fails_no_member() {
    let text = "lasts = '200s'
        cluster = { nodes = 60, joined = true }
        fault = [{ link = { side = '0..30', bytes_per_second = 32000 } }]
        work = [{ every = '50ms', from = '10s', until = '40s', event = { nodes = '0..30', payload = 400 } }]
        expect = { taken_for_failed = 0, delivered_to_all_within = '2m', allow_refusals = true }";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(report.held(), "{report}");
}

#[test]
fn offers_of_repair_do_not_starve_the_link_that_has_to_carry_them() {
    let text = "lasts = '20s'
        cluster = { nodes = 2, joined = true }
        config.profile = 'local'
        fault = [{ at = '0s', for = '729ms', partition.side = [0] }]
        work = [{ every = '92ms', until = '10s', event.payload = 0 }]
        expect.delivered_to_all_within = '8s'";
    holds_in_seeds(text, 100);
}

/// Without tags, the members on both sides share one budget, and no ack is ever late.
#[test]
fn a_policer_between_untagged_sites_does_not_stay_full() {
    for (nodes, first_site, bandwidth, every, seeds) in
        [(56, 22, 80_000, "28ms", 2), (70, 16, 34_880, "125ms", 8)]
    {
        let text = format!(
            "lasts = '48s'
            cluster = {{ nodes = {nodes}, joined = true }}
            network.regions = {{ nodes = [{first_site}, {}], distances = [['1ms', '7ms'], ['7ms', '1ms']] }}
            work = [{{ every = '{every}', from = '10s', until = '47s', event.payload = 100 }}]
            fault = [
                {{ for = '48s', link = {{ side = '0..{first_site}', bytes_per_second = {bandwidth}, queue = 8000, policer = true }} }},
                {{ at = '25s', for = '600ms', partition.side = '0..{first_site}' }},
            ]
            expect.back_to_normal_within = '10s'",
            nodes - first_site
        );
        holds_in_seeds(&text, seeds);
    }
}

#[test]
fn the_many_members_of_a_large_site_do_not_flood_the_link_to_a_small_one() {
    let text = "lasts = '48s'
        cluster = { nodes = 101, joined = true, region_tags = true }
        network.regions = { nodes = [4, 97], distances = [['1ms', '26ms'], ['26ms', '1ms']] }
        work = [{ every = '62ms', from = '10s', until = '47s', event.payload = 400 }]
        fault = [
            { for = '48s', link = { side = '0..4', bytes_per_second = 20160, queue = 60480 } },
            { at = '25s', for = '250ms', partition.side = '0..4' },
        ]
        expect.back_to_normal_within = '10s'";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(report.held(), "{report}");
}

#[test]
fn a_brief_cut_between_the_sites_of_a_small_cluster_causes_no_storm_of_suspicions() {
    let text = "lasts = '50s'
        cluster = { nodes = 24, joined = true, region_tags = true }
        network.regions = { nodes = [8, 16], distances = [['1ms', '20ms'], ['20ms', '1ms']] }
        work = [{ every = '200ms', from = '10s', until = '49s', event.payload = 100 }]
        fault = [
            { for = '50s', link = { side = '0..8', bytes_per_second = 8700, queue = 26100 } },
            { at = '25s', for = '2s', partition.side = '0..8' },
        ]
        expect = { back_to_normal_within = '10s', taken_for_failed = 0 }";
    holds_in_seeds(text, 10);
}

/// Runs ten seeds in which another program's burst fills a queue of three seconds between two sites.
fn recovers_from_full_queue(sites: [usize; 2], has_tags: bool, bandwidth: usize, work: &str) {
    let (side, queue) = (format!("side = '0..{}'", sites[0]), 3 * bandwidth);
    let text = format!(
        "lasts = '50s'
        cluster = {{ nodes = {}, joined = true, region_tags = {has_tags} }}
        network.regions = {{ nodes = {sites:?}, distances = [['1ms', '58ms'], ['58ms', '1ms']] }}
        work = [{{ every = '200ms', from = '10s', until = '49s', {work}.payload = 100 }}]
        fault = [
            {{ for = '50s', link = {{ {side}, bytes_per_second = {bandwidth}, queue = {queue} }} }},
            {{ at = '25s', for = '1200ms', link = {{ {side}, cross_traffic = {queue} }} }},
        ]
        expect.back_to_normal_within = '10s'",
        sites[0] + sites[1]
    );
    holds_in_seeds(&text, 10);
}

#[test]
fn the_gossip_about_many_suspects_does_not_keep_an_untagged_link_full() {
    recovers_from_full_queue([11, 14], false, 25_000, "message");
}

#[test]
fn a_small_site_takes_no_census_through_a_queue() {
    recovers_from_full_queue([5, 95], true, 10_000, "event");
}

#[test]
fn the_first_events_across_a_partial_partition_between_tagged_sites_take_five_seconds() {
    for partition in ["other = '30..60'", "traffic = 'datagrams'"] {
        let text = format!(
            "lasts = '25s'
            cluster = {{ nodes = 90, joined = true, region_tags = true }}
            network.regions = {{ nodes = [30, 30, 30], distances = [['0s', '20ms', '30ms'], ['20ms', '0s', '30ms'], ['30ms', '30ms', '0s']] }}
            work = [{{ every = '250ms', from = '2s', until = '18s', event.payload = 100 }}]
            fault = [{{ at = '10s', partition = {{ side = '0..30', {partition} }} }}]
            expect = {{ delivered_to_all_within = '5s', taken_for_failed = 0 }}"
        );
        let trial = Trial::parse(&text).unwrap();
        for seed in 0..3 {
            let report = trial.run(seed);
            assert!(report.held(), "{partition}: {report}");
        }
    }
}

/// Probes are half of this load, which takes about 9 kB/s of the link.
fn nearly_idle_link_recovers(link: &str, cut: &str, within: u64) {
    let (work_ends, run_ends) = (38 + within, 39 + within);
    let text = format!(
        "lasts = '{run_ends}s'
        cluster = {{ nodes = 100, joined = true, region_tags = false }}
        network.regions = {{ nodes = [50, 50], distances = [['1ms', '10ms'], ['10ms', '1ms']] }}
        work = [{{ from = '10s', until = '{work_ends}s', every = '333ms', event.payload = 100 }}]
        fault = [
            {{ for = '{run_ends}s', link = {{ side = '0..50', {link} }} }},
            {{ at = '25s', for = '{cut}', partition.side = '0..50' }},
        ]
        expect = {{ back_to_normal_within = '{within}s', taken_for_failed = 0 }}"
    );
    holds_in_seeds(&text, 4);
}

#[test]
fn a_nearly_idle_link_between_untagged_sites_recovers_with_half_to_spare() {
    nearly_idle_link_recovers("bytes_per_second = 18000, queue = 8000", "1s", 10);
    nearly_idle_link_recovers("bytes_per_second = 18000, queue = 8000", "2s", 10);
}

#[test]
fn a_long_queue_between_nearly_idle_untagged_sites_drains_with_half_to_spare() {
    nearly_idle_link_recovers("bytes_per_second = 18000, queue = 18000", "1s", 10);
}

#[test]
fn a_nearly_idle_policer_between_untagged_sites_recovers_with_half_to_spare() {
    let policer = "bytes_per_second = 18000, queue = 8000, policer = true";
    nearly_idle_link_recovers(policer, "1s", 10);
}

/// The first time that the nodes hold back does not always suffice here.
#[test]
fn a_policer_with_less_than_half_to_spare_does_not_stay_full() {
    let policer = "bytes_per_second = 16000, queue = 8000, policer = true";
    nearly_idle_link_recovers(policer, "2s", 20);
}
