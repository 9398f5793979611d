//! Remote text on a terminal, in pipes and in the log, and as scripts parse it.

use std::process::{Command, Stdio};

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip, stderr, stdout};

/// Ends the line, colours the next one red, and looks like another member there.
const EVIL: &str = "y\n\u{1b}[31mweb9  10.9.9.9:7946  alive";

/// A command line against the agent, with its outputs on a terminal.
fn on_terminal(agent: &Agent, line: &str) -> Command {
    let line = format!("{} {line}", Which::Ours.program());
    let mut command = Command::new("script");
    command.args(["-qec", &line, "/dev/null"]);
    command.env("SERF_RPC_ADDR", &agent.rpc_addr);
    command
}

fn assert_harmless(text: &str) {
    assert!(text.contains("web9"), "{text}");
    assert!(!text.contains('\u{1b}'), "{text}");
    assert!(!text.lines().any(|line| line.starts_with("web9")), "{text}");
}

#[test]
fn on_a_terminal_remote_text_neither_ends_lines_nor_colours_them() {
    let tag = format!("-tag=x={EVIL}");
    let handler = format!("-event-handler=query:q=printf '%s' '{EVIL}'");
    let alpha = Agent::start(Which::Ours, "alpha", &["-profile=local"]);
    let join = alpha.ip.to_string();
    let args = ["-profile=local", &tag, &handler, "-join", &join];
    let _evil = Agent::start(Which::Ours, EVIL, &args);
    alpha.wait_for_members(&[("alpha", "alive"), (EVIL, "alive")]);
    for line in [
        "members",
        "members -detailed",
        "members -format=json",
        "info",
        "why",
        "query -timeout=200ms q",
        "query -timeout=200ms -format=json q",
        "query -timeout=200ms nobody-answers",
        "reachability -verbose",
        &format!("force-leave '{EVIL}x'"),
        &format!("rtt '{EVIL}'"),
    ] {
        // An ack can miss the deadline of its query.
        let text = eventually(line, || {
            let mut command = on_terminal(&alpha, line);
            let text = stdout(&command.stdin(Stdio::null()).output().unwrap());
            text.contains("web9").then(|| text.clone()).ok_or(text)
        });
        assert_harmless(&text);
    }
    let monitor = Process::of(&mut on_terminal(&alpha, "monitor"));
    monitor.wait_for("web9");
    alpha.run(Which::Ours, "event", &["-coalesce=false", EVIL]);
    monitor.wait_for("\tName: ");
    assert_harmless(&monitor.lines().join("\n"));
    // Elsewhere nothing is changed.
    let output = stdout(&alpha.run(Which::Ours, "members", &[]));
    assert!(output.contains(&format!("x={EVIL}")), "{output}");
}

#[test]
fn names_of_members_and_events_do_not_write_lines_of_their_own_into_the_log() {
    let forged = "x\n    2026/01/01 00:00:00 [ERR] agent: disk is on fire";
    let alpha = Agent::start(Which::Ours, "alpha", &["-log-level=trace"]);
    let join = alpha.ip.to_string();
    let _beta = Agent::start(Which::Ours, forged, &["-join", &join]);
    alpha.wait_for_members(&[("alpha", "alive"), (forged, "alive")]);
    for command in ["event", "query"] {
        alpha.run(Which::Ours, command, &[forged, forged]);
    }
    alpha.process.wait_for("Received event: user-event: x\\n ");
    alpha.process.wait_for("EventMemberJoin: x\\n ");
    let lines = alpha.process.lines();
    let first = |line: &String| line.trim_start().starts_with("2026/01/01");
    assert!(!lines.iter().any(first), "{lines:#?}");
}

#[serf_test_macros::needs(reference)]
#[test]
fn monitors_show_events_as_those_of_the_reference_do() {
    let agent = Agent::start(Which::Ours, "alpha", &["-tag", "a=\"ö\u{7f}\n"]);
    let args = ["monitor", "-rpc-addr", &agent.rpc_addr];
    let monitors = Which::BOTH.map(|which| Process::start(which, &args));
    for monitor in &monitors {
        // Events are subscribed to before the log.
        monitor.wait_for("EventMemberJoin: alpha");
    }
    agent.run(Which::Ours, "event", &["-coalesce=false", "deploy", "v1\n"]);
    agent.run(Which::Ours, "event", &["-coalesce=false", "bare"]);
    agent.run(Which::Ours, "query", &["-timeout=10ms", "load", "15m"]);
    agent.run(Which::Ours, "tags", &["-set=b=c"]);
    let shown = monitors.each_ref().map(|monitor| {
        monitor.wait_for("\tMembers: ");
        monitor.wait_for("\tEvent: \"member-update\"");
        let mut lines = monitor.lines();
        // Maps have no order there.
        lines.retain(|line| line.starts_with('\t'));
        lines.sort();
        lines
    });
    assert!(shown[0].contains(&"\tPayload: []byte{0x76, 0x31, 0xa}".to_owned()));
    assert_eq!(shown[0], shown[1]);
}

#[test]
fn known_lines_of_errors_end_as_scripts_expect() {
    let agent = Agent::start(Which::Ours, "alpha", &["-protocol=3"]);
    let lines = |command: &str, args: &[&str]| {
        let output = stdout(&agent.run(Which::Ours, command, args));
        output.lines().map(ToOwned::to_owned).collect::<Vec<_>>()
    };
    let tag = format!("-set=k={}", "x".repeat(600));
    let limit = "Error setting tags: Encoded length of tags exceeds limit of 512 bytes";
    assert_eq!(lines("tags", &[&tag])[0], limit);
    let refused = lines("query", &["q"]);
    assert_eq!(refused[0], "Error sending query: Feature not supported");
    let keys = lines("keys", &["-list"]);
    assert!(keys.contains(&"Failed to gather member keys: Feature not supported".to_owned()));
}

#[test]
fn answers_to_queries_are_printed_as_the_bytes_that_they_are() {
    let handler = "-event-handler=query:q=printf 'K\\366ln\\n\\n'";
    let agent = Agent::start(Which::Ours, "alpha", &[handler]);
    let answer = b"Response from 'alpha': K\xf6ln\n\n";
    eventually("an answer in time", || {
        let output = agent
            .run(Which::Ours, "query", &["-timeout=1s", "q"])
            .stdout;
        let found = output.windows(answer.len()).any(|bytes| bytes == answer);
        found
            .then_some(())
            .ok_or_else(|| String::from_utf8_lossy(&output).into_owned())
    });
}

#[test]
fn a_query_lists_silent_members_on_standard_error() {
    let agent = Agent::start(Which::Ours, "alpha", &["-event-handler=query:q=echo x"]);
    for (name, expected) in [
        ("q", ""),
        (
            "other",
            "No answer from alpha: no handler produced a response\n",
        ),
    ] {
        eventually("an answer in time", || {
            let text = stderr(&agent.run(Which::Ours, "query", &["-timeout=1s", name]));
            (text == expected).then_some(()).ok_or(text)
        });
    }
}

#[test]
fn pings_for_a_node_that_had_the_address_before_are_logged() {
    let scratch = Scratch::new("misdirected");
    // It must go on pinging, however long the next agent takes to start.
    let config = scratch.write(
        "patient.json",
        r#"{"refusal_timeout": "0s", "profile": "wan"}"#,
    );
    let alpha = Agent::start(Which::Ours, "alpha", &["-config-file", &config]);
    let join = alpha.ip.to_string();
    let before = Agent::start(Which::Ours, "before", &["-profile=local", "-join", &join]);
    let ip = before.ip;
    alpha.wait_for_members(&[("alpha", "alive"), ("before", "alive")]);
    drop(before);
    let after = Agent::start_at(Which::Ours, ip, "after", &[]);
    after
        .process
        .wait_for("[WARN] memberlist: Got ping for unexpected node");
}

#[test]
fn a_log_that_may_not_grow_any_more_does_not_end_the_agent() {
    let scratch = Scratch::new("limited-log");
    let (log, ip) = (scratch.path("log"), fresh_ip());
    let mut command = Command::new("/bin/bash");
    // In KiB.
    let script = "ulimit -f 4; exec \"$0\" \"$@\" >$LOG 2>&1";
    command.args(["-c", script, Which::Ours.program(), "agent", "-node=alpha"]);
    command.args([&format!("-bind={ip}"), &format!("-rpc-addr={ip}:7373")]);
    let process = Process::of(command.env("LOG", &log));
    let agent = Agent {
        process,
        ip,
        rpc_addr: format!("{ip}:7373"),
    };
    agent.wait_for_members(&[("alpha", "alive")]);
    eventually("a full log", || {
        agent.run(Which::Ours, "event", &["-coalesce=false", "deploy"]);
        match std::fs::metadata(&log).unwrap().len() {
            4096 => Ok(()),
            length => Err(length.to_string()),
        }
    });
    agent.run(Which::Ours, "event", &["-coalesce=false", "deploy"]);
    assert_eq!(agent.members(), [("alpha".to_owned(), "alive".to_owned())]);
}
