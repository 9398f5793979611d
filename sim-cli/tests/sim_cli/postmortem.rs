//! End-to-end tests of `serf-sim postmortem`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serf_sim::{Key, Keyring, World};

/// Returns the exit code, standard output and standard error.
fn run(place: &Path, args: &str) -> (Option<i32>, String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_serf-sim"))
        .args(args.split(' '))
        .current_dir(place)
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (
        output.status.code(),
        text(output.stdout),
        text(output.stderr),
    )
}

#[test]
fn journals_of_several_nodes_become_a_story_a_page_and_a_scenario() {
    let place = tempfile::tempdir().unwrap();
    let mut world = World::builder(1).build();
    for node in 0..8 {
        world.add();
        world.record(node);
        world.start(node);
    }
    world.join_all_through(0);
    let wait = |world: &mut World, seconds| world.run_for(Duration::from_secs(seconds)).unwrap();
    wait(&mut world, 20);
    world.pause(5);
    wait(&mut world, 30);
    world.resume(5);
    wait(&mut world, 30);
    for node in [1, 2, 5] {
        std::fs::write(
            place.path().join(format!("{node}")),
            world.journal(node).unwrap(),
        )
        .unwrap();
    }
    let run = |args: &str| run(place.path(), args);
    let (code, said, wrong) = run("postmortem 1 2 5 --report page.html --scenario again.toml");
    assert_eq!((code, wrong.as_str()), (Some(0), ""), "{said}");
    for part in [
        "node-5 was marked as failed from",
        "shows a stall from",
        "suspects it",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    assert!(page.contains("node-5 was marked as failed from") && page.contains("<svg"));
    let scenario = std::fs::read_to_string(place.path().join("again.toml")).unwrap();
    for text in [&said, &page, &scenario] {
        let verdict =
            "The scenario reproduces the incident. Failures: 1 matching, 0 missing, 0 extra";
        assert!(
            text.contains(verdict) && text.contains("pause of node-5"),
            "{text}"
        );
    }
    let (code, said, _) = run("run again.toml");
    assert_eq!(code, Some(0), "{said}");
    assert!(
        said.contains("running nodes marked as failed") && said.contains("pauses"),
        "{said}"
    );

    let (code, _, wrong) = run("postmortem 1 again.toml");
    assert_eq!(code, Some(2));
    assert!(wrong.contains("cannot replay 'again.toml'"), "{wrong}");
}

/// `db` is marked as failed although its log shows no trouble, so no fault explains it. The later
/// crash of `cache` is reproduced.
#[test]
fn a_failed_reproduction_is_reported_in_every_output() {
    let place = tempfile::tempdir().unwrap();
    let write_log = |name: &str, lines: &[(&str, &str)]| {
        let joins =
            ["app", "cache", "db", "web"].map(|it| format!("EventMemberJoin: {it} 10.0.0.1"));
        let joins = joins.iter().map(|it| ("00:00", it.as_str()));
        let lines = joins.chain(lines.iter().copied());
        let lines = lines.map(|(at, text)| format!("2026/12/23 04:{at} [INFO] serf: {text}\n"));
        std::fs::write(place.path().join(name), lines.collect::<String>()).unwrap();
    };
    let event = "Received event: deploy";
    write_log("db", &[("00:20", event), ("00:30", event)]);
    write_log(
        "web",
        &[
            ("00:20", "EventMemberFailed: db 10.0.0.1"),
            ("00:25", "EventMemberJoin: db 10.0.0.1"),
            ("01:00", "Suspect cache has failed, no acks received"),
            ("01:04", "EventMemberFailed: cache 10.0.0.1"),
        ],
    );
    let args = "postmortem web db --report page.html --scenario again.toml";
    let (code, said, wrong) = run(place.path(), args);
    assert_eq!((code, wrong.as_str()), (Some(0), ""), "{said}");
    let read = |name| std::fs::read_to_string(place.path().join(name)).unwrap();
    for text in [said, read("again.toml"), read("page.html")] {
        let verdict = "does NOT reproduce the incident. Failures: 1 matching, 1 missing, 0 extra";
        assert!(text.contains(verdict), "{text}");
        for row in [["db", "20.00", "missing"], ["cache", "64.00", "matches"]] {
            let is_row = |line: &str| row.iter().all(|cell| line.contains(cell));
            assert!(text.lines().any(is_row), "{row:?}: {text}");
        }
    }
    assert_eq!(run(place.path(), "run again.toml").0, Some(0));
}

/// The logs are from two of our agents, one in JSON, and two of HashiCorp's. A fifth agent was
/// killed, then one was paused for 15 seconds, then all left.
#[test]
fn agent_logs_are_merged_into_a_timeline() {
    let place = tempfile::tempdir().unwrap();
    let logs = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/logs");
    for log in std::fs::read_dir(logs).unwrap() {
        let log = log.unwrap();
        let text = std::fs::read_to_string(log.path()).unwrap();
        // One machine is in a different time zone.
        let text = match log.file_name() == "theirs-1.log" {
            true => text.replace("12/23 04:", "12/23 09:"),
            false => text,
        };
        std::fs::write(place.path().join(log.file_name()), text).unwrap();
    }
    let files = "ours-1.log ours-2.log theirs-1.log theirs-2.log victim.log";
    let args = format!("postmortem {files} --report page.html --scenario again.toml");
    let (code, said, wrong) = run(place.path(), &args);
    assert_eq!((code, wrong.as_str()), (Some(0), ""), "{said}");
    let cases: Vec<&str> = said
        .lines()
        .filter(|line| line.contains("was marked as failed from"))
        .collect();
    assert_eq!(
        cases,
        [
            "victim was marked as failed from 15.00 s to the end",
            "theirs-2 was marked as failed from 25.00 s until 36.01 s"
        ]
    );
    for part in [
        "ends at 12.00 s: it had probably stopped",
        "theirs-1 suspects it after direct and indirect probes",
        "from 22.00 s to 36.00 s: it was stalled",
        "theirs-2 refutes the suspicion",
    ] {
        assert!(said.contains(part), "{part}: {said}");
    }
    let again = std::fs::read_to_string(place.path().join("again.toml")).unwrap();
    for part in [
        "nodes = 5",
        "[fault.crash]\nnodes = [4]",
        "[fault.pause]\nnodes = [3]",
    ] {
        assert!(again.contains(part), "{part}: {again}");
    }
    let (code, said, _) = run(place.path(), "run again.toml");
    assert_eq!(code, Some(0), "{said}");

    std::fs::write(place.path().join("other"), "nothing of the kind\n").unwrap();
    let (code, _, wrong) = run(place.path(), "postmortem other");
    assert_eq!(code, Some(2));
    assert!(wrong.contains("nor is it a log"), "{wrong}");
}

#[test]
fn a_journal_without_its_key_fails_and_the_page_says_so() {
    let place = tempfile::tempdir().unwrap();
    let mut world = World::builder(1).build();
    world.add();
    world.record(0);
    world.start(0);
    world.set_keyring(0, Keyring::new(Key::new(&[7; 32]).unwrap()));
    world.run_for(Duration::from_secs(5)).unwrap();
    std::fs::write(place.path().join("journal"), world.journal(0).unwrap()).unwrap();
    let (code, said, wrong) = run(place.path(), "postmortem journal --report page.html");
    assert_eq!(code, Some(2));
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    for text in [said, wrong, page] {
        assert!(text.contains("--keyring"), "{text}");
        assert!(!text.contains("None was") && !text.contains("no member was"));
    }
}

#[test]
fn the_page_says_that_a_journal_was_cut_short() {
    let place = tempfile::tempdir().unwrap();
    let mut world = World::builder(1).build();
    world.add();
    world.record(0);
    world.start(0);
    world.run_for(Duration::from_secs(5)).unwrap();
    let journal = world.journal(0).unwrap();
    std::fs::write(place.path().join("journal"), &journal[..journal.len() - 1]).unwrap();
    let (code, ..) = run(place.path(), "postmortem journal --report page.html");
    assert_eq!(code, Some(0));
    let page = std::fs::read_to_string(place.path().join("page.html")).unwrap();
    assert!(page.contains("read in part") && !page.contains("None was"));
}
