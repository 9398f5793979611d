//! Files that are shared with HashiCorp's agent.

use crate::support::{Agent, Scratch, Which, eventually, reference_is_installed, run, stdout};

#[test]
fn tags_survive_a_restart_and_either_agent_takes_over_the_file() {
    let mut order = vec![Which::Ours, Which::Ours];
    if reference_is_installed() {
        order.extend([Which::Reference, Which::Ours]);
    }
    let scratch = Scratch::new("tags");
    let file = scratch.path("tags.json");
    for (n, which) in order.into_iter().enumerate() {
        let mut agent = Agent::start(which, "alpha", &["-tags-file", &file]);
        if n > 0 {
            let restored = format!("Restored {n} tag(s) from {file}");
            agent.process.wait_for(&restored);
        }
        let tag = format!("t{n}=of {which:?}");
        let output = agent.run(Which::Ours, "tags", &["-set", &tag]);
        assert_eq!(stdout(&output), "Successfully updated agent tags\n");
        agent.run(Which::Ours, "leave", &[]);
        assert_eq!(agent.process.exit_code(), Some(0));
    }
}

#[test]
fn a_reload_takes_the_tags_of_the_tags_file() {
    let scratch = Scratch::new("tags-reload");
    let file = scratch.write("tags.json", r#"{"a": "1"}"#);
    let agent = Agent::start(Which::Ours, "alpha", &["-tags-file", &file]);
    agent.run(Which::Ours, "tags", &["-set", "b=2"]);
    let listed = || stdout(&agent.run(Which::Ours, "members", &[]));
    assert!(listed().ends_with("a=1,b=2\n"), "{}", listed());
    scratch.write("tags.json", r#"{"b": "2", "c": "3"}"#);
    agent.process.signal("HUP");
    eventually("the new tags", || {
        let text = listed();
        text.ends_with("b=2,c=3\n").then_some(()).ok_or(text)
    });
}

#[test]
fn a_reload_goes_on_with_another_tags_file() {
    let scratch = Scratch::new("tags-moved");
    let config = |file: &str| {
        let text = serde_json::json!({"tags_file": scratch.path(file)});
        scratch.write("agent.json", &text.to_string())
    };
    let config_file = format!("-config-file={}", config("old.json"));
    let agent = Agent::start(Which::Ours, "alpha", &[&config_file]);
    agent.run(Which::Ours, "tags", &["-set", "a=1"]);
    scratch.write("new.json", r#"{"b": "2"}"#);
    config("new.json");
    agent.process.signal("HUP");
    agent.process.wait_for("==> Applied: tags_file, tags");
    eventually("the tags of the new file", || {
        let text = stdout(&agent.run(Which::Ours, "members", &[]));
        text.ends_with("  b=2\n").then_some(()).ok_or(text)
    });
    agent.run(Which::Ours, "tags", &["-set", "c=3"]);
    let kept = |file| std::fs::read_to_string(scratch.path(file)).unwrap();
    assert!(kept("new.json").contains("\"c\"") && !kept("old.json").contains("\"c\""));
}

#[test]
fn tags_that_are_refused_do_not_stay_in_the_file() {
    let scratch = Scratch::new("tags-refused");
    let file = scratch.write("tags.json", r#"{"a": "1"}"#);
    let mut agent = Agent::start(Which::Ours, "alpha", &["-tags-file", &file]);
    let tag = format!("b={}", "x".repeat(600));
    let refused = agent.run(Which::Ours, "tags", &["-set", &tag]);
    assert_eq!(refused.status.code(), Some(1));
    agent.process.kill();
    let again = Agent::start_at(Which::Ours, agent.ip, "alpha", &["-tags-file", &file]);
    let listed = stdout(&again.run(Which::Ours, "members", &[]));
    assert!(listed.ends_with("a=1\n"), "{listed}");
}

#[test]
fn tags_of_the_configuration_are_the_start_and_those_of_the_file_win() {
    let scratch = Scratch::new("tags-both");
    let file = scratch.path("tags.json");
    let config = |role: &str| {
        let text = serde_json::json!({"tags_file": file, "tags": {"role": role, "dc": "x"}});
        scratch.write("agent.json", &text.to_string())
    };
    let config_file = format!("-config-file={}", config("web"));
    let mut agent = Agent::start(Which::Ours, "alpha", &[&config_file]);
    let set = agent.run(Which::Ours, "tags", &["-set", "dc=y", "-set", "more=1"]);
    assert!(set.status.success());
    agent.process.kill();
    // Unchanged tags follow the configuration.
    config("db");
    let agent = Agent::start_at(Which::Ours, agent.ip, "alpha", &[&config_file]);
    let listed = || stdout(&agent.run(Which::Ours, "members", &[]));
    assert!(listed().ends_with("dc=y,more=1,role=db\n"), "{}", listed());
    config("cache");
    agent.process.signal("HUP");
    agent.process.wait_for("==> Applied: tags");
    eventually("the new role", || {
        let text = listed();
        let new = text.ends_with("dc=y,more=1,role=cache\n");
        new.then_some(()).ok_or(text)
    });
}

#[test]
fn the_configuration_of_each_use_case_goes_with_the_packaged_one() {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let packaged = format!("{root}/packaging/agent.json");
    let cases = std::fs::read_dir(format!("{root}/examples/use-cases")).unwrap();
    let cases = cases.map(|case| case.unwrap().path().join("agent.json"));
    let mut tried = 0;
    for case in cases.filter(|case| case.exists()) {
        let case = case.to_str().unwrap();
        let args = [
            "agent",
            "-check-config",
            "-config-file",
            &packaged,
            "-config-file",
            case,
        ];
        let output = run(Which::Ours, &args);
        assert!(output.status.success(), "{case}: {output:?}");
        tried += 1;
    }
    assert!(tried > 0);
}
