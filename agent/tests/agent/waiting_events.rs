//! Events that wait for a handler: checking them again, listing and purging them, and stopping.

use std::fs;

use serde_json::{Value, json};

use crate::support::{Agent, Scratch, Which, eventually, fresh_ip, stdout};

/// An agent's files. Its handler records each payload, and then waits while the file `gate` exists.
struct Site(Scratch);

impl Site {
    fn new() -> Self {
        let files = Scratch::new("waiting");
        files.write("gate", "");
        Self(files)
    }

    fn configure(&self, mut config: Value) -> String {
        let (ran, gate) = (self.0.path("ran"), self.0.path("gate"));
        let wait = format!("while test -e {gate}; do sleep 0.05; done");
        config["event_handlers"] = json!([format!("user=cat >> {ran}; {wait}")]);
        config["snapshot_path"] = self.0.path("s").into();
        self.0.write("agent.json", &config.to_string())
    }

    fn start(&self, name: &str, config: Value) -> Agent {
        Agent::start(
            Which::Ours,
            name,
            &["-config-file", &self.configure(config)],
        )
    }

    fn open_gate(&self) {
        fs::remove_file(self.0.path("gate")).unwrap();
    }

    fn wait_for_runs(&self, expected: &str) {
        eventually("the runs", || {
            let ran = fs::read_to_string(self.0.path("ran")).unwrap_or_default();
            (ran == expected).then_some(()).ok_or(ran)
        });
    }
}

fn run(agent: &Agent, command: &str, args: &[&str]) -> String {
    let output = agent.run(Which::Ours, command, args);
    assert!(output.status.success(), "{output:?}");
    stdout(&output)
}

fn send(agent: &Agent, args: &[&str]) {
    run(agent, "event", &[&["-coalesce=false"], args].concat());
}

fn wait_for_queue(agent: &Agent, length: usize) {
    eventually("the queue", || {
        let listed = run(agent, "queue", &[]);
        let lines = listed.lines().filter(|line| !line.is_empty());
        (lines.count() == length).then_some(()).ok_or(listed)
    });
}

fn stop(mut agent: Agent) {
    agent.process.signal("TERM");
    agent.process.exit_code();
}

#[test]
fn a_ban_stops_waiting_events_even_if_it_was_issued_while_the_agent_was_stopped() {
    let (site, seed) = (Site::new(), Agent::start(Which::Ours, "seed", &[]));
    let config = json!({ "start_join": [seed.ip], "handler_stop_timeout": "0s" });
    let agent = site.start("a", config.clone());
    let intruder = Agent::start(Which::Ours, "intruder", &[&format!("-join={}", agent.ip)]);
    send(&intruder, &["job", "first"]);
    site.wait_for_runs("first\n");
    send(&intruder, &["job", "bad"]);
    wait_for_queue(&agent, 1);
    send(&seed, &["job", "good"]);
    wait_for_queue(&agent, 2);
    let ip = agent.ip;
    stop(agent);
    run(&seed, "ban", &["intruder"]);
    site.open_gate();
    let args = ["-config-file", &site.configure(config)];
    let agent = Agent::start_at(Which::Ours, ip, "a", &args);
    site.wait_for_runs("first\ngood\n");
    agent.process.wait_for("its sender 'intruder' is banned");
}

#[test]
fn a_revoked_key_or_a_newly_protected_name_stops_waiting_events() {
    let site = Site::new();
    let [old, new] = ["old", "new"].map(|name| site.0.path(name));
    let old_line = format!("alice {}", site.0.keygen("old", "ed25519"));
    let new_line = format!("alice {}", site.0.keygen("new", "ed25519"));
    let config = |protected: &str| {
        json!({
            "allowed_signers": site.0.path("signers"),
            "signature_cluster": "test",
            "require_signature": [protected],
        })
    };
    site.0.write("signers", &(old_line + &new_line));
    let agent = site.start("a", config("user:deploy"));
    send(&agent, &["job", "first"]);
    send(&agent, &["-sign", &old, "deploy", "stolen"]);
    send(&agent, &["job", "unsigned"]);
    send(&agent, &["-sign", &new, "deploy", "good"]);
    wait_for_queue(&agent, 3);
    site.0.write("signers", &new_line);
    site.configure(config("user:*"));
    run(&agent, "reload", &[]);
    site.open_gate();
    site.wait_for_runs("first\ngood\n");
}

#[test]
fn purged_events_stay_away_after_a_crash() {
    let site = Site::new();
    let agent = site.start("a", json!({}));
    for (name, payload) in [("job", "1"), ("spam", "2"), ("spam", "3"), ("job", "4")] {
        send(&agent, &[name, payload]);
    }
    site.wait_for_runs("1\n");
    wait_for_queue(&agent, 3);
    assert!(run(&agent, "queue", &["-from", "a"]).starts_with("user:spam  a"));
    assert!(
        !agent
            .run(Which::Ours, "queue", &["-purge", "-name="])
            .status
            .success()
    );
    assert!(run(&agent, "queue", &["-purge", "-name=spam"]).contains("Purged 2"));
    drop(agent);
    site.open_gate();
    let _agent = site.start("a", json!({}));
    site.wait_for_runs("1\n4\n");
}

#[test]
fn a_stop_waits_for_a_running_handler_which_can_still_use_the_agent() {
    let site = Site::new();
    let config = json!({ "leave_on_terminate": true, "handler_stop_timeout": "10m" });
    let mut agent = site.start("a", config.clone());
    send(&agent, &["job", "1"]);
    send(&agent, &["job", "2"]);
    site.wait_for_runs("1\n");
    agent.process.signal("TERM");
    agent.process.wait_for("Waiting up to 600s for script");
    run(&agent, "tags", &["-set", "version=1"]);
    site.open_gate();
    assert_eq!(agent.process.exit_code(), Some(0));
    site.wait_for_runs("1\n");
    let agent = site.start("a", config);
    site.wait_for_runs("1\n2\n");
    assert!(!agent.process.lines().concat().contains("interrupted"));
}

#[test]
fn a_second_signal_ends_the_wait_for_handlers() {
    let site = Site::new();
    let agent = site.start("a", json!({ "handler_stop_timeout": "10m" }));
    send(&agent, &["job", "1"]);
    site.wait_for_runs("1\n");
    agent.process.signal("TERM");
    agent.process.wait_for("Waiting up to");
    stop(agent);
}

#[test]
fn the_files_of_another_node_run_no_old_events_and_lend_no_local_keys() {
    let (site, seed) = (Site::new(), Agent::start(Which::Ours, "seed", &[]));
    let config = json!({ "start_join": [seed.ip], "handler_stop_timeout": "0s" });
    let golden = site.start("golden", config);
    run(&golden, "state", &["-local", "-set", "shard=7"]);
    send(&seed, &["job", "first"]);
    site.wait_for_runs("first\n");
    send(&seed, &["job", "waiting"]);
    wait_for_queue(&golden, 1);
    stop(golden);
    send(&seed, &["job", "missed"]);
    site.open_gate();

    // It has no seeds, and finds the cluster through the snapshot.
    let args = ["-config-file", &site.configure(json!({}))];
    let clone = Agent::start_at(Which::Ours, fresh_ip(), "clone", &args);
    clone.process.wait_for("belong to another node ('golden')");
    clone.process.wait_for("Join completed");
    send(&seed, &["job", "new"]);
    site.wait_for_runs("first\nnew\n");
    assert!(!run(&clone, "state", &["-node", "clone"]).contains("shard"));
    assert!(fs::exists(site.0.path("s.foreign.store")).unwrap());
}
