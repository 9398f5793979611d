//! Runs commands with a timeout, also in an image that has no shell.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::unix::pipe;
use tokio::process::Command;
use tokio::time::timeout;

use crate::system::process::{Ended, Limits, Process};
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
    let started = async { spawn(command(line)?, limit).await }.await;
    let (process, output) = started.map_err(|error| format!("cannot run '{line}': {error}"))?;
    finish(process, output).await
}

/// Like [`run`], for a program and its arguments, which must not be empty.
pub(crate) async fn run_program(args: &[String], limit: Duration) -> Result<(), String> {
    match spawn(program(args), limit).await {
        Ok((process, output)) => finish(process, output).await,
        // Only a shell runs its built-in commands, and scripts without a `#!` line.
        Err(error) if error.raw_os_error().is_some() && Path::new(SHELL).exists() => {
            let words: Vec<_> = args.iter().map(|arg| quote(arg)).collect();
            run(&words.join(" "), limit).await
        }
        Err(error) => Err(format!("cannot run '{}': {error}", args[0])),
    }
}

/// Like [`run`], but returns the standard output.
pub(crate) async fn output(line: &str, limit: Duration) -> Result<String, String> {
    let started = async {
        let mut command = command(line)?;
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        start(command, limit).await
    };
    let started = started.await;
    let mut process = started.map_err(|error| format!("cannot run it: {error}"))?;
    let stderr = process.stderr.take().expect("stderr is piped");
    let mut stdout = process.stdout.take().expect("stdout is piped");
    let mut printed = Vec::new();
    let reading = timeout(limit, read(&mut stdout, &mut printed, MAX_OUTPUT + 1));
    let (finished, complete) = tokio::join!(finish(process, stderr), reading);
    finished?;
    complete.map_err(|_| format!("its output did not end within {limit:?}"))?;
    if printed.len() > MAX_OUTPUT {
        return Err(format!("its output exceeds {MAX_OUTPUT} bytes"));
    }
    Ok(String::from_utf8_lossy(&printed).into_owned())
}

/// Sends both outputs of a command to one pipe, which keeps their lines in order.
pub(crate) fn merge_outputs(command: &mut Command) -> io::Result<pipe::Receiver> {
    let (sender, receiver) = pipe::pipe()?;
    let sender: OwnedFd = sender.into_blocking_fd()?;
    command.stdout(sender.try_clone()?).stderr(sender);
    Ok(receiver)
}

/// Keeps reading an output, so that a process that stays in the background neither blocks nor fails when it prints.
pub(crate) fn discard(mut output: impl AsyncRead + Unpin + Send + 'static) {
    tasks::spawn(async move { tokio::io::copy(&mut output, &mut tokio::io::sink()).await });
}

async fn spawn(mut command: Command, limit: Duration) -> io::Result<(Process, pipe::Receiver)> {
    let output = merge_outputs(&mut command)?;
    Ok((start(command, limit).await?, output))
}

/// These commands get no grace period, which would delay the result of a check.
async fn start(mut command: Command, limit: Duration) -> io::Result<Process> {
    command.stdin(Stdio::null());
    let limits = Limits {
        time: Some(limit),
        grace: Duration::ZERO,
    };
    Process::start(command, limits).await
}

async fn finish(
    mut process: Process,
    mut output: impl AsyncRead + Unpin + Send + 'static,
) -> Result<(), String> {
    let mut message = Vec::new();
    let ended = tokio::select! {
        ended = process.wait() => ended,
        () = read(&mut output, &mut message, MAX_MESSAGE) => process.wait().await,
    };
    let _ = timeout(DRAIN_TIMEOUT, read(&mut output, &mut message, MAX_MESSAGE)).await;
    discard(output);
    describe(ended, &message)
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

fn describe(ended: io::Result<Ended>, message: &[u8]) -> Result<(), String> {
    let how = match ended {
        Ok(ended) if ended.is_success() => return Ok(()),
        Ok(Ended::Exited(status)) => status.to_string(),
        Ok(ended) => ended.to_string(),
        Err(error) => error.to_string(),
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
