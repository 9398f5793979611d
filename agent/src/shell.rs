//! Runs a command to its end, within a time, and tells what it said if it fails.

use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

/// Bytes of the output that are kept. What is wrong is said first.
const KEPT: usize = 2048;

/// How long the rest of an output is waited for after the end of its command.
const AFTERWARDS: Duration = Duration::from_millis(100);

/// Runs a command for the shell. It succeeds if it exits with 0 within this time; one that takes
/// longer is killed, with all that it started.
///
/// # Errors
/// In words for the operator: how it ended, and what it said.
pub(crate) async fn run(command: &str, limit: Duration) -> Result<(), String> {
    let mut child = Command::new("/bin/sh")
        // Both outputs in one, in their order.
        .args(["-c", &format!("exec 2>&1\n{command}")])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        // So that all of it can be killed.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| format!("cannot run /bin/sh: {error}"))?;
    let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let mut output = child.stdout.take().expect("stdout is piped");
    let mut said = Vec::new();
    let ended = timeout(limit, async {
        tokio::select! {
            status = child.wait() => status,
            () = read(&mut output, &mut said) => child.wait().await,
        }
    });
    let ended = ended.await.ok();
    if let (None, Some(group)) = (&ended, group) {
        // It may have ended meanwhile.
        let _ = kill_process_group(group, Signal::KILL);
    }
    let _ = timeout(AFTERWARDS, read(&mut output, &mut said)).await;
    // What runs on in the background shall neither block nor break on printing.
    tokio::spawn(async move { tokio::io::copy(&mut output, &mut tokio::io::sink()).await });
    describe(ended, limit, &said)
}

/// One word for the shell, whatever is in it.
pub(crate) fn quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    match !word.is_empty() && word.chars().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Reads to the end, and keeps the beginning.
async fn read(output: &mut (impl AsyncRead + Unpin), said: &mut Vec<u8>) {
    let mut buffer = [0; 1024];
    while let Ok(count @ 1..) = output.read(&mut buffer).await {
        let room = KEPT - said.len();
        said.extend(&buffer[..count.min(room)]);
    }
}

fn describe(
    status: Option<io::Result<ExitStatus>>,
    limit: Duration,
    said: &[u8],
) -> Result<(), String> {
    let how = match status {
        Some(Ok(status)) if status.success() => return Ok(()),
        Some(Ok(status)) => status.to_string(),
        Some(Err(error)) => error.to_string(),
        None => format!("timed out after {limit:?}"),
    };
    match String::from_utf8_lossy(said).trim() {
        "" => Err(how),
        said => Err(format!("{how}: {said}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_failure_tells_what_was_said() {
        assert_eq!(run("echo fine", LONG).await, Ok(()));
        let failure = run("echo first; echo wrong >&2; exit 3", LONG).await;
        assert_eq!(failure, Err("exit status: 3: first\nwrong".to_owned()));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_command_that_takes_too_long_is_killed_with_what_it_started() {
        let scratch = std::env::temp_dir().join(format!("serf-shell-{}", std::process::id()));
        let command = format!("sleep 600 & echo $! > {}; wait", scratch.display());
        let failure = run(&command, Duration::from_millis(500)).await.unwrap_err();
        assert!(failure.starts_with("timed out after 500ms"), "{failure}");
        let pid = std::fs::read_to_string(&scratch).unwrap();
        std::fs::remove_file(&scratch).unwrap();
        // Gone, or dead and not yet collected by whoever collects orphans.
        let gone = format!("! grep -q '^State:[^Z]*$' /proc/{}/status", pid.trim());
        while run(&gone, LONG).await.is_err() {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn what_a_command_leaves_behind_is_not_waited_for() {
        let scratch = std::env::temp_dir().join(format!("serf-left-{}", std::process::id()));
        let command = format!("sleep 600 & echo $! > {}", scratch.display());
        assert_eq!(run(&command, LONG).await, Ok(()));
        let pid = std::fs::read_to_string(&scratch).unwrap();
        std::fs::remove_file(&scratch).unwrap();
        let killed = run(&format!("kill {}", pid.trim()), LONG).await;
        assert_eq!(killed, Ok(()), "it should have run on");
    }
}
