//! Runs the step of a roll-out. It has no queue, and holds up only other runs of the same command.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedMutexGuard;

use super::Handlers;
use crate::handler::EventFilter;
use crate::handler::command::{self, Local};
use crate::handler::event::AgentEvent;
use crate::handler::output::Tail;
use crate::system::secrets;

/// The bytes of a step's output that are reported.
const REPORTED_BYTES: usize = 2048;

/// How a step has ended.
#[derive(Debug, Default)]
pub(crate) struct StepRun {
    /// `None` if the command was killed, or did not start.
    pub(crate) exit_status: Option<i32>,
    pub(crate) failure: Option<String>,
    /// The end of its output, without secrets.
    pub(crate) output: String,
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

    /// Runs the handlers that name the event, in order, until one fails. `limit` overrides `handler_timeout`.
    ///
    /// # Errors
    /// Fails with the reason if no command was started.
    pub(crate) async fn run_step(
        &self,
        rollout: &str,
        event: &AgentEvent,
        limit: Option<Duration>,
    ) -> Result<StepRun, String> {
        let name = event.name().unwrap_or_default();
        let mut output = Tail::default();
        let mut last = Err(format!("it has no handler for user:{name}"));
        for command in self.step_commands(name) {
            let _turn = self.exclusive(&command).await;
            let (local, limit) = {
                let mut state = self.lock();
                if state.paused && last.is_err() {
                    return Err("its agent is stopping".to_owned());
                }
                state.running.insert(Arc::clone(&command));
                let local = Local {
                    rollout: Some(rollout.to_owned()),
                    ..state.local.clone()
                };
                (local, limit.or(state.timeouts.limit))
            };
            let run = run(&command, limit, &local, event, &mut output).await;
            let has_failed = run.failure.is_some();
            self.update(|state, _| {
                state.running.remove(&command);
                state.queue.record_run(&command, has_failed);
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
    local: &Local,
    event: &AgentEvent,
    output: &mut Tail,
) -> StepRun {
    let stop = std::future::pending();
    let ended = command::execute(command, limit, stop, local, event, output).await;
    let exit_status = ended.as_ref().ok().and_then(|ended| ended.code());
    let failure = match ended {
        Ok(ended) => (!ended.is_success()).then(|| ended.to_string()),
        Err(error) => Some(format!("the handler cannot start: {error}")),
    };
    StepRun {
        exit_status,
        failure,
        output: String::new(),
    }
}

/// Returns the last [`REPORTED_BYTES`], from the start of a line if there is one.
fn end_of(text: &str) -> &str {
    let mut start = text.len().saturating_sub(REPORTED_BYTES);
    while !text.is_char_boundary(start) {
        start += 1;
    }
    match text[start..].split_once('\n') {
        Some((_, lines)) if start > 0 && !lines.is_empty() => lines,
        _ => &text[start..],
    }
}
