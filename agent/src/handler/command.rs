//! Runs the command of a handler.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::process::Stdio;
use std::time::Duration;

use serf_tokio::{AnswerError, Handle, RespondError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::time::timeout;

use super::invocation;
pub(super) use super::invocation::Local;
use super::output::Tail;
use crate::handler::event::AgentEvent;
use crate::security::tokens::RunToken;
use crate::system::process::{Ended, GRACE, Limits, Process};
use crate::system::{secrets, shell, tasks};

/// How long a handler may take before the log warns.
const SLOW: Duration = Duration::from_secs(1);

/// How long output is waited for after a handler has ended, in case something that it left behind
/// still holds its end of the pipe.
const AFTERWARDS: Duration = Duration::from_millis(500);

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
        let running = execute(command, limit, pending(), local, event, &mut output);
        tokio::pin!(running);
        match timeout(SLOW, &mut running).await {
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
        Ok(ended) if ended.is_success() => None,
        Ok(ended) => Some(ended.to_string()),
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

/// Runs a command until it exits, exceeds `limit`, or `stop` completes. In the last two cases, it returns once all
/// that the command has started is gone. Its RPC token is valid for that long.
pub(super) async fn execute(
    command: &str,
    limit: Option<Duration>,
    stop: impl Future<Output = ()>,
    local: &Local,
    event: &AgentEvent,
    output: &mut Tail,
) -> io::Result<Ended> {
    let token = local.needs_token.then(RunToken::new).transpose()?;
    let variables = invocation::variables(local, token.as_ref().map(RunToken::as_str), event);
    let mut command = shell::command(command)?;
    command.envs(variables).stdin(Stdio::piped());
    let pipe = shell::merge_outputs(&mut command)?;
    let limits = Limits {
        time: limit,
        grace: GRACE,
    };
    let mut stop = pin!(stop);
    let mut process = tokio::select! {
        biased;
        () = &mut stop => return Ok(Ended::Stopped),
        started = Process::start(command, limits) => started?,
    };
    let mut stdin = process.stdin.take().expect("stdin is piped");
    let input = invocation::input(event);
    // A handler need not read its input, and one that does may print before it reads on.
    let feeding = tasks::spawn(async move { stdin.write_all(&input).await });
    let ending = async {
        tokio::select! {
            biased;
            ended = process.wait() => return ended,
            () = stop => {}
        }
        process.stop();
        process.wait().await
    };
    let revoking = async {
        let ended = ending.await;
        drop(token);
        ended
    };
    let ended = read_during(revoking, pipe, output).await;
    feeding.abort();
    ended
}

/// Collects the output of a run until `ending` completes, and for a moment afterwards.
async fn read_during<T>(
    ending: impl Future<Output = T>,
    mut pipe: pipe::Receiver,
    output: &mut Tail,
) -> T {
    let mut ending = pin!(ending);
    let ended = tokio::select! {
        ended = &mut ending => ended,
        () = read(&mut pipe, output) => return ending.await,
    };
    if timeout(AFTERWARDS, read(&mut pipe, output)).await.is_err() {
        shell::discard(pipe);
    }
    ended
}

async fn read(pipe: &mut pipe::Receiver, output: &mut Tail) {
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = pipe.read(&mut buffer).await {
        output.push(&buffer[..count]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handler::fixture::user_event;

    async fn run(command: &str, payload: &str) -> (Ended, String) {
        run_for(None, command, payload).await
    }

    async fn run_for(limit: Option<Duration>, command: &str, payload: &str) -> (Ended, String) {
        let mut output = Tail::default();
        let local = Local::default();
        let event = user_event("deploy", payload);
        let status = execute(command, limit, pending(), &local, &event, &mut output).await;
        (status.unwrap(), output.text())
    }

    #[tokio::test]
    async fn a_handler_gets_its_input_and_its_variables_and_both_outputs_are_kept_in_order() {
        let (status, output) = run("cat; echo $SERF_USER_EVENT >&2; echo out; exit 3", "v1").await;
        assert_eq!(output, "v1\ndeploy\nout\n");
        assert_eq!(status.to_string(), "exit status 3");
    }

    #[tokio::test]
    async fn a_handler_need_not_read_and_may_end_by_a_signal() {
        let (status, output) = run("kill -9 $$", &"x".repeat(1 << 20)).await;
        assert_eq!(output, "");
        assert_eq!(status.to_string(), "killed by signal 9");
    }

    #[tokio::test]
    async fn a_handler_may_print_more_than_a_pipe_holds_before_it_reads() {
        let payload = "y".repeat(1 << 20);
        let (status, output) = run("head -c 1000000 /dev/zero; cat; echo end", &payload).await;
        assert!(status.is_success());
        assert!(output.ends_with("yy\nend\n"));
    }

    #[tokio::test]
    async fn background_children_of_a_handler_are_not_awaited() {
        let (status, output) = run("sleep 600 & echo $!", "").await;
        assert!(status.is_success());
        let sleeping = output.trim();
        let (killed, _) = run(&format!("kill {sleeping}"), "").await;
        assert!(killed.is_success(), "it should have run on: {sleeping}");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_handler_that_takes_too_long_is_ended_with_all_that_it_started() {
        let limit = Some(Duration::from_millis(100));
        let (status, output) = run_for(limit, "sleep 600 & echo $!; wait", "").await;
        assert_eq!(status.to_string(), "timed out after 100ms");
        let sleeping = output.trim();
        // A zombie process still exists, but does not run.
        let state = format!("! grep -q '^State:.*sleeping' /proc/{sleeping}/status");
        let (gone, _) = run(&state, "").await;
        assert!(gone.is_success(), "{sleeping} still runs");
    }
}
