//! The life of an agent, from its configuration to its exit code.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::Options;
use serf_tokio::files::Store;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::console::{Console, listen_addr, local_addr, shown_addr};
use super::signals::{Caught, Signals};
use super::source::{Loaded, Source, bind_addr, host_name, read_keyring};
use super::{catalogue, http, network, node, reaper, supervisor};
use crate::agent::announcer::Announcer;
use crate::agent::state::configure_state;
use crate::agent::{Agent, NODE_EVENTS_KEPT, dissemination, events, join, key_age, pings, storage};
use crate::config::Join;
use crate::demo::Demo;
use crate::handler::Handlers;
use crate::log::{Format, Log};
use crate::printer::{self, STDERR, STDOUT};
use crate::rpc_server;
use crate::seeds::SeedList;
use crate::service::{Announcement, Services};
use crate::syslog::Syslog;
use crate::telemetry::{self, Sinks, StateUsage};
use crate::template::Templates;
use crate::{dns, mdns};

/// How long a leave may take that a signal asked for.
const LEAVE_LIMIT: Duration = Duration::from_secs(3);

/// How long the handlers may take for what happened last, when all else has ended.
const HANDLERS_LIMIT: Duration = Duration::from_secs(1);

/// How long shutdown waits for the last commit.
const STORE_LIMIT: Duration = Duration::from_secs(2);

/// How many rounds of gossip the end waits for what was accepted right before it.
const LAST_ROUNDS: u32 = 3;

/// How often to look whether they have been told.
const TELLING_STEP: Duration = Duration::from_millis(20);

/// How long whoever reads the output may take for what is left of it at the end.
const OUTPUT_LIMIT: Duration = Duration::from_secs(1);

/// Runs an agent until it leaves, is told to end, or cannot start. One that shows a demo says nothing of
/// its start.
pub(crate) async fn run(source: Source, demo: Option<Arc<Demo>>) -> Result<ExitCode, String> {
    let ended = live(&source, demo).await;
    printer::finish(OUTPUT_LIMIT);
    ended.map_err(|text| format!("==> {text}"))
}

async fn live(source: &Source, demo: Option<Arc<Demo>>) -> Result<ExitCode, String> {
    // From the start: what process 1 of a container does not catch is lost.
    let signals = Signals::new().map_err(|error| format!("Cannot catch signals: {error}"));
    let mut signals = signals?;
    let started = tokio::select! {
        started = start(source, demo) => started?,
        () = signals.next_end() => return Ok(supervisor::asked(ExitCode::FAILURE)),
    };
    started.serve(source, signals).await
}

pub(super) struct Started {
    pub(super) agent: Arc<Agent>,
    /// Ends when all events of the node have been passed on.
    events: JoinHandle<()>,
    reloads: mpsc::Receiver<rpc_server::ReloadReply>,
    pub(super) console: Console,
    pub(super) loaded: Loaded,
    pub(super) templates: Templates,
}

async fn start(source: &Source, demo: Option<Arc<Demo>>) -> Result<Started, String> {
    let loaded = source.read()?;
    let (settings, discovery) = (&loaded.settings, &loaded.discovery);
    let console = Console(match settings.log_format {
        _ if demo.is_some() => None,
        Format::Text => Some(&STDOUT),
        Format::Json => Some(&STDERR),
    });
    for warning in &settings.warnings {
        console.status(warning);
    }
    let syslog = settings.syslog.map(Syslog::connect).transpose();
    let syslog = syslog.map_err(|error| format!("Syslog setup failed: {error}"))?;
    network::address(settings, console).await;
    let bind = resolve("bind", &bind_addr(settings)?).await?;
    if let Some(name) = &settings.interface {
        let ip = bind.rsplit_once(':').map_or(bind.as_str(), |(ip, _)| ip);
        console.status(&format!("Using interface '{name}' address '{ip}'"));
    }
    let log = Log::new(settings.log_level, settings.log_format, syslog);
    log.install();

    console.status("Starting Serf agent...");
    let store = crate::store::open(
        settings.snapshot.as_deref(),
        discovery.services_file.as_deref(),
    );
    let store = store.map_err(|error| format!("Failed to start the Serf agent: {error}"))?;
    let checkpoints = store.as_ref().map(Store::checkpoints);
    let offered = discovery.services.clone();
    let services = Services::start(offered, discovery.services_file.clone(), store.clone()).await;
    let services = services.map_err(|error| error.to_string())?;
    let tags = Announcement::new(&services.instances(), &services.own_tags(&settings.tags)).tags;
    let mut options = Options::new(&settings.node_name)
        .bind(&bind)
        .config(settings.protocol.clone())
        .protocol(settings.protocol_version)
        .tags(tags)
        .event_capacity(NODE_EVENTS_KEPT);
    if let Some(advertise) = &settings.advertise {
        options = options.advertise(resolve("advertise", advertise).await?);
    }
    options.keyring = read_keyring(settings)?;
    options.keyring_file = settings.keyring_file.clone();
    options.snapshot = settings.snapshot.clone();
    options.rejoin_after_leave = settings.rejoin_after_leave;
    options.label = settings.label.clone();
    options.record = settings.record.clone();
    if let (Some(path), Some(keys)) = (&settings.keyring_file, &options.keyring) {
        let (count, path) = (keys.keys().len(), path.display());
        tracing::info!(target: "agent", "Restored keyring with {count} keys from {path}");
    }
    if let Some(path) = &settings.tags_file {
        let configured = &loaded.configured_tags;
        let of_file = settings
            .tags
            .iter()
            .filter(|(key, value)| configured.get(*key) != Some(value));
        let (count, path) = (of_file.count(), path.display());
        if count > 0 {
            tracing::info!(target: "agent", "Restored {count} tag(s) from {path}");
        }
    }
    tracing::info!(target: "agent", "Serf agent starting");
    let (handle, node_events) = node::start(settings.runtime, options)
        .await
        .map_err(|error| format!("Failed to start the Serf agent: Error creating Serf: {error}"))?;
    let announced = handle.local().await.map_err(|error| error.to_string())?;
    let scripts = settings.event_handlers.clone();
    let name = &settings.node_name;
    let handlers = Handlers::new(scripts, loaded.patience, name, announced.tags());
    let announcer = Announcer::new(handle.clone(), services, loaded.own_tags(), settings);
    let catalogue = catalogue::start(handle.clone(), settings, discovery, store.clone());
    let agent = Agent::new(handle, log, handlers, settings, announcer, catalogue, store);
    configure_state(&agent.handle, &BTreeMap::new(), &loaded.state)
        .await
        .map_err(|error| format!("Failed to start the Serf agent: state: {error}"))?;
    agent.bans.start().await;
    agent.verifier.set_policy(loaded.signing.clone()).await;
    let agent = Arc::new(agent);
    let events = tokio::spawn(events::follow(Arc::clone(&agent), node_events, checkpoints));
    Arc::clone(&agent.announcer).start().await;
    let mut templates = Templates::new(Arc::clone(&agent.telemetry));
    templates.follow(agent.catalogue(), discovery.templates.clone());
    tokio::spawn(pings::watch(Arc::clone(&agent)));
    if settings.snapshot.is_some() {
        tokio::spawn(storage::watch(Arc::clone(&agent)));
    }
    if settings.keyring.is_some() || settings.keyring_file.is_some() {
        tokio::spawn(key_age::watch(Arc::clone(&agent)));
        tokio::spawn(dissemination::watch(Arc::clone(&agent)));
    }
    tokio::spawn(reaper::run());
    let pushes_metrics = settings.statsd_addr.is_some() || settings.statsite_addr.is_some();
    if (pushes_metrics || settings.http_addr.is_some())
        && let Ok(states) = agent.handle.states().await
    {
        let usage = StateUsage::new(states, agent.handle.name().clone(), &settings.protocol);
        agent.telemetry.watch_state(usage);
    }
    if pushes_metrics {
        let sinks = Sinks {
            statsd: settings.statsd_addr.clone(),
            statsite: settings.statsite_addr.clone(),
            host: host_name(),
        };
        let agent = Arc::clone(&agent);
        tokio::spawn(telemetry::push(
            agent.handle.clone(),
            move |node| agent.read(node),
            sinks,
        ));
    }
    if let Some(discover) = settings.discover.clone() {
        mdns::start(Arc::clone(&agent), discover, settings.replay_on_join)
            .map_err(|error| format!("Error starting mDNS listener: {error}"))?;
    }

    console.status("Starting Serf agent RPC...");
    let listener = rpc_server::Listener::bind(&listen_addr(&settings.rpc_addr)).await;
    let listener = listener.map_err(|error| format!("Error starting RPC listener: {error}"))?;
    let rpc_addr = shown_addr(&settings.rpc_addr, listener.local_addr());
    let reached = local_addr(&rpc_addr, listener.local_addr());
    agent.handlers.set_rpc_addr(reached);
    let (request_reload, reloads) = mpsc::channel(1);
    tokio::spawn(rpc_server::serve(
        listener,
        Arc::clone(&agent),
        request_reload,
    ));
    // Only now, as handlers may ask over RPC.
    let handlers = Arc::clone(&agent.handlers);
    let (telemetry, node) = (Arc::clone(&agent.telemetry), agent.handle.clone());
    let handlers = handlers.run(telemetry, node, agent.events.clone());
    tokio::spawn(handlers);
    if let Some(addr) = &settings.http_addr {
        http::start(addr, &agent, discovery, demo).await?;
    }

    if let Some((addr, domain)) = &discovery.dns {
        let (snapshots, node) = (agent.catalogue().snapshots(), agent.handle.clone());
        let counters = agent.telemetry.dns();
        dns::start(&listen_addr(addr), domain, snapshots, node, counters)
            .await
            .map_err(|error| format!("Error starting DNS listener: listen {addr}: {error}"))?;
    }

    console.status("Serf agent running!");
    console.describe(settings, &agent, &rpc_addr);
    Ok(Started {
        agent,
        events,
        reloads,
        console,
        loaded,
        templates,
    })
}

/// Joins what the configuration names: first what must be joined for the agent to run, then the rest,
/// again and again. Ends only if that cannot be.
async fn join_all(
    agent: Arc<Agent>,
    console: Console,
    start_join: Vec<String>,
    retry_join: Join,
    replay: bool,
) -> Result<(), String> {
    let mut start_join = SeedList::new(&start_join)?;
    let retry_seeds = SeedList::new(&retry_join.addrs)?;
    if !start_join.is_empty() {
        console.status(&format!("Joining cluster...(replay: {replay})"));
        start_join.refresh().await;
        let joined = agent.join(&start_join.addresses(), replay).await;
        let joined = joined.map_err(|error| join::describe(&error))?;
        let count = joined.contacted.len();
        console.info(&format!(
            "Join completed. Synced with {count} initial agents"
        ));
    }
    console.line("");
    console.status("Log data will now stream in as it occurs:\n");
    agent.log.release();
    supervisor::ready();
    tokio::spawn(supervisor::watch(agent.handle.clone()));
    let joined = join::follow_seeds(&agent, start_join, retry_seeds, &retry_join, replay).await;
    if joined.is_ok() {
        std::future::pending().await
    }
    Ok(())
}

impl Started {
    async fn serve(mut self, source: &Source, mut signals: Signals) -> Result<ExitCode, String> {
        let agent = Arc::clone(&self.agent);
        let settings = &self.loaded.settings;
        let joins = join_all(
            Arc::clone(&agent),
            self.console,
            settings.start_join.clone(),
            settings.retry_join.clone(),
            settings.replay_on_join,
        );
        tokio::pin!(joins);
        let chosen = network::announces_any(settings);
        let address = network::other_address(chosen, agent.handle.clone());
        tokio::pin!(address);
        loop {
            let caught = tokio::select! {
                caught = signals.next() => caught,
                Some(reply) = self.reloads.recv() => {
                    self.reload(source, Some(reply)).await;
                    continue;
                }
                failed = &mut joins => {
                    failed?;
                    return Ok(self.end(ExitCode::FAILURE).await);
                }
                () = &mut address => {
                    self.console.status("The host's address has changed; restarting");
                    let company = network::company(&agent.handle).await;
                    agent.handle.shutdown().await;
                    printer::finish(OUTPUT_LIMIT);
                    return Err(network::start_again(&company));
                }
                () = agent.dismissal() => return Ok(self.end(ExitCode::SUCCESS).await),
                () = agent.stopped_by_itself() => return Ok(self.give_up().await),
            };
            self.console
                .status(&format!("Caught signal: {}", caught.name()));
            let graceful = match caught {
                Caught::Interrupt => !self.loaded.settings.skip_leave_on_interrupt,
                Caught::Terminate => self.loaded.settings.leave_on_terminate,
                Caught::Hangup => {
                    self.reload(source, None).await;
                    continue;
                }
                Caught::User1 => {
                    if let Ok(readings) = agent.readings().await {
                        STDERR.print(&telemetry::dump(&readings));
                    }
                    continue;
                }
            };
            // It may not have joined yet, and what follows is worth reading.
            agent.log.release();
            if !graceful {
                let code = supervisor::asked(ExitCode::FAILURE);
                return Ok(self.end(code).await);
            }
            supervisor::stopping();
            self.console.status("Gracefully shutting down agent...");
            let code = tokio::select! {
                left = agent.leave() => match left {
                    Ok(_) => ExitCode::SUCCESS,
                    Err(error) => {
                        self.console.status(&format!("Error: {error}"));
                        ExitCode::FAILURE
                    }
                },
                () = signals.next_end() => return Ok(ExitCode::FAILURE),
                () = tokio::time::sleep(LEAVE_LIMIT) => supervisor::asked(ExitCode::FAILURE),
            };
            return Ok(self.end(code).await);
        }
    }

    async fn end(&mut self, code: ExitCode) -> ExitCode {
        supervisor::stopping();
        self.tell_what_waits().await;
        self.agent.handlers.close();
        tracing::info!(target: "agent", "requesting serf shutdown");
        self.agent.handle.shutdown().await;
        // The last events are those of the end itself: they are logged, and handled.
        let _ = (&mut self.events).await;
        self.agent.handlers.finish(HANDLERS_LIMIT).await;
        if let Some(store) = &self.agent.store {
            // The store logs a failure.
            let _ = tokio::time::timeout(STORE_LIMIT, store.flush()).await;
        }
        tracing::info!(target: "agent", "shutdown complete");
        code
    }

    /// Waits until events and queries that were accepted have been sent to others.
    async fn tell_what_waits(&self) {
        let told = async {
            while let Ok(stats) = self.agent.handle.stats().await {
                let queues = stats.queues;
                if stats.alive <= 1 || queues.events.depth + queues.queries.depth == 0 {
                    return;
                }
                tokio::time::sleep(TELLING_STEP).await;
            }
        };
        // Others pass on what they have heard once.
        let limit = LAST_ROUNDS * self.loaded.settings.protocol.gossip_interval;
        let _ = tokio::time::timeout(limit, told).await;
    }

    /// The node has stopped although nobody asked it to.
    async fn give_up(&mut self) -> ExitCode {
        let code = self.end(ExitCode::FAILURE).await;
        let name = self.agent.handle.name();
        match self.agent.rival() {
            Some(rival) => {
                self.console.status(&format!(
                    "The node at {rival} has the name '{name}' and won the conflict vote: rename \
                     this node (-node) or stop the other one"
                ));
                supervisor::not_again()
            }
            None => {
                self.console.status("The node has stopped");
                code
            }
        }
    }
}

/// The first address of `host:port`, which is for that.
async fn resolve(what: &str, addr: &str) -> Result<String, String> {
    let mut found = tokio::net::lookup_host(addr)
        .await
        .map_err(|error| format!("Invalid {what} address: '{addr}': {error}"))?;
    match found.next() {
        Some(found) => Ok(found.to_string()),
        None => Err(format!(
            "Invalid {what} address: '{addr}' resolves to no IP address"
        )),
    }
}
