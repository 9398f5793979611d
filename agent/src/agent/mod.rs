//! A running agent: a node of the cluster, its RPC listener, its log.

mod console;
mod events;
mod health;
mod join;
mod key_age;
mod lossy;
mod network;
mod node;
mod pings;
mod reaper;
mod run;
mod signals;
mod snapshot;
mod source;
pub(crate) mod state;
mod story;
mod supervisor;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serf_core::{Event, MemberEvent, Tags};
use serf_tokio::files::save_tags;
use serf_tokio::{CallError, Handle, JoinError, Joined, Stats, Stopped};
use tokio::sync::{Mutex, Notify, broadcast};

use crate::catalogue::Catalogue;
use crate::event::AgentEvent;
use crate::handler::Handlers;
use crate::log::Log;
use crate::refusal;
use crate::service::Services;
use crate::telemetry::{Reading, Telemetry};
use health::{Health, Signs};
use key_age::KeyAge;
use source::Loaded;
use story::Stories;

pub(crate) use join::describe as describe_join_error;
pub(crate) use run::run;
pub(crate) use source::Source;
pub(crate) use story::tell;

/// Events that a slow subscriber may fall behind before it loses some.
pub(crate) const EVENTS_KEPT: usize = 512;

/// How long whoever changes tags waits until the others have been told.
const TELLING_LIMIT: Duration = Duration::from_secs(2);

/// What all parts of an agent share.
#[derive(Debug)]
pub(crate) struct Agent {
    pub(crate) handle: Handle,
    pub(crate) log: Log,
    pub(crate) events: broadcast::Sender<Arc<AgentEvent>>,
    pub(crate) handlers: Arc<Handlers>,
    /// Token that RPC clients must show; empty for none.
    pub(crate) rpc_auth: String,
    pub(crate) stories: Stories,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) services: Services,
    /// From when on somebody needs it.
    catalogue: OnceLock<Catalogue>,
    /// The share of members below which the catalogue doubts itself.
    doubt_below: f64,
    signs: Signs,
    key_age: KeyAge,
    losses: lossy::LossMonitor,
    /// Held while tags are read, changed and written.
    tags: Mutex<TagSource>,
    leaving: AtomicBool,
    dismissed: Notify,
    rival: OnceLock<SocketAddr>,
}

/// What the configuration says about tags.
#[derive(Debug, Clone)]
struct TagSource {
    /// Those that it has itself.
    configured: Tags,
    /// Where changes of them are kept.
    file: Option<PathBuf>,
}

impl Agent {
    fn new(
        handle: Handle,
        log: Log,
        handlers: Handlers,
        loaded: &Loaded,
        services: Services,
    ) -> Self {
        let settings = &loaded.settings;
        Self {
            losses: lossy::LossMonitor::new(handle.name().clone(), &settings.protocol),
            handle,
            log,
            events: broadcast::Sender::new(EVENTS_KEPT),
            handlers: Arc::new(handlers),
            rpc_auth: settings.rpc_auth.clone(),
            stories: Stories::default(),
            telemetry: Arc::default(),
            services,
            catalogue: OnceLock::new(),
            doubt_below: loaded.discovery.doubt_below,
            signs: Signs::default(),
            key_age: KeyAge::new(settings),
            tags: Mutex::new(loaded.tag_source()),
            leaving: AtomicBool::new(false),
            dismissed: Notify::new(),
            rival: OnceLock::new(),
        }
    }

    /// Joins a cluster; with `replay` its recent user events are delivered, too.
    pub(crate) async fn join(&self, addrs: &[String], replay: bool) -> Result<Joined, JoinError> {
        let list = addrs.join(" ");
        tracing::info!(target: "agent", "joining: [{list}] replay: {replay}");
        let joined = match replay {
            true => self.handle.join_replaying(addrs).await,
            false => self.handle.join(addrs).await,
        };
        match &joined {
            Ok(joined) => {
                let count = joined.contacted.len();
                tracing::info!(target: "agent", "joined: {count} nodes");
            }
            Err(error) => {
                let text = join::describe_on_a_line(error);
                tracing::warn!(target: "agent", "error joining: {text}");
            }
        }
        joined
    }

    /// Removes and then sets tags.
    ///
    /// # Errors
    /// In the words that operators are shown.
    pub(crate) async fn change_tags(&self, set: Tags, delete: &[String]) -> Result<(), String> {
        let source = self.tags.lock().await;
        let local = self.handle.local().await.map_err(|e| e.to_string())?;
        let mut tags = local.tags();
        for key in delete {
            tags.remove(key);
        }
        tags.extend(set);
        self.write_and_set(&source, local.tags(), tags).await
    }

    /// Replaces all tags, if they are others than now, and where they come from.
    ///
    /// # Errors
    /// As [`change_tags`](Self::change_tags).
    async fn replace_tags(&self, tags: Tags, new: TagSource) -> Result<(), String> {
        let mut source = self.tags.lock().await;
        *source = new;
        let local = self.handle.local().await.map_err(|e| e.to_string())?;
        let old = local.tags();
        match old == self.with_services(tags.clone()) {
            true => Ok(()),
            false => self.write_and_set(&source, old, tags).await,
        }
    }

    /// Tells the others how the services are. Answers whether they did not know yet.
    ///
    /// # Errors
    /// As [`change_tags`](Self::change_tags).
    pub(crate) async fn announce_services(&self) -> Result<bool, String> {
        let _changing = self.tags.lock().await;
        let local = self.handle.local().await.map_err(|e| e.to_string())?;
        let old = local.tags();
        let new = self.with_services(old.clone());
        if old == new {
            return Ok(false);
        }
        let set = self.set_and_tell(new).await;
        set.map(|()| true).map_err(|error| error.to_string())
    }

    /// Tags as they are announced: those that tell of services say how these are, whatever else was
    /// set.
    fn with_services(&self, mut tags: Tags) -> Tags {
        tags.extend(self.services.tags());
        tags
    }

    /// Under the lock: the file first, so that no restart brings back what was changed. Tags that
    /// the node refuses do not stay there, for it would refuse to start with them.
    async fn write_and_set(&self, source: &TagSource, old: Tags, new: Tags) -> Result<(), String> {
        self.services.fit(&new)?;
        self.write_tags(source, &new).await?;
        let set = self.set_and_tell(self.with_services(new)).await;
        if let Err(CallError::Refused(_)) = set {
            self.write_tags(source, &old).await?;
        }
        set.map_err(|error| refusal::of_call(&error))
    }

    /// Sets tags. Among members that do not answer nobody is sure to have heard of it, so the wait has
    /// an end; the tags are set by then, and go on spreading.
    async fn set_and_tell(&self, tags: Tags) -> Result<(), CallError> {
        let telling = self.handle.set_tags(tags);
        let told = tokio::time::timeout(TELLING_LIMIT, telling).await;
        told.map_or(Ok(()), |told| told.map(drop))
    }

    /// Writes the tags that the configuration does not have so: what it says is not to be outdated
    /// by a copy. On a thread of its own, as a disk may take its time.
    async fn write_tags(&self, source: &TagSource, tags: &Tags) -> Result<(), String> {
        let Some(path) = source.file.clone() else {
            return Ok(());
        };
        let mut tags = tags.clone();
        // What is true of services after a restart, the services will tell.
        let services = self.services.tags();
        let configured = &source.configured;
        tags.retain(|key, value| configured.get(key) != Some(value) && !services.contains_key(key));
        let written = tokio::task::spawn_blocking(move || save_tags(&path, &tags)).await;
        let written = written.map_err(|error| error.to_string())?;
        written.map_err(|error| error.to_string())
    }

    /// Takes note of an event for those who ask later.
    fn note(&self, event: &Event) {
        if let Event::NameVote {
            rival, lost: true, ..
        } = event
        {
            // Only the first counts: the node stops.
            let _ = self.rival.set(*rival);
        }
        if let Event::Member(MemberEvent { member, .. }) = event
            && member.name() == self.handle.name()
        {
            // As announced: in old protocol versions those are not all.
            self.handlers.set_tags(member.tags());
        }
        if let Event::KeyringChanged = event {
            self.key_age.renew();
        }
        self.stories.note(self.handle.name(), event);
        self.losses.note(event, &self.stories);
        self.signs.note(event);
    }

    /// What is there now. The first call begins to follow the cluster.
    pub(crate) fn catalogue(&self) -> &Catalogue {
        let begin = || Catalogue::follow(self.handle.clone(), self.doubt_below);
        self.catalogue.get_or_init(begin)
    }

    /// How the node is, by these numbers of it.
    pub(crate) fn health(&self, stats: &Stats) -> Health {
        let leaving = self.leaving.load(Ordering::Relaxed);
        let doubt = self.catalogue.get().and_then(Catalogue::doubt);
        let mut health = self.signs.judge(stats, leaving).with(doubt);
        for (command, since) in self.handlers.late() {
            let seconds = since.as_secs();
            health = health.with(Some(format!(
                "handler-late: the others have gone on without '{command}' for {seconds} s"
            )));
        }
        health.warning(key_age::warning(self.key_age.used(stats)))
    }

    /// All numbers of the agent and its node.
    pub(crate) async fn readings(&self) -> Result<Vec<Reading>, Stopped> {
        Ok(self.read(&self.handle.stats().await?))
    }

    /// All numbers, those of its node being these.
    pub(crate) fn read(&self, node: &Stats) -> Vec<Reading> {
        let mut readings = self.telemetry.read(node, self.key_age.used(node));
        readings.extend(crate::telemetry::of_lossy(&self.losses.members()));
        readings
    }

    /// Leaves the cluster, or waits for the end of a leave that is under way. Whoever asked for it
    /// owes a [`dismiss`](Self::dismiss).
    pub(crate) async fn leave(&self) -> Result<(), CallError> {
        if self.leaving.swap(true, Ordering::Relaxed) {
            self.handle.stopped().await;
            return Ok(());
        }
        tracing::info!(target: "agent", "requesting graceful leave from Serf");
        self.handle.leave().await.map(drop)
    }

    /// Ends the agent, now that whoever asked for a leave has been answered.
    pub(crate) fn dismiss(&self) {
        self.dismissed.notify_one();
    }

    /// Waits until the agent is to end because of a leave that somebody asked for.
    async fn dismissal(&self) {
        self.dismissed.notified().await;
    }

    /// The other node to which this one has lost its name.
    fn rival(&self) -> Option<SocketAddr> {
        self.rival.get().copied()
    }

    /// Waits until the node stops although nobody asked it to leave.
    async fn stopped_by_itself(&self) {
        self.handle.stopped().await;
        if self.leaving.load(Ordering::Relaxed) {
            std::future::pending().await
        }
    }
}
