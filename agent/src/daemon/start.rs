//! Starts the node and the other parts of an agent.

use std::sync::Arc;

use serf_tokio::files::Store;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::assemble::{assemble, open_store};
use super::console::{Console, local_addr, shown_addr};
use super::handover::Handover;
use super::source::{Loaded, Source, host_name, read_keyring};
use super::{addresses, http, network, owner, reaper};
use crate::agent::health::{address, conditions, key_age, symptoms};
use crate::agent::join::mdns;
use crate::agent::operations::requests;
use crate::agent::reports::{audit, deletions, dissemination, pings, returned_keys, storage};
use crate::agent::{Agent, events};
use crate::config::Settings;
use crate::diagnostics::demo::Demo;
use crate::diagnostics::scenario::Setup;
use crate::discovery::dns;
use crate::discovery::template::Templates;
use crate::handler::Gate;
use crate::monitoring::log::{Format, Log};
use crate::monitoring::printer::{STDERR, STDOUT};
use crate::monitoring::syslog::Syslog;
use crate::monitoring::telemetry::{self, Sinks, StateUsage};
use crate::rpc::stream::socket_path;
use crate::server::rpc::{self, Listener};
use crate::system::{process, secrets, tasks};

/// An agent whose parts all run.
pub(super) struct Started {
    pub(super) agent: Arc<Agent>,
    /// Ends when all events of the node have been dispatched.
    pub(super) events: JoinHandle<()>,
    pub(super) reloads: mpsc::Receiver<rpc::ReloadReply>,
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
    let bind = bind_address(settings, console).await?;
    let log = Log::new(settings.log_level, settings.log_format, syslog);
    loaded.hide_secrets();
    if let Ok(Some(keyring)) = read_keyring(settings) {
        // The first checks run before the node does.
        secrets::hide_keyring(&keyring);
    }
    log.install();

    console.status("Starting Serf agent...");
    let store = open_store(&mut loaded)
        .await
        .map_err(|error| format!("Failed to start the Serf agent: {error}"))?;
    process::take_over(&loaded.settings.node_name).await;
    let checkpoints = store.as_ref().map(Store::checkpoints);
    let stored_keys = returned_keys::Known::load(store.as_ref());
    let (agent, node_events) = assemble(&loaded, &bind, log, store, handover).await?;
    let settings = &loaded.settings;
    let discovery = &loaded.discovery;
    let agent = Arc::new(agent);
    let events = tasks::spawn(events::follow(Arc::clone(&agent), node_events, checkpoints));
    agent.recover_rollout().await;
    Arc::clone(&agent.announcer).start().await;
    let mut templates = Templates::new(Arc::clone(&agent.telemetry));
    templates.follow(agent.catalogue(), discovery.templates.clone());
    spawn_watchers(&agent, settings);
    tasks::spawn(returned_keys::watch(Arc::clone(&agent), stored_keys));
    start_telemetry(&agent, settings).await;
    if let Some(discover) = settings.discover.clone() {
        mdns::start(Arc::clone(&agent), discover, settings.replay_on_join)
            .map_err(|error| format!("Error starting mDNS listener: {error}"))?;
    }

    console.status("Starting Serf agent RPC...");
    let (request_reload, reloads) = mpsc::channel(1);
    let setup = watch::Sender::new(loaded.setup());
    let rpc_addr = start_rpc(settings, &agent, request_reload, setup.subscribe()).await?;
    // Handlers start last, because they may use RPC.
    spawn_handlers(&agent);
    tasks::spawn(requests::serve(Arc::clone(&agent)));
    if let Some(addr) = &settings.http_addr {
        http::start(addr, &agent, discovery, demo).await?;
    }

    if let Some(settings) = &discovery.dns {
        start_dns(settings, &agent).await?;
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

/// Waits for the network, and returns the address for the node's sockets.
async fn bind_address(settings: &Settings, console: Console) -> Result<String, String> {
    network::address(settings, console).await;
    let bind = addresses::bind(settings).await?.to_string();
    if let Some(name) = &settings.interface {
        let ip = bind.rsplit_once(':').map_or(bind.as_str(), |(ip, _)| ip);
        console.status(&format!("Using interface '{name}' address '{ip}'"));
    }
    Ok(bind)
}

/// Spawns the tasks that watch the node and its host.
fn spawn_watchers(agent: &Arc<Agent>, settings: &Settings) {
    tasks::spawn(address::watch(Arc::clone(agent)));
    tasks::spawn(audit::watch(Arc::clone(agent)));
    tasks::spawn(conditions::watch(Arc::clone(agent)));
    tasks::spawn(deletions::watch(Arc::clone(agent)));
    tasks::spawn(dissemination::watch(Arc::clone(agent)));
    tasks::spawn(Arc::clone(&agent.reporter).watch());
    tasks::spawn(pings::watch(Arc::clone(agent)));
    tasks::spawn(symptoms::watch(Arc::clone(agent), &settings.protocol));
    if settings.snapshot.is_some() {
        tasks::spawn(storage::watch(Arc::clone(agent)));
    }
    if settings.keyring.is_some() || settings.keyring_file.is_some() {
        tasks::spawn(key_age::follow_primary(Arc::clone(agent)));
        tasks::spawn(key_age::watch(Arc::clone(agent)));
        tasks::spawn(owner::follow_keys(Arc::clone(agent)));
    }
    tasks::spawn(reaper::run());
}

async fn start_telemetry(agent: &Arc<Agent>, settings: &Settings) {
    let pushes_metrics = settings.statsd_addr.is_some() || settings.statsite_addr.is_some();
    if (pushes_metrics || settings.http_addr.is_some())
        && let Ok(states) = agent.handle.states().await
    {
        agent.measure_rollouts(states.clone());
        let usage = StateUsage::new(states, agent.handle.name().clone(), &settings.protocol);
        agent.telemetry.watch_state(usage);
    }
    if pushes_metrics {
        let sinks = Sinks {
            statsd: settings.statsd_addr.clone(),
            statsite: settings.statsite_addr.clone(),
            host: host_name(),
        };
        let agent = Arc::clone(agent);
        tasks::spawn(telemetry::push(
            agent.handle.clone(),
            move |node| agent.read(node),
            sinks,
        ));
    }
}

fn spawn_handlers(agent: &Agent) {
    let handlers = Arc::clone(&agent.handlers);
    let telemetry = Arc::clone(&agent.telemetry);
    let node = agent.handle.clone();
    let gate = Gate {
        bans: Arc::clone(&agent.bans),
        verifier: Arc::clone(&agent.verifier),
        catch_up: agent.catch_up().clone(),
    };
    let handlers = handlers.run(gate, telemetry, node, Arc::clone(&agent.responders));
    tasks::spawn(handlers);
}

async fn start_dns(settings: &dns::Settings, agent: &Agent) -> Result<(), String> {
    let addr = &settings.addr;
    let node = agent.handle.clone();
    let failed = |error| format!("Error starting DNS listener: listen {addr}: {error}");
    let resolved = addresses::listener(addr).await.map_err(failed)?;
    let counters = agent.telemetry.dns();
    agent.dns_ttl.get_or_init(|| settings.ttl);
    dns::start(resolved, settings, agent.catalogue(), node, counters)
        .await
        .map_err(failed)?;
    Ok(())
}

/// Starts the RPC server, and returns its address as the console shows it.
async fn start_rpc(
    settings: &Settings,
    agent: &Arc<Agent>,
    request_reload: mpsc::Sender<rpc::ReloadReply>,
    setup: watch::Receiver<Setup>,
) -> Result<String, String> {
    let listener = rpc_listener(&settings.rpc_addr).await;
    let listener = listener.map_err(|error| format!("Error starting RPC listener: {error}"))?;
    let rpc_addr = shown_addr(&settings.rpc_addr, listener.local_addr());
    let reached = local_addr(&rpc_addr, listener.local_addr());
    agent.handlers.set_rpc_addr(reached);
    tasks::spawn(rpc::serve(
        listener,
        Arc::clone(agent),
        request_reload,
        setup,
    ));
    Ok(rpc_addr)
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
