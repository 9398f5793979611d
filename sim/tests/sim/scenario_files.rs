//! Mistakes in scenario files are explained in the files' own terms, and shrinking keeps causes.

use serf_sim::scenario::model::Model;
use serf_sim::scenario::{Builtin, Live, Nodes, Part, Scenario, Trial};

const BASE: &str = "lasts = '2m'\ncluster.nodes = 8";

fn refused(keys: &str) -> String {
    let parsed = Trial::parse(&format!("{BASE}\n{keys}"));
    parsed.expect_err(keys).to_string()
}

#[test]
fn a_value_of_the_wrong_form_is_answered_with_the_valid_keys_or_words() {
    for (keys, wanted) in [
        (
            "fault = [{ crash = 3 }]",
            "fault.0.crash is a number, expected a table with the keys `nodes` or `back`",
        ),
        (
            "fault = [{ pause = [1, 2] }]",
            "is a list, expected a table",
        ),
        ("fault = [{ crsh = 3 }]", "`power_off`"),
        (
            "[fault]\ncrash.nodes = 3",
            "begin each entry with [[fault]]",
        ),
        ("network.burst = true", "`every`, `lasts`, `loss`"),
        ("config.profile = 5", "one of `lan`, `wan`, `local`"),
        ("expect.unchecked = [1]", "`false-failures`"),
        ("expect = 'converged'", "`taken_for_failed`"),
    ] {
        let message = refused(keys);
        assert!(message.contains(wanted), "{keys}: {message}");
    }
}

#[test]
fn an_unknown_key_is_answered_with_all_valid_ones() {
    for (keys, wanted) in [
        ("deploy = {}", "`deployment`"),
        ("cluster.regions = true", "`region_tags`"),
        ("config.flap = '1s'", "`flap_timeout`"),
        ("expect.audits = true", "`audit`"),
        ("fault = [{ disk_full.nodes = 1 }]", "`full_disk`"),
        ("work = [{ every = '1s', write = {} }]", "`state`"),
    ] {
        let message = refused(keys);
        assert!(message.contains(wanted), "{keys}: {message}");
    }
}

/// Collects the path of each value below `value`.
fn paths(value: &toml::Value, prefix: &str, paths_so_far: &mut Vec<String>) {
    let children = match value {
        toml::Value::Table(table) => Vec::from_iter(table.iter().map(|it| (it.0.clone(), it.1))),
        toml::Value::Array(items) => {
            Vec::from_iter((0..).map(|it: usize| it.to_string()).zip(items))
        }
        _ => Vec::new(),
    };
    for (key, child) in children {
        paths(child, &format!("{prefix}{key}."), paths_so_far);
        paths_so_far.push(format!("{prefix}{key}"));
    }
}

#[test]
fn no_value_at_any_key_is_answered_with_a_rust_type() {
    let drawn = (0..60).map(|seed| Trial::draw(seed, Some(8)).to_toml());
    let mut tried = std::collections::BTreeSet::new();
    for text in Builtin::all()
        .iter()
        .map(|it| it.toml.to_owned())
        .chain(drawn)
    {
        let mut keys = Vec::new();
        paths(&toml::Value::Table(text.parse().unwrap()), "", &mut keys);
        keys.retain(|key| tried.insert(key.replace(char::is_numeric, "")));
        for key in keys {
            for value in [
                "-1",
                "1e99",
                "true",
                "'x'",
                "[[]]",
                "{ x = 1 }",
                "1979-05-27",
            ] {
                let Err(error) = Trial::parse_with(&text, &[(&key, value)]) else {
                    continue;
                };
                let message = error.to_string();
                let jargon =
                    "struct enum sequence map tuple wanted usize u8 u16 u32 u64 i32 i64 f64";
                let mut words = message.split(|c: char| !c.is_alphanumeric());
                let found = words.find(|word| jargon.split(' ').any(|it| it == *word));
                assert_eq!(found, None, "{key} = {value}: {message}");
            }
        }
    }
    assert!(tried.len() > 100, "{}", tried.len());
}

#[test]
fn a_schedule_that_cannot_fit_in_memory_is_refused() {
    for keys in [
        "work = [{ every = '1ms', burst = 100000, event = {} }]",
        "work = [{ every = '1ms', message.payload = 65535 }]",
        "fault = [{ for = '1m', stutter = { nodes = 'all', stops = '1ns', runs = '1ns' } }]",
        "fault = [{ for = '20d', slander = { by = 0, nodes = 1, about = 2, every = '1ms' } }]",
    ] {
        let message = refused(keys);
        assert!(message.contains("expected 4 GB at most: "), "{message}");
    }
}

#[test]
fn a_fault_that_outlasts_the_scenario_is_named() {
    let overrun = |lasts| {
        let fault = format!("fault = [{{ at = '1m', for = '{lasts}', pause.nodes = 1 }}]");
        Trial::parse(&format!("{BASE}\n{fault}")).unwrap().overrun()
    };
    assert_eq!(overrun("1m"), None);
    let wanted =
        "lasts is 2m, but the fault `pause` at 1m ends at 6m, so the run goes on until then";
    assert_eq!(overrun("5m").as_deref(), Some(wanted));
}

#[test]
#[expect(deprecated, reason = "the released function must keep working")]
fn shrinking_stops_before_a_smaller_cluster_fails_for_another_reason() {
    let text =
        "lasts = '1m'\ncluster.nodes = 40\nconfig = { gossip_nodes = 1, indirect_checks = 2 }
                fault = [{ pause.nodes = 0 }]";
    let mut fails = |it: &Scenario| {
        let is_guilty = it.config.gossip_nodes == Some(1) && !it.faults.is_empty();
        is_guilty || it.cluster.nodes < 12
    };
    let small =
        serf_sim::scenario::shrink(&Scenario::parse(text).unwrap(), 1_000, &mut fails).scenario;
    assert_eq!((small.cluster.nodes, small.faults.len()), (12, 1));
    let config = small.config;
    assert_eq!(
        (config.gossip_nodes, config.indirect_checks),
        (Some(1), None)
    );
}

/// Has a key in each table that the public structs have no field for.
const BEYOND_THE_STRUCTS: &str = "
    lasts = '2m'
    member = [{ name = 'web', count = 8 }]
    cluster.region_tags = true
    config.detection_time = '9s'
    hosts.per_input = '1us'
    deployment.seeds = 'web-1'
    network.regions = { names = ['eu'], nodes = [8], distances = [['1ms']] }
    fault = [
        { pause.nodes = 1, recur = { every = '9s', lasts = '1s' } },
        { at = '1s', crash.nodes = 2 },
        { full_disk.nodes = 3 },
    ]
    work = [{ every = '1s', state = {} }, { every = '1s', event = {} }]
    expect.taken_for_failed = 3";

#[test]
fn a_trial_keeps_every_key_and_their_order_when_its_fields_change() {
    let mut trial = Trial::parse(BEYOND_THE_STRUCTS).unwrap();
    trial.scenario.config.gossip_nodes = Some(5);
    trial.scenario.network.loss.0 = 0.1;
    trial.scenario.faults[0].at.0 *= 2;
    trial.workloads[0].work.every.0 *= 3;
    let changes = [
        ("config.gossip_nodes", "5"),
        ("network.loss", "0.1"),
        ("fault.1.at", "2s"),
        ("work.0.every", "3s"),
    ];
    assert_eq!(
        Ok(trial.model()),
        Model::parse_with(BEYOND_THE_STRUCTS, &changes)
    );
    assert_eq!(
        Trial::parse(BEYOND_THE_STRUCTS).unwrap().with(&changes),
        Ok(trial)
    );
}

#[test]
fn a_scenario_refuses_the_keys_that_it_cannot_hold() {
    let message = Scenario::parse(BEYOND_THE_STRUCTS).unwrap_err().to_string();
    let tables = "cluster, member, hosts, deployment, config, network, fault, work, expect";
    assert!(message.contains(tables), "{message}");
}

#[test]
fn expectations_keep_their_meaning_in_a_smaller_cluster() {
    let text =
        "lasts = '1m'\ncluster.nodes = 40\nexpect = { except = [7], missing_at_once = '10%' }
                fault = [{ at = '1s', for = '5s', pause.nodes = [7] }]";
    let paused = |model: &Model| -> Option<Nodes> {
        let pause = model.faults.first()?.pause.as_ref()?;
        Some(pause.nodes.clone())
    };
    let mut fails = |candidate: &Trial| {
        let model = candidate.model();
        matches!(paused(&model), Some(Nodes::These(_))) && model.expect.missing_at_once.is_some()
    };
    let small = Trial::parse(text).unwrap().shrink(500, &mut fails).model();
    assert!(small.cluster.nodes < 8, "{}", small.to_toml());
    assert_eq!(small.expect.except, paused(&small));
    assert_eq!(small.expect.missing_at_once, Some(Part::Count(4)));
}

#[test]
fn shrinking_and_live_runs_see_the_whole_trial() {
    let trial = Trial::parse(BEYOND_THE_STRUCTS).unwrap();
    let recorded = Live::start_trial(&trial, 1).unwrap().trial();
    // Its work has an explicit end.
    assert_eq!(recorded.differences(&trial), ["work"]);

    let small = trial.shrink(500, &mut |candidate| candidate.to_toml().contains("recur"));
    let small = small.model();
    assert_eq!((small.faults.len(), small.work.len()), (1, 0));
    assert_eq!(small.config.detection_time, None);
}
