//! Files that follow the cluster.
//!
//! - `task`: one for each template; decides when to write, and runs the check and the command
//! - `source`, `file`: reading the template, writing the destination
//! - `render`, `nesting`, `context`: the engine, its limits, the variables
//! - `filters`, `strict`, `remote`: added filters, stricter built-in ones, text from other members
//! - `verify`: `-check-config`

mod context;
mod error;
mod file;
mod filters;
mod nesting;
mod remote;
mod render;
mod source;
mod strict;
mod task;
#[cfg(test)]
mod tests;
mod verify;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::{JoinHandle, spawn_blocking};

use crate::cluster::catalogue::{Catalogue, Snapshot};
use crate::monitoring::telemetry::Telemetry;
use crate::system::tasks;
use error::Error;
use file::Destination;
pub(crate) use source::read;
use task::Task;
pub(crate) use task::{Template, Wait};
pub(crate) use verify::verify;

/// Bounds the memory and threads that `serf render` can use.
static PREVIEWS: Semaphore = Semaphore::const_new(2);

/// Renders `source` for a client, without delaying the node or the configured templates.
pub(crate) async fn preview(
    name: String,
    source: String,
    snapshot: Arc<Snapshot>,
) -> Result<String, Error> {
    let permit = PREVIEWS.acquire().await;
    spawn_blocking(move || {
        let _permit = permit;
        render::render(&name, &source, &snapshot)
    })
    .await?
}

/// The running templates.
#[derive(Debug)]
pub(crate) struct Templates {
    telemetry: Arc<Telemetry>,
    turn: Arc<Mutex<()>>,
    /// Dropping it ends the tasks once they have finished their current update.
    running: watch::Sender<()>,
    tasks: BTreeMap<PathBuf, JoinHandle<Destination>>,
}

impl Templates {
    pub(crate) fn new(telemetry: Arc<Telemetry>) -> Self {
        Self {
            telemetry,
            turn: Arc::default(),
            running: watch::Sender::new(()),
            tasks: BTreeMap::new(),
        }
    }

    /// Replaces the running templates with `templates`, and reads their sources.
    pub(crate) fn follow(&mut self, catalogue: &Catalogue, templates: Vec<Template>) {
        self.running = watch::Sender::new(());
        self.tasks.retain(|_, task| !task.is_finished());
        let names: Vec<_> = templates.iter().map(Template::name).collect();
        self.telemetry
            .set_templates(names.iter().map(String::as_str));
        let mut sources = Vec::new();
        for template in templates {
            let path = template.destination.clone();
            let predecessor = self.tasks.remove(&path);
            let mut task = Task {
                source: read(&template.source).ok().map(Into::into),
                destination: Destination {
                    path: path.clone(),
                    perms: template.perms,
                    in_place: template.in_place,
                    previous: None,
                },
                template,
                snapshots: catalogue.snapshots(),
                usage: catalogue.usage(),
                services: Arc::default(),
                progress: catalogue.track_reader(),
                running: self.running.subscribe(),
                turn: Arc::clone(&self.turn),
                telemetry: Arc::clone(&self.telemetry),
            };
            sources.extend(task.source.as_deref().map(str::to_owned));
            let run = async move {
                // A file never has two writers.
                if let Some(predecessor) = predecessor {
                    task.destination.previous = predecessor.await.ok().and_then(|it| it.previous);
                }
                task.run().await;
                task.destination
            };
            self.tasks.insert(path, tasks::spawn(run));
        }
        catalogue.pin_events(sources);
    }
}
