//! Scenarios in which exploration once found a bug, minimised. A file is named after its seed.
//!
//! Any change of the protocol shifts the random draws, so no test relies on that seed alone. Each
//! also runs the following seeds, as far as a fixed amount of work allows. The nightly job runs 200
//! seeds of every file.

use serf_sim::scenario::Trial;

/// The queue entries after which a scenario starts no further seed.
const BUDGET: u64 = 100_000;

const MAX_SEEDS: u64 = 32;

fn holds_on_many_seeds(text: &str) {
    let trial = Trial::parse(text).unwrap();
    let mut spent = 0;
    for nth in 0..MAX_SEEDS {
        let report = trial.run(trial.seed + nth);
        assert!(report.held(), "{report}");
        spent += report.occurrences;
        if nth > 0 && spent > BUDGET {
            break;
        }
    }
}

macro_rules! scenarios_hold {
    ($($test:ident: $file:literal,)*) => {$(
        #[test]
        fn $test() {
            holds_on_many_seeds(include_str!(concat!("../regressions/", $file, ".toml")));
        }
    )*};
}

scenarios_hold! {
    no_copy_is_left_to_a_repair_that_is_turned_off: "750934-spare-copy-without-checksums",
    searches_do_not_starve_repair: "187-searches-starve-repair",
    distant_members_hold_up_no_reminder: "reminders-beside-distant-members",
    a_small_side_repairs_across_regions: "small-side-across-regions",
    a_small_side_does_not_wait_for_its_own_region: "small-side-lacks-the-last-event",
    a_deaf_node_is_not_revived_by_its_first_write: "758894-first-write-of-a-deaf-node",
    one_slow_peer_does_not_keep_a_search_from_its_relays: "407845-slow-peer-starves-a-search",
    a_cut_just_before_a_pause_counts_towards_it: "401367-pause-after-a-cut",
    a_suspect_learns_of_its_suspicion_in_time: "401644-never-told",
    a_wrong_guess_of_the_round_trip_throttles_no_burst: "433015-burst-on-a-new-long-path",
    a_withdrawn_leave_is_no_verdict: "408191-withdrawn-leave",
    reminders_arrive_beside_sick_members: "401976-reminders-beside-sick-members",
    old_gaps_do_not_starve_a_failing_link: "400817-old-gaps-starve-a-link",
    polls_do_not_keep_a_policed_link_full: "policer-after-a-cut",
    a_long_queue_between_sites_drains: "queue-between-sites",
    brief_detours_do_not_multiply_the_traffic: "64000385-detours-under-loss",
    a_fixed_detection_time_withholds_no_confirmation: "68002761-confirmation-of-a-slow-peer",
    a_single_helper_does_not_slow_the_search_for_a_relay: "68001689-rare-relay",
    requests_for_gaps_do_not_keep_a_backlog_away: "71952-gaps-hide-the-checksum",
    two_survivors_owe_no_fast_crash_detection: "2046-crash-among-three",
    newcomers_do_not_lengthen_a_suspicion: "2313-growth-during-a-suspicion",
    a_newcomer_is_probed_in_the_current_round: "40194-crash-of-a-newcomer",
    a_prober_may_turn_fast_crash_detection_off: "50629-prober-without-refusals",
    a_lossy_moment_between_pauses_ends_no_silence: "21063-unheard-between-pauses",
    a_query_is_resent_within_a_probe_interval: "20365-forwarder-cannot-reach",
    a_redial_brings_back_a_path: "48-one-stream-to-one-peer",
    an_event_waits_for_the_gossip_interval_of_its_sender: "62000668-own-gossip-interval",
    a_partition_loses_no_event_silently: "both-sides-send",
    distance_causes_no_repair: "events-across-regions",
    steady_events_cause_no_repair: "steady-events",
    lost_responses_are_retransmitted: "query-under-loss",
    a_mass_failure_spreads_without_streams: "mass-failure-without-streams",
    tag_changes_do_not_delay_repair: "missed-join-under-tag-changes",
    bursts_pass_a_small_mtu_without_streams: "small-mtu-without-streams",
    writes_stay_in_order_under_faults: "writes-under-faults",
    a_key_that_expires_behind_a_gap_is_no_stall: "52-expired-behind-a-gap",
    a_newcomer_that_all_refuse_causes_no_lasting_repair: "172-refused-by-all",
    a_refused_newcomer_that_retries_does_not_suspend_repair: "1350-refused-and-retrying",
    the_late_acks_of_a_pause_do_not_stall_a_link: "10421-acks-after-a-pause",
    events_during_a_slow_join_are_not_owed: "20062-slow-join",
    missed_moves_do_not_slow_a_node_down: "100269-missed-moves",
    many_missed_moves_are_verified_at_once: "many-quick-moves",
    a_node_that_alone_knows_many_lost_members_finds_them_soon: "901274-one-node-knows-the-rest",
    a_lagging_root_fails_no_member_that_has_returned: "922128-lagging-root",
    a_bad_health_score_does_not_delay_missed_moves: "166125-moves-with-bad-health",
    a_backlog_of_events_explains_later_traffic: "172074-backlog-across-regions",
    failed_members_are_dialled_in_turn: "174332-one-of-two-addresses",
    a_late_leave_ends_an_idle_period: "175108-late-leave",
    an_event_goes_down_with_its_only_holder: "180288-only-holder-crashes",
    a_failed_rejoin_falls_back_to_a_seed: "101367-snapshot-of-itself",
    a_pause_postpones_the_early_verification: "106854-verified-after-a-pause",
    a_link_drops_items_in_the_wrong_encoding: "108688-legacy-name-taken-over",
    tags_that_change_with_a_restart_are_repaired: "105893-new-tags-same-incarnation",
    namesakes_do_not_flood_the_cluster_with_state: "120373-namesakes-outbid",
    a_push_pull_unlists_refused_newcomers: "113774-refused-while-repair-rests",
    a_side_that_restarts_keeps_a_seed_across_the_partition: "114453-side-restarts-empty",
    reconnects_to_a_reused_address_are_expected: "115515-address-taken-by-a-late-node",
    a_backlog_of_old_updates_does_not_suspend_repair: "116155-update-backlog",
    links_back_off_when_large_packets_are_dropped: "116555-large-packets-dropped",
    a_gap_that_is_given_up_after_a_crash_is_reported: "125255-gap-below-the-floor",
    a_burst_during_a_join_shortens_its_replay: "126088-replay-during-a-burst",
    a_member_that_had_left_may_become_failed: "126530-left-then-failed",
    legacy_events_missed_during_a_restart_are_reported: "132720-legacy-events-while-down",
    suspicions_are_timed_only_for_a_known_cluster_size: "134402-members-change-in-one-input",
    namesakes_are_not_connected: "136697-namesakes-differ",
    a_reused_address_does_not_connect_two_clusters: "143780-address-reused-during-a-join",
    nodes_without_a_common_key_are_not_connected: "158143-missed-a-key-rotation",
    timed_out_requests_do_not_congest_a_slow_link: "159234-repair-on-a-slow-link",
    a_legacy_event_that_shares_a_time_is_reported: "900171-legacy-event-shares-a-time",
    newcomers_keep_a_seed_across_a_partition: "160651-newcomers-behind-a-partition",
    a_suspicion_is_judged_by_the_settings_of_its_node: "41000116-own-suspicion-timeout",
    a_stall_is_judged_by_the_settings_of_its_node: "54009387-stall-with-own-settings",
    a_reported_verdict_is_timed_by_its_prober: "56008078-report-before-any-batch",
    alone_among_many: "1-alone-among-many",
    a_large_join_to_a_frozen_peer_ends_in_time: "340915-large-join-to-a-frozen-peer",
    equal_halves: "3-equal-halves",
    all_it_knew_moved: "106-all-it-knew-moved",
    damaged_event: "373-damaged-event",
    its_former_name: "663-its-former-name",
    busy_with_events: "682-busy-with-events",
    newer_incarnation: "983-newer-incarnation",
    native_only: "1100-native-only",
    renamed: "1626-renamed",
    told_four_times: "2993-told-four-times",
    moved: "4734-moved",
    moved_together: "5566-moved-together",
    forgetful_peer: "6042-forgetful-peer",
    speaks_first: "7179-speaks-first",
    narrow: "8421-narrow",
}
