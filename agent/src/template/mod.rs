//! Files that follow the cluster.
//!
//! Each template has a task of its own that waits for changes, and for a quiet moment after them. Only
//! one of them at a time writes, checks and runs its command: commands of an operator need not expect
//! each other, and a check sees no file that another one is about to take back.

mod file;
mod render;
mod source;
mod state;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout_at};

use crate::catalogue::{Catalogue, Snapshot, Trust};
use crate::shell;
use crate::telemetry::Telemetry;
use file::Destination;
pub(crate) use render::{render, verify};
pub(crate) use source::read;

/// How long a check or a command may take.
const LIMIT: Duration = Duration::from_secs(60);

/// Stands for the path of the new file in a check, which then runs before the old one is replaced.
const NEW_FILE: &str = "%s";

/// How soon something that failed is tried again, at first and at the most.
const RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(60);

/// A template as it is configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Template {
    pub(crate) source: PathBuf,
    pub(crate) destination: PathBuf,
    /// Says whether the new file can stay, or, with [`NEW_FILE`] in it, take the place of the old one.
    pub(crate) check: Option<String>,
    /// Run when the file has changed.
    pub(crate) command: Option<String>,
    pub(crate) wait: Wait,
    /// The permissions of a new file, or of every one if they are given.
    pub(crate) perms: Option<u32>,
}

/// When to act on changes: after this time without a further one, and after that time at the latest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) quiet: Duration,
    pub(crate) most: Duration,
}

impl Wait {
    /// Returns when no change came for a while, or changes have come for long enough. False when the
    /// node has stopped.
    async fn over(self, views: &mut watch::Receiver<Arc<Snapshot>>) -> bool {
        let latest = Instant::now() + self.most;
        loop {
            views.mark_unchanged();
            let quiet = Instant::now() + self.quiet;
            match timeout_at(quiet.min(latest), views.changed()).await {
                Err(_) => return true,
                Ok(Err(_)) => return false,
                Ok(Ok(())) => {}
            }
        }
    }
}

/// Keeps files up to date.
#[derive(Debug, Default)]
pub(crate) struct Templates {
    /// Held by whoever writes, checks and runs commands.
    turn: Arc<Mutex<()>>,
    /// When it is dropped, those that follow end as soon as they have nothing under way.
    following: Option<watch::Sender<()>>,
}

impl Templates {
    /// Follows the cluster with these templates, and no others, from now on. All of them are rendered
    /// at once, as they may have changed.
    pub(crate) fn follow(
        &mut self,
        catalogue: &Catalogue,
        telemetry: &Arc<Telemetry>,
        templates: Vec<Template>,
    ) {
        let (following, over) = watch::channel(());
        let shown: Vec<_> = templates.iter().map(Template::shown).collect();
        catalogue.pin_events(
            templates
                .iter()
                .filter_map(|it| read(&it.source).ok())
                .collect(),
        );
        telemetry.set_templates(shown.iter().map(String::as_str));
        self.following = Some(following);
        for template in templates {
            let views = catalogue.snapshots();
            tokio::spawn(follow(
                template,
                views,
                over.clone(),
                Arc::clone(&self.turn),
                Arc::clone(telemetry),
            ));
        }
    }
}

async fn follow(
    template: Template,
    mut views: watch::Receiver<Arc<Snapshot>>,
    mut over: watch::Receiver<()>,
    turn: Arc<Mutex<()>>,
    telemetry: Arc<Telemetry>,
) {
    let shown = template.shown();
    let mut retry = None;
    let mut complaint = String::new();
    // What is there already is news, too.
    views.mark_changed();
    loop {
        let again = async {
            match retry {
                Some(pause) => tokio::time::sleep(pause).await,
                None => std::future::pending().await,
            }
        };
        let due = async {
            tokio::select! {
                changed = views.changed() => {
                    changed.is_ok() && template.wait.over(&mut views).await
                }
                () = again => true,
            }
        };
        let goes_on = tokio::select! {
            due = due => due,
            _ = over.changed() => false,
        };
        if !goes_on {
            return;
        }
        let view = Arc::clone(&views.borrow_and_update());
        // Who knows nobody knows nothing: what stands there is better.
        if view.trust == Trust::Alone {
            continue;
        }
        let _turn = turn.lock().await;
        let done = template.bring_up_to_date(&view).await;
        telemetry.set_template(&shown, done.is_err());
        match done {
            Ok(changed) => {
                if changed {
                    tracing::info!(target: "agent", "Template: wrote {shown}");
                } else if retry.is_some() {
                    tracing::info!(target: "agent", "Template: {shown} is up to date");
                }
                retry = None;
                complaint.clear();
            }
            Err(why) => {
                let pause = retry.map_or(RETRY, |pause: Duration| (pause * 2).min(LONGEST_RETRY));
                retry = Some(pause);
                // The same again would only fill the log, also with another time or process number in it.
                let words = why.replace(|c: char| c.is_ascii_digit(), "");
                if words != complaint {
                    tracing::error!(target: "agent", "Template: {shown}: {why}; trying again");
                    complaint = words;
                }
            }
        }
    }
}

impl Template {
    fn shown(&self) -> String {
        self.destination.display().to_string()
    }

    /// Writes the file, if it is to change, and has it checked and taken up. Answers whether anything
    /// was to be done.
    ///
    /// # Errors
    /// In words for the operator. The file is as it was, unless it is the command that failed.
    async fn bring_up_to_date(&self, view: &Arc<Snapshot>) -> Result<bool, String> {
        let (source, view) = (self.source.clone(), Arc::clone(view));
        let text = blocking(move || render(&source.display().to_string(), &read(&source)?, &view));
        let text = text.await?;
        let destination = Destination {
            path: self.destination.clone(),
            perms: self.perms,
        };
        let (before, after) = match &self.check {
            Some(check) if check.contains(NEW_FILE) => (Some(check), None),
            check => (None, check.as_ref()),
        };
        if let Some(check) = before {
            check_draft(check, &destination, &text).await?;
        }
        let followed = after.is_some() || self.command.is_some();
        let (file, new) = (destination.clone(), text);
        if !blocking(move || file.put(new.as_bytes(), followed)).await? {
            return Ok(false);
        }
        if let Some(check) = after
            && let Err(why) = shell::run(check, LIMIT).await
        {
            blocking(move || destination.take_back()).await?;
            return Err(refused(check, &why));
        }
        if let Some(command) = &self.command {
            let ran = shell::run(command, LIMIT).await;
            ran.map_err(|why| format!("written, but `{command}` fails: {why}"))?;
        }
        blocking(move || destination.settle()).await?;
        Ok(true)
    }
}

/// Has a check look at the new text before it is where others read it.
async fn check_draft(check: &str, destination: &Destination, text: &str) -> Result<(), String> {
    let (file, new) = (destination.clone(), text.to_owned());
    let Some(draft) = blocking(move || file.draft(new.as_bytes())).await? else {
        return Ok(());
    };
    let command = check.replace(NEW_FILE, &shell::quote(&draft.to_string_lossy()));
    let Err(why) = shell::run(&command, LIMIT).await else {
        return Ok(());
    };
    let file = destination.clone();
    blocking(move || file.discard()).await?;
    Err(refused(check, &why))
}

fn refused(check: &str, why: &str) -> String {
    format!("not changed, as `{check}` fails: {why}")
}

/// Files and large templates take their time, which the node does not have.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|panicked| Err(panicked.to_string()))
}
