//! The heal step acts only where a cluster cannot help itself, and fresh work follows.

use serf_sim::scenario::{Report, Trial};

fn run(text: &str, seed: u64) -> Report {
    let expect = "expect = { recovers = true, audit = true, converged_within = '150s' }";
    let trial = Trial::parse(&format!("lasts = '1m'\n{expect}\n{text}")).unwrap();
    assert_eq!(Trial::parse(&trial.to_toml()).as_ref(), Ok(&trial));
    trial.run(seed)
}

/// Returns the duplicates stopped, keyrings replaced and splits joined in a run that passes.
fn interventions(text: &str, seed: u64) -> [u64; 3] {
    let report = run(text, seed);
    assert!(report.held(), "{report}");
    assert!(report.tally("effects held to a few round trips") > Some(0));
    ["duplicates stopped", "keyrings replaced", "splits joined"].map(|it| report.tally(it).unwrap())
}

const PARTITION: &str = "cluster.nodes = 6\nfault = [{ for = '2m', partition.side = '0..3' }]";

#[test]
fn a_partition_needs_an_operator_only_if_its_sides_forget_each_other() {
    for seed in 0..4 {
        assert_eq!(interventions(PARTITION, seed), [0; 3]);
        let forgetful = "cluster = { nodes = 6, joined = true }\nconfig.reconnect_timeout = '10s'\n\
                         fault = [{ for = '2m', partition.side = '0..3' }]";
        assert_eq!(interventions(forgetful, seed), [0, 0, 1]);
    }
}

/// The agreement check is due before the heal step here, and has to judge the split in the same way.
#[test]
fn a_node_that_cannot_tell_its_last_peer_from_a_namesake_needs_an_operator() {
    let text = "cluster.nodes = 3\nconfig.profile = 'local'
        deployment = { seeds = 0, by_name = false, snapshots = 'all' }
        fault = [
            { at = '5s', for = '50s', move.nodes = 2 },
            { at = '8s', for = '5s', crash = { nodes = [0, 1], back = 'empty' } },
            { at = '30s', for = '5s', move.nodes = 0 },
            { at = '50s', for = '20s', partition.side = 2 },
        ]";
    for seed in 0..4 {
        assert_eq!(interventions(text, seed), [0, 0, 1]);
    }
}

#[test]
fn a_node_that_misses_a_key_rotation_is_given_the_keys() {
    let text = "cluster = { nodes = 4, keys = ['old'] }
        fault = [
            { for = '40s', crash.nodes = 3 },
            { at = '10s', rotate = { by = 0, install = 'new' } },
            { at = '20s', rotate = { by = 0, use = 'new' } },
        ]";
    for seed in 0..4 {
        assert_eq!(interventions(text, seed)[1], 1);
    }
}

#[test]
fn a_duplicate_name_that_no_vote_resolves_is_stopped() {
    let text = "cluster = { nodes = 5, late = 1 }\nconfig.resolve_conflicts = false
        fault = [{ namesake = { nodes = 4, of = 1 } }]";
    for seed in 0..4 {
        assert_eq!(interventions(text, seed), [1, 0, 0]);
    }
}

#[test]
fn a_recoverable_split_that_does_not_heal_is_not_excused() {
    let report = run(&format!("{PARTITION}\nconfig.reconnect_interval = '0s'"), 0);
    let expected = report.failure.unwrap().expected;
    assert!(expected.starts_with("all views agree within"), "{expected}");
}

#[test]
fn seeds_that_restart_empty_need_no_operator() {
    let text = "cluster.nodes = 8\ndeployment.seeds = [0, 1]
        fault = [{ for = '1m', leave.nodes = [0, 1] }]";
    for seed in 0..4 {
        assert_eq!(interventions(text, seed), [0; 3]);
    }
}

#[test]
fn a_seed_that_moves_is_found_by_name_but_not_by_address() {
    for (by_name, splits) in [(true, 0), (false, 1)] {
        let text = format!(
            "cluster.nodes = 4\ndeployment = {{ seeds = 0, by_name = {by_name} }}
             fault = [{{ for = '1m', move.nodes = 0 }}]"
        );
        assert_eq!(interventions(&text, 0), [0, 0, splits]);
    }
}

/// A namesake is no member, so its events reach node 2 only by the legacy member's gossip. It then stops,
/// and bursts push its events out of that history while node 1 uses the same Lamport times.
#[test]
fn an_event_that_survives_only_as_gossip_has_no_exact_loss_report() {
    let text = "cluster = { nodes = 4, late = 1, joined = true }\ndeployment.seeds = [0, 1]
        group = [{ nodes = 0, wires = 'memberlist' }]
        fault = [
            { at = '11s', for = '50s', partition.side = 1 },
            { at = '14s', namesake = { nodes = 3, of = 2 } },
        ]
        work = [
            { until = '70s', every = '110ms', event.payload = 1 },
            { from = '25s', until = '30s', every = '2s', burst = 300, event.payload = 1 },
        ]";
    for seed in 0..8 {
        let report = run(text, seed);
        assert!(report.held(), "{report}");
    }
}

/// The two still list each other at the heal step, and reap each other before the next redial.
#[test]
fn a_split_that_becomes_permanent_during_an_intervention_is_joined() {
    let text = "cluster = { nodes = 2, keys = ['old'], joined = true }
        config = { profile = 'local', reap_interval = '100ms', reconnect_timeout = '176s' }
        fault = [
            { for = '30s', partition.side = 1 },
            { at = '15s', rotate = { by = 0, install = 'new' } },
            { at = '20s', rotate = { by = 0, use = 'new' } },
            { at = '25s', rotate = { by = 0, remove = 'old' } },
        ]";
    for seed in 0..4 {
        assert_eq!(interventions(text, seed), [0, 1, 1]);
    }
}

/// Nearly all members are renamed while the only seed pauses, in tables that have room for one more.
fn full_tables() -> Trial {
    let text = "lasts = '1m'\ncluster.nodes = 40\nconfig.max_members = 41
        expect = { recovers = true, audit = true, converged_within = '40s' }
        deployment = { seeds = 1, by_name = true }
        fault = [{ for = '12s', pause.nodes = 0 }, { at = '1s', for = '1s', rename.nodes = '2..40' }]";
    Trial::parse(text).unwrap()
}

#[test]
fn the_deadline_counts_from_when_no_table_is_full_of_stale_members() {
    let trial = full_tables();
    // Counted from the last fault, the deadline would have been missed in such a seed.
    let mut reports = (0..30).map(|seed| trial.run(seed));
    let late = reports.find(|report| report.converged_after > Some(40.0));
    let report = late.expect("some seed converges late");
    assert!(report.held(), "{report}");
}

#[test]
fn every_member_returns_in_time_once_the_tables_have_room() {
    let trial = full_tables();
    for seed in 0..30 {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}

/// Node 3 has no address of the others, until an old datagram gives it one.
#[test]
fn a_replay_that_joins_two_groups_late_does_not_miss_the_deadline() {
    let text = "lasts = '1m'\ncluster.nodes = 4\nnetwork.replay = 0.2\nconfig.profile = 'local'
        expect = { recovers = true, audit = true, converged_within = '10s' }
        deployment = { seeds = 0, by_name = false, snapshots = 0 }
        fault = [{ at = '20s', for = '30s', move.nodes = [0, 3] }]";
    let trial = Trial::parse(text).unwrap();
    for seed in 0..100 {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}

#[test]
fn relayed_acks_are_work_and_no_fallback() {
    let text = "cluster = { nodes = 18, keys = ['old'] }\nconfig.profile = 'local'
        work = [{ until = '150s', every = '600ms', query = { payload = 0, relays = 2 } }]";
    for seed in 0..2 {
        assert_eq!(interventions(text, seed), [0; 3]);
    }
}

/// Node 3 uses the times of the legacy member's first events, and repair no longer has those.
#[test]
fn a_legacy_event_that_repair_has_evicted_can_be_masked_by_another() {
    let text =
        "cluster = { nodes = 4, joined = true }\ngroup = [{ nodes = 2, wires = 'memberlist' }]
        deployment = { seeds = 0, snapshots = 3 }
        fault = [
            { at = '1s', for = '50s', partition.side = 3 },
            { at = '3s', for = '25s', crash = { nodes = 3, back = 'snapshot' } },
        ]
        work = [
            { from = '5s', until = '8s', every = '1s', event.nodes = 2 },
            { from = '29s', until = '35s', every = '1s', event = { nodes = 3, payload = 1 } },
            { from = '30s', until = '45s', every = '20ms', event = { nodes = 2, payload = 2 } },
        ]";
    for seed in 0..3 {
        let report = run(text, seed);
        assert!(report.held(), "{report}");
    }
}

/// Nodes 2 and 3 have new runs and no other peer, but their old names and addresses.
#[test]
fn two_nodes_that_restart_empty_and_find_only_each_other_are_reunited_with_their_cluster() {
    let text = "cluster.nodes = 4\ndeployment = { seeds = 0, by_name = false, snapshots = [0, 1] }
        fault = [
            { at = '5s', for = '2s', move.nodes = 0 },
            { at = '20s', for = '30s', crash = { nodes = [2, 3], back = 'empty' } },
            { at = '45s', for = '20s', partition.side = [2, 3] },
            { at = '55s', join = { nodes = 3, through = 2 } },
        ]";
    for seed in 0..4 {
        assert_eq!(interventions(text, seed), [0; 3]);
    }
}
