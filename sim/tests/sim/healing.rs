//! Sites that share a slow link: healing with a backlog, and a load above the link's capacity.

use std::time::Duration;

use serf_core::{Event, MemberEventKind, Tags};
use serf_sim::scenario::{Backlog, Trial};
use serf_sim::{Bottleneck, Failure, World};

const SECOND: Duration = Duration::from_secs(1);

fn two_sites() -> Trial {
    two_sites_with(&[])
}

fn two_sites_with(overrides: &[(&str, &str)]) -> Trial {
    let scenario = "
        lasts = '1h'
        cluster = { nodes = 12, region_tags = true }
        network.regions = { nodes = [6, 6], distances = [['0s', '10ms'], ['10ms', '0s']] }";
    Trial::parse_with(scenario, overrides).expect("it is valid")
}

#[test]
fn a_backlog_crosses_a_slow_link_about_once_and_fails_no_member() -> Result<(), Failure> {
    for (backlog, bytes_per_second) in [
        (Backlog::Events, 32_000),
        (Backlog::BusyEvents, 125_000),
        (Backlog::Keys, 125_000),
    ] {
        let healing = two_sites().measure_healing(backlog, 500, bytes_per_second, 1)?;
        let case = format!("{backlog:?} at {bytes_per_second} B/s: {healing:?}");
        assert!(healing.members.is_some_and(|it| it < 10.0), "{case}");
        assert!(healing.backlog.is_some_and(|it| it < 30.0), "{case}");
        assert!(healing.crossing_bytes < 3 * healing.backlog_bytes, "{case}");
        assert_eq!(healing.failures + healing.missed, 0, "{case}");
    }
    Ok(())
}

#[test]
fn no_piece_of_a_backlog_waits_for_a_checksum() -> Result<(), Failure> {
    for seed in 0..8 {
        let healing = two_sites().measure_healing(Backlog::Keys, 500, 1_250_000, seed)?;
        // A node advertises no checksum for three seconds after a piece.
        assert!(healing.backlog.is_some_and(|it| it < 3.0), "{healing:?}");
    }
    Ok(())
}

#[test]
fn a_link_that_delays_probes_still_carries_everything_and_fails_no_member() -> Result<(), Failure> {
    for (backlog, seed) in [
        (Backlog::BusyEvents, 0),
        (Backlog::BusyEvents, 1),
        (Backlog::BusyEvents, 2),
        (Backlog::Keys, 0),
    ] {
        let healing = two_sites().measure_healing(backlog, 500, 16_000, seed)?;
        let case = format!("{backlog:?}, seed {seed}: {healing:?}");
        assert!(healing.backlog.is_some_and(|it| it < 120.0), "{case}");
        assert_eq!(healing.failures + healing.missed, 0, "{case}");
    }
    Ok(())
}

#[test]
fn large_and_mixed_clusters_heal_over_a_link_that_delays_probes() -> Result<(), Failure> {
    let large = [
        ("cluster.nodes", "120"),
        ("network.regions.nodes", "[60, 60]"),
    ];
    let mixed = [("group", "[{ nodes = [2, 8], wires = 'memberlist' }]")];
    for overrides in [&large[..], &mixed] {
        let healing = two_sites_with(overrides).measure_healing(Backlog::Events, 500, 32_000, 0)?;
        let case = format!("{overrides:?}: {healing:?}");
        assert!(healing.backlog.is_some_and(|it| it < 120.0), "{case}");
        assert_eq!(healing.failures + healing.missed, 0, "{case}");
    }
    Ok(())
}

#[test]
fn sites_without_region_tags_heal_as_well() -> Result<(), Failure> {
    let untagged = [
        ("cluster.region_tags", "false"),
        ("cluster.nodes", "120"),
        ("network.regions.nodes", "[60, 60]"),
    ];
    let healing = two_sites_with(&untagged).measure_healing(Backlog::Events, 500, 32_000, 0)?;
    assert!(healing.backlog.is_some_and(|it| it < 60.0), "{healing:?}");
    assert!(
        healing.crossing_bytes < 3 * healing.backlog_bytes,
        "{healing:?}"
    );
    assert_eq!(healing.failures + healing.missed, 0, "{healing:?}");
    Ok(())
}

/// The members differ for as long as batches wait in the link's queue, so their repairs must not keep it full.
#[test]
fn repairs_of_the_members_keep_no_link_full() -> Result<(), Failure> {
    let untagged = [
        ("cluster.region_tags", "false"),
        ("cluster.nodes", "120"),
        ("network.regions.nodes", "[60, 60]"),
    ];
    let trial = two_sites_with(&untagged);
    for seed in 8..12 {
        let healing = trial.measure_healing(Backlog::Events, 500, 16_000, seed)?;
        assert!(healing.backlog.is_some_and(|it| it < 120.0), "{healing:?}");
        assert_eq!(healing.failures + healing.missed, 0, "{healing:?}");
    }
    Ok(())
}

fn assert_that_a_flood_fails_no_member(bytes_per_second: &str, seed: u64) {
    let flood = "[{ every = '8ms', from = '10s', until = '20s', event = { nodes = '0..3', payload = 400 } }]";
    let report = two_sites_with(&[
        ("lasts", "60s"),
        ("cluster.joined", "true"),
        ("cluster.nodes", "120"),
        ("network.regions.nodes", "[60, 60]"),
        ("network.regions.bytes_per_second", bytes_per_second),
        ("work", flood),
    ])
    .run(seed);
    assert!(report.held(), "{report}");
    assert_eq!(report.tally("running nodes taken for failed"), Some(0));
}

#[test]
fn senders_that_ignore_a_full_link_fail_no_member_of_a_large_cluster() {
    assert_that_a_flood_fails_no_member("32000", 0);
}

#[test]
fn a_link_that_drops_all_acks_to_some_nodes_fails_no_member() {
    for seed in [2, 3] {
        assert_that_a_flood_fails_no_member("16000", seed);
    }
}

#[test]
fn a_load_above_the_capacity_of_a_link_slows_its_senders_and_fails_no_member() -> Result<(), Failure>
{
    let mut world = World::builder(1).nodes(12).joined().build();
    // The far site is too small to be most of a sender's children.
    for node in 9..12 {
        let tags = Tags::from([("region".to_owned(), "far".to_owned())]);
        world.set_tags(node, &tags).expect("it runs");
    }
    let tagged = world.now() + SECOND;
    while world.next_event(tagged)?.is_some() {}
    world.add_bottleneck(Bottleneck::between(0..9, 9..12, 64_000));

    // Three senders offer about four times what the link carries.
    let mut accepted = 0_u32;
    let mut delivered = 0;
    for step in 0..12_000 {
        let is_congested = |node| world.node(node).expect("it runs").is_congested();
        for sender in Vec::from_iter((0..3).filter(|node| step < 6_000 && !is_congested(*node))) {
            let payload = accepted.to_le_bytes().repeat(100);
            world.user_event(sender, "job", &payload).expect("it fits");
            accepted += 1;
        }
        let until = world.now() + SECOND / 200;
        while let Some(logged) = world.next_event(until)? {
            match logged.event {
                Event::User(_) => delivered += 1,
                Event::Member(event) => assert_ne!(event.kind, MemberEventKind::Failed),
                Event::EventsMissed { .. } => panic!("node {} missed events", logged.node),
                _ => {}
            }
        }
    }
    assert!((1_000..6_000).contains(&accepted), "{accepted} events");
    assert_eq!(delivered, 12 * accepted);
    Ok(())
}

#[test]
fn the_warnings_of_a_lasting_lag_cost_a_node_little_more_in_a_larger_cluster() {
    let traffic = |nodes| {
        // A round trip between the sites takes longer than the probe timeout.
        let report = two_sites_with(&[
            ("lasts", "12s"),
            ("cluster.joined", "true"),
            ("cluster.nodes", nodes),
            ("config.detection_time", "2s"),
            ("network.regions.nodes", "['50%', '50%']"),
            (
                "network.regions.distances",
                "[['0s', '80ms'], ['80ms', '0s']]",
            ),
        ])
        .run(0);
        assert!(report.held(), "{report}");
        report.bytes_per_node_per_second
    };
    let (small, large) = (traffic("400"), traffic("1200"));
    assert!(large < 1.5 * small, "{small} and {large} B/s");
}
