//! An agent is ready only if it has joined its cluster, or knows that it is the first member.

use crate::containers::{start, wait_for_status};
use crate::http::ask;
use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, run, stderr, stdout};

/// Returns the flag for a seed command that prints a file of the directory.
fn seeds_in(scratch: &Scratch) -> String {
    format!("-retry-join=exec=cat {}", scratch.path("seeds"))
}

fn wait_for_reason(agent: &Agent, reason: &str) {
    eventually(reason, || match ask(agent, "GET", "/readyz", &[]) {
        (503, body) if body.contains(reason) => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn an_agent_that_joins_only_itself_is_ready_only_while_its_seeds_name_no_other() {
    let scratch = Scratch::new("ready");
    let agent = start("a", &[&seeds_in(&scratch)]);
    let with_other = format!("{} {}", agent.ip, fresh_ip());
    scratch.write("seeds", &with_other);
    agent
        .process
        .wait_for("Not ready until the other seeds are joined");
    wait_for_reason(&agent, "starting");
    scratch.write("seeds", &agent.ip.to_string());
    wait_for_status(&agent, "/readyz", 200);
    scratch.write("seeds", &with_other);
    wait_for_reason(&agent, "starting");
}

#[test]
fn a_failed_source_is_not_outweighed_by_an_empty_one() {
    let agent = start("a", &["-retry-join=exec=true", "-retry-join=exec=false"]);
    agent.process.wait_for("Join failed: no address");
    agent.process.wait_for("Join failed: Cannot get seeds");
    assert_eq!(ask(&agent, "GET", "/readyz", &[]).0, 503);
}

#[test]
fn new_agents_with_a_wrong_key_are_not_ready_by_joining_each_other() {
    let scratch = Scratch::new("ready");
    let old = ["a", "b"].map(|name| start(name, &["-encrypt=AAAAAAAAAAAAAAAAAAAAAA=="]));
    let args = ["-encrypt=BBBBBBBBBBBBBBBBBBBBBA==", &seeds_in(&scratch)];
    let new = ["c", "d"].map(|name| start(name, &args));
    let all: Vec<_> = old
        .iter()
        .chain(&new)
        .map(|agent| agent.ip.to_string())
        .collect();
    scratch.write("seeds", &all.join(" "));
    for agent in &new {
        agent.wait_for_members(&[("c", "alive"), ("d", "alive")]);
        wait_for_reason(agent, "other-cluster");
    }
    drop(old);
    wait_for_status(&new[0], "/readyz", 200);
}

#[test]
fn seeds_that_refuse_the_key_after_a_join_has_ended_still_count() {
    let scratch = Scratch::new("ready");
    let old = ["a", "b"].map(|name| start(name, &["-encrypt=AAAAAAAAAAAAAAAAAAAAAA=="]));
    let wrong_key = "-encrypt=BBBBBBBBBBBBBBBBBBBBBA==";
    let peer = start("c", &[wrong_key]);
    // This profile gives a seed 30 s to answer.
    let agent = start("d", &[wrong_key, "-profile=wan", &seeds_in(&scratch)]);
    old.iter().for_each(|seed| seed.process.signal("STOP"));
    let seeds = format!("{} b/{}:7946 {}", old[0].ip, old[1].ip, peer.ip);
    scratch.write("seeds", &seeds);
    agent.process.wait_for("Join completed");
    old.iter().for_each(|seed| seed.process.signal("CONT"));
    wait_for_reason(&agent, "other-cluster");
}

#[test]
fn a_hanging_seed_command_delays_no_other_seed() {
    let seed = Agent::start(Which::Ours, "seed", &[]);
    // It ends when the agent has gone and its output is closed.
    let hanging = "exec=while echo; do sleep 1; done";
    for (name, flag) in [("a", "-join"), ("b", "-retry-join")] {
        let agent = start(name, &[flag, hanging, flag, &seed.ip.to_string()]);
        agent.process.wait_for("EventMemberJoin: seed");
        assert!(!agent.process.lines().concat().contains("Cannot get seeds"));
    }
}

#[test]
fn a_failed_start_names_the_error_of_its_source() {
    let ip = fresh_ip();
    let seed = format!("-join=srv=_serf._tcp.example.test@{ip}:8600");
    let args = [
        "agent",
        &format!("-bind={ip}"),
        &format!("-rpc-addr={ip}:7373"),
        &seed,
    ];
    let output = run(Which::Ours, &args);
    let text = stdout(&output) + &stderr(&output);
    assert!(
        !output.status.success() && text.contains("DNS server"),
        "{text}"
    );
}

#[test]
fn an_agent_that_waits_for_a_handler_before_it_stops_is_not_ready() {
    let scratch = Scratch::new("ready");
    let running = scratch.path("running");
    let handler =
        format!("-event-handler=user=touch {running}; while [ -e {running} ]; do sleep 1; done");
    let agent = start("a", &[&handler, "-set=handler_stop_timeout=1m"]);
    wait_for_status(&agent, "/readyz", 200);
    agent.run(Which::Ours, "event", &["-coalesce=false", "deploy"]);
    eventually("the handler", || {
        std::fs::metadata(&running).map_err(|error| error.to_string())
    });
    agent.process.signal("TERM");
    wait_for_reason(&agent, "leaving");
}
