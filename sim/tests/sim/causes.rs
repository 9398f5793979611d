//! A failure names the faults, work and settings that it needs, and the kinds of traffic behind it.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serf_sim::scenario::model::Model;

use crate::properties::{pick, seeds};

/// A fault, and an expectation that it violates.
const PLANTED: [(&str, &str); 8] = [
    (
        "{ at = '20s', for = '9s', link = { side = 5, latency = '400ms' } }",
        "delivered_to_all_within = '300ms'",
    ),
    (
        "{ at = '20s', for = '9s', network.loss = 0.6 }",
        "delivered_to_all_within = '300ms'",
    ),
    (
        "{ at = '2s', for = '30s', partition.side = '0..3' }",
        "delivered_to_all_within = '300ms'",
    ),
    (
        "{ at = '20s', for = '9s', link = { side = 5, one_way = true, latency = '400ms' } }",
        "answered_by_all_within = '300ms'",
    ),
    (
        "{ at = '20s', for = '9s', network.latency = '1s' }",
        "state_visible_within = '500ms'",
    ),
    (
        "{ at = '12s', for = '40s', pause.nodes = 5 }",
        "taken_for_failed = 0",
    ),
    (
        "{ at = '20s', power_off.nodes = 5 }",
        "detected_within = '2s'",
    ),
    (
        "{ at = '20s', power_off.nodes = 5 }",
        "converged_within = '2s'",
    ),
];

const HARMLESS: [&str; 9] = [
    "{ at = '1s', for = '100ms', pause.nodes = 5 }",
    "{ at = '11s', for = '80ms', pause.nodes = '0..4' }",
    "{ at = '19s', for = '1ms', partition.side = 5 }",
    "{ at = '3s', for = '60s', slow = { nodes = 'all', per_input = '10us' } }",
    "{ at = '5s', for = '60s', drift = { nodes = '4..', ppm = 100 } }",
    "{ at = '7s', wall_clock = { nodes = 5, ahead = '1s' } }",
    "{ at = '4s', for = '50s', link = { side = 1, other = 2, latency = '3ms' } }",
    "{ at = '6s', for = '50s', narrow = { nodes = 6, bytes_per_second = 10000000, queue = 1000000 } }",
    "{ pause.nodes = 'all', recur = { every = '20s', lasts = '10ms' } }",
];

fn model(keys: &str) -> Model {
    let text = format!("lasts = '80s'\ncluster = {{ nodes = 8, joined = true }}\n{keys}");
    Model::parse_with(&text, &[]).unwrap_or_else(|error| panic!("{text}\n{error}"))
}

#[test]
fn a_cause_that_is_planted_among_harmless_faults_is_the_one_that_is_named() {
    let mut explained = BTreeSet::new();
    for seed in seeds(24) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let nth = seed as usize % PLANTED.len();
        let (cause, expectation) = PLANTED[nth];
        let mut faults = Vec::from_iter(BTreeSet::from_iter(
            (0..4).map(|_| pick(&mut rng, &HARMLESS)),
        ));
        let place = pick(&mut rng, &[0, 1, faults.len()]);
        faults.insert(place, cause);
        let model = model(&format!(
            "fault = [{}]
             work = [
                 {{ every = '1s', event.nodes = '0..3' }},
                 {{ every = '2s', query.nodes = '0..3' }},
                 {{ every = '2s', state.nodes = '0..3' }},
             ]
             expect.{expectation}",
            faults.join(", ")
        ));
        let report = model.run(seed);
        if report.failure.is_some() {
            let needs = model.needs(&report, &mut || true).unwrap();
            assert_eq!(needs.faults, [place], "{report}\n{faults:#?}");
            explained.insert(nth);
        }
    }
    assert_eq!(explained.len(), PLANTED.len(), "{explained:?}");
}

#[test]
fn a_failure_names_the_work_and_the_settings_that_it_needs() {
    let model = model(
        "network = { latency = '80ms', duplicate = 0.01 }
         config.gossip_nodes = 4
         fault = [{ at = '1s', for = '100ms', pause.nodes = 5 }]
         work = [{ every = '1s', state.nodes = 0 }, { from = '5s', every = '1s', event.nodes = 0 }]
         expect.delivered_to_all_within = '50ms'",
    );
    let needs = model.needs(&model.run(0), &mut || true).unwrap();
    assert!(needs.faults.is_empty(), "{needs:?}");
    assert_eq!(needs.work, Some(vec![1]));
    assert_eq!(needs.settings, Some(vec!["network.latency".to_owned()]));
}

#[test]
fn an_excess_of_traffic_is_broken_down_by_kind_and_link() {
    for (work, kind) in [
        ("event = { nodes = 0, payload = 400 }", "events"),
        ("state = { nodes = 0, size = 400 }", "keys"),
        ("message = { nodes = 0, payload = 800 }", "direct messages"),
    ] {
        let model = model(&format!(
            "network.regions = {{ names = ['east', 'west'], nodes = [4, 4], distances = [['0ms', '5ms'], ['5ms', '0ms']] }}
             work = [{{ every = '100ms', {work} }}]
             expect.bytes_per_node_per_second = 200"
        ));
        let report = model.run(0);
        let volumes = model.excess_traffic(&report, None, &mut || true);
        let [total, link] = &volumes[..] else {
            panic!("{report}");
        };
        assert_eq!((total.kinds[0].name, link.kinds[0].name), (kind, kind));
        assert_eq!(link.what, "from east to west");
        let rates = total.kinds.iter().flat_map(|kind| &kind.rates);
        let bytes: f64 = rates.map(|(_, rate)| rate).sum();
        let sent = report.bytes_per_node_per_second * 8.0 * 80.0;
        assert!((bytes / sent - 1.0).abs() < 0.05, "{bytes} of {sent}");
    }
}
