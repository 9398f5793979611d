mod convergence;
mod effect;
mod faults;
mod required;
mod returns;

use std::time::Duration;

use super::*;

const BASE: &str = r#"
about = "A test"
lasts = "2m"
cluster.nodes = 8
"#;

fn refused(text: &str) -> String {
    let parsed = Scenario::parse(&format!("{BASE}\n{text}"));
    parsed.expect_err("it is refused").to_string()
}

#[test]
fn scenarios_round_trip_through_toml() {
    for builtin in builtins() {
        let scenario = Scenario::parse(builtin.toml);
        let scenario = scenario.unwrap_or_else(|error| panic!("{}: {error}", builtin.name));
        let text = scenario.to_toml();
        let again = Scenario::parse(&text);
        assert_eq!(again, Ok(scenario), "{text}");
    }
    for seed in 0..200 {
        let scenario = Scenario::draw(seed);
        let text = scenario.to_toml();
        let again = Scenario::parse(&text);
        assert_eq!(again, Ok(scenario), "seed {seed}: {text}");
    }
}

#[test]
fn built_in_scenarios_scale_with_the_cluster_size() {
    for builtin in Builtin::all() {
        for nodes in ["500", "10000", "100000"] {
            let scenario = Trial::parse_with(builtin.toml, &[("cluster.nodes", nodes)]);
            let scenario = scenario.unwrap_or_else(|error| panic!("{}: {error}", builtin.name));
            for group in &scenario.groups {
                let few = matches!(group.nodes, Nodes::Range(_, Some(End::At(Node(0..)))));
                assert!(!few, "{} has a group of a fixed size", builtin.name);
            }
        }
    }
}

#[test]
fn a_mistake_names_the_key_the_value_and_what_is_accepted() {
    let unknown = refused("[expect]\nconverged_in = \"1m\"");
    assert!(unknown.contains("converged_in"), "{unknown}");
    assert!(unknown.contains("converged_within"), "{unknown}");

    let time = refused("[expect]\nconverged_within = \"soon\"");
    assert!(time.contains("converged_within = \"soon\""), "{time}");
    assert!(time.contains("such as \"500ms\""), "{time}");

    let number = refused("[expect]\nconverged_within = 5");
    assert!(number.contains("integer `5`"), "{number}");
    assert!(number.contains("such as \"500ms\""), "{number}");

    let text = refused("network.loss = \"much\"");
    assert!(text.contains("string \"much\""), "{text}");
    assert!(text.contains("from 0 to 1"), "{text}");

    let share = refused("network.loss = 1.5");
    assert!(share.contains("network.loss = 1.5"), "{share}");
    assert!(share.contains("from 0 to 1"), "{share}");

    let nodes = refused("[[fault]]\nat = \"1s\"\ncrash.nodes = \"some\"");
    assert!(nodes.contains("\"any 3\""), "{nodes}");

    let two = refused("[[fault]]\ncrash.nodes = 1\npause.nodes = 2");
    assert!(
        two.starts_with("fault.0 is crash and pause, expected one of crash, "),
        "{two}"
    );

    let beyond = refused("[[fault]]\ncrash.nodes = [1, 8]");
    assert_eq!(
        beyond,
        "fault.0.crash is node 8, expected nodes less than 8"
    );

    for (latency, named) in [
        ("5", "integer `5`"),
        ("\"5\"", "string \"5\""),
        ("{ from = \"5ms\" }", "latency"),
        ("{ from = \"5ms\", till = \"6ms\" }", "`till`"),
    ] {
        let times = refused(&format!("network.latency = {latency}"));
        assert!(times.contains(named), "{times}");
        assert!(
            times.contains("ms\"") && times.contains("expected"),
            "{times}"
        );
    }

    let large = refused("config.gossip_nodes = 300");
    assert!(large.contains("a whole number from 0 to 255"), "{large}");

    let drift = refused("[[fault]]\ndrift = { nodes = 1, ppm = 5000000 }");
    assert_eq!(
        drift,
        "fault.0.drift.ppm is 5000000, expected -900000 to 1000000"
    );

    let config = refused("config.packet_budget = 100");
    assert_eq!(config, "config.packet_budget is 100, expected 508 to 65507");
}

#[test]
fn values_are_overridden_by_their_keys() {
    let text = "lasts = \"1m\"\ncluster.nodes = 3\n[[fault]]\ncrash.nodes = 1";
    let set = |key, value| Scenario::parse_with(text, &[(key, value)]);
    let nodes = set("cluster.nodes", "5").map(|it| it.cluster.nodes);
    assert_eq!(nodes, Ok(5));
    let lasts = set("lasts", "5m").map(|it| it.lasts.to_string());
    assert_eq!(lasts, Ok("5m".to_owned()));
    let interval = set("config.probe_interval", "2s").map(|it| it.config.probe_interval);
    assert_eq!(interval.map(|it| it.map(|it| it.0.as_secs())), Ok(Some(2)));
    let at = set("fault.0.at", "\"7s\"").map(|it| it.faults[0].at.0.as_secs());
    assert_eq!(at, Ok(7));
    let wrong = set("fault.3.at", "7s").map_err(|error| error.to_string());
    let accepted = "fault.3.at is about \"3\", expected an index below 1, or 1 to append";
    assert_eq!(wrong, Err(accepted.to_owned()));
}

#[test]
fn faults_and_work_are_added_by_the_number_after_the_last() {
    let text = "lasts = \"2m\"\ncluster.nodes = 9\n[[fault]]\ncrash.nodes = 1";
    let added = [
        ("fault.1.at", "5s"),
        ("fault.1.crash.nodes", "2..4"),
        ("work.0.every", "1s"),
        ("work.0.event", "{ payload = 9 }"),
    ];
    let whole = "[[fault]]\nat = \"5s\"\ncrash.nodes = \"2..4\"\n\
                 [[work]]\nevery = \"1s\"\nevent.payload = 9";
    assert_eq!(
        Scenario::parse_with(text, &added),
        Scenario::parse(&format!("{text}\n{whole}"))
    );
}

#[test]
fn a_failing_scenario_shrinks() {
    let text = r#"
lasts = "3m"
cluster.nodes = 12
network.loss = 0.01
config.gossip_nodes = 4

[[fault]]
at = "5s"
for = "10s"
pause.nodes = [3, 4]

[[fault]]
at = "20s"
crash.nodes = [5, 6, 7]

[[work]]
every = "5s"
event.payload = 10

[expect]
detected_within = "1s"
"#;
    let scenario = Trial::parse(text).expect("it is valid");
    let fails = |it: &Trial| it.run(1).failure.is_some_and(|it| it.at > 0.0);
    assert!(fails(&scenario));
    let small = scenario.shrink(300, &mut |it| fails(it));
    assert!(small.work.is_empty(), "{}", small.to_toml());
    assert!(small.cluster.nodes <= 6, "{}", small.to_toml());
    assert!(small.faults.len() <= 1, "{}", small.to_toml());
    assert_eq!(small.network, Network::default());
    assert!(fails(&small), "{}", small.to_toml());
}

#[test]
fn shrinking_avoids_trivial_failures() {
    let text = r#"
lasts = "9m"
cluster.nodes = 6
config.dead_reclaim = "1s"

[[fault]]
at = "40s"
for = "40s"
leave.nodes = [1, 2]

[[fault]]
at = "60s"
for = "40s"
move.nodes = [3]

[expect]
converged_within = "2m"
"#;
    let scenario = Trial::parse(text).expect("it is valid");
    assert!(scenario.run(1).held());
    let small = scenario.shrink(1_000, &mut |it| it.faults.len() == 2);
    let report = small.run(1);
    assert!(report.held(), "{}{report}", small.to_toml());
    assert!(small.lasts < scenario.lasts && small.faults[1].at < scenario.faults[1].at);
    assert_eq!(small.lasts.0, small.model().least());
}

#[test]
fn a_failed_expectation_is_reported() {
    let run = |expect: &str| {
        let text = format!("{BASE}[[fault]]\nat = \"5s\"\ncrash.nodes = 3\n[expect]\n{expect}");
        Scenario::parse(&text).expect("it is valid").run(1)
    };
    let held = run("detected_within = \"30s\"\nbytes_per_node_per_second = 10000");
    assert!(held.held(), "{held}");
    assert_eq!(held.faults.get("crashes"), Some(&1));
    assert_eq!(held.noticed_last.len(), 1);
    for wrong in [
        "detected_within = \"10ms\"",
        "bytes_per_node_per_second = 1",
        "converged_within = \"10ms\"",
    ] {
        let report = run(wrong);
        assert!(report.failure.is_some(), "{wrong}: {report}");
    }
}

#[test]
fn removing_a_fault_does_not_change_the_nodes_of_another() {
    let fault = "[[fault]]\nat = \"5s\"\ncrash.nodes = \"any 2\"\n";
    let other = "[[fault]]\nat = \"90s\"\nfor = \"1s\"\npause.nodes = \"any 3\"\n";
    let noticed = |faults: &str| {
        let scenario = Scenario::parse(&format!("{BASE}{faults}")).expect("it is valid");
        scenario.run(1).noticed_first
    };
    assert_eq!(noticed(fault), noticed(&format!("{other}{fault}")));
}

#[test]
fn mistakes_about_groups_keys_queries_and_forgeries_are_named_too() {
    let fault = |what: &str| refused(&format!("[[fault]]\nat = \"1s\"\n{what}"));
    for (said, wanted) in [
        (
            refused("[[group]]\nnodes = \"0..9\""),
            "group.0.nodes is node 8, expected nodes less than 8",
        ),
        (
            refused("[[group]]\nnodes = 1\nprotocol = 1"),
            "group.0.protocol is 1, expected 2 to 5",
        ),
        (
            refused("[[group]]\nnodes = 1\ngossip_protocol = 9"),
            "group.0.gossip_protocol is 9, expected 1 to 5",
        ),
        (
            refused("[[group]]\nnodes = 1\nkeys = []"),
            "group.0.keys is empty, expected 1 to 64 words",
        ),
        (
            fault("keys = { nodes = 1, ring = [] }"),
            "fault.0.keys.ring is empty, expected 1 to 64 words",
        ),
        (
            fault("rotate = { by = 1 }"),
            "fault.0.rotate is nothing, expected one of install, use, remove",
        ),
        (
            fault("rotate = { by = 8, use = \"a\" }"),
            "fault.0.rotate.by is 8, expected less than 8",
        ),
        (
            fault("rotate = { by = -9, use = \"a\" }"),
            "fault.0.rotate.by is -9, expected -8 or more",
        ),
        (
            fault("crash.nodes = \"4..9\""),
            "fault.0.crash is node 8, expected nodes less than 8",
        ),
        (
            fault("crash.nodes = \"-2..50%\""),
            "fault.0.crash is -2..50%, none of 8 nodes, expected at least one node",
        ),
        (
            fault("crash.nodes = \"any 9\""),
            "fault.0.crash is any 9, expected \"any 8\" at most",
        ),
        (
            fault("query.payload = 2000"),
            "fault.0.query.payload is 2000, expected 0 to 896 with these settings",
        ),
        (
            fault("namesake = { nodes = 1, of = 9 }"),
            "fault.0.namesake.of is 9, expected less than 8",
        ),
        (
            fault("reuse_address = { by = 1, of = 1 }"),
            "fault.0.reuse_address is the same node twice, expected two different nodes",
        ),
        (
            fault("slander = { by = 1, nodes = \"all\", about = 2, every = \"1s\" }"),
            "fault.0.slander.every is 1s, expected a time of 1ms or more, with a `for`",
        ),
        (
            refused("[[work]]\nevery = \"1s\""),
            "work.0 is nothing, expected one of event, tags, query, join, leave, churn, state, message",
        ),
    ] {
        assert_eq!(said, wanted);
    }
    let wires = refused("[[group]]\nnodes = 1\nwires = \"both\"");
    assert!(wires.contains("wires = \"both\""), "{wires}");
    assert!(wires.contains("`auto`, `native`, `memberlist`"), "{wires}");
    let time = fault("poison = { by = 1, nodes = \"all\", time = -1 }");
    assert!(time.contains("time = -1"), "{time}");
}

#[test]
fn an_untested_expectation_fails() {
    for expect in [
        "delivered_to_all_within = \"5s\"",
        "answered_by_all_within = \"5s\"",
        "caught_up_within = \"5s\"",
        "detected_within = \"5s\"",
        "keys_done_by_all = true",
    ] {
        let scenario = Scenario::parse(&format!("{BASE}[expect]\n{expect}"));
        let report = scenario.expect("it is valid").run(1);
        let wrong = report.failure.as_ref();
        let missed = wrong.is_some_and(|it| it.expected.starts_with("there are "));
        assert!(missed, "{expect}: {report}");
    }
}

fn held(text: &str) -> Report {
    let report = Scenario::parse(text).expect("it is valid").run(1);
    assert!(report.held(), "{report}");
    report
}

#[test]
fn nodes_that_know_each_other_from_the_start_need_not_join() {
    let text = "lasts = \"1m\"\ncluster = { nodes = 50, late = 1, joined = true }\n\
                [[fault]]\nat = \"2s\"\njoin.nodes = 49\n[expect]\nconverged_within = \"5s\"";
    let report = held(text);
    assert_eq!(report.joined_after, Some(0.0));
}

#[test]
fn nodes_of_all_groups_know_those_of_their_cluster_from_the_start() {
    let text = "lasts = \"2m\"\n[cluster]\nnodes = 24\njoined = true\nkeys = [\"one\"]\n\
                [[group]]\nnodes = \"0..4\"\nwires = \"memberlist\"\n\
                [[group]]\nnodes = \"4..8\"\nprotocol = 3\n\
                [[group]]\nnodes = \"16..24\"\nlabel = \"other\"\nkeys = [\"two\"]\napart = true\n\
                [[work]]\nevery = \"5s\"\nevent.payload = 30\n[expect]\nno_false_failure = true\n\
                converged_within = \"1s\"\ndelivered_to_all_within = \"5s\"\n";
    let scenario = Scenario::parse(text).expect("it is valid");
    let (report, world) = scenario.run_observed(1, Vec::new(), &mut |_| true);
    assert!(report.held(), "{report}");
    let known = |node: usize| world.node(node).map_or(0, |it| it.alive_count());
    assert_eq!([0, 5, 12, 16, 23].map(known), [16, 16, 16, 8, 8]);
}

#[test]
fn large_clusters_start_converged_by_default() {
    let knows_itself = |toml: &str| {
        let text = format!("lasts = \"1m\"\ncluster = {{ {toml} }}");
        let scenario = Scenario::parse(&text).expect("it is valid");
        scenario.cluster.knows_itself()
    };
    assert!(!knows_itself("nodes = 1000"));
    assert!(knows_itself("nodes = 1001"));
    assert!(!knows_itself("nodes = 1001, joined = false"));
    assert!(!knows_itself("nodes = 1001, cold = true"));
    assert!(knows_itself("nodes = 2, joined = true"));
}

#[test]
fn queries_are_asked_as_work_and_once_and_all_have_to_answer() {
    let asking = format!(
        "{BASE}[[work]]\nfrom = \"16s\"\nevery = \"10s\"\nquery.payload = 8\n\
         [[fault]]\nat = \"20s\"\nquery = {{ nodes = [2, 3], timeout = \"3s\" }}\n"
    );
    let expecting = |bound| format!("{asking}[expect]\nanswered_by_all_within = \"{bound}\"");
    let report = held(&expecting("3s"));
    assert!(report.answered_after.len() > 8, "{report:?}");
    assert!(report.answered_after.iter().all(|took| *took < 3.0));
    let late = Scenario::parse(&expecting("1ms")).expect("it is valid");
    let wrong = late.run(1).failure.expect("a millisecond is too short");
    assert_eq!(wrong.expected, "queries are answered once by each");
}

#[test]
fn key_operations_have_to_be_done_by_all() {
    let rotate = |second: &str| {
        format!(
            "lasts = \"2m\"\ncluster = {{ nodes = 8, keys = [\"a\"] }}\n\
             [[fault]]\nat = \"5s\"\nrotate = {{ by = 2, install = \"b\" }}\n\
             [[fault]]\nat = \"15s\"\nrotate = {{ by = 3, {second} }}\n\
             [expect]\nkeys_done_by_all = true"
        )
    };
    held(&rotate("use = \"b\""));
    let unknown = Scenario::parse(&rotate("use = \"c\"")).expect("it is valid");
    let wrong = unknown.run(1).failure.expect("no node has that key");
    assert_eq!(wrong.expected, "key operations are done by all members");
}

#[test]
fn nodes_join_and_leave_at_a_rate() {
    let text = "lasts = \"2m\"\ncluster = { nodes = 20, late = 5 }\n\
                [[work]]\nevery = \"2s\"\njoin.nodes = \"15..20\"\n\
                [[work]]\nevery = \"3s\"\nleave.nodes = \"1..4\"\n\
                [expect]\ndown_at_end = 3\nconverged_within = \"5s\"";
    let report = held(text);
    assert_eq!(report.faults.get("late_starts"), Some(&5));
}

#[test]
fn key_operations_are_labelled_with_their_key_names() {
    let text = format!(
        "{BASE}cluster.keys = [\"old\"]\n[[fault]]\nrotate = {{ by = 0, use = \"new\" }}\n[[fault]]\nkeys = {{ nodes = 3, ring = \
         [\"new\", \"old\"] }}\n[[fault]]\nforce_leave = {{ by = 0, nodes = 3 }}"
    );
    let scenario = Scenario::parse(&text).expect("it is valid");
    let labels: Vec<String> = scenario.faults.iter().map(Fault::label).collect();
    assert_eq!(labels, ["rotate: use new", "keys: new, old", "force leave"]);
}

#[test]
fn keys_are_overridden_in_whatever_a_seed_draws() {
    for seed in (0..300).chain([1 << 63, u64::MAX]) {
        let drawn = Scenario::draw(seed);
        let set = Scenario::parse_with(&drawn.to_toml(), &[("config.gossip_nodes", "4")]);
        let mut wanted = drawn;
        wanted.config.gossip_nodes = Some(4);
        assert_eq!(set, Ok(wanted), "seed {seed}");
    }
}

#[test]
fn whole_numbers_have_all_the_digits_of_a_seed() {
    let text = "seed = 18446744073709551615\nlasts = \"1m\"\ncluster.nodes = 3";
    let other = Scenario::parse_with(text, &[("cluster.nodes", "4")]).map(|it| it.seed);
    assert_eq!(other, Ok(u64::MAX));
    let set = Scenario::parse_with(text, &[("seed", "9223372036854775808")]).map(|it| it.seed);
    assert_eq!(set, Ok(1 << 63));
}

#[test]
fn shrinking_resets_settings_to_their_defaults() {
    let text = r#"
lasts = "1m"
cluster.nodes = 4
config = { gossip_nodes = 4, packet_budget = 1000 }
network = { loss = 0.1, mtu = 1400 }

[[fault]]
at = "1s"
poison = { by = 1, nodes = 2, time = 9223372036854775808 }
"#;
    let scenario = Trial::parse(text).expect("it is valid");
    let mut needed = |it: &Trial| {
        it.config.gossip_nodes == Some(4) && it.network.mtu == Some(1400) && !it.faults.is_empty()
    };
    let small = scenario.shrink(500, &mut needed);
    assert_eq!(small.config.packet_budget, None);
    assert_eq!(small.network.loss, Share(0.0));
}

#[test]
fn oversized_payloads_are_rejected() {
    let event = "[[work]]\nevery = \"1s\"\nevent.payload = ";
    let refused_with = |settings: &str, text: &str| refused(&format!("{settings}\n{text}"));
    assert_eq!(
        refused_with("", &format!("{event}480")),
        "work.0.event.payload is 480, expected 0 to 471 with these settings"
    );
    let small = refused_with("config.user_event_size_limit = 100", &format!("{event}99"));
    assert!(small.ends_with("0 to 59 with these settings"), "{small}");
    let sealed = "config.packet_budget = 508\ncluster.keys = [\"one\"]";
    let sealed = refused_with(sealed, "[[work]]\nevery = \"1s\"\nquery.payload = 400");
    assert!(
        sealed.starts_with("work.0.query.payload is 400"),
        "{sealed}"
    );
    let huge = refused_with("", "[[fault]]\nquery.payload = 1000000000000");
    assert!(
        huge.starts_with("fault.0.query.payload is 1000000000000, expected 0 to 8"),
        "{huge}"
    );

    let most = format!("{BASE}{event}471\n[expect]\ndelivered_to_all_within = \"5s\"");
    let report = Scenario::parse(&most).expect("it is valid").run(1);
    assert!(
        report.held() && report.delivered_after.len() > 50,
        "{report}"
    );
}

#[test]
fn a_failed_run_has_its_numbers_and_ends_early_unless_another_verdict_is_open() {
    for (other, ends_early) in [("", true), ("no_false_failure = true", false)] {
        let text = format!(
            "{BASE}[[fault]]\nat = \"5s\"\ncrash.nodes = 3\n[expect]\nconverged_within = \"10ms\"\n{other}"
        );
        let report = Scenario::parse(&text).expect("it is valid").run(1);
        assert!(report.failure.is_some(), "{report}");
        assert_eq!(report.simulated < 60.0, ends_early, "{report}");
        assert!(report.bytes_per_node_per_second > 10.0, "{report}");
        let numbers = report.numbers();
        let names: std::collections::BTreeSet<&String> = numbers.iter().map(|it| &it.0).collect();
        assert_eq!(
            names.len(),
            numbers.len(),
            "each stands there once: {numbers:?}"
        );
    }
}
