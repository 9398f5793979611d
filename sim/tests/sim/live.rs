//! Interactive worlds.

use std::time::Duration;

use serf_sim::chronicle::UpdateKind;
use serf_sim::scenario::{Builtin, Frame, Live, Trial};

const CALM: &str = "lasts = \"1m\"\ncluster = { nodes = 30, joined = true }";

/// Advances by this time, in the steps that the page uses.
fn run(live: &mut Live, milliseconds: u64) -> Vec<Frame> {
    let steps = 0..milliseconds / 50;
    let frames = steps.map(|_| live.run(Duration::from_millis(50)).unwrap());
    frames.collect()
}

#[test]
fn the_scenario_and_its_settings_reproduce_a_session_exactly() {
    let mut live = Live::start_trial(&Trial::parse(CALM).unwrap(), 5).unwrap();
    run(&mut live, 2_000);
    live.event(3);
    live.crash(&[4, 5]);
    run(&mut live, 9_000);
    live.set_network(Some(Duration::from_millis(20)), None);
    live.cut(&[0, 1, 2]);
    run(&mut live, 20_000);
    live.set_network(None, Some(0.1));
    live.heal();
    live.start_again(&[4]);
    run(&mut live, 15_000);
    let hash = live.world().trace_hash().to_string();

    let again = live.trial();
    let parsed = Trial::parse(&again.to_toml()).unwrap();
    assert_eq!(parsed.run(5).trace, hash);
    let added = live.additions(0, 0);
    let added: Vec<(&str, &str)> = added
        .iter()
        .map(|(key, value)| (&**key, &**value))
        .collect();
    assert_eq!(Trial::parse_with(CALM, &added).unwrap(), again);
}

#[test]
fn an_event_and_a_death_are_seen_hop_by_hop() {
    let mut live = Live::start_trial(&Trial::parse(CALM).unwrap(), 1).unwrap();
    live.event(3);
    let frames = run(&mut live, 3_000);
    let hops = frames.iter().flat_map(|frame| &frame.hops);
    let receipts: Vec<_> = hops.filter(|hop| hop.news == UpdateKind::Event).collect();
    assert_eq!(receipts.len(), 30);
    assert_eq!((receipts[0].node, receipts[0].from), (3, None));
    // Every other node received it from one that had it earlier.
    for (nth, hop) in receipts.iter().enumerate().skip(1) {
        let from = hop.from.unwrap();
        assert!(receipts[..nth].iter().any(|it| it.node == from), "{hop:?}");
    }

    live.crash(&[7]);
    let frames = run(&mut live, 30_000);
    let last = frames.last().unwrap();
    assert_eq!(
        (last.doubters[7], last.running, last.agreeing),
        (29, 29, 29)
    );
    assert_eq!(last.states.find('d'), Some(7));
    let story: Vec<String> = live.story(7).into_iter().map(|it| it.1).collect();
    let story = story.join("\n");
    for part in [
        "crashes",
        "is the first to learn that it is suspected",
        "of 29 to mark it as failed",
    ] {
        assert!(story.contains(part), "{part}: {story}");
    }
}

#[test]
fn the_additions_fit_every_built_in_scenario() {
    for builtin in Builtin::all() {
        let trial = builtin.trial();
        let mut live = Live::start_trial(&trial, 1).unwrap();
        live.run(Duration::from_millis(100)).unwrap();
        live.event(0);
        live.heal();
        let added = live.additions(trial.faults.len(), trial.work.len());
        let added = Vec::from_iter(added.iter().map(|(key, value)| (&**key, &**value)));
        assert_eq!(
            Trial::parse_with(builtin.toml, &added),
            Ok(live.trial()),
            "{}",
            builtin.name
        );
    }
}
