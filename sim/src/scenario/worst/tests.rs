//! Tests of the figures, and of the search on made-up harms, which do not depend on the protocol.

use std::collections::BTreeSet;

use super::*;
use crate::scenario::format::model::Model;

fn model(more: &str) -> Model {
    let text = format!("lasts = '90s'\ncluster = {{ nodes = 6, joined = true }}\n{more}");
    Model::parse_with(&text, &[]).unwrap()
}

fn read(model: &Model, figure: Figure, among: Among) -> Option<Reading> {
    model.measure(figure, among, &mut || true)
}

fn goal(budget: &str) -> Goal {
    Goal {
        figure: Figure::Traffic,
        among: Among::All,
        budget: budget.parse().unwrap(),
        limit: None,
        only_draws: false,
    }
}

/// Searches with `harm` in place of a simulation.
fn search(model: &Model, goal: Goal, tries: usize, harm: &mut dyn FnMut(&Model) -> f64) -> Model {
    let mut measure = |batch: &[Model]| {
        let is_open = false;
        let values = batch.iter().map(&mut *harm);
        Some(
            values
                .map(|value| Some(Reading { value, is_open }))
                .collect(),
        )
    };
    let mut search = Search::new(model, goal, 0).unwrap();
    while search.step(tries, &mut measure) {}
    assert_eq!(search.tried(), tries);
    search.simplified(&mut measure).unwrap().0
}

#[test]
fn a_budget_is_read_in_digits_or_words() {
    for (text, members, links) in [
        ("three members", 3, 0),
        ("One link between zones", 0, 1),
        ("2 nodes, 1 link", 2, 1),
        ("1 member and 2 links", 1, 2),
    ] {
        let budget = Budget { members, links };
        assert_eq!(text.parse(), Ok(budget));
        assert_eq!(budget.to_string().parse(), Ok(budget));
    }
    for text in ["", "3", "0 members", "3 racks", "1 member, 2 members"] {
        assert!(text.parse::<Budget>().is_err(), "{text}");
    }
}

#[test]
fn figures_of_all_nodes_agree_with_the_report() {
    let model = model(
        "fault = [{ at = '5s', power_off.nodes = 5 }]\n\
         work = [{ every = '5s', event = { nodes = '0..5', payload = 10 } }]",
    );
    let report = model.run(0);
    let most = |times: &[f64]| times.iter().copied().fold(0.0, f64::max);
    for (figure, expected) in [
        (Figure::Detection, most(&report.noticed_last)),
        (Figure::Convergence, most(&report.noticed_last)),
        (Figure::EventLatency, most(&report.delivered_after)),
        (Figure::Traffic, report.bytes_per_node_per_second),
    ] {
        let Reading { value, is_open } = read(&model, figure, Among::All).unwrap();
        assert!(expected > 0.0 && !is_open, "{figure:?}");
        assert!((value / expected - 1.0).abs() < 0.01, "{figure:?}: {value}");
    }
}

#[test]
fn a_paused_node_counts_only_among_all_nodes() {
    let model = model(
        "fault = [{ at = '1s', for = '70s', pause.nodes = 4 }, { at = '5s', crash.nodes = 5 }]\n\
         work = [{ from = '2s', until = '3s', every = '5s', event = { nodes = 0 } }]",
    );
    let value = |figure, among| read(&model, figure, among).unwrap().value;
    for figure in [Figure::Detection, Figure::EventLatency] {
        assert!(value(figure, Among::All) >= 66.0, "{figure:?}");
        assert!(value(figure, Among::Untouched) < 60.0, "{figure:?}");
    }
    assert!(value(Figure::FalseFailures, Among::All) >= 4.0);
    assert_eq!(value(Figure::FalseFailures, Among::Untouched), 0.0);
}

#[test]
fn what_the_run_did_not_see_end_exceeds_any_limit() {
    let model = model(
        "fault = [{ at = '89s', power_off.nodes = 5 }, { at = '88s', partition.side = 4 }]\n\
         work = [{ from = '89s', until = '90s', every = '5s', event = { nodes = 0 } }]",
    );
    for figure in [Figure::Detection, Figure::Convergence, Figure::EventLatency] {
        let reading = read(&model, figure, Among::All).unwrap();
        assert!(reading.is_open && reading.exceeds(1e9), "{figure:?}");
    }
}

#[test]
fn a_run_with_nothing_to_measure_has_no_reading() {
    assert_eq!(read(&model(""), Figure::Detection, Among::All), None);
    let lossy = model("fault = [{ for = '1s', network.loss = 0.1 }]");
    assert_eq!(read(&lossy, Figure::Traffic, Among::Untouched), None);
}

#[test]
fn candidates_stay_within_the_budget_and_cover_every_kind() {
    let mut kinds = BTreeSet::new();
    search(&model(""), goal("2 members"), 300, &mut |scenario| {
        let faults = scenario.faults.iter();
        let touched = BTreeSet::from_iter(faults.flat_map(|it| it.touched(6, scenario.seed)));
        assert!(touched.len() <= 2, "{}", scenario.to_toml());
        assert!(scenario.calm_from().as_secs() <= 60);
        kinds.extend(scenario.faults.iter().map(|fault| fault.kind()));
        (scenario.seed % 97) as f64
    });
    assert_eq!(kinds.len(), 10, "{kinds:?}");

    let zones = model(
        "member = [{ name = 'a', count = 2, tags.zone = 'a' }, { name = 'b', count = 2, tags.zone = 'b' }, \
         { name = 'c', count = 2, tags.zone = 'c' }]",
    );
    search(&zones, goal("1 link"), 200, &mut |scenario| {
        let faults = scenario.faults.iter();
        let touched = BTreeSet::from_iter(faults.flat_map(|it| it.touched(6, scenario.seed)));
        assert_eq!(touched.len(), 4, "{}", scenario.to_toml());
        (scenario.seed % 97) as f64
    });
}

#[test]
fn the_search_climbs_to_a_planted_harm_and_leaves_only_its_cause() {
    // Only a slow node 3 does harm, and more the slower it is.
    let mut harm = |scenario: &Model| {
        let slow = scenario.faults.iter().filter_map(|it| it.slow.as_ref());
        let own = slow.filter(|slow| slow.nodes.may_include(3, 6));
        let times = own.map(|slow| slow.per_input.0.as_secs_f64());
        times.fold(0.0, f64::max)
    };
    let worst = search(&model(""), goal("3 members"), 600, &mut harm);
    assert_eq!(harm(&worst), 0.5);
    assert_eq!(worst.faults.len(), 1, "{}", worst.to_toml());
    assert_eq!(worst.faults[0].touched(6, 0), [3]);
}

#[test]
fn a_budget_that_the_scenario_cannot_meet_is_refused() {
    for (budget, reason) in [
        ("6 members", "fewer members than the 6"),
        ("1 link", "the 0 links"),
    ] {
        let error = Search::new(&model(""), goal(budget), 0).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}
