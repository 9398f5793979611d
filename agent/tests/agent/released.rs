//! What the released version stored opens, whole: its files are in `released/`.

use crate::support::{Agent, Scratch, Which, eventually, stdout};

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
