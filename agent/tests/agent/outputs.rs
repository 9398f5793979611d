//! Outputs that are not read, or whose reader has exited.

use std::io::pipe;
use std::process::{Command, Stdio};

use crate::support::{Agent, Process, Scratch, Which, eventually, fresh_ip};

/// The default capacity of a pipe on Linux.
const PIPE: usize = 64 * 1024;

/// Starts an agent whose output the test does not collect.
fn agent(output: impl FnOnce(&mut Command)) -> Agent {
    let ip = fresh_ip();
    let (bind, rpc_addr) = (format!("-bind={ip}"), format!("{ip}:7373"));
    let mut command = Command::new(Which::Ours.program());
    command.args(["agent", "-node=alpha", "-log-level=debug", &bind]);
    command.args(["-rpc-addr", &rpc_addr]);
    output(&mut command);
    let process = Process::of(&mut command);
    Agent {
        process,
        ip,
        rpc_addr,
    }
}

#[test]
fn an_unread_standard_output_does_not_block_the_agent() {
    let (_nobody_reads, full) = pipe().unwrap();
    let scratch = Scratch::new("outputs");
    let config = scratch.write("large.json", r#"{"user_event_size_limit": 9000}"#);
    // Only the agent's output is full, not the shell's.
    let mut agent = agent(|command| {
        let args: Vec<_> = command.get_args().map(ToOwned::to_owned).collect();
        let program = command.get_program().to_owned();
        *command = Command::new("/bin/sh");
        command.args(["-c", "exec \"$0\" \"$@\" >&2"]).arg(program);
        command.args(args).args(["-config-file", &config]);
        command.stderr(Stdio::from(full));
    });
    let run = |args: &[&str]| {
        let rpc = ["-rpc-addr", &agent.rpc_addr];
        Process::start(Which::Ours, &[&args[..1], &rpc, &args[1..]].concat()).exit_code()
    };
    eventually("the start", || match run(&["info"]) {
        Some(0) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    // The log has the payload of each.
    let payload = "x".repeat(8000);
    for _ in 0..PIPE / payload.len() + 1 {
        assert_eq!(
            run(&["event", "-coalesce=false", "deploy", &payload]),
            Some(0)
        );
    }
    assert_eq!(run(&["members"]), Some(0));
    agent.process.signal("TERM");
    assert_eq!(agent.process.exit_code(), Some(1));
}

#[test]
fn a_metrics_dump_to_a_closed_output_does_no_harm() {
    let mut agent = agent(|command| {
        let (reader, closed) = pipe().unwrap();
        drop(reader);
        command.stderr(closed);
    });
    agent.process.wait_for("Log data will now stream in");
    agent.process.signal("USR1");
    agent.process.wait_for("user defined signal 1");
    agent.process.signal("TERM");
    // Signals are handled in order, and this is the exit code of an orderly stop.
    assert_eq!(agent.process.exit_code(), Some(1));
    agent.process.wait_for("shutdown complete");
}
