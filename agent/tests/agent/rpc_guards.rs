//! The protections of the RPC listener: connection limits, timeouts, tokens, and the permissions of its
//! socket.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::support::raw::Raw;
use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, run, stderr, stdout};
use serf_agent::rpc::protocol as msg;

fn agent() -> Agent {
    Agent::start(Which::Ours, "alpha", &["-tag", "role=web"])
}

/// An agent that wants the token `s3cr3t`.
fn guarded(scratch: &Scratch) -> Agent {
    let config = scratch.write("auth.json", r#"{"rpc_auth": "s3cr3t"}"#);
    Agent::start(Which::Ours, "alpha", &["-config-file", &config])
}

fn text(error: &str) -> String {
    error.to_owned()
}

fn token(key: &str) -> msg::AuthRequest {
    msg::AuthRequest {
        auth_key: key.to_owned(),
    }
}

#[test]
fn idle_half_sent_and_unread_connections_do_not_hold_up_others() {
    let agent = agent();
    let mut stalled = Vec::new();
    for n in 0..100 {
        let mut raw = Raw::greeted(&agent);
        match n % 3 {
            0 => {}
            // Half a message.
            1 => raw.bytes(b"\x82\xa7Command\xda\xff\xff"),
            // This client requests much and reads nothing.
            _ => {
                let filter = text("*");
                raw.send("stream", 1, Some(&msg::StreamRequest { filter }));
                let log_level = text("trace");
                raw.send("monitor", 2, Some(&msg::MonitorRequest { log_level }));
                for seq in 10..200 {
                    raw.send("members", seq, None);
                }
            }
        }
        stalled.push(raw);
    }
    for _ in 0..20 {
        assert!(agent.run(Which::Ours, "members", &[]).status.success());
    }
    // A partial message times out.
    assert!(stalled[1].is_closed());
    let resident = agent.process.resident();
    assert!(resident < 10 * 1024, "{resident} KiB");
}

#[test]
fn the_longest_idle_of_too_many_clients_is_evicted() {
    let agent = agent();
    let mut clients: Vec<Raw> = (0..256).map(|_| Raw::greeted(&agent)).collect();
    for _ in 0..3 {
        assert!(agent.run(Which::Ours, "members", &[]).status.success());
    }
    assert!(clients[0].is_closed());
    agent.process.wait_for("evicted as idle");
    // Who came late is still served.
    let last = clients.last_mut().unwrap();
    last.send("members", 1, None);
    assert_eq!(last.header().1, "");
}

#[test]
fn new_clients_are_refused_while_all_slots_are_busy() {
    let agent = agent();
    let mut clients: Vec<Raw> = (0..256).map(|_| Raw::greeted(&agent)).collect();
    for client in &mut clients {
        let filter = text("user");
        client.send("stream", 1, Some(&msg::StreamRequest { filter }));
        assert_eq!(client.header().1, "");
    }
    let mut refused = Raw::connect(&agent);
    assert!(refused.is_closed());
    agent.process.wait_for("256 clients are connected and busy");
    // No client waits for a slot any more, so idle ones may stay.
    let idle = &mut clients[0];
    idle.send("stop", 2, Some(&msg::StopRequest { stop: 1 }));
    assert_eq!(idle.header().1, "");
    idle.send("members", 3, None);
    assert_eq!(idle.header(), (3, text("")));
    clients.truncate(200);
    eventually("a place", || {
        let output = agent.run(Which::Ours, "members", &[]);
        output
            .status
            .success()
            .then_some(())
            .ok_or_else(|| stdout(&output))
    });
}

#[test]
fn hundreds_of_connections_that_send_nothing_or_garbage_do_no_harm() {
    let agent = agent();
    let before = agent.process.resident();
    let mut strangers = Vec::new();
    for n in 0..600_u32 {
        let mut stranger = Raw::connect(&agent);
        if n % 2 == 0 {
            // It may have been closed already.
            let _ = stranger.stream.write_all(&n.to_be_bytes().repeat(100));
        }
        strangers.push(stranger);
    }
    eventually("an answer", || {
        let output = agent.run(Which::Ours, "members", &[]);
        output
            .status
            .success()
            .then_some(())
            .ok_or_else(|| stdout(&output))
    });
    let after = agent.process.resident();
    assert!(after < before + 8 * 1024, "{before} KiB, then {after} KiB");
}

#[test]
fn a_client_can_authenticate_after_a_bounded_number_of_refusals() {
    let scratch = Scratch::new("token");
    let agent = guarded(&scratch);
    let mut raw = Raw::greeted(&agent);
    raw.send("auth", 3, Some(&token("wrong")));
    assert_eq!(raw.header(), (3, text("Invalid authentication token")));
    raw.send("auth", 4, Some(&token("s3cr3t")));
    assert_eq!(raw.header(), (4, text("")));
    raw.send("members", 5, None);
    assert_eq!(raw.header(), (5, text("")));

    let mut raw = Raw::greeted(&agent);
    let all = msg::MembersFilteredRequest::default();
    raw.send("members-filtered", 2, Some(&all));
    // One refusal for the header and one for the body.
    assert_eq!(raw.header(), (2, text("Authentication required")));
    assert_eq!(raw.header(), (2, text("Authentication required")));
    raw.send("auth", 3, Some(&token("s3cr3t")));
    assert_eq!(raw.header(), (3, text("")));
    raw.send("members", 4, None);
    assert_eq!(raw.header(), (4, text("")));

    let mut raw = Raw::greeted(&agent);
    (1..=49).for_each(|seq| raw.send("members", seq, None));
    for seq in 1..=48 {
        assert_eq!(raw.header(), (seq, text("Authentication required")));
    }
    assert!(raw.is_closed());
}

#[test]
fn unauthenticated_clients_lock_out_no_client_and_share_one_log_line() {
    let scratch = Scratch::new("strangers");
    let agent = guarded(&scratch);
    let mut operator = Raw::greeted(&agent);
    operator.send("auth", 1, Some(&token("s3cr3t")));
    assert_eq!(operator.header().1, "");
    let mut strangers: Vec<Raw> = (0..300).map(|_| Raw::greeted(&agent)).collect();
    let args = ["members", "-rpc-addr", &agent.rpc_addr, "-rpc-auth=s3cr3t"];
    let output = run(Which::Ours, &args);
    assert!(output.status.success(), "{}", stdout(&output));
    // It has been idle for longer than all of them.
    operator.send("members", 2, None);
    assert_eq!(operator.header(), (2, text("")));
    assert!(strangers[0].is_closed());
    // The last one is closed although its slot is not needed.
    assert!(strangers.last_mut().unwrap().is_closed());
    let lines = agent.process.lines();
    let closed = lines.iter().filter(|line| line.contains(" Closed "));
    assert!(closed.count() <= 3, "{lines:#?}");
}

#[test]
fn a_search_for_members_is_bounded_and_its_errors_name_the_cause() {
    let agent = agent();
    let mut raw = Raw::greeted(&agent);
    let wanted = |count: usize, pattern: &str| msg::MembersFilteredRequest {
        tags: (0..count)
            .map(|n| (n.to_string(), text(pattern)))
            .collect::<BTreeMap<_, _>>(),
        ..msg::MembersFilteredRequest::default()
    };
    for (request, reason) in [
        (wanted(1, "("), "unclosed group"),
        (wanted(500, "a"), "500 patterns exceed the limit of 64"),
        (wanted(64, r"(\pL{40}\pN{40}){4}"), "its share of"),
    ] {
        raw.send("members-filtered", 7, Some(&request));
        let (seq, error) = raw.header();
        assert!(seq == 7 && error.contains(reason), "{error}");
        // Clients read a body in any case.
        assert_eq!(raw.body::<msg::MembersResponse>().members, []);
    }
    raw.send("members-filtered", 8, Some(&wanted(64, "")));
    assert_eq!(raw.header(), (8, text("")));
    assert_eq!(raw.body::<msg::MembersResponse>().members.len(), 1);
    let resident = agent.process.resident();
    assert!(resident < 42 * 1024, "{resident} KiB");

    let output = agent.run(Which::Ours, "members", &["-name=web("]);
    assert_eq!(output.status.code(), Some(1));
    let error =
        "Error retrieving members: Failed to compile regex `^web($`: error: unclosed group\n";
    assert_eq!(stderr(&output), error);
}

#[test]
fn a_socket_is_for_its_owner_and_goes_with_its_agent() {
    let scratch = Scratch::new("socket");
    let path = scratch.path("rpc.sock");
    let start = || Agent::start(Which::Ours, "alpha", &["-rpc-addr", &path]);
    let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
    let members = |addr: &str| stdout(&run(Which::Ours, &["members", "-rpc-addr", addr]));
    let mut agent = start();
    agent.process.wait_for(&format!("RPC addr: '{path}'"));
    assert!(members(&path).starts_with("alpha  "));
    assert!(members(&format!("unix:{path}")).starts_with("alpha  "));
    let output = Command::new(env!("CARGO_BIN_EXE_serf"))
        .arg("members")
        .env("SERF_RPC_ADDR", &path)
        .output();
    assert!(stdout(&output.unwrap()).starts_with("alpha  "));
    let mut second = Agent::spawn(Which::Ours, fresh_ip(), "beta", &["-rpc-addr", &path]);
    assert_eq!(second.process.exit_code(), Some(1));

    agent.process.kill();
    let refused = format!("dial unix {path}: connect: connection refused\n");
    assert!(members(&path).ends_with(&refused), "{}", members(&path));
    let mut agent = start();
    assert!(members(&path).starts_with("alpha  "));
    agent.process.signal("TERM");
    agent.process.exit_code();
    assert!(!std::fs::exists(&path).unwrap());

    // The umask decides which other users can connect.
    for (umask, expected) in [("022", 0o600), ("007", 0o660), ("000", 0o660)] {
        let script = format!("umask {umask}; exec \"$@\"");
        let (serf, bind) = (Which::Ours.program(), fresh_ip().to_string());
        let args = ["agent", "-node=alpha", "-bind", &bind, "-rpc-addr", &path];
        let mut command = Command::new("sh");
        command.args(["-c", &script, "sh", serf]).args(args);
        let mut agent = Process::of(&mut command);
        agent.wait_for("Log data will now stream in");
        assert_eq!(mode(), expected, "{umask}");
        agent.signal("TERM");
        agent.exit_code();
    }
}
