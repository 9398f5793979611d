//! The running agent: [`Agent`], the state that its tasks and clients share, and the work done on it.
//!
//! Each folder uses [`Agent`], and otherwise imports only from those below it in this list.
//!
//! - `events`: takes the node's events to handlers and subscribers
//! - `join`: finds the cluster and joins it
//! - `publish`: writes this agent's tags, services and key-value state
//! - `operations`: procedures in which the agents of a cluster work together, such as a key rotation
//! - `health`: whether this agent is healthy and ready
//! - `reports`: records of what has happened, for the log and `serf why`

pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod join;
pub(crate) mod operations;
pub(crate) mod publish;
pub(crate) mod reports;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use serf_core::{Event, MemberEvent, UserEvent};
use serf_tokio::files::Store;
use serf_tokio::{CallError, Handle, JoinError, Joined, Stats, Stopped};
use tokio::sync::{Notify, RwLock, broadcast, watch};

use crate::cluster::catalogue::{Catalogue, STABLE_AFTER};
use crate::cluster::catch_up::CatchUp;
use crate::config::{Secrets, Settings};
use crate::diagnostics::reachability::{Cause, Culprits, Reporter};
use crate::handler::event::AgentEvent;
use crate::handler::failure::QueryFailures;
use crate::handler::{Handlers, Responders};
use crate::monitoring::log::Log;
use crate::monitoring::telemetry::{Reading, Telemetry, of_health, of_process, of_services};
use crate::security::bans::Bans;
use crate::security::signing::Verifier;
use crate::system::process;
use crate::system::sync::lock;
use health::key_age::{self, KeyAge};
use health::own_ban::OwnBan;
use health::set_aside::{self, SetAside};
use health::{Health, Signs, address, minority, readiness};
use operations::{diagnosis, rollout, rotation};
use publish::announcer::Announcer;
use reports::story::Stories;
use reports::{audit, deletions, lossy};

pub(crate) use join::describe as describe_join_error;

/// Events that a slow subscriber may fall behind before it loses some.
pub(crate) const EVENTS_KEPT: usize = 512;

/// Events by which the agent may fall behind its node. Repair can release a whole history at once.
pub(crate) const NODE_EVENTS_KEPT: usize = 32_768;

/// The state that all parts of an agent share.
#[derive(Debug)]
pub(crate) struct Agent {
    pub(crate) handle: Handle,
    pub(crate) log: Log,
    pub(crate) events: broadcast::Sender<Arc<AgentEvent>>,
    pub(crate) handlers: Arc<Handlers>,
    pub(crate) bans: Arc<Bans>,
    pub(crate) verifier: Arc<Verifier>,
    /// User events that passed the verifier, before coalescing.
    accepted: broadcast::Sender<UserEvent>,
    /// The tokens in effect. A reload replaces them.
    pub(crate) secrets: watch::Sender<Secrets>,
    /// The RPC clients that may answer queries.
    pub(crate) responders: Arc<Responders>,
    drains: audit::Drains,
    deletions: deletions::Deletions,
    pub(crate) stories: Arc<Stories>,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) announcer: Arc<Announcer>,
    catalogue: Catalogue,
    /// The TTL of its DNS answers, if it is a DNS server.
    pub(crate) dns_ttl: OnceLock<Duration>,
    /// Beside the snapshot, or else beside the services file.
    pub(crate) store: Option<Store>,
    /// The addresses of the seeds, including those that `srv=` and `exec=` last returned.
    pub(crate) seeds: Mutex<Vec<String>>,
    /// The copies of other clusters' files that were beside the store at the start.
    pub(crate) set_aside: Vec<SetAside>,
    signs: Signs,
    own_ban: Mutex<OwnBan>,
    lost: Mutex<minority::LostMembers>,
    pub(crate) reporter: Arc<Reporter>,
    culprits: Mutex<Culprits>,
    surveys: diagnosis::Surveys,
    address: address::OwnAddress,
    key_age: KeyAge,
    pub(crate) rotation: Arc<rotation::Rotation>,
    rollouts: rollout::Rollouts,
    pub(crate) query_failures: Arc<QueryFailures>,
    started: SystemTime,
    readiness: readiness::Readiness,
    losses: lossy::LossMonitor,
    leaving: AtomicBool,
    stopping: AtomicBool,
    dismissed: Notify,
    /// Each client that has requested a leave holds this for reading, until it has its response.
    pub(crate) unanswered_leaves: RwLock<()>,
    rival: OnceLock<SocketAddr>,
}

impl Agent {
    pub(crate) fn new(
        handle: Handle,
        log: Log,
        handlers: Handlers,
        settings: &Settings,
        announcer: Announcer,
        catalogue: Catalogue,
        store: Option<Store>,
    ) -> Self {
        let has_snapshot = settings.snapshot.as_ref().is_some_and(|it| it.is_file());
        let node_store = store.clone().filter(|_| has_snapshot);
        Self {
            losses: lossy::LossMonitor::new(handle.name().clone(), &settings.protocol),
            address: address::OwnAddress::new(&handle),
            rotation: rotation::Rotation::start(handle.clone(), settings, store.clone()),
            bans: Bans::new(handle.clone(), node_store.clone()),
            reporter: Reporter::new(handle.clone()),
            rollouts: rollout::Rollouts::new(handle.name(), store.as_ref()),
            query_failures: Arc::default(),
            culprits: Mutex::default(),
            surveys: diagnosis::Surveys::default(),
            responders: Responders::new(handle.clone()),
            handle,
            log,
            events: broadcast::Sender::new(EVENTS_KEPT),
            handlers: Arc::new(handlers.with_store(node_store.clone())),
            verifier: Arc::new(Verifier::new(node_store)),
            accepted: broadcast::Sender::new(EVENTS_KEPT),
            secrets: watch::Sender::default(),
            drains: audit::Drains::default(),
            deletions: deletions::Deletions::default(),
            stories: Arc::default(),
            telemetry: Arc::default(),
            announcer: Arc::new(announcer),
            catalogue,
            dns_ttl: OnceLock::new(),
            store,
            seeds: Mutex::default(),
            lost: Mutex::new(minority::LostMembers::new(
                settings.protocol.reconnect_timeout,
            )),
            set_aside: Vec::new(),
            signs: Signs::default(),
            own_ban: Mutex::default(),
            key_age: KeyAge::new(settings),
            started: SystemTime::now(),
            readiness: readiness::Readiness::default(),
            leaving: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            dismissed: Notify::new(),
            unanswered_leaves: RwLock::new(()),
            rival: OnceLock::new(),
        }
    }

    /// Switches to these tokens, which disconnects the clients of earlier ones, and logs new warnings.
    pub(crate) fn set_secrets(&self, secrets: &Secrets) {
        self.handlers
            .set_needs_token(!secrets.tokens.rpc.is_empty());
        let before = self.secrets.send_replace(secrets.clone());
        for warning in &secrets.warnings {
            if !before.warnings.contains(warning) {
                tracing::warn!(target: "agent", "{warning}");
            }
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

    /// Updates the history, health and catalogue with an event.
    fn note(&self, event: &Event) {
        if let Event::NameVote {
            rival, lost: true, ..
        } = event
        {
            // The node stops after a lost vote, so only the first rival is kept.
            let _ = self.rival.set(*rival);
        }
        if let Event::Member(MemberEvent { member, .. }) = event
            && member.name() == self.handle.name()
        {
            // The tags as announced. Old protocol versions omit some.
            self.handlers.set_tags(member.tags());
        }
        if let Event::Member(MemberEvent {
            kind,
            member,
            cause,
        }) = event
        {
            lock(&self.lost).note(member.name(), *kind, cause, Instant::now());
        }
        if let Event::KeyringChanged = event {
            self.key_age.on_keyring_changed();
        }
        self.stories.note(self.handle.name(), event);
        self.losses.note(event, &self.stories);
        self.signs.note(event);
        lock(&self.own_ban).note(event, self.handle.name(), Instant::now());
        self.reporter.note(event);
        self.rotation.note(event);
        self.deletions.note(event);
        self.drains.note(self.handle.name(), event);
        if let Some(member) = self.catalogue.record(event) {
            let cause = format!(
                "it failed again soon after recovering; discovery excludes it until it is stable \
                 for {STABLE_AFTER:?}"
            );
            tracing::warn!(target: "agent", "Member {member} is flapping: {cause}");
            self.stories
                .add(member.clone(), "flapping", cause, String::new());
        }
    }

    pub(crate) fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// Returns how far the agent has caught up with its cluster since it started.
    pub(crate) fn catch_up(&self) -> &CatchUp {
        self.catalogue.catch_up()
    }

    /// Derives the node's health from its statistics.
    pub(crate) fn health(&self, stats: &Stats) -> Health {
        let stats = &self.without_passing_detours(stats);
        self.signs.excuse(&lock(&self.culprits), self.handle.name());
        let leaving = self.is_stopping();
        let doubt = self.catalogue.current().and_then(|it| it.trust.reason());
        let mut health = self
            .signs
            .judge(stats, leaving)
            .with(doubt)
            .with(self.address.lost());
        for condition in self.conditions(stats) {
            let message = Some(condition.message());
            health = if condition.degrades {
                health.with(message)
            } else {
                health.warning(message)
            };
        }
        for (command, handler) in self.handlers.stats() {
            health = health.with_handler(&command, &handler);
        }
        for destination in self.telemetry.failing_templates() {
            let warning = format!("template: updating {destination} fails; the log has the cause");
            health = health.warning(Some(warning));
        }
        health
            .warnings
            .extend_from_slice(&self.secrets.borrow().warnings);
        let store = self.store.as_ref().and_then(|it| it.status().trouble);
        let snapshot = stats.snapshot.as_ref().and_then(|it| it.trouble.as_ref());
        health
            .warning(store.map(|trouble| format!("store: {trouble}")))
            .warning(snapshot.map(|trouble| format!("snapshot: {trouble}")))
            .warning(key_age::warning(self.key_age.used(stats)))
            .warning(process::health_warning())
            .warning(set_aside::warning(&self.set_aside))
            .warning(self.rotation.warning())
            .warning(self.rollout_drain_warning())
            .warning(self.rollout_stuck_warning())
            .warning(self.verifier.health_warning())
    }

    /// Returns all metrics of the agent and its node.
    pub(crate) async fn readings(&self) -> Result<Vec<Reading>, Stopped> {
        Ok(self.read(&self.handle.stats().await?))
    }

    /// Returns all metrics, given the node's statistics.
    pub(crate) fn read(&self, node: &Stats) -> Vec<Reading> {
        let mut readings = self.telemetry.read(node, self.key_age.used(node));
        if self.catch_up().phase().is_behind() {
            // The members of a snapshot count as failed until the node has met them.
            readings.retain(|it| it.name() != "members_failed");
        }
        readings.extend(
            self.store
                .iter()
                .flat_map(crate::monitoring::telemetry::of_store),
        );
        for (command, handler) in self.handlers.stats() {
            readings.extend(crate::monitoring::telemetry::of_handler(&command, &handler));
        }
        let health = self.health(node);
        let ready = self.unready_reasons(node).is_empty();
        readings.extend(of_health(ready, &health.reasons, &health.warnings));
        readings.extend(of_process(self.started));
        readings.extend(self.announcer.probe_metrics());
        readings.extend(self.rollout_metrics());
        let slow = lock(&self.culprits).names(&[Cause::Slow, Cause::Stalling]);
        let mut lossy = lock(&self.culprits).names(&[Cause::Lossy]);
        lossy.extend(self.losses.members());
        lossy.sort();
        lossy.dedup();
        readings.extend(crate::monitoring::telemetry::of_lossy(&lossy));
        readings.extend(crate::monitoring::telemetry::of_slow(&slow));
        readings.extend(of_services(
            &self.announcer.instances(),
            &self.catalogue.flapping(),
        ));
        readings
    }

    /// Records that the agent has begun to stop, with or without a leave.
    pub(crate) fn begin_stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed) || self.leaving.load(Ordering::Relaxed)
    }

    /// Leaves the cluster, or waits for a leave that is in progress. The caller must then call
    /// [`dismiss`](Self::dismiss).
    pub(crate) async fn leave(&self) -> Result<(), CallError> {
        if self.leaving.swap(true, Ordering::Relaxed) {
            self.handle.stopped().await;
            return Ok(());
        }
        tracing::info!(target: "agent", "requesting graceful leave from Serf");
        self.handle.leave().await.map(drop)
    }

    /// Ends the agent, once the client that requested the leave has its response.
    pub(crate) fn dismiss(&self) {
        self.dismissed.notify_one();
    }

    /// Waits until a client's leave request ends the agent.
    pub(crate) async fn dismissal(&self) {
        self.dismissed.notified().await;
    }

    /// The other node to which this one has lost its name.
    pub(crate) fn rival(&self) -> Option<SocketAddr> {
        self.rival.get().copied()
    }

    /// Waits until the node stops without a request to leave.
    pub(crate) async fn stopped_by_itself(&self) {
        self.handle.stopped().await;
        if self.leaving.load(Ordering::Relaxed) {
            std::future::pending().await
        }
    }
}
