//! Runs whose children try to outlive them.

use std::process::Stdio;

use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::table::Identity;
use super::*;

/// Commands that start a child, which prints its id and waits. `$0` is that child's script.
const ESCAPES: [&str; 7] = [
    r#"sh -c "$0" & wait"#,
    r#"sh -c "trap '' TERM; $0" & wait"#,
    r#"timeout 600 sh -c "trap '' TERM; $0" & wait"#,
    r#"setsid sh -c "trap '' TERM; $0" & wait"#,
    r#"(sh -c "$0" &); sleep 600"#,
    r#"(env -i setsid sh -c "trap '' TERM; $0" &); sleep 600"#,
    r#"trap 'exit 0' TERM; sh -c "$0" & wait"#,
];

fn command(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script, "echo $$; exec sleep 600"]);
    command.stdout(Stdio::piped());
    command
}

const fn limits(time: Option<Duration>) -> Limits {
    let grace = Duration::from_millis(200);
    Limits { time, grace }
}

/// Starts a script, and returns the child whose id it prints.
async fn start(script: &str) -> (Process, Identity) {
    let mut process = Process::start(command(script), limits(None)).await.unwrap();
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let id = lines.next_line().await.unwrap().unwrap().parse().unwrap();
    (process, table::read(id).unwrap().process)
}

fn kill(process: Identity) {
    let id = rustix::process::Pid::from_raw(process.id).unwrap();
    rustix::process::kill_process(id, rustix::process::Signal::KILL).unwrap();
}

#[tokio::test]
async fn a_stop_ends_every_kind_of_child_before_it_is_reported() {
    for script in ESCAPES {
        let (mut process, child) = start(script).await;
        process.stop();
        assert_eq!(process.wait().await.unwrap(), Ended::Stopped);
        assert!(!child.is_running(), "{script}");
    }
}

#[tokio::test]
async fn the_next_run_waits_for_the_end_of_one_that_was_dropped() {
    let script = r#"setsid sh -c "trap '' TERM; $0" & wait # dropped"#;
    let (first, child) = start(script).await;
    drop(first);
    let (mut second, _) = start(script).await;
    assert!(!child.is_running());
    second.stop();
    second.wait().await.unwrap();
}

#[tokio::test]
async fn a_timeout_is_no_success_whatever_the_exit_status() {
    let limit = Duration::from_millis(100);
    let command = command("trap 'exit 0' TERM; sleep 600 & wait");
    let mut process = Process::start(command, limits(Some(limit))).await.unwrap();
    assert_eq!(process.wait().await.unwrap(), Ended::TimedOut(limit));
}

#[tokio::test]
async fn a_leader_that_is_killed_takes_its_children_along() {
    let (mut process, child) = start(r#"setsid sh -c "$0" & wait # killed"#).await;
    let leader = table::read(child.id).unwrap().parent;
    kill(table::read(leader).unwrap().process);
    let ended = process.wait().await.unwrap();
    assert_eq!(ended.to_string(), "killed by signal 9");
    assert!(!child.is_running());
}

#[tokio::test]
async fn a_server_outlives_the_run_that_has_started_it_and_the_stop_of_a_later_one() {
    let (mut first, server) = start(r#"sh -c "$0" &"#).await;
    assert!(first.wait().await.unwrap().is_success());
    drop(first);
    let (mut second, _) = start(r#"sh -c "$0" & wait # later"#).await;
    second.stop();
    second.wait().await.unwrap();
    assert!(server.is_running());
    kill(server);
}

#[tokio::test(start_paused = true)]
async fn a_stuck_run_is_reported_and_keeps_only_its_own_command_from_starting() {
    let id = CommandId::of(command("stuck").as_std());
    let entry = Entry::new(id.clone(), State::Stuck(vec![4711]));
    let refusal = registry::await_earlier_runs(&id).await.unwrap_err();
    assert!(refusal.to_string().ends_with("4711"), "{refusal}");
    assert!(health_warning().unwrap().starts_with("stuck-process: "));
    let other = CommandId::of(command("other").as_std());
    registry::await_earlier_runs(&other).await.unwrap();
    drop(entry);
    registry::await_earlier_runs(&id).await.unwrap();
}
