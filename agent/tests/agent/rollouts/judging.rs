//! How hosts are judged, drained and stopped.

use std::time::{Duration, Instant};

use super::*;
use crate::registration::wait_for;

fn metrics_show(agent: &Agent, line: &str) {
    eventually(line, || {
        let text = ask(agent, "GET", "/metrics", &[]).1;
        text.contains(line).then_some(()).ok_or(text)
    });
}

/// Returns the arguments of the command that a report suggests.
fn suggestion(report: &Value) -> String {
    let progress = report["progress"].as_str().unwrap();
    let (_, rest) = progress
        .split_once("any member: serf rollout ")
        .expect(progress);
    rest.trim_end().to_owned()
}

#[test]
fn a_host_that_goes_down_in_its_watch_stays_unhealthy_although_it_returns() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[]), ("w2", &[])]);
    let (command, id) = site.held(&["-pause=1h"]);
    site.let_go();
    command.wait_for("w1: succeeded");
    // Neither the end of the command nor a drain hides the fall.
    command.signal("INT");
    site.lb.process.wait_for("interrupted: its client has gone");
    metrics_show(&site.lb, "serf_rollout_stuck{handler=\"deploy\"} 1");
    hosts[0].run(Which::Ours, "service", &["-out=web"]);
    let sick = site.files.write("sick-w1", "");
    hosts[0].process.wait_for("of 'deploy': unhealthy");
    fs::remove_file(sick).unwrap();

    rollout(
        &site.lb,
        &format!("-status={id}"),
        "interrupted",
        "unhealthy waiting",
    );
    let resume = format!("-resume={id} -pause=0s");
    let report = rollout(&site.lb, &resume, "failed", "unhealthy waiting");
    assert_eq!(site.runs(), ["w1 v2"]);
    metrics_show(&hosts[1], "serf_rollout_failed{handler=\"deploy\"} 1");
    rollout(
        &site.lb,
        &suggestion(&report),
        "failed",
        "unhealthy succeeded",
    );
}

#[test]
fn a_check_that_failed_before_is_named_and_not_blamed_and_only_named_services_are_drained() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[])]);
    let others = json!({ "services": [
        { "name": "exporter", "port": 81, "check": { "tcp": format!("{}:81", hosts[0].ip) } }, { "name": "api", "port": 82 },
    ]});
    let others = site.files.write("others.json", &others.to_string());
    hosts[0].run(Which::Ours, "service", &["-register", &others]);
    wait_for(&site.lb, "exporter", "down", "refused");

    let report = rollout(&site.lb, "-node=w1 -dry-run deploy", "checked", "waiting");
    assert!(
        report["progress"]
            .as_str()
            .unwrap()
            .contains("'exporter' is down before the step")
    );
    rollout(
        &site.lb,
        "-node=w1 -drain -grace=0s deploy v1",
        "succeeded",
        "succeeded",
    );
    rollout(&site.lb, "-node=w1 -service=wbe deploy v2", "refused", "");
    rollout(
        &site.lb,
        "-node=w1 -service=web -drain -grace=0s deploy bad",
        "failed",
        "failed",
    );
    wait_for(&site.lb, "web", "out", "has failed here");
    wait_for(&site.lb, "api", "up", "");
    hosts[0].run(Which::Ours, "service", &["-in-all"]);
    wait_for(&site.lb, "web", "up", "");
}

#[test]
fn neither_an_older_rollout_nor_another_handler_undoes_what_a_rollout_has_left() {
    let site = Site::new();
    let uptime: &[&str] = &["-event-handler=user:uptime=true"];
    let hosts = site.hosts([("w1", uptime), ("w2", &[])]);
    let args = "-tag=role=web -drain -grace=0s deploy bad";
    let report = rollout(&site.lb, args, "failed", "failed waiting");
    rollout(
        &site.lb,
        "-node=w1 -drain -grace=0s uptime",
        "succeeded",
        "succeeded",
    );
    assert!(health(&hosts[0]).contains("rollout-drain"));

    rollout(&site.lb, "-node=w2 deploy v3", "succeeded", "succeeded");
    rollout(&site.lb, &suggestion(&report), "failed", "failed excluded");
    assert_eq!(site.runs(), ["w1 bad", "w2 v3"]);
    site.lb.run(Which::Ours, "state", &["-set=motd=hello"]);
    let exported = site.lb.run(Which::Ours, "state", &["-export"]);
    let exported: Value = serde_json::from_slice(&exported.stdout).unwrap();
    assert_eq!(exported, json!({ "motd": "hello" }));
}

#[test]
fn a_drain_behind_which_two_handlers_have_failed_ends_only_when_both_have_succeeded() {
    let site = Site::new();
    let patch: &[&str] = &["-event-handler=user:patch=grep -q good"];
    let hosts = site.hosts([("w1", patch)]);
    let run = |args: &str, result: &str, state: &str| {
        let args = format!("-node=w1 -grace=0s {args}");
        let report = rollout(&site.lb, &args, result, state);
        report["hosts"][0]["drained"] == true
    };
    assert!(run("-drain deploy bad", "failed", "failed"));
    assert!(run("-wait=1s deploy sick", "failed", "unhealthy"));
    assert!(run("-drain patch bad", "failed", "failed"));
    // The other failure is no excuse for a service that was down before it.
    assert!(run("-wait=1s deploy sick", "failed", "unhealthy"));
    assert!(run("-drain deploy v2", "succeeded", "succeeded"));
    wait_for(&site.lb, "web", "out", "has failed here: exit status 1");
    assert!(health(&hosts[0]).contains("rollout-drain"));
    assert!(!run("patch good", "succeeded", "succeeded"));
    wait_for(&site.lb, "web", "up", "");
}

#[test]
fn another_member_stops_a_step_that_hangs_and_its_host_says_that_it_is_stuck() {
    let site = Site::new();
    let hosts = site.hosts([("w1", &[]), ("w2", &[])]);
    let (mut command, id) = site.held(&["-wait=2s"]);
    metrics_show(&hosts[1], "serf_rollout_stuck{handler=\"deploy\"} 1");
    assert!(health(&hosts[0]).contains(&format!("serf rollout -stop {id}")));

    rollout(&hosts[1], "-stop=unknown", "refused", "");
    let stopped = hosts[1].run(Which::Ours, "rollout", &["-stop", &id]);
    assert!(stopped.status.success(), "{}", stdout(&stopped));
    assert_eq!(command.exit_code(), Some(1));
    command.wait_for("w1: failed: stopped by w2");
    command.wait_for("stopped: w2 has stopped it");
    assert!(!health(&hosts[0]).contains("rollout-stuck"));
    site.let_go();
    let report = rollout(&site.lb, "-node=w1 deploy v1", "succeeded", "succeeded");
    assert_eq!(site.runs(), ["w1 v2", "w1 v1"]);

    let args = ["-stop", report["id"].as_str().unwrap()];
    let said = stdout(&site.lb.run(Which::Ours, "rollout", &args));
    assert!(said.contains("it had already succeeded"), "{said}");
}

#[test]
fn a_step_waits_only_so_long_for_another_run_of_its_handler() {
    let site = Site::new();
    let _hosts = site.hosts([("w1", &[])]);
    site.files.write("hold-w1", "");
    site.lb
        .run(Which::Ours, "event", &["-coalesce=false", "deploy", "v1"]);
    eventually("the handler", || site.runs().pop().ok_or(String::new()));
    let report = rollout(&site.lb, "-node=w1 -wait=1s deploy v2", "failed", "skipped");
    site.let_go();
    let resume = suggestion(&report) + " -wait=1m";
    rollout(&site.lb, &resume, "succeeded", "succeeded");
}

#[test]
fn the_summary_names_a_member_that_joins_meanwhile() {
    let site = Site::new();
    let _hosts = site.hosts([("w1", &[])]);
    let (mut command, _) = site.held(&[]);
    let _late = site.host_at(fresh_ip(), "w2", &[]);
    wait_until(&site.lb, |all| all.len() == 2);
    site.let_go();
    assert_eq!(command.exit_code(), Some(0));
    command.wait_for("1 of 1 succeeded; 1 matching member not included: w2");
}

#[test]
fn a_drain_waits_for_the_dns_answers_that_any_member_has_given() {
    let site = Site::new();
    let dns = format!("-set=dns_addr={}:8600", fresh_ip());
    let hosts = site.hosts([("w1", &[]), ("w2", &[&dns, "-set=dns_ttl=3s"])]);
    let began = Instant::now();
    site.held(&["-drain"])
        .0
        .wait_for("waiting 3s for cached DNS answers");
    assert!(began.elapsed() >= Duration::from_secs(3));
    site.let_go();

    let began = Instant::now();
    let drained = hosts[1].run(Which::Ours, "service", &["-out=web", "-wait"]);
    assert!(drained.status.success() && began.elapsed() >= Duration::from_secs(3));
}
