//! What the released version stored opens, whole: its files are in `released/`.

use serf_core::{Config, Params};

use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stdout};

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
fn state_and_drained_services_of_faf300c_are_restored() {
    let scratch = Scratch::new("faf300c");
    let released = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/faf300c");
    for file in ["agent.json", "services.json", "snapshot", "snapshot.state"] {
        let mut text = std::fs::read_to_string(format!("{released}/{file}")).unwrap();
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

#[test]
fn a_config_serialised_by_d0ac3ab_loads_with_defaults_for_newer_fields() {
    let loaded: Config = serde_json::from_str(include_str!("../released/config.json")).unwrap();
    let (probe_interval, default) = (Config::wan().probe_interval, Config::lan());
    assert_eq!(loaded.probe_interval, probe_interval);
    assert_eq!(loaded.state_size_limit, default.state_size_limit);
    assert_eq!(loaded.refusal_timeout, default.refusal_timeout);
    Params::new(loaded).unwrap();
}
