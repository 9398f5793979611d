//! Keys and tokens: where they come from, what they allow, and where they must not appear.

use serf_agent::rpc::protocol::{self as msg, command, error};

use crate::containers::{start, wait_for_status};
use crate::http::ask;
use crate::support::raw::Raw;
use crate::support::{Agent, Scratch, Which, run, stderr, stdout};

const OLD: &str = "AAAAAAAAAAAAAAAAAAAAAA==";
const NEW: &str = "BBBBBBBBBBBBBBBBBBBBBA==";

#[test]
fn an_empty_key_is_a_warning_and_an_empty_key_file_is_refused() {
    let agent = start("a", &["-set=encrypt_key="]);
    agent
        .process
        .wait_for("[WARN] agent: empty-secret: encrypt_key");
    assert!(
        ask(&agent, "GET", "/healthz", &[])
            .1
            .contains("not encrypted")
    );

    let scratch = Scratch::new("secret");
    let file = format!("-set=encrypt_key_file={}", scratch.write("key", "\n"));
    let output = run(Which::Ours, &["agent", "-check-config", &file]);
    let text = stdout(&output) + &stderr(&output);
    assert!(
        !output.status.success() && text.contains("it is empty"),
        "{text}"
    );
}

#[test]
fn three_rollouts_change_the_key_of_pods_and_keep_their_state() {
    let scratch = Scratch::new("secret");
    let file = format!("-set=encrypt_key_file={}", scratch.write("key", OLD));
    let mut pod = start("first", &[&file]);
    assert!(
        pod.run(Which::Ours, "state", &["-set", "k=v"])
            .status
            .success()
    );
    for (round, keys) in [&[OLD, NEW][..], &[NEW, OLD], &[NEW]].iter().enumerate() {
        scratch.write("key", &keys.join(" "));
        let next = start(
            &format!("pod-{round}"),
            &[&file, &format!("-retry-join={}", pod.ip)],
        );
        wait_for_status(&next, "/readyz", 200);
        pod.run(Which::Ours, "leave", &[]);
        pod = next;
    }
    assert_eq!(
        stdout(&pod.run(Which::Ours, "state", &["-get", "k"])).trim(),
        "v"
    );
    let listed = stdout(&pod.run(Which::Ours, "keys", &["-list"]));
    assert!(listed.contains(NEW) && !listed.contains(OLD), "{listed}");
}

#[test]
fn a_handler_cannot_print_keys_or_tokens_into_the_log() {
    let scratch = Scratch::new("secret");
    let keyring = scratch.write("keyring", &format!("[\"{OLD}\"]"));
    let config = scratch.write("agent.json", r#"{"http_auth": "long-token"}"#);
    let handler = format!("-event-handler=user=cat {keyring} {config}; exit 1");
    let agent = start(
        "a",
        &["-keyring-file", &keyring, "-config-file", &config, &handler],
    );
    assert!(
        agent
            .run(Which::Ours, "keys", &["-install", NEW])
            .status
            .success()
    );
    agent.run(Which::Ours, "event", &["-coalesce=false", "deploy"]);
    agent.process.wait_for("http_auth");
    let log = agent.process.lines().concat();
    assert!(
        ![OLD, NEW, "long-token"]
            .iter()
            .any(|secret| log.contains(secret)),
        "{log}"
    );
}

#[test]
fn the_read_only_token_neither_changes_anything_nor_reads_keys() {
    let args = [
        "-set=rpc_auth=writer",
        "-set=rpc_read_auth=reader",
        "-encrypt",
        OLD,
    ];
    let agent = Agent::start(Which::Ours, "a", &args);
    let run_as = |token: &str, line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        let args = [&["-rpc-auth", token], &words[1..]].concat();
        let output = agent.run(Which::Ours, words[0], &args);
        (output.status.success(), stdout(&output) + &stderr(&output))
    };
    for line in [
        "members",
        "info",
        "why",
        "state",
        "service",
        "queue",
        "ban -list",
    ] {
        let (succeeded, text) = run_as("reader", line);
        assert!(succeeded, "{line}: {text}");
    }
    for line in [
        "keys -list",
        "keys -rotate",
        &format!("keys -install {NEW}"),
        &format!("join {}", agent.ip),
        "event deploy",
        "query load",
        "tags -set a=b",
        "state -set a=b",
        "service -out-all",
        "queue -purge",
        "ban b",
        "force-leave b",
        "reload",
        "leave",
    ] {
        let (succeeded, text) = run_as("reader", line);
        assert!(
            !succeeded && text.contains(error::READ_ONLY),
            "{line}: {text}"
        );
    }
    assert!(run_as("writer", "keys -list").1.contains(OLD));

    let mut client = Raw::greeted(&agent);
    let auth_key = "reader".to_owned();
    client.send(command::AUTH, 2, Some(&msg::AuthRequest { auth_key }));
    client.send(command::TAGS, 3, Some(&msg::TagsRequest::default()));
    client.send(command::MEMBERS, 4, None);
    for (seq, error) in [(2, ""), (3, error::READ_ONLY), (4, "")] {
        assert_eq!(client.header(), (seq, error.to_owned()));
    }
}

#[test]
fn an_encrypted_agent_with_handlers_warns_of_replays_unless_it_has_a_snapshot() {
    let scratch = Scratch::new("secret");
    let snapshot = format!("-snapshot={}", scratch.path("s"));
    for (args, warns) in [
        (&["-event-handler=query=true"][..], true),
        (&["-event-handler=true", "-snapshot=/dev/null"], true),
        (&["-event-handler=true", &snapshot], false),
        (&["-event-handler=member-join=true"], false),
    ] {
        let output = run(
            Which::Ours,
            &[&["agent", "-check-config", "-encrypt", OLD], args].concat(),
        );
        let text = stdout(&output) + &stderr(&output);
        assert_eq!(text.contains("Warning: no-snapshot"), warns, "{text}");
    }
}

#[test]
fn an_agent_that_has_left_still_refuses_the_times_of_earlier_queries() {
    let scratch = Scratch::new("secret");
    let snapshot = format!("-snapshot={}", scratch.path("s"));
    let mut agent = start("a", &[&snapshot]);
    for _ in 0..3 {
        agent.run(Which::Ours, "query", &["reboot"]);
    }
    agent.run(Which::Ours, "leave", &[]);
    agent.process.exit_code();
    let info = stdout(&start("a", &[&snapshot]).run(Which::Ours, "info", &[]));
    assert!(info.contains("query_time = 4"), "{info}");
}
