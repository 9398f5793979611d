//! Key-value state through `serf state`, HTTP and templates.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, stderr, stdout};
use serde_json::json;

fn state(agent: &Agent, args: &[&str]) -> String {
    stdout(&agent.run(Which::Ours, "state", args))
}

fn wait_for_state(agent: &Agent, args: &[&str], expected: &str) {
    eventually("the state of members", || {
        let said = state(agent, args);
        (said == expected).then_some(()).ok_or(said)
    });
}

#[test]
fn a_configuration_reaches_late_joiners_and_their_files() {
    let scratch = Scratch::new("states");
    let http = fresh_ip();
    let config = json!({
        "profile": "local", "state": { "config/min": "1" },
        "http_addr": format!("{http}:7374"), "http_auth": "t0ken",
    });
    let config = scratch.write("first.json", &config.to_string());
    let first = Agent::start(Which::Ours, "first", &["-config-file", &config]);
    let join = first.ip.to_string();
    let second = Agent::start(Which::Ours, "second", &["-profile=local", "-join", &join]);
    let done = "Successfully updated the state of the agent\n";
    assert_eq!(state(&second, &["-set", "config/max=10"]), done);
    wait_for_state(&first, &["-get", "config/max"], "10\n");
    assert_eq!(state(&first, &["-set", "config/max=a\nb"]), done);

    let template = json!({
        "source": scratch.write("max.j2", "{{ state['config/max'] }} {{ node('second').state['config/max'] }}\n"),
        "destination": scratch.path("max"), "wait": "100ms",
    });
    let config = json!({ "profile": "local", "templates": [template] });
    let config = scratch.write("late.json", &config.to_string());
    let late = Agent::start(
        Which::Ours,
        "late",
        &["-config-file", &config, "-join", &join],
    );
    eventually("the file of a late joiner", || {
        let text = std::fs::read_to_string(scratch.path("max")).unwrap_or_default();
        (text == "a\\nb 10\n").then_some(()).ok_or(text)
    });
    let all = "first\tconfig/max\ta\\nb\nfirst\tconfig/min\t1\nsecond\tconfig/max\t10\n";
    wait_for_state(&late, &["config/"], all);
    assert_eq!(state(&late, &["-node=second"]), "second\tconfig/max\t10\n");
    assert_eq!(state(&late, &["-get", "config/max"]), "a\nb\n");
    assert!(state(&late, &["-set", "=x"]).contains("expected KEY=VALUE"));
    let missing = late.run(Which::Ours, "state", &["-get", "none"]);
    assert!(!missing.status.success() && missing.stdout.is_empty());
    assert_eq!(missing.stderr, b"No member has the key 'none'\n");

    let rpc = format!("-rpc-addr={}:7373", late.ip);
    let watching = Process::start(Which::Ours, &["state", "-watch", &rpc, "config/m"]);
    watching.wait_for("second\tconfig/max\t10");
    let post = |path: &str, headers: &[&str], body: &str| {
        let url = format!("http://{http}:7374{path}");
        let mut curl = Command::new("curl");
        curl.args(["-sS", "-d", body, &url]);
        curl.args(headers.iter().flat_map(|header| ["-H", header]));
        String::from_utf8(curl.output().unwrap().stdout).unwrap()
    };
    let token = ["Authorization: Bearer t0ken"];
    assert!(post("/v1/state?key=config/mid", &[], "5").contains("error"));
    assert_eq!(post("/v1/state?key=config/mid", &token, "5"), "{}\n");
    watching.wait_for("first\tconfig/mid\t5");
    assert_eq!(post("/v1/state?delete=config/mid", &token, ""), "{}\n");
    eventually("the end of a key", || {
        let lines = watching.lines();
        let gone = lines.iter().any(|line| line == "first\tconfig/mid");
        gone.then_some(()).ok_or_else(|| lines.join("\n"))
    });
    assert_eq!(state(&second, &["-delete", "config/max"]), done);
    wait_for_state(&late, &["-node=second"], "");
    let large = format!("a={}", "x".repeat(70_000));
    assert!(state(&second, &["-set", &large]).contains("limit is 65536"));
}

#[test]
fn a_restart_keeps_what_was_set_and_configured() {
    let scratch = Scratch::new("state-restart");
    let snapshot = scratch.path("snapshot");
    let config = |max: &str| {
        let config = json!({ "snapshot_path": snapshot, "state": { "max": max } });
        scratch.write("agent.json", &config.to_string())
    };
    let args = |config: String| format!("-config-file={config}");
    let mut agent = Agent::start(Which::Ours, "a", &[&args(config("10"))]);
    state(&agent, &["-set", "by-hand=1"]);
    state(&agent, &["-set", "lease=1", "-ttl", "1h"]);
    assert_eq!(
        state(&agent, &[]),
        "a\tby-hand\t1\na\tlease\t1\na\tmax\t10\n"
    );
    eventually("the file", || {
        let text = std::fs::read(format!("{snapshot}.store")).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        text.contains("by-hand").then_some(()).ok_or(text)
    });
    agent.process.kill();
    let agent = Agent::start_at(Which::Ours, agent.ip, "a", &[&args(config("20"))]);
    assert_eq!(state(&agent, &[]), "a\tby-hand\t1\na\tmax\t20\n");
    config("30");
    agent.process.signal("HUP");
    wait_for_state(&agent, &[], "a\tby-hand\t1\na\tmax\t30\n");
}

#[test]
fn cluster_keys_outlive_their_writer_and_beat_defaults() {
    let scratch = Scratch::new("cluster-keys");
    let writer = Agent::start(Which::Ours, "writer", &["-profile=local"]);
    state(&writer, &["-set", "a=set"]);
    state(&writer, &["-cluster", "-set", "z=set"]);
    state(&writer, &["-local", "-set", "load=1"]);
    let http = format!("{}:7374", fresh_ip());
    let config = json!({
        "profile": "local", "http_addr": http, "start_join": [writer.ip.to_string()],
        "state": { "a": "default", "m": "default", "z": "default" },
        "templates": [{
            "source": scratch.write("all.j2", "{% for key in state %}{{ key }}={{ state[key] }} {% endfor %}"),
            "destination": scratch.path("all"), "wait": "10ms",
        }],
    });
    let config = scratch.write("agent.json", &config.to_string());
    let agent = Agent::start(Which::Ours, "new", &["-config-file", &config]);
    let renders = |expected: &str| {
        eventually("the template", || {
            let text = std::fs::read_to_string(scratch.path("all")).unwrap_or_default();
            (text.trim() == expected).then_some(()).ok_or(text)
        })
    };
    renders("a=set load=1 m=default z=set");
    writer.run(Which::Ours, "leave", &[]);
    renders("a=set m=default z=set");
    assert_eq!(
        state(&agent, &["-cluster"]),
        "writer\ta\tset\nwriter\tz\tset\n"
    );

    let mut watch = TcpStream::connect(&http).unwrap();
    watch
        .set_read_timeout(Some(Duration::from_secs(60)))
        .unwrap();
    let path = "/v1/states/changes?scope=cluster&prefix=z";
    write!(watch, "GET {path} HTTP/1.1\r\nHost: {http}\r\n\r\n").unwrap();
    let mut lines = BufReader::new(watch).lines().take(80).map(Result::unwrap);
    assert!(lines.any(|line| line.contains(r#""value":"set""#)));
    state(&agent, &["-delete", "z"]);
    assert!(lines.any(|line| line.contains(r#""value":null"#)));
    renders("a=set m=default");
}

#[test]
fn a_deleted_key_is_gone_from_its_writer_also_if_that_has_left() {
    let other = Agent::start(Which::Ours, "other", &["-profile=local"]);
    let join = other.ip.to_string();
    let writer = Agent::start(Which::Ours, "writer", &["-profile=local", "-join", &join]);
    state(&writer, &["-set", "job/1=a", "-set", "job/2=b"]);
    wait_for_state(&other, &[], "writer\tjob/1\ta\nwriter\tjob/2\tb\n");
    state(&other, &["-delete", "job/1"]);
    for agent in [&writer, &other] {
        wait_for_state(agent, &[], "writer\tjob/2\tb\n");
    }
    writer.run(Which::Ours, "leave", &[]);
    state(&other, &["-delete", "job/2"]);
    wait_for_state(&other, &[], "");
}

#[test]
fn an_export_of_several_batches_is_imported_whole_and_deleted_by_prefix() {
    let scratch = Scratch::new("state-export");
    let source = Agent::start(Which::Ours, "source", &[]);
    let keys = (0..3_000).map(|n| (format!("job/{n}"), json!(format!("\"{n}\"\n"))));
    let file = format!("\u{feff}{}", serde_json::Value::Object(keys.collect()));
    let imported = state(&source, &["-import", &scratch.write("in.json", &file)]);
    assert_eq!(imported, "Imported 3000 keys\n");
    std::fs::write(scratch.path("binary"), b"\xff\0").unwrap();
    let binary = format!("ring={}", scratch.path("binary"));
    state(&source, &["-set-file", &binary, "-set-file", "empty=-"]);
    assert_eq!(state(&source, &["-get", "ring"]), "data:;base64,/wA=\n");
    let export = state(&source, &["-export"]);

    let config = scratch.write("small.json", r#"{"state_size_limit": 4096}"#);
    let target = Agent::start(Which::Ours, "target", &["-config-file", &config]);
    let imported = state(&target, &["-import", &scratch.write("out.json", &export)]);
    assert_eq!(imported, "Imported 3002 keys\n");
    assert_eq!(state(&target, &["-export"]), export);
    state(&target, &["-local", "-set", "job/own=1"]);
    assert_eq!(
        state(&target, &["-delete-prefix", "job/"]),
        "Deleted 3001 keys\n"
    );
    assert_eq!(state(&target, &[]), "");
    assert_eq!(state(&target, &["-cluster"]).lines().count(), 2);
}

#[test]
fn a_command_without_effect_does_not_look_like_success() {
    let scratch = Scratch::new("state-refusals");
    let agent = Agent::start(Which::Ours, "a", &[]);
    let pages = (0..40).map(|n| (n.to_string(), json!("x".repeat(60_000))));
    let large = serde_json::Value::Object(pages.collect()).to_string();
    let large = scratch.write("large.json", &large);
    let number = scratch.write("number.json", r#"{"a": "1", "max": 10}"#);
    let comment = scratch.write("comment.json", "{\n// keys\n}");
    for (args, cause) in [
        (&["config/max=10"][..], "use -set config/max=10"),
        (&["-delete-prefix", "job/"], "no key starts with 'job/'"),
        (&["-delete-prefix", ""], "would delete every key"),
        (&["-set-file", "a=/nowhere"], "Cannot read /nowhere"),
        (&["-import", &large], "the limit is 2097152"),
        (&["-import", &number], "'max' is not a string"),
        (&["-import", &comment], "comment"),
        (&["-import", "-"], "empty"),
    ] {
        let output = agent.run(Which::Ours, "state", args);
        let error = stderr(&output);
        assert!(
            !output.status.success() && error.contains(cause),
            "{args:?}: {error}"
        );
    }
    let output = agent.run(Which::Ours, "state", &["-delete", "none"]);
    assert!(output.status.success() && output.stdout.is_empty());
    assert_eq!(stderr(&output), "Nothing to delete: 'none' was not set\n");
    assert_eq!(state(&agent, &["-cluster"]), "");
}

#[test]
fn a_merge_past_the_limit_is_logged() {
    let scratch = Scratch::new("state-merge");
    let agents = ["a", "b"].map(|name| {
        let agent = Agent::start(Which::Ours, name, &[]);
        let pages = (0..20).map(|n| (format!("{name}/{n}"), json!("x".repeat(60_000))));
        let file = serde_json::Value::Object(pages.collect()).to_string();
        state(&agent, &["-import", &scratch.write(name, &file)]);
        agent
    });
    agents[0].run(Which::Ours, "join", &[&agents[1].ip.to_string()]);
    for agent in &agents {
        agent
            .process
            .wait_for("the cluster keys exceed their limit");
    }
}

#[test]
fn a_state_file_of_the_second_release_opens_whole() {
    let scratch = Scratch::new("state-released");
    let saved =
        r#"{"by-hand": {"value": "1", "version": 1}, "max": {"value": "10", "version": 2}}"#;
    scratch.write("snapshot.state", saved);
    let config = |max: &str| {
        let config = json!({ "snapshot_path": scratch.path("snapshot"), "state": { "max": max } });
        scratch.write("agent.json", &config.to_string())
    };
    let agent = Agent::start(Which::Ours, "a", &["-config-file", &config("10")]);
    assert_eq!(state(&agent, &["-get", "by-hand"]), "1\n");
    config("20");
    agent.process.signal("HUP");
    wait_for_state(&agent, &[], "a\tby-hand\t1\na\tmax\t20\n");
}

#[test]
fn deleting_more_keys_than_are_remembered_warns_and_names_the_absent_and_the_keys_that_return() {
    let scratch = Scratch::new("deletions");
    let start = |name, more: &[&str]| {
        let snapshot = format!("-snapshot={}", scratch.path(name));
        let args = [&["-log-level=warn", &snapshot], more].concat();
        Agent::start(Which::Ours, name, &args)
    };
    let leave = |mut agent: Agent| {
        agent.run(Which::Ours, "leave", &[]);
        agent.process.exit_code();
    };
    let agent = start("a", &[]);
    state(&agent, &["-cluster", "-set", "old=1"]);
    let absent = start("b", &["-join", &agent.ip.to_string()]);
    wait_for_state(&absent, &["-get", "old"], "1\n");
    leave(absent);
    agent.wait_for_members(&[("a", "alive"), ("b", "left")]);
    state(&agent, &["-cluster", "-delete", "old"]);
    let keys =
        (0..=serf_core::ClusterState::REMEMBERED_DELETIONS).map(|n| (format!("j{n}"), json!("")));
    let file = scratch.write("keys", &serde_json::Value::from_iter(keys).to_string());
    state(&agent, &["-import", &file]);
    let deleted = agent.run(Which::Ours, "state", &["-cluster", "-delete-prefix", "j"]);
    assert!(
        stderr(&deleted).contains("Warning: members remember only"),
        "{deleted:?}"
    );
    agent.process.wait_for("would bring deleted keys back: b.");

    // After a restart, no agent knows who was absent.
    leave(agent);
    let agent = start("a", &[]);
    state(&agent, &["-cluster", "-set", "new=1"]);
    let _returned = start("b", &["-join", &agent.ip.to_string()]);
    let warning = agent.process.wait_for("may have brought deleted keys back");
    assert!(warning.contains("back: old. Delete"), "{warning}");
}
