//! Runs the step of a roll-out. It has no queue, and holds up only other runs of the same command.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout_at};

use super::Handlers;
use crate::handler::EventFilter;
use crate::handler::command::{self, Local};
use crate::handler::event::AgentEvent;
use crate::handler::output::Tail;
use crate::system::process::Ended;
use crate::system::secrets;

/// The bytes of a step's output that are reported.
const REPORTED_BYTES: usize = 2048;

/// How a step has ended.
#[derive(Debug, Default)]
pub(crate) struct StepRun {
    /// `None` if the command was killed, or did not start.
    pub(crate) exit_status: Option<i32>,
    pub(crate) failure: Option<String>,
    /// Whether a signal that this agent has not sent has ended it.
    pub(crate) is_signalled: bool,
    /// The end of its output, without secrets.
    pub(crate) output: String,
}

/// The right to run the commands of a step. No other run of them starts while it is held.
#[derive(Debug)]
pub(crate) struct Reservation {
    commands: Vec<Arc<str>>,
    _turns: Vec<OwnedMutexGuard<()>>,
}

impl Handlers {
    /// Returns whether a filter names this user event. A handler for all events is no step.
    pub(crate) fn has_step(&self, name: &str) -> bool {
        !self.step_commands(name).is_empty()
    }

    fn step_commands(&self, name: &str) -> Vec<Arc<str>> {
        let filter = EventFilter::User(name.to_owned());
        let state = self.lock();
        let scripts = state.queue.scripts.iter();
        scripts
            .filter(|script| script.filter == filter)
            .map(|script| script.command.as_str().into())
            .collect()
    }

    /// Waits until no other run of a command is in progress, and keeps others from starting.
    pub(super) async fn exclusive(&self, command: &Arc<str>) -> OwnedMutexGuard<()> {
        let turn = {
            let turns = &mut self.lock().turns;
            turns.retain(|_, turn| Arc::strong_count(turn) > 1);
            Arc::clone(turns.entry(Arc::clone(command)).or_default())
        };
        turn.lock_owned().await
    }

    /// Waits up to `limit` until none of the handlers for a user event runs.
    ///
    /// # Errors
    /// Fails with the reason if one still does.
    pub(crate) async fn reserve_step(
        &self,
        name: &str,
        limit: Duration,
    ) -> Result<Reservation, String> {
        let deadline = Instant::now() + limit;
        let commands = self.step_commands(name);
        let mut turns = Vec::new();
        for command in BTreeSet::from_iter(&commands) {
            let turn = timeout_at(deadline, self.exclusive(command)).await;
            turns.push(turn.map_err(|_| {
                let command = secrets::redact(command);
                format!("another run of '{command}' has not ended within {limit:?}")
            })?);
        }
        Ok(Reservation {
            commands,
            _turns: turns,
        })
    }

    /// Runs the reserved handlers in order, until one fails. When `end` completes, the step is killed and fails with
    /// that cause. `handler_timeout` applies unless `end` `has_timeout`.
    ///
    /// # Errors
    /// Fails with the reason if no command was started.
    pub(crate) async fn run_step(
        &self,
        reservation: Reservation,
        rollout: &str,
        event: &AgentEvent,
        has_timeout: bool,
        end: impl Future<Output = String>,
    ) -> Result<StepRun, String> {
        let name = event.name().unwrap_or_default();
        let mut end = pin!(end);
        let mut output = Tail::default();
        let mut last = Err(format!("it has no handler for user:{name}"));
        for command in &reservation.commands {
            let (local, limit) = {
                let mut state = self.lock();
                if state.paused && last.is_err() {
                    return Err("its agent is stopping".to_owned());
                }
                state.running.insert(Arc::clone(command));
                let local = Local {
                    rollout: Some(rollout.to_owned()),
                    ..state.local.clone()
                };
                (local, state.timeouts.limit.filter(|_| !has_timeout))
            };
            let run = run(command, limit, end.as_mut(), &local, event, &mut output).await;
            let has_failed = run.failure.is_some();
            self.update(|state, _| {
                state.running.remove(command);
                state.queue.record_run(command, has_failed);
            });
            last = Ok(run);
            if has_failed {
                break;
            }
        }
        let mut run = last?;
        let text = output.text();
        if run.failure.is_some() {
            for line in text.lines() {
                tracing::warn!(target: "agent", "Roll-out {rollout} script output: {line}");
            }
        }
        run.output = end_of(&secrets::redact(&text)).to_owned();
        Ok(run)
    }
}

async fn run(
    command: &str,
    limit: Option<Duration>,
    end: impl Future<Output = String>,
    local: &Local,
    event: &AgentEvent,
    output: &mut Tail,
) -> StepRun {
    let mut cause = None;
    let stop = async { cause = Some(end.await) };
    let ended = command::execute(command, limit, stop, local, event, output).await;
    let exit_status = ended.as_ref().ok().and_then(|ended| ended.code());
    // A shell reports the death of its child as 128 plus the signal's number.
    let is_signalled = cause.is_none()
        && matches!(ended, Ok(Ended::Exited(_)))
        && exit_status.is_none_or(|code| code > 128);
    let failure = match ended {
        Ok(ended) => cause.or_else(|| (!ended.is_success()).then(|| ended.to_string())),
        Err(error) => Some(format!("the handler cannot start: {error}")),
    };
    StepRun {
        exit_status,
        failure,
        is_signalled,
        output: String::new(),
    }
}

/// Returns the last [`REPORTED_BYTES`], from the start of a line if there is one.
fn end_of(text: &str) -> &str {
    let start = text.ceil_char_boundary(text.len().saturating_sub(REPORTED_BYTES));
    match text[start..].split_once('\n') {
        Some((_, lines)) if start > 0 && !lines.is_empty() => lines,
        _ => &text[start..],
    }
}
