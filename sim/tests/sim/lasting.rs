//! A cluster is judged and measured while a network fault lasts.

use std::time::Duration;

use serf_sim::scenario::model::{Impact, Period};
use serf_sim::scenario::{Report, Trial};
use serf_sim::{Cut, Failure, World};

const SPLIT: &str = "
    lasts = '200s'
    cluster = { nodes = 9, joined = true }
    fault = [{ at = '10s', for = '130s', partition.side = '0..4' }]
    work = [
        { every = '1s', event = {} },
        { every = '3s', query = {} },
        { every = '3s', state.delete = 0.2 },
        { every = '3s', state.cluster = true },
        { every = '1s', message = {} },
    ]";

fn run(keys: &[(&str, &str)]) -> Report {
    Trial::parse_with(SPLIT, keys).unwrap().run(1)
}

#[track_caller]
fn fails_with(keys: &[(&str, &str)], words: &str) {
    let report = run(keys);
    assert!(
        !report.held() && report.to_string().contains(words),
        "{report}"
    );
}

fn link(keys: &str) -> String {
    format!("{{ at = '10s', for = '130s', link = {{ side = '0..4', {keys} }} }}")
}

#[test]
fn both_sides_of_a_split_or_of_a_dead_link_settle_and_work() {
    let settles = ("expect.settles_within", "100s");
    for report in [
        run(&[settles]),
        run(&[settles, ("fault.0", &link("loss = 1"))]),
    ] {
        assert!(report.held(), "{report}");
        assert!(report.tally("operations judged during lasting faults") > Some(50));
    }
}

#[test]
fn wrong_views_changing_views_and_late_work_each_fail() {
    let at_once = ("expect.settles_within", "1s");
    let lossy = link("loss = 0.9999");
    let lossy = ("fault.0", lossy.as_str());
    fails_with(&[at_once], "but lists it as alive");
    fails_with(
        &[("expect.settles_within", "100s"), lossy],
        "but does not list it as alive",
    );
    fails_with(&[at_once, lossy, ("work", "[]")], "views still change");
    fails_with(
        &[at_once, lossy, ("config.suspicion_mult", "60")],
        "members that it lists as alive",
    );
}

#[test]
fn an_expectation_with_nothing_to_judge_fails() {
    fails_with(
        &[("expect.settles_within", "3m")],
        "there are lasting faults",
    );
    fails_with(
        &[("expect.sides.0.replied", "0.9"), ("work", "[]")],
        "there are figures",
    );
}

#[test]
fn each_side_has_figures_for_each_period() {
    let (_, world) = Trial::parse(SPLIT)
        .unwrap()
        .run_observed(1, Vec::new(), &mut |_| true);
    let sides = Impact::sides(&world);
    let periods = Vec::from_iter(sides.iter().map(|side| (side.nodes, side.figures.seconds)));
    assert_eq!(
        periods,
        [
            (4, 10.0),
            (4, 130.0),
            (4, 60.0),
            (5, 10.0),
            (5, 130.0),
            (5, 60.0)
        ]
    );
    for side in sides {
        let figures = &side.figures;
        assert_eq!(figures.flaps, 0.0, "{side:?}");
        assert_eq!(
            figures.noticed_after > Some(4.0),
            side.when == Period::During,
            "{side:?}"
        );
        if side.when == Period::During {
            assert!(figures.replied > Some(0.9), "{side:?}");
            for latencies in [&figures.events, &figures.writes, &figures.messages] {
                assert_eq!(latencies.completed(), Some(1.0), "{side:?}");
                assert!(latencies.quantile(0.5) < Some(0.1), "{side:?}");
            }
        }
    }
}

#[test]
fn each_figure_can_be_bounded() {
    let generous = "{ nodes = 'node-1', flaps = 0, noticed_within = '100s', events_within = '1s', quantile = 0.5 }";
    let report = run(&[("expect.sides.0", generous)]);
    assert!(report.held(), "{report}");
    fails_with(
        &[("expect.sides.0.noticed_within", "2s")],
        "the partition is noticed within 2s",
    );

    let flapping = link("loss = 0.9999, flap = { down = '40s', up = '40s' }");
    for (key, limit, words) in [
        ("flaps", "0", "flaps per node"),
        ("failures", "0", "failures of reachable members"),
        ("asked", "0.99", "queries reach 99 %"),
        ("replied", "0.99", "responses come from 99 %"),
        ("events_within", "5s", "events arrive"),
        ("writes_within", "5s", "writes arrive"),
        ("messages_within", "5s", "messages are acknowledged"),
    ] {
        let report = run(&[
            ("fault.0", &flapping),
            (&format!("expect.sides.0.{key}"), limit),
        ]);
        let expected = report
            .failure
            .map(|failure| failure.expected)
            .unwrap_or_default();
        assert!(expected.contains(words), "{key}: {expected}");
    }
}

#[test]
fn a_drawn_lasting_fault_follows_the_recovery_and_is_named_in_a_failure() {
    let text = "lasts = '1s'\ncluster.nodes = 9\nexpect = { recovers = true, endures = 'third' }";
    let trial = Trial::parse(text).unwrap();
    let report = trial.run(1);
    assert!(report.held(), "{report}");
    assert!(report.tally("operations judged during lasting faults") >= Some(24));
    let hasty = trial
        .with(&[("expect.settles_within", "1s")])
        .unwrap()
        .run(1);
    assert!(
        hasty
            .to_string()
            .contains("during the lasting fault `third`: [{"),
        "{hasty}"
    );
}

#[test]
fn some_seeds_have_over_512_nodes() {
    assert!((0..500).any(|seed| Trial::draw(seed, None).cluster.nodes > 512));
}

#[test]
fn a_partition_that_ends_before_its_deadline_decides_nothing() {
    fails_with(
        &[
            ("fault.0.for", "1s"),
            ("expect.sides.0.noticed_within", "30s"),
            ("work", "[]"),
        ],
        "there are figures",
    );
}

#[test]
fn sides_have_the_words_of_their_fault() {
    let text = "lasts = '2s'\ncluster.joined = true\nfault = [{ partition.side = 'role=db' }]
        member = [
            { name = 'pg', count = 2, tags = { rack = '1', role = 'db' } },
            { name = 'web', count = 2, tags = { rack = '2', role = 'web' } },
        ]";
    let (_, world) = Trial::parse(text)
        .unwrap()
        .run_observed(1, Vec::new(), &mut |_| true);
    let names = Vec::from_iter(Impact::sides(&world).into_iter().map(|side| side.side));
    assert_eq!(names, ["role=db", "all but role=db"]);
}

#[test]
fn a_bridge_between_large_and_interleaved_halves_recovers_from_its_overload() -> Result<(), Failure>
{
    let mut world = World::builder(0).nodes(700).joined().build();
    // Addresses say nothing about the sides, so every other hop of the tree crosses node 0.
    let (side, other): (Vec<_>, Vec<_>) =
        (1..700_usize).partition(|node| node.pow(3) % 1_013 < 506);
    world.cut(Cut::between(side, other));
    let suspicions = |world: &World| world.node(1).expect("it runs").counters().suspicions;
    world.run_for(Duration::from_secs(25))?;
    let at_first = suspicions(&world);
    world.run_for(Duration::from_secs(5))?;
    // The overload causes over 100. In many seeds one or two more follow while the last members find the bridge.
    let later = suspicions(&world) - at_first;
    assert!(later * 40 < at_first, "{at_first} suspicions, then {later}");
    let failures = |node| world.node(node).expect("it runs").counters().burials;
    assert_eq!((0..700).map(failures).sum::<u64>(), 0);
    Ok(())
}

/// From 100 s on, no query gets a response.
const MUTE: [(&str, &str); 3] = [
    ("expect.settles_within", "60s"),
    ("config.query_response_size_limit", "1"),
    ("work", "[{ from = '100s', every = '3s', query = {} }]"),
];

#[test]
fn a_node_that_is_slightly_slow_neither_prevents_nor_ends_the_verdict() {
    for fault in [
        "{ slow = { nodes = 7, per_input = '2ms' } }",
        "{ at = '80s', slow = { nodes = 7, per_input = '2ms' } }",
        "{ at = '80s', for = '60s', stutter = { nodes = 7, stops = '60ms', runs = '20s' } }",
    ] {
        let slowed = ("fault.1", fault);
        let report = run(&[("expect.settles_within", "100s"), slowed]);
        assert!(report.held(), "{fault}: {report}");
        fails_with(&[&MUTE[..], &[slowed]].concat(), "has no response from");
    }
}

#[test]
fn only_a_cut_of_a_probe_interval_begins_the_time_to_settle_again() {
    let flaps = |down| {
        format!(
            "{{ at = '11s', for = '110s', link = {{ side = 6, other = 7, loss = 1, flap = {{ down = '{down}', up = '3s' }} }} }}"
        )
    };
    let (brief, long) = (flaps("100ms"), flaps("1s"));
    let with = |within, fault| [("expect.settles_within", within), ("fault.1", fault)];
    fails_with(&with("4s", &brief), "but lists it as alive");
    let report = run(&with("100s", &brief));
    assert!(report.held(), "{report}");
    fails_with(&with("100s", &long), "there are lasting faults");
}

#[test]
fn an_outage_of_a_node_begins_the_time_to_settle_again() {
    let paused = ("fault.1", "{ at = '90s', for = '2s', pause.nodes = 7 }");
    fails_with(
        &[("expect.settles_within", "100s"), paused],
        "there are lasting faults",
    );
}

#[test]
fn work_that_is_on_its_way_at_the_end_leaves_settling_undecided() {
    let cut_short = [
        ("lasts", "105s"),
        ("fault.0", "{ at = '10s', partition.side = '0..4' }"),
        ("work.0.until", "104s"),
    ];
    fails_with(&[&MUTE[..], &cut_short[..]].concat(), "has yet to arrive");
}

#[test]
fn a_negligible_fault_moves_no_period_of_a_partition() {
    let periods = |keys: &[(&str, &str)]| {
        let trial = Trial::parse_with(SPLIT, keys).unwrap();
        let (_, world) = trial.run_observed(1, Vec::new(), &mut |_| true);
        let sides = Impact::sides(&world).into_iter();
        Vec::from_iter(sides.map(|side| (side.side, side.when, side.figures.seconds)))
    };
    let jumbo = "{ for = '180s', link = { side = 1, other = 2, mtu = 9000 } }";
    assert_eq!(periods(&[("fault.1", jumbo)]), periods(&[]));
}

#[test]
fn a_query_with_a_tag_filter_is_judged_too() {
    let filtered = ("work.0.filter_tags", "{ role = '.*' }");
    fails_with(&[&MUTE[..], &[filtered]].concat(), "has no response from");
}

#[test]
fn a_leave_a_link_that_is_mostly_down_and_a_query_within_a_cut_violate_nothing() {
    for fault in [
        "at = '20s', leave.nodes = 7",
        "at = '120s', for = '60s', link = { side = 7, other = '4..7', loss = 1, flap = { down = '990ms', up = '10ms' } }",
        "at = '120s', for = '900ms', partition.side = 7",
    ] {
        let text = format!(
            "lasts = '400s'
             cluster = {{ nodes = 8, joined = true }}
             fault = [{{ at = '5s', partition.side = '0..4' }}, {{ {fault} }}]
             work = [{{ from = '120010ms', until = '121s', every = '5s', query = {{ nodes = 6, timeout = '500ms' }} }}]
             expect.settles_within = '100s'"
        );
        let report = Trial::parse(&text).unwrap().run(0);
        assert!(report.held(), "{fault}: {report}");
    }
}

#[test]
fn a_brief_cut_does_not_excuse_a_query_that_outlasts_it() {
    let text = "lasts = '200s'
        cluster = { nodes = 8, joined = true }
        fault = [{ at = '5s', partition.side = '0..4' }, { at = '120s', for = '900ms', partition.side = 1 }]
        work = [{ from = '120010ms', until = '121s', every = '5s', query.nodes = 0 }]
        expect.settles_within = '100s'";
    let run = |keys: &[(&str, &str)]| Trial::parse_with(text, keys).unwrap().run(0);
    let report = run(&[]);
    assert!(report.held(), "{report}");
    let mute = run(&[("config.query_response_size_limit", "1")]);
    assert!(mute.to_string().contains("has no response from"), "{mute}");
}
