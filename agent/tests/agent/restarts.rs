//! Snapshots, restarts and shutdown.

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip};

fn wait_for_content(path: &str, part: &str) {
    eventually("the content of a file", || {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        text.contains(part).then_some(()).ok_or(text)
    });
}

#[test]
fn after_a_crash_an_agent_rejoins_and_repeats_no_event() {
    let scratch = Scratch::new("crash");
    let (snapshot, got) = (scratch.path("snapshot"), scratch.path("got"));
    let seed = Agent::start(Which::Ours, "seed", &["-profile=local"]);
    let handler = format!("-event-handler=user=echo $SERF_USER_EVENT >> {got}");
    let args = ["-profile=local", "-snapshot", &snapshot, &handler];
    let join = seed.ip.to_string();
    let joined = [&args[..], &["-join", &join]].concat();
    let mut member = Agent::start(Which::Ours, "member", &joined);
    member.process.wait_for("Snapshot: true");
    let both = [("member", "alive"), ("seed", "alive")];
    seed.wait_for_members(&both);
    seed.run(Which::Ours, "event", &["-coalesce=false", "one"]);
    wait_for_content(&got, "one\n");
    wait_for_content(&snapshot, "event-clock: 1\n");
    wait_for_content(&snapshot, &format!("alive: seed {}:7946\n", seed.ip));
    member.process.kill();
    let member = Agent::start_at(Which::Ours, member.ip, "member", &args);
    member.wait_for_members(&both);
    for step in ["Attempting re-join", "Re-joined"] {
        let line = format!(
            "[INFO] serf: {step} to previously known node: seed: {}:7946",
            seed.ip
        );
        member.process.wait_for(&line);
    }
    seed.run(Which::Ours, "event", &["-coalesce=false", "two"]);
    wait_for_content(&got, "two\n");
    assert_eq!(std::fs::read_to_string(&got).unwrap(), "one\ntwo\n");
}

#[test]
fn after_a_leave_an_agent_rejoins_only_if_configured_to() {
    let scratch = Scratch::new("rejoin");
    let snapshot = scratch.path("snapshot");
    let seed = Agent::start(Which::Ours, "seed", &["-profile=local"]);
    let args = ["-profile=local", "-snapshot", &snapshot];
    let join = seed.ip.to_string();
    let joined = [&args[..], &["-join", &join]].concat();
    let rejoining = [&args[..], &["-rejoin"]].concat();
    let mut member = Agent::start(Which::Ours, "member", &joined);
    let ip = member.ip;
    let both = [("member", "alive"), ("seed", "alive")];
    seed.wait_for_members(&both);
    member.process.signal("INT");
    assert_eq!(member.process.exit_code(), Some(0));
    let mut member = Agent::start_at(Which::Ours, ip, "member", &rejoining);
    member.wait_for_members(&both);
    member.process.signal("INT");
    assert_eq!(member.process.exit_code(), Some(0));
    // An agent without the flag clears the members from the file.
    let member = Agent::start_at(Which::Ours, ip, "member", &args);
    assert_eq!(
        member.members(),
        [("member".to_owned(), "alive".to_owned())]
    );
}

#[test]
fn a_seed_that_leaves_and_restarts_is_found_again_and_runs_what_it_missed() {
    let scratch = Scratch::new("seed-restart");
    let (ip, got) = (fresh_ip(), scratch.path("got"));
    let config = format!(
        r#"{{"leave_on_terminate": true, "retry_join": ["{ip}"], "reconnect_interval": "1s"}}"#
    );
    let config = scratch.write("agent.json", &config);
    let (snapshot, handler) = (scratch.path("snapshot"), format!("user=cat >> {got}"));
    let args = ["-config-file", &config, "-snapshot", &snapshot];
    let args = [&args[..], &["-event-handler", &handler]].concat();
    let mut seed = Agent::start_at(Which::Ours, ip, "seed", &args);
    let member = Agent::start(Which::Ours, "member", &["-config-file", &config]);
    let deploy = |version| {
        member.run(
            Which::Ours,
            "event",
            &["-coalesce=false", "deploy", version],
        )
    };
    let both = [("member", "alive"), ("seed", "alive")];
    seed.wait_for_members(&both);
    deploy("v1");
    wait_for_content(&got, "v1\n");
    seed.process.signal("TERM");
    assert_eq!(seed.process.exit_code(), Some(0));
    deploy("v2");

    let seed = Agent::start_at(Which::Ours, ip, "seed", &args);
    seed.wait_for_members(&both);
    wait_for_content(&got, "v2\n");
    assert_eq!(std::fs::read_to_string(&got).unwrap(), "v1\nv2\n");
}

#[serf_test_macros::needs(reference)]
#[test]
fn either_agent_takes_over_the_data_directory_of_the_other() {
    let scratch = Scratch::new("takeover");
    let key = "[\"AAAAAAAAAAAAAAAAAAAAAA==\"]";
    let keyring = scratch.write("keyring", key);
    let (snapshot, tags) = (scratch.path("snapshot"), scratch.path("tags"));
    let args = [
        "-profile=local",
        "-keyring-file",
        &keyring,
        "-snapshot",
        &snapshot,
        "-tags-file",
        &tags,
    ];
    let ips = [fresh_ip(), fresh_ip()];
    let join = ips[1].to_string();
    let both = [("alpha", "alive"), ("beta", "alive")];
    let order = [Which::Ours, Which::Reference, Which::Ours, Which::Reference];
    for (n, which) in order.into_iter().enumerate() {
        let plain = ["-profile=local", "-encrypt=AAAAAAAAAAAAAAAAAAAAAA=="];
        let _beta = Agent::start_at(which, ips[1], "beta", &plain);
        let alpha = match n {
            0 => Agent::start_at(
                which,
                ips[0],
                "alpha",
                &[&args[..], &["-join", &join]].concat(),
            ),
            // The snapshot has the peers, and the files have the keys and tags.
            _ => Agent::start_at(which, ips[0], "alpha", &args),
        };
        alpha.wait_for_members(&both);
        if n > 0 {
            let restored = format!("Restored {n} tag(s) from {tags}");
            alpha.process.wait_for(&restored);
        }
        alpha.process.wait_for("Restored keyring with 1 keys from");
        let tag = format!("t{n}=x");
        assert!(alpha.run(which, "tags", &["-set", &tag]).status.success());
        wait_for_content(&snapshot, &format!("alive: beta {}:7946\n", ips[1]));
        // Dropping them kills both, like a crash.
    }
}

#[test]
fn snapshot_failures_are_reported_and_the_agent_continues() {
    let args = ["-profile=local", "-snapshot=/dev/full"];
    let agent = Agent::start(Which::Ours, "alpha", &args);
    let told = agent
        .process
        .wait_for("[ERR] serf: Cannot write the snapshot: ");
    assert!(told.contains("Retrying"), "{told}");
    agent.wait_for_members(&[("alpha", "alive")]);
}

#[test]
fn an_agent_that_leaves_logs_it_and_runs_its_handlers() {
    let scratch = Scratch::new("departure");
    let got = scratch.path("got");
    let handler = format!("-event-handler=member-leave=(echo $SERF_TAG_DC; cat) > {got}");
    let mut agent = Agent::start(Which::Ours, "alpha", &[&handler, "-tag=dc=x"]);
    let output = agent.run(Which::Ours, "leave", &[]);
    assert!(output.status.success());
    assert_eq!(agent.process.exit_code(), Some(0));
    let ip = agent.ip;
    let left = format!("[INFO] serf: EventMemberLeave: alpha {ip}");
    agent.process.wait_for(&left);
    let log = &agent.process;
    log.wait_for("[INFO] agent: Received event: member-leave");
    let content = std::fs::read_to_string(&got).unwrap();
    assert_eq!(content, format!("x\nalpha\t{ip}\t\tdc=x\n"));
}

#[test]
fn an_agent_whose_name_is_taken_exits_with_the_cause() {
    let args = ["-profile=local"];
    let first = Agent::start(Which::Ours, "alpha", &args);
    let join = first.ip.to_string();
    let joined = ["-profile=local", "-join", &join];
    let others = ["beta", "gamma"].map(|name| Agent::start(Which::Ours, name, &joined));
    let all = [("alpha", "alive"), ("beta", "alive"), ("gamma", "alive")];
    for agent in [&first, &others[0], &others[1]] {
        agent.wait_for_members(&all);
    }
    let beta = others[0].ip.to_string();
    let joined = ["-profile=local", "-retry-join", &beta, "-retry-interval=1s"];
    let mut second = Agent::start(Which::Ours, "alpha", &joined);
    assert_eq!(second.process.exit_code(), Some(1));
    // The exit code shows a supervisor that a restart would fail again.
    let ip = fresh_ip();
    let (bind, rpc) = (format!("-bind={ip}"), format!("-rpc-addr={ip}:7373"));
    let supervised = [&["agent", "-node=alpha", &bind, &rpc], &joined[..]].concat();
    let socket = [("NOTIFY_SOCKET", "/nonexistent")];
    let mut supervised = Process::start_in(Which::Ours, &supervised, &socket);
    assert_eq!(supervised.exit_code(), Some(78));
    let told = second.process.wait_for("has the name 'alpha' and won");
    let rival = format!("{}:7946", first.ip);
    assert!(told.contains(&rival), "{told}");
    second
        .process
        .wait_for("[ERR] serf: Lost the name conflict");
    first.wait_for_members(&all);
}
