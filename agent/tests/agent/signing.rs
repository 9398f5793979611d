//! Signed events and queries, with real agents and OpenSSH's tools.

use std::ffi::OsStr;
use std::fs;
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, stderr, stdout};

/// Keys, configuration and handler output of one test. Alice may sign anything.
struct Site {
    files: Scratch,
    alice: String,
}

impl Site {
    fn new(name: &str) -> Self {
        let files = Scratch::new(name);
        let alice = files.path("alice");
        let site = Self { files, alice };
        let public = site.files.keygen("alice", "ed25519");
        site.files.write("signers", &format!("alice {public}"));
        site
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.files.path(file)).unwrap_or_default()
    }

    /// Starts a verifying agent whose handler appends signer and payload to the file `handled`.
    fn agent(&self, more: &Value) -> Agent {
        let (ip, handled) = (fresh_ip(), self.files.path("handled"));
        let config = json!({
            "allowed_signers": self.files.path("signers"),
            "require_signature": ["user:deploy*", "query"],
            "signature_cluster": "test",
            "http_addr": format!("{ip}:7374"),
            "event_handlers": [format!("user,query=echo \"$SERF_SIGNER:$(cat)\" | tee -a {handled}")],
        });
        let config = self.files.write("agent.json", &config.to_string());
        let more = self.files.write("more.json", &more.to_string());
        let args = [
            "-config-file",
            &config,
            "-config-file",
            &more,
            "-tag=role=web",
        ];
        Agent::start_at(Which::Ours, ip, "web", &args)
    }

    fn wait_for(&self, file: &str, expected: &str) {
        eventually(file, || {
            let found = self.read(file);
            (found == expected).then_some(()).ok_or(found)
        });
    }

    /// Returns a signed payload, as seen by a separate agent that does not verify.
    fn signed(&self, command: &str, args: &[&str]) -> String {
        let path = self.files.write("captured", "");
        let handler = format!("-event-handler=user,query=cat > {path}");
        let plain = Agent::start(Which::Ours, "web", &[&handler, "-tag=role=web"]);
        send(
            &plain,
            command,
            &[&["-sign", &self.alice, "-cluster=test"], args].concat(),
        );
        eventually("the payload", || {
            let text = self.read("captured");
            text.strip_suffix('\n').map(str::to_owned).ok_or(text)
        })
    }
}

const AT_ONCE: &str = "-coalesce=false";

fn send(agent: &Agent, command: &str, args: &[&str]) -> String {
    let output = agent.run(Which::Ours, command, args);
    assert!(output.status.success(), "{output:?}");
    stdout(&output) + &stderr(&output)
}

/// Does something, then waits for one more log line that contains `text`.
fn logs(agent: &Agent, text: &str, action: impl FnOnce()) {
    let count = || agent.process.lines().join("\n").matches(text).count();
    let before = count();
    action();
    eventually(text, || {
        (count() > before)
            .then_some(())
            .ok_or_else(|| agent.process.lines().join("\n"))
    });
}

fn refused(agent: &Agent, reason: &str, command: &str, args: &[&str]) {
    logs(agent, reason, || {
        let output = agent.run(Which::Ours, command, args);
        if command == "event" {
            assert_eq!(output.status.code(), Some(1), "{output:?}");
            assert!(
                stdout(&output).contains("the agent refused it"),
                "{output:?}"
            );
        }
    });
}

#[test]
fn an_unsigned_event_reaches_no_consumer_and_displaces_no_signed_one() {
    let site = Site::new("signing-consumers");
    let source = site.files.write(
        "template",
        "{{ events.deploy.payload }} {{ events.note.payload }}",
    );
    let template = json!({ "source": source, "destination": site.files.path("rendered"), "wait": "10ms:20ms" });
    let agent = site.agent(&json!({ "templates": [template] }));
    let peer = Agent::start(Which::Ours, "peer", &["-join", &agent.ip.to_string()]);
    let curl = |path| {
        Process::of(Command::new("curl").args(["-sN", &format!("http://{}:7374/{path}", agent.ip)]))
    };
    let http = curl("v1/changes");
    http.wait_for("event: cluster");
    let rpc = Process::start(Which::Ours, &["monitor", "-rpc-addr", &agent.rpc_addr]);
    rpc.wait_for("Accepted client");

    send(&agent, "event", &["-sign", &site.alice, "deploy", "v1"]);
    logs(&agent, "is not signed", || {
        drop(send(&peer, "event", &["deploy", "forged"]))
    });
    site.wait_for("handled", "alice:v1\n");
    send(&peer, "event", &[AT_ONCE, "note", "open"]);
    site.wait_for("handled", "alice:v1\n:open\n");
    site.wait_for("rendered", "v1 open");
    for (stream, plain) in [(http, r#""payload":"v1""#), (rpc, "{0x76, 0x31}")] {
        stream.wait_for(r#""note""#);
        let mut lines = stream.lines();
        lines.retain(|line| !line.contains("Audit: "));
        let text = lines.concat();
        assert!(
            text.contains(plain) && text.matches(r#""deploy""#).count() == 1,
            "{text}"
        );
    }
    let metrics = curl("metrics");
    metrics.wait_for("serf_agent_signature_refused_total 1");
    metrics.wait_for("serf_agent_signature_accepted_total 1");
}

#[test]
fn an_event_that_its_own_agent_refuses_fails_and_is_not_sent() {
    let site = Site::new("signing-own");
    let agent = site.agent(&json!({ "http_auth": "t" }));
    let handler = format!(
        "-event-handler=user=echo $SERF_USER_EVENT >> {}",
        site.files.path("seen")
    );
    let _peer = Agent::start(
        Which::Ours,
        "peer",
        &["-join", &agent.ip.to_string(), &handler],
    );
    agent.wait_for_members(&[("peer", "alive"), ("web", "alive")]);
    refused(&agent, "is not signed", "event", &[AT_ONCE, "deploy-rpc"]);
    let url = format!(
        "http://{}:7374/v1/event?name=deploy-http&coalesce=false",
        agent.ip
    );
    let curl = [
        "-s",
        "-w%{http_code}",
        "-HAuthorization: Bearer t",
        "-dv1",
        &url,
    ];
    let reply = stdout(&Command::new("curl").args(curl).output().unwrap());
    assert!(
        reply.contains("is not signed") && reply.ends_with("400"),
        "{reply}"
    );
    send(&agent, "event", &[AT_ONCE, "note"]);
    site.wait_for("seen", "note\n");
}

#[test]
fn keys_as_other_tools_write_them_can_sign() {
    let site = Site::new("signing-formats");
    let agent = site.agent(&json!({}));
    let original = site.read("alice");
    let lines: Vec<_> = original.lines().collect();
    let (body, end) = (lines[1..lines.len() - 1].concat(), lines[lines.len() - 1]);
    let sign = |payload| {
        send(
            &agent,
            "event",
            &["-sign", &site.alice, AT_ONCE, "deploy", payload],
        )
    };
    for width in ["64", "76", "999"] {
        let wrapped: Vec<_> = body.as_bytes().chunks(width.parse().unwrap()).collect();
        let wrapped = String::from_utf8(wrapped.join(&b'\n')).unwrap();
        site.files
            .write("alice", &format!("{}\n{wrapped}\n{end}\n", lines[0]));
        sign(width);
    }
    let mut comment = Command::new("ssh-keygen");
    comment
        .args(["-qc", "-f", &site.alice, "-C"])
        .arg(OsStr::from_bytes(b"J\xfcrgen"));
    assert!(comment.output().unwrap().status.success());
    sign("latin");
    site.wait_for("handled", "alice:64\nalice:76\nalice:999\nalice:latin\n");
}

#[test]
fn a_passphrase_is_requested_on_the_terminal_even_on_a_desktop() {
    let site = Site::new("signing-passphrase");
    let agent = site.agent(&json!({}));
    let mut encrypt = Command::new("ssh-keygen");
    encrypt.args(["-qp", "-a1", "-Nsecret", "-f", &site.alice]);
    assert!(encrypt.output().unwrap().status.success());
    let (serf, rpc, key) = (Which::Ours.program(), &agent.rpc_addr, &site.alice);
    let command = format!("'{serf}' event -rpc-addr={rpc} -sign '{key}' {AT_ONCE} deploy v1");
    let mut terminal = Command::new("script")
        .args(["-qefc", &command, &site.files.path("screen")])
        .envs([("DISPLAY", ":99"), ("SSH_ASKPASS", "false")])
        .env_remove("SSH_AUTH_SOCK")
        .env_remove("SSH_ASKPASS_REQUIRE")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    eventually("the prompt", || {
        let screen = site.read("screen");
        screen
            .contains("Enter passphrase")
            .then_some(())
            .ok_or(screen)
    });
    terminal
        .stdin
        .as_ref()
        .unwrap()
        .write_all(b"secret\n")
        .unwrap();
    site.wait_for("handled", "alice:v1\n");
    assert!(terminal.wait().unwrap().success());
}

#[test]
fn the_signature_covers_kind_cluster_name_payload_filters_and_time() {
    let site = Site::new("signing-fields");
    let agent = site.agent(&json!({}));
    let (node, tag) = ("-node=web", "-tag=role=web");
    let event = site.signed("event", &[AT_ONCE, "deploy", "v1"]);
    let query = site.signed("query", &[node, tag, "deploy", "v2"]);
    let altered = |command, args: &[&str]| refused(&agent, "it was altered", command, args);
    altered("query", &["deploy", &event]);
    altered("event", &["-sign", &site.alice, "-cluster=other", "deploy"]);
    altered("event", &[AT_ONCE, "deploy2", &event]);
    altered(
        "event",
        &[AT_ONCE, "deploy", &event.replacen("v1", "v0", 1)],
    );
    altered(
        "event",
        &[AT_ONCE, "deploy", &event.replacen("sig1:A", "sig1:B", 1)],
    );
    altered("event", &["deploy", &event]);
    altered("query", &[node, "deploy", &query]);
    altered("query", &[tag, "deploy", &query]);

    send(&agent, "event", &[AT_ONCE, "deploy", &event]);
    let ask = || {
        send(
            &agent,
            "query",
            &["-timeout=60s", node, tag, "deploy", &query],
        )
    };
    assert!(ask().contains("Response from 'web': alice:v2\n"));
    assert!(ask().contains("No answer from web: signature missing or refused"));
    site.wait_for("handled", "alice:v1\nalice:v2\n");
}

#[test]
fn a_replay_is_refused_after_a_reload_and_after_a_crash() {
    for snapshot in [false, true] {
        let site = Site::new("signing-replay");
        let path = snapshot.then(|| site.files.path("snapshot"));
        let config = json!({ "snapshot_path": path.unwrap_or_default() });
        let agent = site.agent(&config);
        let event = site.signed("event", &[AT_ONCE, "deploy", "v1"]);
        let event = [AT_ONCE, "deploy", &event];
        send(&agent, "event", &event);
        site.wait_for("handled", "alice:v1\n");
        logs(&agent, "Reloaded the allowed", || {
            agent.process.signal("HUP")
        });
        refused(&agent, "it is a replay", "event", &event);
        let peer = Agent::start(Which::Ours, "peer", &["-join", &agent.ip.to_string()]);
        logs(&agent, "it is a replay", || {
            drop(send(&peer, "event", &event))
        });
        drop((peer, agent));
        let agent = site.agent(&config);
        refused(&agent, "it may be a replay", "event", &event);
        send(
            &agent,
            "event",
            &["-sign", &site.alice, AT_ONCE, "deploy", "v2"],
        );
        site.wait_for("handled", "alice:v1\nalice:v2\n");
    }
}

#[test]
fn sighup_applies_the_signers_file_and_an_unreadable_one_refuses_everything() {
    let site = Site::new("signing-reload");
    let agent = site.agent(&json!({}));
    let reload = |text| logs(&agent, text, || agent.process.signal("HUP"));
    let (public, bob) = (site.files.keygen("bob", "ed25519"), site.files.path("bob"));
    let by_bob = ["-sign", &bob, AT_ONCE, "deploy", "v1"];
    refused(&agent, "not in allowed_signers", "event", &by_bob);
    let line = format!("\u{feff}bob namespaces=\"serf:user:deploy\" {public}");
    site.files.write("signers", &line.replace('\n', "\r\n"));
    reload("Reloaded the allowed");
    send(&agent, "event", &by_bob);
    refused(
        &agent,
        "does not allow",
        "query",
        &["-sign", &bob, "deploy"],
    );
    refused(
        &agent,
        "not in allowed_signers",
        "event",
        &["-sign", &site.alice, "deploy"],
    );

    site.files
        .write("more.json", r#"{"signature_max_age": "1us"}"#);
    reload("Applied: signature_max_age");
    refused(&agent, "has expired", "event", &by_bob);
    site.wait_for("handled", "bob:v1\n");

    fs::remove_file(site.files.path("signers")).unwrap();
    reload("==> no-signers");
    for agent in [agent, site.agent(&json!({}))] {
        refused(
            &agent,
            "'deploy': cannot open allowed_signers",
            "event",
            &by_bob,
        );
        refused(&agent, "is not signed", "event", &["deploy"]);
    }
}

#[test]
fn ssh_agent_signs_and_unusable_keys_are_explained() {
    let site = Site::new("signing-keys");
    let agent = site.agent(&json!({}));
    let socket = site.files.path("ssh.sock");
    let _ssh_agent = Process::of(Command::new("ssh-agent").args(["-D", "-a", &socket]));
    let run = |program, args: &[&str]| {
        Command::new(program)
            .args(args)
            .env("SSH_AUTH_SOCK", &socket)
            .output()
            .unwrap()
    };
    eventually("ssh-agent", || {
        let added = run("ssh-add", &[&site.alice]);
        added.status.success().then_some(()).ok_or(stderr(&added))
    });
    site.files.keygen("bob", "ed25519");
    site.files.keygen("ecdsa", "ecdsa");
    for private in ["alice", "bob"] {
        fs::remove_file(site.files.path(private)).unwrap();
    }
    for (key, payload, expected) in [
        ("alice.pub", "v1", "dispatched"),
        ("alice.pub", &"x".repeat(450), "signature takes 123 bytes"),
        ("bob.pub", "", "ssh-add -l"),
        ("ecdsa", "", "ssh-keygen -t ed25519"),
        ("signers", "", "expected an Ed25519 key"),
        ("missing", "", "cannot open signing key"),
    ] {
        let key = site.files.path(key);
        let args = [
            "event",
            "-rpc-addr",
            &agent.rpc_addr,
            "-sign",
            &key,
            AT_ONCE,
            "deploy",
            payload,
        ];
        let output = run(Which::Ours.program(), &args);
        assert!(stdout(&output).contains(expected), "{output:?}");
    }
    site.wait_for("handled", "alice:v1\n");
}

#[serf_test_macros::needs(reference)]
#[test]
fn hashicorps_agent_carries_signed_events_and_queries() {
    let site = Site::new("signing-mixed");
    let agent = site.agent(&json!({}));
    let theirs = Agent::start(
        Which::Reference,
        "theirs",
        &["-join", &agent.ip.to_string()],
    );
    let signed = |command, args: &[&str]| {
        send(
            &theirs,
            command,
            &[&["-sign", &site.alice, "-cluster=test"], args].concat(),
        )
    };
    signed("event", &[AT_ONCE, "deploy", "v1"]);
    site.wait_for("handled", "alice:v1\n");
    signed(
        "query",
        &[
            "-timeout=1s",
            "-node=web",
            "-node=db",
            "-tag=role=w.b",
            "-tag=dc=.*",
            "restart",
            "now",
        ],
    );
    site.wait_for("handled", "alice:v1\nalice:now\n");
}

#[test]
fn the_audit_trail_has_the_signer() {
    let site = Site::new("audited");
    let agent = site.agent(&json!({}));
    send(
        &agent,
        "event",
        &["-sign", &site.alice, "-cluster=test", "deploy", "v1"],
    );
    let line = "Audit: member web has sent the event \"deploy\", signed by \"alice\"";
    agent.process.wait_for(line);
}
