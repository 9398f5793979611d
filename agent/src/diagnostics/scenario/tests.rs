//! Scenarios as the simulator reads them.

use serde_json::{Value, json};
use serf_core::Status;
use serf_sim::scenario::Trial;

use super::*;
use crate::config::Document;
use crate::rpc::protocol as msg;

fn document(config: &Value) -> Document {
    let keys = config.as_object().unwrap().iter();
    let flags = keys.map(|(key, value)| match value {
        Value::String(text) => format!("{key}={text}"),
        value => format!("{key}={value}"),
    });
    Document::inline([], &flags.collect::<Vec<_>>()).unwrap()
}

fn setup(config: &Value) -> Setup {
    Setup::from_document(document(config)).unwrap().0
}

fn parse(scenario: &ScenarioResponse) -> Trial {
    Trial::parse(&scenario.text).unwrap_or_else(|error| panic!("{error}\n{}", scenario.text))
}

fn observed(name: &str, status: Status, tags: &[(&str, &str)]) -> Observed {
    Observed {
        member: msg::Member {
            name: name.to_owned(),
            status: status.to_string(),
            tags: tags::of(tags.iter().copied()),
            ..msg::Member::default()
        },
        release: env!("CARGO_PKG_VERSION").to_owned(),
        coordinate: None,
    }
}

fn describe(config: &Value, members: Vec<Observed>) -> ScenarioResponse {
    let cluster = Cluster {
        local: members[0].member.name.clone(),
        local_is_hashicorp: false,
        is_behind: false,
        members,
        seeds: Vec::new(),
    };
    of_cluster(&setup(config), cluster, Vec::new())
}

#[test]
fn the_simulator_runs_with_the_settings_of_the_agent() {
    for config in [
        json!({}),
        json!({"profile": "wan", "detection_time": "4s"}),
        json!({"profile": "local", "detection_time": "7.3s", "packet_size": 1232}),
        json!({"protocol": 2, "label": "eu"}),
        json!({"wire": "native", "reconnect_timeout": "8760h", "refusal_timeout": "1.000001ms"}),
        json!({
            "broadcast_timeout": "1.5s", "reconnect_interval": "90s", "reconnect_timeout": "2h",
            "tombstone_timeout": "5m", "user_event_size_limit": 9216, "query_size_limit": 100,
            "query_response_size_limit": 200, "disable_coordinates": true, "disable_name_resolution": true,
            "wire": "memberlist", "disable_compression": true, "accept_unencrypted": true,
            "send_unencrypted": true, "keyring_file": "/none", "state_size_limit": 4096,
        }),
    ] {
        let scenario = of_size(&setup(&config), 3).unwrap();
        let agent = document(&config).settings("host").unwrap().protocol;
        assert_eq!(*parse(&scenario).params().unwrap(), agent, "{config}");
        assert!(
            !scenario.text.contains("no counterpart"),
            "{}",
            scenario.text
        );
        // Tuning varies the detection time, so the settings that follow from it must not be fixed.
        assert!(
            !scenario.text.contains("probe_interval"),
            "{}",
            scenario.text
        );
    }
}

#[test]
fn a_configuration_gives_away_no_secret_and_lists_what_is_omitted() {
    let config = json!({
        "encrypt_key": "s3cr3t", "rpc_auth": "s3cr3t", "http_auth": "s3cr3t",
        "event_handlers": ["deploy --token s3cr3t"], "state": {"a": "s3cr3t"},
        "services": [{"name": "web", "port": 80, "check": {"http": "http://u:s3cr3t@localhost/"}}],
        "retry_join": ["exec=list --token s3cr3t", "10.0.0.1"], "start_join": ["10.0.0.1"],
        "tags": {"role": "web", "api_key": "s3cr3t"}, "tags_file": "/none/tags", "snapshot_path": "/none/snapshot",
    });
    let scenario = of_size(&setup(&config), 10).unwrap();
    let text = &scenario.text;
    assert!(!format!("{scenario:?}").contains("s3cr3t"), "{text}");
    for expected in [
        "counterpart for: event_handlers, http_auth, rpc_auth, services, state, tags_file\n",
        "replaced by x: api_key\n",
        "seeds = \"0..2\"\nsnapshots = \"all\"\n",
        "tags = { api_key = \"xxxxxx\", role = \"web\" }",
    ] {
        assert!(text.contains(expected), "{expected} in {text}");
    }
    let trial = parse(&scenario);
    assert_eq!(trial.cluster.nodes, 10);
    assert_eq!(trial.cluster.keys, ["key"]);
    // There are more seeds than members.
    parse(&of_size(&setup(&config), 1).unwrap());
}

#[test]
fn names_and_tags_stay_text() {
    let odd = "a\"\\\n[[fault]]\r\t#'\u{0}\u{1b}[31m\u{7f}\u{9b}\u{2028}\u{202e}ö😀";
    let members = vec![
        observed(odd, Status::Alive, &[(odd, odd), ("", ""), ("a.b", "1")]),
        observed("b", Status::Alive, &[(&format!("{odd}token"), "1")]),
        observed(&format!("{odd}2"), Status::Failed, &[]),
    ];
    let scenario = describe(&json!({}), members);
    assert_eq!(crate::text::lines(&scenario.text), scenario.text);
    let trial = parse(&scenario);
    assert_eq!(trial.about, format!("The cluster of {odd}, 2 members"));
    assert!(trial.faults.is_empty());
    let (report, world) = trial.run_observed(1, Vec::new(), &mut |_| true);
    assert!(report.failure.is_none());
    assert_eq!(world.name(0).as_str(), odd);
    let own = world
        .node(0)
        .unwrap()
        .members()
        .find(|it| it.name().as_str() == odd);
    assert_eq!(
        own.unwrap().tags(),
        tags::of([(odd, odd), ("", ""), ("a.b", "1")])
    );
}

#[test]
fn a_coordinate_is_written_in_milliseconds_with_its_adjustment() {
    let at = |name, vec: Vec<f64>| Observed {
        coordinate: Some(msg::Coordinate {
            vec: Some(vec),
            error: 0.1,
            adjustment: -0.0003,
            height: 0.0001,
        }),
        ..observed(name, Status::Alive, &[])
    };
    let members = vec![
        at("a", vec![0.0125; 8]),
        at("b", vec![f64::NAN; 8]),
        at("c", vec![0.0; 3]),
    ];
    let scenario = describe(&json!({}), members);
    parse(&scenario);
    let text = &scenario.text;
    assert!(
        text.contains("12.500, 12.500], height = -0.200 }"),
        "{text}"
    );
    assert!(text.contains("with each probe: b, c\n"), "{text}");
}

#[test]
fn only_other_members_that_cannot_be_ours_get_the_preset() {
    let presets = |config: Value| {
        let members = ["a", "b"].map(|name| Observed {
            release: HASHICORP.to_owned(),
            ..observed(name, Status::Alive, &[])
        });
        describe(&config, members.into())
            .text
            .matches("\npreset = ")
            .count()
    };
    assert_eq!(presets(json!({})), 1);
    assert_eq!(presets(json!({"wire": "memberlist"})), 0);
}

#[test]
fn the_omissions_of_a_large_cluster_stay_short() {
    let member = |n: usize| {
        let status = if n.is_multiple_of(2) {
            Status::Alive
        } else {
            Status::Left
        };
        observed(&format!("n{n}"), status, &[(&format!("token{n}"), "1")])
    };
    let scenario = describe(&json!({}), (0..2000).map(member).collect());
    assert_eq!(parse(&scenario).cluster.nodes, 1000);
    let omitted = scenario.omitted.join("\n");
    assert!(
        omitted.contains("(left) and 995 more") && omitted.len() < 1000,
        "{omitted}"
    );
}
