//! `serf scenario`, whose output the simulator must accept.

use std::process::Output;
use std::time::Duration;

use serde_json::json;
use serf_sim::scenario::Trial;

use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, run, stderr, stdout};

const KEY: &str = "c2VjcmV0LXNlY3JldC0xNg==";

fn parse(output: &Output) -> Trial {
    assert!(output.status.success(), "{output:?}");
    Trial::parse(&stdout(output)).unwrap_or_else(|error| panic!("{error}: {output:?}"))
}

fn assert_contains(text: &str, expected: &[&str]) {
    for part in expected {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

/// Returns the output of `serf scenario` once it has this many coordinates.
fn with_coordinates(agent: &Agent, args: &[&str], count: usize) -> Output {
    eventually("the coordinates", || {
        let output = agent.run(Which::Ours, "scenario", args);
        let found = stdout(&output).matches("\ncoordinate = ").count();
        (found == count)
            .then(|| output.clone())
            .ok_or(format!("{output:?}"))
    })
}

#[test]
fn a_running_agent_describes_its_cluster_and_the_settings_in_effect() {
    let files = Scratch::new("scenario");
    let db = Agent::start(Which::Ours, "db", &["-encrypt", KEY, "-tag=zone=b"]);
    let absent = fresh_ip().to_string();
    let mut config = json!({
        "encrypt_key": KEY, "rpc_auth": "t0ken", "detection_time": "4s", "tags": {"zone": "a"},
        "snapshot_path": files.path("snapshot"), "retry_join": [format!("exec=echo {}", db.ip), absent],
    });
    let path = files.write("agent.json", &config.to_string());
    let web = Agent::start(Which::Ours, "web", &["-config-file", &path]);
    db.wait_for_members(&[("db", "alive"), ("web", "alive")]);

    config["detection_time"] = "9s".into();
    config["tags"]["zone"] = "c".into();
    config["event_handlers"] = json!(["true"]);
    files.write("agent.json", &config.to_string());
    assert!(
        web.run(Which::Ours, "reload", &["-rpc-auth=t0ken"])
            .status
            .success()
    );

    let output = with_coordinates(&web, &["-rpc-auth=t0ken"], 2);
    assert_eq!(
        parse(&output).params().unwrap().probe_interval,
        Duration::from_millis(500)
    );
    let text = stdout(&output);
    let omitted = [
        "only after a restart: detection_time\n",
        "event_handlers",
        &format!("of a live member: {absent}\n"),
    ];
    assert_contains(&stderr(&output), &omitted);
    assert_contains(&text, &omitted);
    assert_contains(
        &text,
        &[
            "keys = [\"key\"]",
            "seeds = [\"db\"]\nsnapshots = \"all\"",
            "name = \"db\"\ntags = { zone = \"b\" }",
            "name = \"web\"\ntags = { zone = \"c\" }",
        ],
    );
    assert!(!text.contains(KEY) && !text.contains("t0ken"), "{text}");
}

#[serf_test_macros::needs(reference)]
#[test]
fn a_mixed_cluster_is_described_by_either_agent() {
    let ours = Agent::start(Which::Ours, "ours", &["-profile=local"]);
    let seed = ours.ip.to_string();
    let theirs = Agent::start(
        Which::Reference,
        "theirs",
        &["-profile=local", "-join", &seed],
    );
    let output = with_coordinates(&ours, &[], 2);
    parse(&output);
    assert_contains(
        &stdout(&output),
        &[
            "name = \"ours\"\ncoordinate",
            "name = \"theirs\"\npreset = \"hashicorp\"",
        ],
    );

    let output = with_coordinates(&theirs, &[], 2);
    assert_eq!(parse(&output).cluster.nodes, 2);
    assert_contains(&stderr(&output), &["These are the defaults", "cannot tell"]);

    let files = Scratch::new("scenario");
    let path = files.write(
        "agent.json",
        &json!({"profile": "local", "start_join": [seed]}).to_string(),
    );
    let output = with_coordinates(&theirs, &["-config-file", &path], 2);
    parse(&output);
    assert_contains(
        &stdout(&output),
        &["profile = \"local\"", "seeds = [\"ours\"]"],
    );
}

#[test]
fn a_configuration_needs_nothing_that_it_names() {
    let files = Scratch::new("scenario");
    let config = json!({
        "bind": "192.0.2.1", "interface": "none0", "keyring_file": "/none/keyring", "tags_file": "/none/tags",
        "allowed_signers": "/none/signers", "templates": [{"source": "/none/a", "destination": "/none/b"}],
    });
    let path = files.write("agent.json", &config.to_string());
    let output = run(
        Which::Ours,
        &[
            "scenario",
            "-config-file",
            &path,
            "-set=profile=wan",
            "-nodes=3000",
        ],
    );
    let trial = parse(&output);
    assert_eq!(trial.cluster.nodes, 3000);
    assert_eq!(
        trial.params().unwrap().probe_interval,
        Duration::from_secs(5)
    );
}

#[test]
fn an_error_stays_out_of_the_scenario_file() {
    let nowhere = format!("-rpc-addr={}:7373", fresh_ip());
    for (args, cause) in [
        (&["-nodes=0"][..], "expected 1 to 100000"),
        (
            &["-nodes=3", "-set=detection_time=1s"],
            "Invalid detection_time",
        ),
        (&["-set=profile=wan", &nowhere], "-set needs"),
        (&[&nowhere], "Error connecting"),
    ] {
        let output = run(Which::Ours, &[&["scenario"], args].concat());
        assert_eq!(output.status.code(), Some(1));
        assert_eq!(stdout(&output), "");
        assert_contains(&stderr(&output), &[cause]);
    }
}
