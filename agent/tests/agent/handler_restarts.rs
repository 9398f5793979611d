//! Events that wait for a handler when the agent stops or crashes.

use std::fs;

use crate::storage::wait_for_page;
use crate::support::{Agent, Scratch, Which, eventually, fresh_ip};

fn send(agent: &Agent, args: &[&str]) {
    assert!(agent.run(Which::Ours, "event", args).status.success());
}

fn wait_for_file(path: &str, done: impl Fn(&str) -> bool) {
    eventually(path, || {
        let text = String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        done(&text).then_some(()).ok_or(text)
    });
}

#[test]
fn queued_events_survive_a_stop_or_crash_and_an_interrupted_run_is_only_reported() {
    for signal in ["TERM", "KILL"] {
        let scratch = Scratch::new(&format!("queued-{signal}"));
        let (ran, snapshot, gate) = (
            scratch.path("ran"),
            scratch.path("s"),
            scratch.write("gate", ""),
        );
        let handler = format!("user=cat >> {ran}; while test -e {gate}; do sleep 0.05; done");
        let (seed, ip) = (Agent::start(Which::Ours, "seed", &[]), fresh_ip());
        let (join, http) = (
            format!("-join={}", seed.ip),
            format!("-http-addr={ip}:7374"),
        );
        let config = scratch.write("agent.json", r#"{"handler_stop_timeout": "100ms"}"#);
        let args = [
            join.as_str(),
            &http,
            "-config-file",
            &config,
            "-snapshot",
            &snapshot,
            "-event-handler",
            &handler,
        ];
        let mut agent = Agent::start_at(Which::Ours, ip, "a", &args);
        for payload in ["1", "2", "3"] {
            send(&seed, &["-coalesce=false", "job", payload]);
        }
        wait_for_file(&ran, |text| text == "1\n");
        wait_for_page(&agent, "/metrics", "done\"} 2\n");
        agent.process.signal(signal);
        agent.process.exit_code();
        fs::remove_file(&gate).unwrap();
        send(&seed, &["-coalesce=false", "job", "4"]);
        let agent = Agent::start_at(Which::Ours, ip, "a", &args);
        agent
            .process
            .wait_for("was interrupted on 'user-event: job'");
        wait_for_page(
            &agent,
            "/healthz",
            "0 events dropped and 1 runs interrupted",
        );
        wait_for_file(&ran, |text| text == "1\n2\n3\n4\n");
    }
}

#[test]
fn an_older_deploy_does_not_run_after_a_restart() {
    let scratch = Scratch::new("older-deploy");
    let (ran, snapshot) = (scratch.path("ran"), scratch.path("s"));
    let handler = format!("user:deploy=cat >> {ran}");
    let args = ["-snapshot", &snapshot, "-event-handler", &handler];
    let busy = Agent::start(Which::Ours, "busy", &[]);
    (0..3).for_each(|_| send(&busy, &["other"]));
    send(&busy, &["deploy", "v1"]);
    let mut agent = Agent::start(Which::Ours, "a", &args);
    send(&agent, &["deploy", "v2"]);
    wait_for_file(&ran, |text| text == "v2\n");
    agent.process.signal("TERM");
    agent.process.exit_code();
    let agent = Agent::start_at(Which::Ours, agent.ip, "a", &args);
    agent.run(Which::Ours, "join", &["-replay", &busy.ip.to_string()]);
    agent.process.wait_for("Skipping event 'deploy'");
    send(&busy, &["deploy", "v3"]);
    wait_for_file(&ran, |text| text == "v2\nv3\n");
}

#[test]
fn an_event_in_the_coalescer_survives_a_crash() {
    let scratch = Scratch::new("coalescer-crash");
    let (ran, snapshot) = (scratch.path("ran"), scratch.path("s"));
    let handler = format!("user:deploy=cat >> {ran}");
    let args = ["-snapshot", &snapshot, "-event-handler", &handler];
    let mut agent = Agent::start(Which::Ours, "a", &args);
    send(&agent, &["deploy", "v2"]);
    wait_for_file(&scratch.path("s.store"), |text| text.contains("coalescing"));
    agent.process.kill();
    // The agent has no peer, so the store is the only source.
    let agent = Agent::start_at(Which::Ours, agent.ip, "a", &args);
    wait_for_file(&ran, |text| text == "v2\n");
    send(&agent, &["-coalesce=false", "deploy", "v3"]);
    wait_for_file(&ran, |text| text == "v2\nv3\n");
}

#[test]
fn a_waiting_event_is_dropped_if_another_release_has_run_since() {
    let scratch = Scratch::new("rolled-back");
    let (ran, snapshot, gate) = (
        scratch.path("ran"),
        scratch.path("s"),
        scratch.write("gate", ""),
    );
    let handler = format!("user=cat >> {ran}; while test -e {gate}; do sleep 0.05; done");
    let config = scratch.write("agent.json", r#"{"handler_stop_timeout": "100ms"}"#);
    let args = [
        "-snapshot",
        &snapshot,
        "-event-handler",
        &handler,
        "-config-file",
        &config,
    ];
    let mut agent = Agent::start(Which::Ours, "a", &args);
    for payload in ["v1", "v2"] {
        send(&agent, &["-coalesce=false", "deploy", payload]);
    }
    agent.process.signal("TERM");
    agent.process.exit_code();
    scratch.write("s", "event-clock: 9\n");
    let agent = Agent::start_at(Which::Ours, agent.ip, "a", &args);
    agent.process.wait_for("Dropped event 'user-event: deploy'");
}
