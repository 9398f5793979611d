//! Runs the command of a handler.

use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use serf_tokio::{AnswerError, Handle, RespondError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::time::Instant;

use super::invocation;
pub(super) use super::invocation::Local;
use super::output::Tail;
use crate::handler::event::AgentEvent;
use crate::system::{secrets, tasks};

/// How long a handler may take before the log warns.
const SLOW: Duration = Duration::from_secs(1);

/// How long output is waited for after a handler has ended, in case something that it left behind
/// still holds its end of the pipe.
const AFTERWARDS: Duration = Duration::from_millis(500);

/// How long a handler has between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(5);

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Succeeded,
    /// It succeeded, but its output exceeds the size limit of a response.
    ResponseTooLarge,
    Failed,
}

/// Runs a handler and logs the result. If it succeeds, its output answers a query. After `limit` it is
/// terminated, together with the processes that it started.
pub(super) async fn invoke(
    command: &str,
    limit: Option<Duration>,
    node: &Handle,
    local: &Local,
    event: &AgentEvent,
) -> Outcome {
    let mut output = Tail::default();
    let ended = {
        let running = execute(command, limit, local, event, &mut output);
        tokio::pin!(running);
        match tokio::time::timeout(SLOW, &mut running).await {
            Ok(ended) => ended,
            Err(_) => {
                tracing::warn!(
                    target: "agent",
                    "Script '{command}' slow, execution exceeding {SLOW:?}"
                );
                running.await
            }
        }
    };
    if let Some((written, kept)) = output.truncated() {
        tracing::warn!(
            target: "agent",
            "Script '{command}' generated {written} bytes of output, truncated to {kept}"
        );
    }
    let kind = event.kind();
    let text = output.text();
    let failure = match ended {
        Ok(status) if status.success() => None,
        Ok(status) => Some(describe(status)),
        Err(error) => Some(error.to_string()),
    };
    match failure {
        None => {
            for line in text.trim_end().split('\n') {
                tracing::debug!(target: "agent", "Event '{kind}' script output: {line}");
            }
            match answer(node, event, output.bytes()).await {
                true => Outcome::ResponseTooLarge,
                false => Outcome::Succeeded,
            }
        }
        Some(failure) => {
            for line in text.lines() {
                tracing::warn!(target: "agent", "Event '{kind}' script output: {line}");
            }
            tracing::error!(target: "agent", "Error invoking script '{command}': {failure}");
            if let AgentEvent::Query(query, _) = event {
                super::failure::report(node, query, &failure, &text).await;
            }
            Outcome::Failed
        }
    }
}

/// Responds to a query with the handler's output, if there is any. Returns `true` if it was too large.
async fn answer(node: &Handle, event: &AgentEvent, output: &[u8]) -> bool {
    let AgentEvent::Query(query, _) = event else {
        return false;
    };
    if output.is_empty() {
        return false;
    }
    let answered = node.respond(query.key, &secrets::redact_data(output)).await;
    if let Err(error) = &answered {
        tracing::warn!(target: "agent", "Failed to respond to query '{event}': {error}");
    }
    matches!(
        answered,
        Err(AnswerError::Refused(RespondError::TooLarge(_)))
    )
}

pub(super) fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(signal)) => format!("killed by signal {signal}"),
        (None, None) => status.to_string(),
    }
}

pub(super) async fn execute(
    command: &str,
    limit: Option<Duration>,
    local: &Local,
    event: &AgentEvent,
    output: &mut Tail,
) -> std::io::Result<ExitStatus> {
    // Both outputs share one pipe, which keeps their lines in order.
    let (write, mut read) = pipe::pipe()?;
    let write: OwnedFd = write.into_blocking_fd()?;
    let mut shell = crate::system::shell::command(command)?;
    shell
        .envs(invocation::variables(local, event))
        .stdin(Stdio::piped())
        .stdout(write.try_clone()?)
        .stderr(write);
    if limit.is_some() {
        // A process group lets a timeout kill its children too.
        shell.process_group(0);
    }
    let mut child = shell.spawn()?;
    // The command holds copies of the pipe's end.
    drop(shell);
    let ending = end_after(limit, child.id(), command);
    tokio::pin!(ending);
    let stdin = child.stdin.take();
    let input = invocation::input(event);
    // A handler need not read its input, and one that does may print before it reads on.
    let feeding = tasks::spawn(async move {
        if let Some(mut stdin) = stdin {
            let _ = stdin.write_all(&input).await;
        }
    });
    let mut buffer = [0; 4096];
    let mut ended = None;
    let mut deadline = None;
    loop {
        let timeout = async {
            match deadline {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            count = read.read(&mut buffer) => match count {
                Ok(count) if count > 0 => output.push(&buffer[..count]),
                _ => break,
            },
            status = child.wait(), if ended.is_none() => {
                ended = Some(status?);
                deadline = Some(Instant::now() + AFTERWARDS);
            }
            () = &mut ending => {}
            () = timeout => {
                // A background process must be able to print without blocking or getting an error.
                tasks::spawn(async move { tokio::io::copy(&mut read, &mut tokio::io::sink()).await });
                break;
            }
        }
    }
    let status = match ended {
        Some(status) => status,
        None => tokio::select! {
            status = child.wait() => status?,
            () = ending => child.wait().await?,
        },
    };
    feeding.abort();
    Ok(status)
}

/// Ends a process and all that it started, if it takes too long; never returns before that.
async fn end_after(limit: Option<Duration>, process: Option<u32>, command: &str) {
    let group = process.and_then(|id| Pid::from_raw(id.cast_signed()));
    let (Some(limit), Some(group)) = (limit, group) else {
        return std::future::pending().await;
    };
    tokio::time::sleep(limit).await;
    tracing::warn!(target: "agent", "Killing script '{command}' after {limit:?}");
    for signal in [Signal::TERM, Signal::KILL] {
        // It may have exited already.
        let _ = kill_process_group(group, signal);
        tokio::time::sleep(GRACE).await;
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handler::fixture::user_event;

    async fn run(command: &str, payload: &str) -> (ExitStatus, String) {
        run_for(None, command, payload).await
    }

    async fn run_for(
        limit: Option<Duration>,
        command: &str,
        payload: &str,
    ) -> (ExitStatus, String) {
        let mut output = Tail::default();
        let local = Local::default();
        let event = user_event("deploy", payload);
        let status = execute(command, limit, &local, &event, &mut output).await;
        (status.unwrap(), output.text())
    }

    #[tokio::test]
    async fn a_handler_gets_its_input_and_its_variables_and_both_outputs_are_kept_in_order() {
        let (status, output) = run("cat; echo $SERF_USER_EVENT >&2; echo out; exit 3", "v1").await;
        assert_eq!(output, "v1\ndeploy\nout\n");
        assert_eq!(describe(status), "exit status 3");
    }

    #[tokio::test]
    async fn a_handler_need_not_read_and_may_end_by_a_signal() {
        let (status, output) = run("kill -9 $$", &"x".repeat(1 << 20)).await;
        assert_eq!(output, "");
        assert_eq!(describe(status), "killed by signal 9");
    }

    #[tokio::test]
    async fn a_handler_may_print_more_than_a_pipe_holds_before_it_reads() {
        let payload = "y".repeat(1 << 20);
        let (status, output) = run("head -c 1000000 /dev/zero; cat; echo end", &payload).await;
        assert!(status.success());
        assert!(output.ends_with("yy\nend\n"));
    }

    #[tokio::test]
    async fn background_children_of_a_handler_are_not_awaited() {
        let (status, output) = run("sleep 600 & echo $!", "").await;
        assert!(status.success());
        let sleeping = output.trim();
        let (killed, _) = run(&format!("kill {sleeping}"), "").await;
        assert!(killed.success(), "it should have run on: {sleeping}");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_handler_that_takes_too_long_is_ended_with_all_that_it_started() {
        let limit = Some(Duration::from_millis(100));
        let (status, output) = run_for(limit, "sleep 600 & echo $!; wait", "").await;
        assert_eq!(describe(status), "killed by signal 15");
        let sleeping = output.trim();
        // A zombie process still exists, but does not run.
        let state = format!("! grep -q '^State:.*sleeping' /proc/{sleeping}/status");
        let (gone, _) = run(&state, "").await;
        assert!(gone.success(), "{sleeping} still runs");
    }
}
