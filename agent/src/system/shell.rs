//! Runs commands with a timeout, also in an image that has no shell.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::system::tasks;

const SHELL: &str = "/bin/sh";

/// How many bytes of a failed command's output are reported. The cause usually comes first.
const MAX_MESSAGE: usize = 2048;

/// The size limit of [`output`], in bytes.
const MAX_OUTPUT: usize = 1 << 20;

/// How long the rest of the output may take after a command has exited.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);

/// Returns the process for a command line. Without a shell, a line of plain words runs directly.
pub(crate) fn command(line: &str) -> io::Result<Command> {
    if Path::new(SHELL).exists() {
        return Ok(program(&[SHELL, "-c", line]));
    }
    let needs_shell = || format!("there is no {SHELL}, so a command can only be plain words");
    let words = plain_words(line).ok_or_else(|| io::Error::other(needs_shell()))?;
    Ok(program(&words))
}

/// Splits a line in which a shell would expand or interpret nothing.
fn plain_words(line: &str) -> Option<Vec<&str>> {
    let is_plain = |c: char| c.is_alphanumeric() || " \t/._-=:,+@%".contains(c);
    let words: Vec<_> = line.split_whitespace().collect();
    let assigns_variable = words.first()?.contains('=');
    (line.trim().chars().all(is_plain) && !assigns_variable).then_some(words)
}

/// `args` must not be empty.
fn program(args: &[impl AsRef<str>]) -> Command {
    let mut command = Command::new(args[0].as_ref());
    command.args(args[1..].iter().map(AsRef::as_ref));
    command
}

/// Runs a command line. It succeeds if it exits with 0 within `limit`. A slower one is killed, together
/// with the processes that it started.
///
/// # Errors
/// Fails with a message for the operator: how the command ended, and what it printed.
pub(crate) async fn run(line: &str, limit: Duration) -> Result<(), String> {
    let started = command(line).and_then(spawn);
    let (child, output) = started.map_err(|error| format!("cannot run '{line}': {error}"))?;
    finish(child, output, limit).await
}

/// Like [`run`], for a program and its arguments, which must not be empty.
pub(crate) async fn run_program(args: &[String], limit: Duration) -> Result<(), String> {
    match spawn(program(args)) {
        Ok((child, output)) => finish(child, output, limit).await,
        // Only a shell runs its built-in commands, and scripts without a `#!` line.
        Err(_) if Path::new(SHELL).exists() => {
            let words: Vec<_> = args.iter().map(|arg| quote(arg)).collect();
            run(&words.join(" "), limit).await
        }
        Err(error) => Err(format!("cannot run '{}': {error}", args[0])),
    }
}

/// Like [`run`], but returns the standard output.
pub(crate) async fn output(line: &str, limit: Duration) -> Result<String, String> {
    let started = command(line).and_then(|mut command| {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        spawn_group(command)
    });
    let mut child = started.map_err(|error| format!("cannot run it: {error}"))?;
    let stderr = child.stderr.take().expect("stderr is piped");
    let mut stdout = child.stdout.take().expect("stdout is piped");
    let mut printed = Vec::new();
    let reading = timeout(limit, read(&mut stdout, &mut printed, MAX_OUTPUT + 1));
    let (finished, complete) = tokio::join!(finish(child, stderr, limit), reading);
    finished?;
    complete.map_err(|_| format!("its output did not end within {limit:?}"))?;
    if printed.len() > MAX_OUTPUT {
        return Err(format!("its output exceeds {MAX_OUTPUT} bytes"));
    }
    Ok(String::from_utf8_lossy(&printed).into_owned())
}

/// Starts a command with both outputs in one pipe, which keeps them in order.
fn spawn(mut command: Command) -> io::Result<(Child, pipe::Receiver)> {
    let (sender, receiver) = pipe::pipe()?;
    let sender: OwnedFd = sender.into_blocking_fd()?;
    command.stdout(sender.try_clone()?).stderr(sender);
    Ok((spawn_group(command)?, receiver))
}

/// Starts a command in a process group of its own, so that all of it can be killed.
fn spawn_group(mut command: Command) -> io::Result<Child> {
    command.stdin(Stdio::null()).process_group(0);
    command.kill_on_drop(true).spawn()
}

async fn finish(
    mut child: Child,
    mut output: impl AsyncRead + Unpin + Send + 'static,
    limit: Duration,
) -> Result<(), String> {
    let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let mut message = Vec::new();
    let ended = timeout(limit, async {
        tokio::select! {
            status = child.wait() => status,
            () = read(&mut output, &mut message, MAX_MESSAGE) => child.wait().await,
        }
    });
    let ended = ended.await.ok();
    if let (None, Some(group)) = (&ended, group) {
        // It may have ended meanwhile.
        let _ = kill_process_group(group, Signal::KILL);
    }
    let _ = timeout(DRAIN_TIMEOUT, read(&mut output, &mut message, MAX_MESSAGE)).await;
    // A process that stays in the background must neither block nor fail when it prints.
    tasks::spawn(async move { tokio::io::copy(&mut output, &mut tokio::io::sink()).await });
    describe(ended, limit, &message)
}

/// Quotes any text as one word for the shell.
pub(crate) fn quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    match !word.is_empty() && word.chars().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Reads to the end, and keeps the first `limit` bytes.
async fn read(output: &mut (impl AsyncRead + Unpin), kept: &mut Vec<u8>, limit: usize) {
    let mut buffer = [0; 1024];
    while let Ok(count @ 1..) = output.read(&mut buffer).await {
        kept.extend(&buffer[..count.min(limit - kept.len())]);
    }
}

fn describe(
    status: Option<io::Result<ExitStatus>>,
    limit: Duration,
    message: &[u8],
) -> Result<(), String> {
    let how = match status {
        Some(Ok(status)) if status.success() => return Ok(()),
        Some(Ok(status)) => status.to_string(),
        Some(Err(error)) => error.to_string(),
        None => format!("timed out after {limit:?}"),
    };
    match String::from_utf8_lossy(message).trim() {
        "" => Err(how),
        message => Err(format!("{how}: {message}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    #[tokio::test]
    async fn a_failure_includes_the_output() {
        assert_eq!(run("echo fine", LONG).await, Ok(()));
        let failure = run("echo first; echo wrong >&2; exit 3", LONG).await;
        assert_eq!(failure, Err("exit status: 3: first\nwrong".to_owned()));
    }

    #[tokio::test]
    async fn arguments_are_passed_as_they_are_and_built_in_commands_still_work() {
        let args = ["sh", "-c", "echo \"$0\"; exit 1", "$HOME *"].map(String::from);
        let failure = run_program(&args, LONG).await;
        assert_eq!(failure, Err("exit status: 1: $HOME *".to_owned()));
        let built_in = ["exit", "0"].map(String::from);
        assert_eq!(run_program(&built_in, LONG).await, Ok(()));
    }

    #[test]
    fn only_a_line_that_needs_no_shell_is_split() {
        let words = plain_words(" /serf  tags -set a=b\n");
        assert_eq!(words.unwrap(), ["/serf", "tags", "-set", "a=b"]);
        for line in ["", "a | b", "a $B", "a 'b'", "A=1 b", "a\nb", "a *"] {
            assert_eq!(plain_words(line), None, "{line}");
        }
    }

    #[tokio::test]
    async fn output_omits_diagnostics_and_is_bounded() {
        let printed = output("echo a; echo warning >&2", LONG).await;
        assert_eq!(printed, Ok("a\n".to_owned()));
        let failure = output("echo a; echo denied >&2; exit 2", LONG).await;
        assert_eq!(failure, Err("exit status: 2: denied".to_owned()));
        let flood = output("head -c 2000000 /dev/zero", LONG).await;
        assert!(flood.unwrap_err().contains("exceeds"));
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
        // Gone, or dead and not yet collected by the init process.
        let gone = format!("! grep -q '^State:[^Z]*$' /proc/{}/status", pid.trim());
        while run(&gone, LONG).await.is_err() {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_background_process_is_not_waited_for() {
        let scratch = std::env::temp_dir().join(format!("serf-left-{}", std::process::id()));
        let command = format!("sleep 600 & echo $! > {}", scratch.display());
        assert_eq!(run(&command, LONG).await, Ok(()));
        let pid = std::fs::read_to_string(&scratch).unwrap();
        std::fs::remove_file(&scratch).unwrap();
        let killed = run(&format!("kill {}", pid.trim()), LONG).await;
        assert_eq!(killed, Ok(()), "it should have run on");
    }
}
