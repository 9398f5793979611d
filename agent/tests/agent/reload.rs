//! `serf reload`, and the service unit's reload command.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::{Agent, Scratch, Which, stdout};

#[test]
fn reload_reports_whether_the_configuration_was_accepted() {
    let files = Scratch::new("reload");
    let path = files.write("agent.json", "{}");
    let agent = Agent::start(Which::Ours, "a", &["-config-file", &path]);
    let reload = |config: Value, code, expected: &str| {
        files.write("agent.json", &config.to_string());
        let output = agent.run(Which::Ours, "reload", &[]);
        assert!(stdout(&output).contains(expected), "{output:?}");
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    };
    let has_tag = |tag| stdout(&agent.run(Which::Ours, "members", &[])).contains(tag);

    reload(json!({}), 0, "Nothing has changed");
    reload(json!({ "tags": { "v": "1" } }), 0, "Applied: tags");
    assert!(has_tag("v=1"));
    reload(
        json!({ "tags": { "v": "2" }, "log_level": "loud" }),
        1,
        "Invalid log level",
    );
    reload(json!({ "tags": { "v": "2".repeat(600) } }), 1, "512");
    assert!(has_tag("v=1"));
    reload(json!({ "profile": "wan" }), 0, "need a restart: profile");
    reload(
        json!({ "enable_compression": false }),
        0,
        "'enable_compression' has no effect",
    );

    let signing = json!({ "allowed_signers": files.path("none"), "signature_cluster": "c" });
    reload(signing, 1, "cannot open allowed_signers");
    let template =
        json!({ "source": files.write("bad", "{% if %}"), "destination": files.path("out") });
    reload(json!({ "templates": [template] }), 1, "Invalid templates");
    reload(json!({}), 0, "Configuration reloaded");
}

#[test]
fn the_service_unit_reloads_with_nothing_but_a_shell() {
    let unit = include_str!("../../../packaging/serf.service");
    let command = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecReload=/bin/sh -c "));
    let agent = Agent::start(Which::Ours, "a", &[]);
    let status = Command::new("/bin/sh")
        .args([
            "-c",
            &command.unwrap().trim_matches('\'').replace("$$", "$"),
        ])
        .env("PATH", "/nonexistent")
        .env("MAINPID", agent.process.id().to_string())
        .status();
    assert!(status.unwrap().success());
    agent.process.wait_for("Reloading configuration");
}
