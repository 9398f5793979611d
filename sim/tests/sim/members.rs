//! Scenarios name their members, and select them by name, tag or region.

use std::time::Duration;

use serf_sim::scenario::{Nodes, Trial};

const CLUSTER: &str = r#"
lasts = "1m"
cluster.joined = true
network.regions = { names = ["eu", "us"], nodes = [5, 4], distances = [["0s", "40ms"], ["40ms", "0s"]] }
member = [
    { name = "db", tags = { role = "db", zone = "b" } },
    { name = "web", count = 4, tags = { role = "web", zone = "a" } },
    { name = "cache", count = 4, tags = { role = "cache", zone = "b" } },
]
"#;

fn with(keys: &[(&str, &str)]) -> Result<Trial, String> {
    Trial::parse_with(CLUSTER, keys).map_err(|error| error.to_string())
}

fn selected(selection: &str) -> Result<Nodes, String> {
    let trial = with(&[("fault.0.crash.nodes", selection)])?;
    Ok(trial.faults[0].crash.clone().unwrap().nodes)
}

#[test]
fn names_tags_and_regions_select_nodes() {
    for (selection, nodes) in [
        ("db", Nodes::these(&[0])),
        ("web-2", Nodes::these(&[2])),
        ("web-*", Nodes::range(1, 5)),
        ("zone=b", Nodes::these(&[0, 5, 6, 7, 8])),
        ("zone=b, region=us", Nodes::range(5, 9)),
        ("first 2 of zone=b", Nodes::these(&[0, 5])),
        ("last 50% of role=web", Nodes::range(3, 5)),
        ("last 1", Nodes::these(&[8])),
        (r#"["db", "cache-1", 3]"#, Nodes::these(&[0, 3, 5])),
    ] {
        assert_eq!(selected(selection), Ok(nodes), "{selection}");
    }
}

#[test]
fn a_selection_of_no_node_is_refused_with_what_would_select_some() {
    for (selection, wanted) in [
        ("zone=c", r#"a value that `zone` has: "a", "b""#),
        ("rack=1", r#""region", "role", "zone""#),
        ("wbe-1", r#"Names such as "db", "web-1""#),
        ("zone=a, region=us", "that some node meets together"),
        ("last 5 of web-*", "1 to 4"),
        ("any 2 of zone=b", "first 3 of"),
    ] {
        let message = selected(selection).unwrap_err();
        assert!(message.starts_with("fault.0.crash.nodes is"), "{message}");
        assert!(message.contains(wanted), "{message}");
    }
}

#[test]
fn invalid_members_are_refused_with_the_cause() {
    for (key, value, wanted) in [
        ("member.0.name", "web-1", "two members have the name"),
        ("member.0.name", "''", "1 to 255 bytes"),
        ("member.1.count", "0", "member.1.count is 0"),
        ("member.0.coordinate.position", "[nan]", "milliseconds"),
        ("member.0.preset", "consul", "`hashicorp`"),
        ("member", "{ name = 'a' }", "[[member]]"),
        ("network.regions.names", "['eu']", "each of the 2 regions"),
        ("hosts.bytes_per_second", "0", "1000 or more"),
    ] {
        let message = with(&[(key, value)]).unwrap_err();
        assert!(message.contains(wanted), "{key}: {message}");
    }
    let named = "lasts = '1m'\ncluster.nodes = 3\nmember = [{ name = 'a' }, { name = 'b' }]";
    let message = Trial::parse(named).unwrap_err().to_string();
    assert!(
        message.contains("cluster.nodes is 3, expected 2"),
        "{message}"
    );
}

#[test]
fn counts_scale_with_the_size_of_the_cluster() {
    let names = with(&[("cluster.nodes", "5")]).unwrap().names();
    assert_eq!(names, ["db", "web-1", "web-2", "cache-1", "cache-2"]);
}

#[test]
fn a_scenario_with_members_is_written_and_read_back() {
    let trial = with(&[
        (
            "fault.0",
            "{ pause.nodes = 'zone=b', recur = { every = '1m', lasts = '1s' } }",
        ),
        ("member.0.tags.note", r#""\n[expect]\n""#),
        (
            "member.0.coordinate",
            "{ position = [1.5, 2], height = -0.1 }",
        ),
        ("deployment.seeds", "['db', 'web-1']"),
        ("hosts.per_input", "20us"),
        ("config.preset", "hashicorp"),
        ("expect.audit", "true"),
    ]);
    let trial = trial.unwrap();
    assert_eq!(Trial::parse(&trial.to_toml()), Ok(trial));
}

#[test]
fn nodes_run_under_their_names_and_tags_and_a_failure_names_them() {
    let trial = with(&[
        (
            "fault.0",
            "{ at = '1s', for = '40s', partition.side = 'db' }",
        ),
        (
            "fault.1",
            "{ at = '2s', force_leave = { by = 'web-1', nodes = 'cache-4' } }",
        ),
        ("fault.2", "{ at = '1s', crash.nodes = 'cache-4' }"),
        ("expect.detected_within", "1s"),
    ]);
    let (report, world) = trial.unwrap().run_observed(1, Vec::new(), &mut |_| true);
    let member = world.node(1).unwrap().member("cache-2").unwrap();
    assert_eq!(member.tag("role").as_deref(), Some("cache"));
    let found = report.failure.unwrap().found;
    assert!(
        found.contains("cache-4") && !found.contains("node-"),
        "{found}"
    );
}

#[test]
fn a_running_cluster_does_not_join_its_seeds_again_but_a_restarted_member_does() {
    let keys = [("cluster.nodes", "200"), ("lasts", "20s")];
    let seeds = [("deployment.seeds", "db")];
    let traffic = |keys: &[(&str, &str)]| with(keys).unwrap().run(1).bytes_per_node_per_second;
    assert!(traffic(&[&keys[..], &seeds].concat()) < 1.1 * traffic(&keys));

    let restart = "{ for = '20s', crash = { nodes = 'web-1', back = 'empty' } }";
    let expect = ("expect.converged_within", "30s");
    let report = with(&[seeds[0], ("fault.0", restart), expect])
        .unwrap()
        .run(1);
    assert!(report.held(), "{report}");
}

/// Returns the median seconds in which an event reaches all nodes.
fn latency(keys: &str) -> f64 {
    let work = "lasts = '1m'\nwork = [{ from = '20s', every = '1s', event.payload = 400 }]";
    let report = Trial::parse(&format!("{work}\n{keys}")).unwrap().run(1);
    assert!(report.held(), "{report}");
    serf_sim::scenario::quantile(&report.delivered_after, 0.5).unwrap()
}

#[test]
fn coordinates_give_the_latency() {
    let one_way = latency(
        "member = [{ name = 'a', coordinate = { position = [0, 0], height = 4 } },
                   { name = 'b', coordinate = { position = [30, 40], height = 6 } }]",
    );
    assert!((0.030..0.031).contains(&one_way), "{one_way}");
}

#[test]
fn bandwidth_and_processing_take_time_and_are_no_fault() {
    let pair = "cluster.nodes = 2\nnetwork.latency = '1ms'\nexpect.delivered_to_all_within = '1s'";
    let extra = |key: &str| latency(&format!("{pair}\nhosts.{key}")) - latency(pair);
    let is_about = |found: f64, least: Duration| {
        (least.as_secs_f64() * 0.99..least.as_secs_f64() * 1.3).contains(&found)
    };
    for (key, least) in [
        ("per_input = '5ms'", 5),
        ("per_kilobyte = '10ms'", 4),
        ("bytes_per_second = 50000", 9),
    ] {
        let found = extra(key);
        assert!(
            is_about(found, Duration::from_millis(least)),
            "{key}: {found}"
        );
    }
}

#[test]
fn the_model_of_hashicorps_agent_spreads_events_at_the_pace_of_gossip() {
    let cluster = "cluster = { nodes = 30, joined = true }";
    let model = latency(&format!("{cluster}\nconfig.preset = 'hashicorp'"));
    // Thirty real agents take about 0.4 s.
    assert!((0.25..0.6).contains(&model), "{model}");
    assert!(latency(cluster) < 0.02);
}

#[test]
fn named_members_scale_with_their_zones_and_keep_their_seeds() {
    let mut text = "lasts = '1m'\ndeployment.seeds = ['host-10']\n".to_owned();
    for (nth, zone) in "aabaabaabaac".chars().enumerate() {
        text += &format!("[[member]]\nname = 'host-{nth}'\ntags.zone = '{zone}'\n");
    }
    for (nodes, wanted) in [("120", [80, 30, 10]), ("12", [8, 3, 1]), ("4", [2, 1, 1])] {
        let trial = Trial::parse_with(&text, &[("cluster.nodes", nodes)]).unwrap();
        let zones = trial.model().zones();
        assert_eq!(
            ["a", "b", "c"].map(|name| zones.iter().filter(|zone| *zone == name).count()),
            wanted
        );
        assert_eq!(Trial::parse(&trial.to_toml()), Ok(trial));
    }
}

#[test]
fn the_model_of_hashicorps_agent_has_no_detection_time_however_it_is_selected() {
    for preset in [
        "config.preset = 'hashicorp'",
        "variant = [{ nodes = 'all', preset = 'hashicorp' }]",
        "member = [{ name = 'a', count = 4, preset = 'hashicorp' }]",
    ] {
        let text =
            format!("lasts = '20s'\ncluster.nodes = 4\nfault = [{{ crash.nodes = 1 }}]\n{preset}");
        let trace = |keys| Trial::parse_with(&text, keys).unwrap().run(1).trace;
        assert_eq!(
            trace(&[]),
            trace(&[
                ("config.detection_time", "3s"),
                ("config.refusal_timeout", "1s")
            ]),
            "{preset}"
        );
    }
}
