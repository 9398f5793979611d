//! The files of released versions, in `released/`, open without loss.

use std::fs;
use std::process::Command;

use serf_core::{Config, Params};

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, stdout};

#[test]
fn an_agent_goes_on_from_the_files_of_the_released_version() {
    let scratch = Scratch::new("released");
    let snapshot = scratch.write("snapshot", include_str!("../released/snapshot"));
    let keyring = scratch.write("keyring.json", include_str!("../released/keyring.json"));
    let tags = scratch.write("tags.json", include_str!("../released/tags.json"));
    let files = [
        "-snapshot",
        &snapshot,
        "-keyring-file",
        &keyring,
        "-tags-file",
        &tags,
    ];
    let agent = Agent::start(Which::Ours, "n2", &files);
    agent.wait_for_members(&[("n1", "failed"), ("n2", "alive"), ("n3", "failed")]);
    let tagged = [
        "-name", "n2", "-tag", "dc=west", "-tag", "role=web", "-tag", "zone=b",
    ];
    let found = stdout(&agent.run(Which::Ours, "members", &tagged));
    assert!(found.starts_with("n2 "), "{found}");
    let keys: Vec<String> = serde_json::from_str(include_str!("../released/keyring.json")).unwrap();
    eventually("both keys", || {
        let listed = stdout(&agent.run(Which::Ours, "keys", &["-list"]));
        let all = keys.iter().all(|key| listed.contains(key));
        all.then_some(()).ok_or(listed)
    });
    let log = agent.process.lines().join("\n");
    assert!(!log.contains("[WARN] serf: Skip"), "{log}");
}

#[test]
fn state_and_drained_services_of_0_1_1_are_restored() {
    let scratch = Scratch::new("faf300c");
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/faf300c");
    for file in ["agent.json", "services.json", "snapshot", "snapshot.state"] {
        let mut text = fs::read_to_string(format!("{released}/{file}")).unwrap();
        // The configuration has relative paths.
        for name in ["snapshot", "services.json"] {
            text = text.replace(&format!("{name:?}"), &format!("{:?}", scratch.path(name)));
        }
        // Keep the restored members away from any agent on this machine.
        for ip in ["127.0.0.1:", "127.0.0.2:"] {
            text = text.replace(ip, &format!("{}:", fresh_ip()));
        }
        scratch.write(file, &text);
    }
    let agent = Agent::start(
        Which::Ours,
        "n1",
        &["-config-file", &scratch.path("agent.json")],
    );
    agent.wait_for_members(&[("n1", "alive"), ("n2", "failed")]);
    let state = stdout(&agent.run(Which::Ours, "state", &[]));
    assert_eq!(state, "n1\tconfig/max\t10\nn1\tmotd\tgrüß dich\n");
    for (service, status) in [("web", "out"), ("api", "up")] {
        eventually(service, || {
            let listed = stdout(&agent.run(Which::Ours, "service", &[service]));
            let found = listed.split_whitespace().any(|word| word == status);
            found.then_some(()).ok_or(listed)
        });
    }
}

/// Starts `n1` in a copy of the files that a release had written when it was killed.
fn start_from_the_files_of(commit: &str, scratch: &Scratch) -> Agent {
    let released = format!("{}/tests/released/{commit}", env!("CARGO_MANIFEST_DIR"));
    for file in ["agent.json", "services.json", "snapshot.store"] {
        fs::copy(format!("{released}/{file}"), scratch.path(file)).unwrap();
    }
    // Keep the restored members away from any agent on this machine.
    let ip = fresh_ip();
    let snapshot = fs::read_to_string(format!("{released}/snapshot"))
        .unwrap()
        .replace("127.0.0.1:", &format!("{ip}:"))
        .replace("127.0.0.2:", &format!("{}:", fresh_ip()));
    scratch.write("snapshot", &snapshot);

    // The configuration and its handler have relative paths.
    let rpc_addr = format!("{ip}:7373");
    let process = Process::of(
        Command::new(Which::Ours.program())
            .args(["agent", "-node", "n1", "-config-file", "agent.json"])
            .args(["-bind", &ip.to_string(), "-rpc-addr", &rpc_addr])
            .current_dir(scratch.path("")),
    );
    process.wait_for("Log data will now stream in");
    Agent {
        process,
        ip,
        rpc_addr,
    }
}

#[test]
fn keys_bans_services_and_waiting_events_of_0_1_3_are_restored() {
    assert_the_store_is_restored("f966fa3", &["web", "out", "upgrade"]);
}

#[test]
fn keys_bans_services_and_waiting_events_of_0_1_4_are_restored() {
    assert_the_store_is_restored("3cefc55", &["web", "out"]);
}

#[test]
fn keys_bans_services_and_waiting_events_of_0_1_5_are_restored() {
    assert_the_store_is_restored("3e7a644", &["web", "out"]);
}

#[test]
fn keys_bans_services_and_waiting_events_of_0_1_6_are_restored() {
    assert_the_store_is_restored("05021b1", &["web", "out"]);
}

/// `drained` has words from the listing of the drained service.
fn assert_the_store_is_restored(commit: &str, drained: &[&str]) {
    let scratch = Scratch::new(commit);
    let agent = start_from_the_files_of(commit, &scratch);
    let ask = |command, args: &[&str]| stdout(&agent.run(Which::Ours, command, args));

    agent.wait_for_members(&[("n1", "alive"), ("n2", "failed")]);
    for (key, value) in [
        ("config/max", "10\n"),
        ("motd", "grüß dich\n"),
        ("theirs", "yes\n"),
        ("load", "0.4\n"),
        ("gone", ""),
    ] {
        assert_eq!(ask("state", &["-get", key]), value, "{key}");
    }
    assert!(ask("ban", &["-list"]).contains("stray"));
    // Whether `blue` is up depends on today's date, because its heartbeat expires.
    for words in [drained, &["api", ":9000", "blue"]] {
        eventually(words[0], || {
            let listed = ask("service", &["-detailed"]);
            let has_all = |line: &str| words.iter().all(|word| line.contains(word));
            listed.lines().any(has_all).then_some(()).ok_or(listed)
        });
    }

    // The first of three events was running, and is not repeated.
    agent
        .process
        .wait_for("was interrupted on 'user-event: job' of time 1");
    eventually("the waiting events", || {
        let ran = fs::read_to_string(scratch.path("ran")).unwrap_or_default();
        (ran == "second\nthird\n").then_some(()).ok_or(ran)
    });
    assert!(!fs::exists(scratch.path("snapshot.store.damaged")).unwrap());
}

#[test]
fn a_config_serialised_by_0_1_0_loads_with_defaults_for_newer_fields() {
    let loaded: Config = serde_json::from_str(include_str!("../released/config.json")).unwrap();
    let (probe_interval, default) = (Config::wan().probe_interval, Config::lan());
    assert_eq!(loaded.probe_interval, probe_interval);
    assert_eq!(loaded.state_size_limit, default.state_size_limit);
    assert_eq!(loaded.refusal_timeout, default.refusal_timeout);
    Params::new(loaded).unwrap();
}
