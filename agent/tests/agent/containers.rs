//! What an orchestrator needs: probes, settings without a file, seeds that change, and early reaping.

use std::process::Command;

use serde_json::Value;

use crate::http::{ask, get};
use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stderr, stdout};

/// Starts an agent with an HTTP server.
pub(crate) fn start(name: &str, args: &[&str]) -> Agent {
    let ip = fresh_ip();
    let http = format!("-http-addr={ip}:7374");
    let args = [&[&http, "-profile=local", "-retry-interval=1s"], args].concat();
    Agent::start_at(Which::Ours, ip, name, &args)
}

pub(crate) fn wait_for_status(agent: &Agent, path: &str, expected: u16) {
    eventually(path, || match ask(agent, "GET", path, &["Host: any"]) {
        (status, _) if status == expected => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn an_agent_whose_seeds_name_no_other_is_ready_alone() {
    for seeds in [&[][..], &["-retry-join=exec=true"]] {
        let agent = start("first", seeds);
        wait_for_status(&agent, "/readyz", 200);
        wait_for_status(&agent, "/healthz", 503);
    }
}

#[test]
fn an_agent_is_ready_once_it_has_joined_and_stays_so_when_its_peers_fail() {
    let ip = fresh_ip();
    let agent = start("a", &["-retry-join", &ip.to_string()]);
    agent.process.wait_for("Join failed");
    assert_eq!(ask(&agent, "GET", "/livez", &[]).0, 200);
    let (status, body) = ask(&agent, "GET", "/readyz", &[]);
    assert!(status == 503 && body.contains("starting"), "{body}");

    let seed = Agent::start_at(Which::Ours, ip, "seed", &[]);
    wait_for_status(&agent, "/readyz", 200);
    drop(seed);
    agent.wait_for_members(&[("a", "alive"), ("seed", "failed")]);
    assert_eq!(ask(&agent, "GET", "/healthz", &[]).0, 503);
    assert_eq!(ask(&agent, "GET", "/readyz", &[]).0, 200);
}

#[test]
fn only_configured_host_names_are_added() {
    let agent = start("a", &["-set", r#"http_hosts=["serf", "*.svc.local"]"#]);
    for (host, status) in [("serf:80", 200), ("a.b.svc.local", 200), ("other", 403)] {
        let header = format!("Host: {host}");
        assert_eq!(ask(&agent, "GET", "/", &[&header]).0, status, "{host}");
    }
}

#[test]
fn variables_override_files_and_flags_override_both() {
    let scratch = Scratch::new("inline");
    let file = r#"{"node_name": "file", "label": "file", "dns_domain": "file", "role": "file"}"#;
    let check = |args: &[&str]| {
        let mut command = Command::new(Which::Ours.program());
        command.args(["agent", "-check-config"]).args(args);
        for key in ["NODE_NAME", "LABEL", "DNS_DOMAIN"] {
            command.env(format!("SERF_SET_{key}"), "variable");
        }
        command.output().unwrap()
    };
    let file = scratch.write("agent.json", file);
    let flags = ["-node=flag", "-set=node_name=set", "-set=label=set"];
    let output = check(&[&flags[..], &["-config-file", &file]].concat());
    let config: Value = serde_json::from_str(&stdout(&output)).unwrap();
    let values = ["node_name", "label", "dns_domain", "role"].map(|key| config[key].clone());
    assert_eq!(values, ["flag", "set", "variable", "file"]);

    for (flag, cause) in [
        ("-set=forget_after=1s", "at least 10s"),
        ("-set=http_host=a", "did you mean 'http_hosts'"),
        ("-retry-join=srv=", "Invalid seed"),
    ] {
        let output = check(&[flag]);
        let text = stdout(&output) + &stderr(&output);
        assert!(!output.status.success() && text.contains(cause), "{text}");
    }
}

#[test]
fn a_command_is_asked_again_until_it_names_a_peer() {
    let scratch = Scratch::new("seed-command");
    let seed = format!("-retry-join=exec=cat {}", scratch.path("seeds"));
    let agent = start("a", &[&seed]);
    agent.process.wait_for("Cannot get seeds");
    assert_eq!(ask(&agent, "GET", "/readyz", &[]).0, 503);
    scratch.write("seeds", &agent.ip.to_string());
    agent.process.wait_for("Join completed");
    wait_for_status(&agent, "/readyz", 200);

    let other = Agent::start(Which::Ours, "b", &[]);
    scratch.write("seeds", &format!("{}\t{}\n", agent.ip, other.ip));
    agent.wait_for_members(&[("a", "alive"), ("b", "alive")]);
}

#[test]
fn a_client_cannot_run_a_command_by_joining() {
    let scratch = Scratch::new("seed-client");
    let agent = Agent::start(Which::Ours, "a", &[]);
    let seed = format!("exec=touch {}", scratch.path("ran"));
    assert!(!agent.run(Which::Ours, "join", &[&seed]).status.success());
    assert!(!std::fs::exists(scratch.path("ran")).unwrap());
}

#[test]
fn seeds_come_from_srv_records_also_if_they_exceed_a_datagram() {
    let (seed, dns) = (Agent::start(Which::Ours, "seed", &[]), fresh_ip());
    let instance = |n| {
        let address = seed.ip;
        format!(r#"{{"name": "gossip", "id": "{n}", "address": "{address}", "port": {n}}}"#)
    };
    // Nothing listens on the other ports.
    let instances: Vec<_> = (7946..7976).map(instance).collect();
    let services = format!("-set=services=[{}]", instances.join(","));
    let listen = format!("-set=dns_addr={dns}:8600");
    let _server = Agent::start_at(Which::Ours, dns, "dns", &[&services, &listen]);
    let name = format!("-retry-join=srv=gossip.service.serf@{dns}:8600");
    let agent = start("a", &[&name]);
    agent.wait_for_members(&[("a", "alive"), ("seed", "alive")]);

    let name = format!("-join=srv=unknown.service.serf@{dns}:8600");
    let mut refused = Agent::spawn(Which::Ours, fresh_ip(), "b", &[&name]);
    assert_eq!(refused.process.exit_code(), Some(1));
}

#[test]
fn a_member_with_forget_after_is_reaped_and_the_others_stay() {
    let agent = start("a", &[]);
    let join = format!("-join={}", agent.ip);
    let pod = start("pod", &[&join, "-set=forget_after=10s"]);
    let host = start("host", &[&join]);
    agent.wait_for_members(&[("a", "alive"), ("host", "alive"), ("pod", "alive")]);
    assert!(host.run(Which::Ours, "leave", &[]).status.success());
    drop(pod);
    agent.wait_for_members(&[("a", "alive"), ("host", "left")]);
    eventually("the listing", || {
        let members = get(&agent, "/v1/members")?.to_string();
        (!members.contains("pod")).then_some(()).ok_or(members)
    });
}
