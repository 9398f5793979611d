//! The waiting jobs as operators list and purge them.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::backlog::Job;
use crate::handler::event::AgentEvent;

/// One run of a handler that has not started.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub(crate) command: Arc<str>,
    pub(crate) event: Arc<AgentEvent>,
    /// How long it has waited since this agent started.
    pub(crate) age: Duration,
}

impl From<&Job> for Waiting {
    fn from(job: &Job) -> Self {
        Self {
            command: Arc::clone(&job.command),
            event: Arc::clone(&job.event),
            age: job.queued.elapsed(),
        }
    }
}

/// Selects the jobs that match every field that is not empty.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// A part of the handler's command.
    pub(crate) handler: String,
    /// The name of the user event or query.
    pub(crate) name: String,
    pub(crate) sender: String,
    pub(crate) signer: String,
}

impl Selection {
    pub(super) fn includes(&self, job: &Job) -> bool {
        let matches =
            |wanted: &str, actual: Option<&str>| wanted.is_empty() || actual == Some(wanted);
        let event = &job.event;
        job.command.contains(&self.handler)
            && matches(&self.name, event.name())
            && matches(&self.sender, event.sender().map(|it| it.as_str()))
            && matches(&self.signer, event.signed().map(|it| it.signer.as_str()))
    }
}
