//! Machines as agents find them: without IPv4, without a network yet, and containers whose first
//! process the agent is. Each test has namespaces of its own, which end with it.

use std::fs::File;
use std::io::Write as _;
use std::net::TcpListener;
use std::process::Command;

use crate::support::{Process, Scratch, Which, eventually, fresh_ip, run, stdout};

/// Runs an agent after these commands, as the first process of a machine of its own, or of this
/// machine's network.
fn agent_in(namespaces: &[&str], before: &str, args: &str) -> Process {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--pid", "--mount-proc"]);
    command.args(["--fork", "--kill-child"]).args(namespaces);
    let agent = Which::Ours.program();
    let script = format!("set -e; {before}; exec {agent} agent -node=alpha {args}");
    Process::of(command.args(["sh", "-c", &script]))
}

/// A network that has no address yet.
const NETWORK: &str = "ip link set lo up; ip link add eth0 type veth peer name other; \
    ip link set other up; ip link set eth0 up";

/// The agent itself, behind `unshare`.
fn first_process(agent: &Process) -> String {
    let id = agent.id();
    let path = format!("/proc/{id}/task/{id}/children");
    eventually("the agent's process", || {
        let children = std::fs::read_to_string(&path).unwrap();
        let child = children.split_whitespace().next();
        child.map(str::to_owned).ok_or(children.clone())
    })
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn without_ipv4_an_agent_announces_its_ipv6_address() {
    let before = format!("{NETWORK}; ip addr add fd71::1/64 dev eth0 nodad");
    let agent = agent_in(&["--net"], &before, "");
    agent.wait_for("EventMemberJoin: alpha fd71::1");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_that_starts_before_the_network_waits_for_its_address() {
    let scratch = Scratch::new("machines-late");
    let up = scratch.path("up");
    let later = format!(
        "{NETWORK}; (while ! test -e {up}; do sleep 0.02; done; ip addr add 10.84.0.1/24 dev eth0) &"
    );
    let args = "-retry-join=10.84.0.2";
    let agent = agent_in(&["--net"], &format!("{later} true"), args);
    agent.wait_for("==> Waiting for the network");
    scratch.write("up", "");
    agent.wait_for("EventMemberJoin: alpha 10.84.0.1");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_that_has_started_without_a_network_takes_the_address_that_it_gets() {
    let scratch = Scratch::new("machines-later");
    let up = scratch.path("up");
    let later = format!(
        "{NETWORK}; (while ! test -e {up}; do sleep 0.02; done; ip addr add 10.84.0.1/24 dev eth0) &"
    );
    let agent = agent_in(&["--net"], &format!("{later} true"), "");
    agent.wait_for("EventMemberJoin: alpha 127.0.0.1");
    scratch.write("up", "");
    agent.wait_for("EventMemberJoin: alpha 10.84.0.1");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_whose_address_is_replaced_rejoins_at_the_new_one() {
    let scratch = Scratch::new("machines-moved");
    let moved = scratch.path("moved");
    let program = Which::Ours.program();
    let seed = "203.0.113.9:7947";
    let before = format!(
        "{NETWORK}; ip addr add 203.0.113.9/32 dev lo; ip addr add 10.84.0.1/24 dev eth0; \
         {program} agent -node=seed -bind={seed} -rpc-addr=127.0.0.1:7374 >{} & \
         (until {program} join -rpc-addr=127.0.0.1:7373 {seed}; do sleep 0.05; done; \
         while ! test -e {moved}; do sleep 0.02; done; \
         ip addr del 10.84.0.1/24 dev eth0; ip addr add 10.84.0.2/24 dev eth0) >&2 & true",
        scratch.path("seed")
    );
    let agent = agent_in(&["--net"], &before, "");
    agent.wait_for("EventMemberJoin: seed 203.0.113.9");
    scratch.write("moved", "");
    agent.wait_for("EventMemberJoin: alpha 10.84.0.2");
    agent.wait_for("Join completed. Synced with 1 initial agents");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_follows_its_interface_without_loss_although_its_binary_was_replaced() {
    let scratch = Scratch::new("machines-handover");
    let (serf, gate) = (scratch.path("serf"), scratch.write("gate", ""));
    let (key, rotated) = ("AAAAAAAAAAAAAAAAAAAAAA==", "AQEBAQEBAQEBAQEBAQEBAQ==");
    let handler = format!("user=cat >> ran; while test -e {gate}; do sleep 0.05; done");
    let config = serde_json::json!({
        "interface": "eth0",
        "encrypt_key": key,
        "event_handlers": [handler],
        "handler_stop_timeout": "0s",
    });
    scratch.write("agent.json", &config.to_string());
    scratch.write("web.json", r#"{"name": "web", "port": 80}"#);
    let script = format!(
        "set -e; cd {}; cp {} serf; {NETWORK}; ip addr add 10.84.0.1/24 dev eth0
        ./serf agent -node=alpha -config-file agent.json &
        until ./serf tags -set colour=blue; do sleep 0.05; done
        ./serf state -local -set shard=7; ./serf service -register web.json; ./serf service -out web
        ./serf keys -install {rotated}; ./serf keys -use {rotated}
        ./serf event -coalesce=false job 1; ./serf event -coalesce=false job 2
        cp serf new; mv new {serf}
        ip addr del 10.84.0.1/24 dev eth0; ip addr add 10.84.0.2/24 dev eth0
        until ./serf members 2>/dev/null | grep -q 10.84.0.2; do sleep 0.2; done
        rm {gate}; until grep -q 2 ran; do sleep 0.05; done
        echo AFTER $(./serf members; ./serf state; ./serf service; ./serf keys -list; cat ran); wait",
        scratch.path(""),
        Which::Ours.program(),
    );
    let mut command = Command::new("unshare");
    command.args([
        "--map-root-user",
        "--pid",
        "--mount-proc",
        "--fork",
        "--kill-child",
        "--net",
    ]);
    let machine = Process::of(command.args(["sh", "-c", &script]));
    machine.wait_for("address-lost: this host no longer has 10.84.0.1");
    let after = machine.wait_for("AFTER");
    for kept in [
        "colour=blue",
        "shard 7",
        "web 10.84.0.2:80 out",
        rotated,
        "1 2",
    ] {
        assert!(after.contains(kept), "{kept}: {after}");
    }
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_advertises_the_address_on_its_default_route() {
    let before = format!(
        "{NETWORK}; ip addr add 10.200.0.1/32 dev lo; ip addr add 172.17.0.1/16 dev other; \
         ip addr add 10.84.0.1/24 dev eth0; ip route add default dev eth0"
    );
    agent_in(&["--net"], &before, "").wait_for("EventMemberJoin: alpha 10.84.0.1");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_that_only_its_own_machine_reaches_does_not_join_others() {
    let before = format!("{NETWORK}; ip addr add 10.84.0.1/24 dev eth0");
    let args = "-bind=127.0.0.1 -retry-join=10.84.0.2";
    let agent = agent_in(&["--net"], &before, args);
    let told = agent.wait_for("Failed to join 10.84.0.2");
    assert!(told.contains("this node advertises 127.0.0.1"), "{told}");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn the_first_process_of_a_container_is_ended_by_a_signal_while_it_joins() {
    let (silent, ip) = (fresh_ip(), fresh_ip());
    // Takes connections and never answers.
    let listener = TcpListener::bind((silent, 7946)).unwrap();
    let args = format!("-bind={ip} -rpc-addr={ip}:7373 -join={silent}");
    let mut agent = agent_in(&[], "true", &args);
    let _joining = listener.accept().unwrap();
    run_kill(&first_process(&agent));
    assert_eq!(agent.exit_code(), Some(1));
    agent.wait_for("==> Caught signal: terminated");
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn the_first_process_of_a_container_reaps_orphans_of_handlers() {
    let scratch = Scratch::new("machines-reaped");
    let left = scratch.path("left");
    let ip = fresh_ip();
    let handler = format!("user:x=sleep 0.1 & echo > {left}");
    let args = format!("-bind={ip} -rpc-addr={ip}:7373 '-event-handler={handler}'");
    let agent = agent_in(&[], "true", &args);
    agent.wait_for("Log data will now stream in");
    let rpc = format!("-rpc-addr={ip}:7373");
    let sent = run(Which::Ours, &["event", &rpc, "-coalesce=false", "x"]);
    assert!(sent.status.success(), "{}", stdout(&sent));
    eventually("the handler's run", || {
        std::fs::metadata(&left).map_err(|error| error.to_string())
    });
    let id = first_process(&agent);
    eventually("the end of what it left behind", || {
        let path = format!("/proc/{id}/task/{id}/children");
        let children = std::fs::read_to_string(path).unwrap();
        children.is_empty().then_some(()).ok_or(children)
    });
}

#[serf_test_macros::needs(namespaces)]
#[test]
fn an_agent_that_found_only_itself_joins_the_addresses_that_its_seed_name_gains() {
    let scratch = Scratch::new("machines-islands");
    let island = crate::support::Agent::start(Which::Ours, "island", &[]);
    let ip = fresh_ip();
    let hosts = scratch.write("hosts", &format!("{ip} seeds.test\n"));
    let before = format!("mount --bind {hosts} /etc/hosts");
    let args = format!("-bind={ip} -rpc-addr={ip}:7373 -retry-join=seeds.test");
    let agent = agent_in(&[], &before, &args);
    agent.wait_for("Join completed");
    // In place, so that a lookup never finds the file empty and asks a name server.
    let mut file = File::options().append(true).open(&hosts).unwrap();
    file.write_all(format!("{} seeds.test\n", island.ip).as_bytes())
        .unwrap();
    island.wait_for_members(&[("alpha", "alive"), ("island", "alive")]);
}

fn run_kill(process: &str) {
    let status = Command::new("kill").args(["-s", "TERM", process]).status();
    assert!(status.unwrap().success());
}
