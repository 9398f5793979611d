//! Keeps one destination up to date.

use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until, timeout};

use super::context::Reads;
use super::error::Error;
use super::file::Destination;
use super::render::render_tracked;
use super::source::read;
use crate::cluster::catalogue::{Held, Snapshot, Snapshots, Trust, Usage};
use crate::monitoring::telemetry::Telemetry;
use crate::system::shell;
use crate::system::sync::lock;

/// How long a check or a command may run.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// How long an update has the turn to itself. Updates take turns so that a reload does not see
/// another template's unchecked file, but one that hangs must not hold up the rest.
const TURN_LENGTH: Duration = Duration::from_secs(1);

/// How long a template waits for the first verification of its services.
const VERIFICATION_LIMIT: Duration = Duration::from_secs(10);

/// In a check, stands for the path of the new file.
const DRAFT_PLACEHOLDER: &str = "%s";

/// The bounds of the backoff after a failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// The configuration of a template.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Template {
    pub(crate) source: PathBuf,
    pub(crate) destination: PathBuf,
    /// Validates the new file: before it is installed if it has [`DRAFT_PLACEHOLDER`], else after.
    pub(crate) check: Option<String>,
    /// Runs after the file has changed.
    pub(crate) command: Option<String>,
    pub(crate) wait: Wait,
    /// Each update is delayed by a random time of up to this, so that hosts do not all reload at once.
    pub(crate) splay: Duration,
    pub(crate) perms: Option<u32>,
    pub(crate) in_place: bool,
}

impl Template {
    /// Returns its name in logs and metrics.
    pub(super) fn name(&self) -> String {
        self.destination.display().to_string()
    }
}

/// A file is written once its text has been stable for `quiet`, or `most` after the first change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) quiet: Duration,
    pub(crate) most: Duration,
}

pub(super) struct Task {
    pub(super) template: Template,
    /// `None` until the source has been read successfully.
    pub(super) source: Option<Arc<str>>,
    pub(super) destination: Destination,
    pub(super) snapshots: Snapshots,
    pub(super) usage: Usage,
    /// The services that the last rendering has read.
    pub(super) services: Held,
    /// The version of the last snapshot that the destination reflects.
    pub(super) progress: watch::Sender<u64>,
    pub(super) running: watch::Receiver<()>,
    pub(super) turn: Arc<Mutex<()>>,
    pub(super) telemetry: Arc<Telemetry>,
}

type Rendered = Result<Arc<str>, Error>;

impl Task {
    /// Runs until the template is replaced or the node stops.
    pub(super) async fn run(&mut self) {
        let name = self.template.name();
        let mut running = self.running.clone();
        let mut text = None;
        let mut backoff = None;
        let mut logged = String::new();
        self.snapshots.mark_changed();
        loop {
            let rendered = tokio::select! {
                biased;
                _ = running.changed() => None,
                rendered = self.next_text(text.take(), backoff) => rendered,
            };
            let Some((rendered, version)) = rendered else {
                return;
            };
            let result = match rendered {
                Ok(new) => self.install_in_turn(Arc::clone(text.insert(new))).await,
                Err(error) => Err(error),
            };
            if running.has_changed().is_ok() {
                self.telemetry.set_template(&name, result.is_err());
            }
            match result {
                Ok(changed) => {
                    if changed {
                        tracing::info!(target: "agent", "Template: wrote {name}");
                    } else if backoff.is_some() {
                        tracing::info!(target: "agent", "Template: {name} is up to date");
                    }
                    self.progress.send_replace(version);
                    backoff = None;
                    logged.clear();
                }
                Err(error) => {
                    backoff = Some(backoff.map_or(FIRST_RETRY, |it| LONGEST_RETRY.min(it * 2)));
                    // A message that differs only in a time or process id is a repetition.
                    let gist = error.to_string().replace(|c: char| c.is_ascii_digit(), "");
                    if gist != logged {
                        tracing::error!(target: "agent", "Template: {name}: {error}; trying again");
                        logged = gist;
                    }
                }
            }
        }
    }

    /// Renders each new snapshot, and returns the result and the snapshot's version when it is due. Only a
    /// change from the `last` text restarts the wait. Returns `None` if the node has stopped.
    async fn next_text(
        &mut self,
        mut last: Option<Arc<str>>,
        backoff: Option<Duration>,
    ) -> Option<(Rendered, u64)> {
        let installed = last.clone().filter(|_| backoff.is_none());
        let Wait { quiet, most } = self.template.wait;
        let mut due = backoff.map(|it| Instant::now() + it);
        // The splay delays the file and not only the command, because a program may watch the file, or another
        // template may reload it.
        let splay = match backoff.is_none() && self.template.destination.exists() {
            true => self.template.splay.mul_f64(fastrand::f64()),
            false => Duration::ZERO,
        };
        let mut first_change = None;
        let mut rested = Instant::now();
        loop {
            let changed = async {
                sleep_until(rested).await;
                self.snapshots.changed().await
            };
            tokio::select! {
                changed = changed => changed.ok()?,
                () = sleep_until(due.unwrap_or(rested)), if due.is_some() => {}
            }
            // An agent that has not joined yet knows less than the existing file.
            let joined = self.snapshots.wait_for(|it| it.trust != Trust::Alone);
            let snapshot = Arc::clone(&*joined.await.ok()?);
            let began = Instant::now();
            let version = snapshot.version;
            let rendered = self.render(snapshot).await;
            if rendered
                .as_ref()
                .is_ok_and(|it| Some(it) == installed.as_ref())
            {
                self.progress.send_replace(version);
            }
            // In a busy cluster, rendering may use a fifth of the time.
            rested = began + began.elapsed() * 5;
            if rendered.as_ref().ok() != last.as_ref() {
                last = rendered.as_ref().ok().cloned();
                let first_change = *first_change.get_or_insert(began);
                due = Some((began + quiet).min(first_change + most) + splay);
            }
            // Unchanged text is also compared with the file, which may have been edited or removed.
            if *due.get_or_insert(began + quiet) <= Instant::now() {
                return Some((rendered, version));
            }
        }
    }

    async fn render(&mut self, snapshot: Arc<Snapshot>) -> Rendered {
        let path = self.template.source.clone();
        let name = path.display().to_string();
        let source = match self.source.clone() {
            Some(source) => source,
            None => spawn_blocking(move || read(&path)).await??.into(),
        };
        self.source = Some(Arc::clone(&source));
        let text = self
            .render_once(&name, &source, Arc::clone(&snapshot))
            .await?;
        if snapshot.has_verified(&*self.services) {
            return Ok(text);
        }
        // The text may list instances that this agent cannot reach.
        let mut snapshots = self.snapshots.clone();
        let verified = snapshots.wait_for(|it| it.has_verified(&*self.services));
        let _ = timeout(VERIFICATION_LIMIT, verified).await;
        let snapshot = Arc::clone(&snapshots.borrow());
        self.render_once(&name, &source, snapshot).await
    }

    /// Renders on a thread that may block, and records the services that are used.
    async fn render_once(
        &mut self,
        name: &str,
        source: &Arc<str>,
        snapshot: Arc<Snapshot>,
    ) -> Rendered {
        let reads = Reads::default();
        let (name, source, tracked) = (name.to_owned(), Arc::clone(source), Arc::clone(&reads));
        let text =
            spawn_blocking(move || render_tracked(&name, &source, &snapshot, tracked)).await??;
        let services = std::mem::take(&mut *lock(&reads));
        if services != *self.services {
            self.services = self.usage.hold(services);
        }
        Ok(text.into())
    }

    async fn install_in_turn(&mut self, text: Arc<str>) -> Result<bool, Error> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let mut install = pin!(self.install(text));
        if let Ok(result) = timeout(TURN_LENGTH, &mut install).await {
            return result;
        }
        drop(turn);
        install.await
    }

    /// Writes the file and runs the check and the command. Returns whether there was anything to do.
    async fn install(&mut self, text: Arc<str>) -> Result<bool, Error> {
        let Template {
            mut check, command, ..
        } = self.template.clone();
        if let Some(command) = check.take_if(|it| it.contains(DRAFT_PLACEHOLDER)) {
            let text = Arc::clone(&text);
            if let Some(draft) = self
                .on_file("write", move |it| it.draft(text.as_bytes()))
                .await?
            {
                let path = shell::quote(&draft.path.to_string_lossy());
                let ran =
                    shell::run(&command.replace(DRAFT_PLACEHOLDER, &path), COMMAND_TIMEOUT).await;
                ran.map_err(|output| Error::Check { command, output })?;
            }
        }
        let keep = check.is_some() || command.is_some();
        if !self
            .on_file("write", move |it| it.put(text.as_bytes(), keep))
            .await?
        {
            return Ok(false);
        }
        if let Some(command) = check
            && let Err(output) = shell::run(&command, COMMAND_TIMEOUT).await
        {
            self.on_file("restore", Destination::restore).await?;
            return Err(Error::Check { command, output });
        }
        if let Some(command) = command {
            let ran = shell::run(&command, COMMAND_TIMEOUT).await;
            ran.map_err(|output| Error::Command { command, output })?;
        }
        self.on_file("remove the backup of", Destination::commit)
            .await?;
        Ok(true)
    }

    /// Works on the destination on a thread that may block.
    async fn on_file<T: Send + 'static>(
        &mut self,
        action: &'static str,
        work: impl FnOnce(&mut Destination) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let mut destination = std::mem::take(&mut self.destination);
        let (result, destination) =
            spawn_blocking(move || (work(&mut destination), destination)).await?;
        self.destination = destination;
        result.map_err(Error::file(action, &self.destination.path))
    }
}
