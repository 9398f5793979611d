//! Stored files that come from a machine image, and those that only look as if they did.

use std::fs;

use crate::storage::page;
use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stdout};

const STAGING: &str = "-encrypt=AAAAAAAAAAAAAAAAAAAAAA==";
const PRODUCTION: &str = "-encrypt=BBBBBBBBBBBBBBBBBBBBBA==";

fn say(agent: &Agent, line: &str) -> String {
    let words: Vec<_> = line.split(' ').collect();
    stdout(&agent.run(Which::Ours, words[0], &words[1..]))
        .trim()
        .to_owned()
}

fn stop(mut agent: Agent) {
    agent.process.signal("TERM");
    agent.process.exit_code();
}

/// Leaves a snapshot with a cluster key and a ban, and returns the flag for it.
fn image(scratch: &Scratch, args: &[&str]) -> String {
    let snapshot = format!("-snapshot={}", scratch.path("s"));
    let builder = Agent::start(
        Which::Ours,
        "builder",
        &[&[snapshot.as_str()], args].concat(),
    );
    say(&builder, "state -set db=staging");
    say(&builder, "ban db1");
    stop(builder);
    snapshot
}

/// Returns the flag that adopts what the agent has set aside.
fn advice(agent: &Agent) -> String {
    let warning = agent.process.wait_for("belongs to another cluster");
    format!("-set={}", warning.rsplit_once("-set ").unwrap().1.trim())
}

#[test]
fn what_another_cluster_has_stored_stays_aside_until_it_is_adopted() {
    let scratch = Scratch::new("image");
    let snapshot = image(&scratch, &[STAGING]);
    let seed = Agent::start(Which::Ours, "seed", &[PRODUCTION]);
    say(&seed, "state -set feature=on");
    let join = format!("-join={}", seed.ip);
    let ip = fresh_ip();
    let boot = |more: &[&str]| {
        let args = [&[PRODUCTION, &snapshot, &join], more].concat();
        Agent::start_at(Which::Ours, ip, "web2", &args)
    };
    let expect = |agent: &Agent, line, expected: &str| {
        eventually(line, || {
            let text = say(agent, line);
            text.contains(expected).then_some(()).ok_or(text)
        });
    };

    let clone = boot(&[]);
    let advice = advice(&clone);
    expect(&clone, "state -get feature", "on");
    assert!(!say(&clone, "state -cluster").contains("staging"));
    assert!(!say(&clone, "ban -list").contains("db1"));
    stop(clone);

    let clone = boot(&[&advice]);
    expect(&seed, "state -get db", "staging");
    expect(&seed, "ban -list", "db1");
    assert_eq!(say(&clone, "state -get feature"), "on");
    stop(clone);
    boot(&[&advice]).process.wait_for("has been adopted before");
}

#[test]
fn a_new_key_or_a_new_name_alone_is_the_same_cluster_and_a_new_label_without_seeds_is_not() {
    let scratch = Scratch::new("image");
    let snapshot = image(&scratch, &[STAGING]);
    for (name, label, value) in [
        ("builder", "-label=", "staging"),
        ("renamed", "-label=", "staging"),
        ("renamed", "-label=prod", ""),
    ] {
        let agent = Agent::start(Which::Ours, name, &[&snapshot, PRODUCTION, label]);
        assert_eq!(say(&agent, "state -get db"), value, "{name} {label}");
        stop(agent);
    }
}

#[test]
fn a_new_label_with_the_same_name_key_and_seeds_is_the_same_cluster() {
    let scratch = Scratch::new("image");
    let seed = format!("-retry-join={}", fresh_ip());
    let snapshot = image(&scratch, &[STAGING, &seed]);
    let args = [&snapshot, STAGING, &seed, "-label=staging"];
    let agent = Agent::start(Which::Ours, "builder", &args);
    assert_eq!(say(&agent, "state -get db"), "staging");
}

#[test]
fn a_leftover_setting_adopts_nothing_from_a_later_image() {
    let scratch = Scratch::new("image");
    let snapshot = image(&scratch, &[STAGING]);
    let clone = Agent::start(Which::Ours, "web2", &[&snapshot, PRODUCTION]);
    let advice = advice(&clone);
    stop(clone);

    fs::remove_dir_all(scratch.path("")).unwrap();
    fs::create_dir(scratch.path("")).unwrap();
    image(&scratch, &[STAGING]);
    let clone = Agent::start(Which::Ours, "web2", &[&snapshot, PRODUCTION, &advice]);
    clone.process.wait_for("Cannot adopt");
    assert_eq!(say(&clone, "state -get db"), "");
}

#[test]
fn a_rotation_and_a_later_new_name_are_the_same_cluster() {
    let scratch = Scratch::new("image");
    let (old, new) = (&STAGING[9..], &PRODUCTION[9..]);
    let keyring = format!(
        "-keyring-file={}",
        scratch.write("keys", &format!("[\"{old}\"]"))
    );
    let snapshot = image(&scratch, &[&keyring]);
    let agent = Agent::start(Which::Ours, "builder", &[&snapshot, &keyring]);
    for step in [
        format!("-install {new}"),
        format!("-use {new}"),
        format!("-remove {old}"),
    ] {
        say(&agent, &format!("keys {step}"));
    }
    stop(agent);
    let agent = Agent::start(Which::Ours, "renamed", &[&snapshot, &keyring]);
    assert_eq!(say(&agent, "state -get db"), "staging");
}

#[test]
fn tags_and_services_are_set_aside_and_named_and_adopted_with_the_store() {
    let scratch = Scratch::new("image");
    let files = [
        ("snapshot_path", "s"),
        ("tags_file", "t"),
        ("services_file", "v"),
    ];
    let files = files.map(|(key, file)| format!("-set={key}={}", scratch.path(file)));
    let boot = |more: &[&str]| {
        let tags = r#"-set=tags={"env": "configured"}"#;
        let files = files.each_ref().map(String::as_str);
        crate::containers::start("web", &[&files[..], &[tags], more].concat())
    };
    let agent = boot(&["-label=staging"]);
    say(&agent, "tags -set env=stored");
    say(&agent, "service -add db -port 5432");
    stop(agent);

    let agent = boot(&["-label=typo"]);
    let advice = advice(&agent);
    let copy = advice.rsplit_once('=').unwrap().1;
    let members = say(&agent, "members");
    assert!(
        members.contains("env=configured") && !members.contains("db"),
        "{members}"
    );
    assert!(page(&agent, "/healthz").contains(&format!("{copy}* seem to be another cluster's")));
    stop(agent);

    let agent = boot(&["-label=staging"]);
    assert!(page(&agent, "/healthz").contains(&format!("{copy}* seem to be this cluster's")));
    stop(agent);

    let agent = boot(&["-label=staging", &advice]);
    let members = say(&agent, "members");
    assert!(
        members.contains("env=stored") && members.contains("svc:db"),
        "{members}"
    );
    assert!(!page(&agent, "/healthz").contains(copy));
    for entry in fs::read_dir(scratch.path("")).unwrap().flatten() {
        if entry.file_name().to_string_lossy().contains(".foreign-") {
            fs::remove_file(entry.path()).unwrap();
        }
    }
    assert!(!page(&agent, "/healthz").contains("set-aside"));
}

#[test]
fn a_node_that_gets_its_name_back_takes_back_its_local_keys() {
    let scratch = Scratch::new("image");
    let snapshot = format!("-snapshot={}", scratch.path("s"));
    let agent = Agent::start(Which::Ours, "web", &[&snapshot]);
    say(&agent, "state -local -set disk=large");
    stop(agent);
    for (name, has_key) in [("localhost", false), ("web", true)] {
        let agent = Agent::start(Which::Ours, name, &[&snapshot]);
        assert_eq!(say(&agent, "state").contains("large"), has_key, "{name}");
        stop(agent);
    }
}
