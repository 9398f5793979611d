//! Starts the node and the other parts of an agent.

use std::collections::BTreeMap;
use std::sync::Arc;

use serf_tokio::Options;
use serf_tokio::files::Store;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::console::{Console, local_addr, shown_addr};
use super::handover::Handover;
use super::source::{Loaded, Source, host_name, read_keyring};
use super::{addresses, catalogue, http, network, node, owner, reaper};
use crate::agent::announcer::Announcer;
use crate::agent::state::configure_state;
use crate::agent::{
    Agent, NODE_EVENTS_KEPT, address, dissemination, events, key_age, pings, storage,
};
use crate::demo::Demo;
use crate::handler::{Gate, Handlers};
use crate::log::{Format, Log};
use crate::printer::{STDERR, STDOUT};
use crate::rpc::stream::socket_path;
use crate::rpc_server::{self, Listener};
use crate::scenario::Setup;
use crate::service::{Announcement, Services};
use crate::syslog::Syslog;
use crate::telemetry::{self, Sinks, StateUsage};
use crate::template::Templates;
use crate::{dns, mdns};

/// An agent whose parts all run.
pub(super) struct Started {
    pub(super) agent: Arc<Agent>,
    /// Ends when all events of the node have been dispatched.
    pub(super) events: JoinHandle<()>,
    pub(super) reloads: mpsc::Receiver<rpc_server::ReloadReply>,
    pub(super) console: Console,
    pub(super) loaded: Loaded,
    pub(super) setup: watch::Sender<Setup>,
    pub(super) templates: Templates,
}

pub(super) async fn start(source: &Source, demo: Option<Arc<Demo>>) -> Result<Started, String> {
    let mut handover = Handover::receive()?;
    let mut loaded = source.read()?;
    handover.adjust(&mut loaded.settings);
    let settings = &loaded.settings;
    let discovery = &loaded.discovery;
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
    let bind = addresses::bind(settings).await?.to_string();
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
    if let Some(store) = &store {
        owner::claim(store, &mut loaded.settings)
            .map_err(|error| format!("Failed to start the Serf agent: {error}"))?;
    }
    let settings = &loaded.settings;
    let checkpoints = store.as_ref().map(Store::checkpoints);
    let offered = discovery.services.clone();
    let file = discovery.services_file.clone();
    let unsaved = std::mem::take(&mut handover.services);
    let services = Services::start(offered, file, unsaved, store.clone()).await;
    let services = services.map_err(|error| error.to_string())?;
    let tags = Announcement::new(&services.instances(), &services.own_tags(&settings.tags)).tags;
    let mut options = Options::new(&settings.node_name)
        .bind(&bind)
        .config(settings.protocol.clone())
        .protocol(settings.protocol_version)
        .tags(tags)
        .event_capacity(NODE_EVENTS_KEPT);
    if let Some(advertise) = addresses::advertise(settings).await? {
        options = options.advertise(advertise.to_string());
    }
    options.keyring = read_keyring(settings)?;
    options.keyring_file = settings.keyring_file.clone();
    options.snapshot = settings.snapshot.clone();
    options.rejoin_after_leave = settings.rejoin_after_leave;
    options.label = settings.label.clone();
    options.record = settings.record.clone();
    if let (Some(path), Some(keys)) = (&settings.keyring_file, &options.keyring) {
        let count = keys.keys().len();
        let path = path.display();
        tracing::info!(target: "agent", "Restored keyring with {count} keys from {path}");
    }
    if let Some(path) = &settings.tags_file {
        let configured = &loaded.configured_tags;
        let of_file = settings
            .tags
            .iter()
            .filter(|(key, value)| configured.get(*key) != Some(value));
        let count = of_file.count();
        let path = path.display();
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
    let handlers = Handlers::new(scripts, loaded.timeouts, name, announced.tags());
    let announcer = Announcer::new(handle.clone(), services, loaded.own_tags(), settings);
    let catalogue = catalogue::start(handle.clone(), settings, discovery, store.clone());
    let agent = Agent::new(handle, log, handlers, settings, announcer, catalogue, store);
    configure_state(&agent.handle, &BTreeMap::new(), &loaded.state)
        .await
        .map_err(|error| format!("Failed to start the Serf agent: state: {error}"))?;
    agent.bans.start().await;
    agent.verifier.set_policy(loaded.signing.clone()).await;
    handover.restore(&agent).await;
    let agent = Arc::new(agent);
    let events = tokio::spawn(events::follow(Arc::clone(&agent), node_events, checkpoints));
    Arc::clone(&agent.announcer).start().await;
    let mut templates = Templates::new(Arc::clone(&agent.telemetry));
    templates.follow(agent.catalogue(), discovery.templates.clone());
    tokio::spawn(address::watch(Arc::clone(&agent)));
    tokio::spawn(dissemination::watch(Arc::clone(&agent)));
    tokio::spawn(pings::watch(Arc::clone(&agent)));
    if settings.snapshot.is_some() {
        tokio::spawn(storage::watch(Arc::clone(&agent)));
    }
    if settings.keyring.is_some() || settings.keyring_file.is_some() {
        tokio::spawn(key_age::follow_primary(Arc::clone(&agent)));
        tokio::spawn(key_age::watch(Arc::clone(&agent)));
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
    let listener = rpc_listener(&settings.rpc_addr).await;
    let listener = listener.map_err(|error| format!("Error starting RPC listener: {error}"))?;
    let rpc_addr = shown_addr(&settings.rpc_addr, listener.local_addr());
    let reached = local_addr(&rpc_addr, listener.local_addr());
    agent.handlers.set_rpc_addr(reached);
    let (request_reload, reloads) = mpsc::channel(1);
    let setup = watch::Sender::new(loaded.setup());
    tokio::spawn(rpc_server::serve(
        listener,
        Arc::clone(&agent),
        request_reload,
        setup.subscribe(),
    ));
    // Handlers start last, because they may use RPC.
    let handlers = Arc::clone(&agent.handlers);
    let telemetry = Arc::clone(&agent.telemetry);
    let node = agent.handle.clone();
    let gate = Gate {
        bans: Arc::clone(&agent.bans),
        verifier: Arc::clone(&agent.verifier),
        catch_up: agent.catch_up().clone(),
    };
    let handlers = handlers.run(gate, telemetry, node, agent.events.clone());
    tokio::spawn(handlers);
    if let Some(addr) = &settings.http_addr {
        http::start(addr, &agent, discovery, demo).await?;
    }

    if let Some((addr, domain)) = &discovery.dns {
        let snapshots = agent.catalogue().snapshots();
        let node = agent.handle.clone();
        let failed = |error| format!("Error starting DNS listener: listen {addr}: {error}");
        let resolved = addresses::listener(addr).await.map_err(failed)?;
        let counters = agent.telemetry.dns();
        dns::start(&resolved.to_string(), domain, snapshots, node, counters)
            .await
            .map_err(failed)?;
    }

    console.status("Serf agent running!");
    console.describe(settings, &agent, &rpc_addr);
    Ok(Started {
        agent,
        events,
        reloads,
        console,
        loaded,
        setup,
        templates,
    })
}

/// Listens for RPC clients. A port alone includes IPv6 if the host has it, as with HashiCorp's agent.
async fn rpc_listener(addr: &str) -> Result<Listener, String> {
    if socket_path(addr).is_some() {
        return Listener::bind(addr).await;
    }
    if addr.starts_with(':')
        && let Ok(listener) = Listener::bind(&format!("[::]{addr}")).await
    {
        return Ok(listener);
    }
    let resolved = addresses::listener(addr).await;
    let resolved = resolved.map_err(|error| format!("listen tcp {addr}: {error}"))?;
    Listener::bind(&resolved.to_string()).await
}
