//! Builds an agent around a new node, from its configuration and its files.

use std::collections::BTreeMap;

use serf_tokio::files::Store;
use serf_tokio::{Events, Options, Tags};

use super::handover::Handover;
use super::source::{Loaded, read_keyring};
use super::{addresses, catalogue, node, owner};
use crate::agent::publish::announcer::Announcer;
use crate::agent::publish::state::configure_state;
use crate::agent::{Agent, NODE_EVENTS_KEPT};
use crate::config::Settings;
use crate::discovery::service::{Announcement, Services};
use crate::handler::Handlers;
use crate::monitoring::log::Log;

/// Opens the store, if there is one, and claims it for this node.
pub(super) async fn open_store(loaded: &mut Loaded) -> Result<Option<Store>, String> {
    let store = crate::system::store::open(
        loaded.settings.snapshot.as_deref(),
        loaded.discovery.services_file.as_deref(),
    );
    let store = store.map_err(|error| error.to_string())?;
    if let Some(store) = &store
        && owner::claim(store, loaded)?
    {
        // The snapshot has been emptied, so commit the claim now. Otherwise, if this start failed, the next would
        // judge the old store without its snapshot. The store logs a failure.
        let _ = crate::system::store::flush(store).await;
    }
    Ok(store)
}

/// Starts the node and restores the agent's state. Returns the node's events, which nothing reads yet.
pub(super) async fn assemble(
    loaded: &Loaded,
    bind: &str,
    log: Log,
    store: Option<Store>,
    mut handover: Handover,
) -> Result<(Agent, Events), String> {
    let settings = &loaded.settings;
    let discovery = &loaded.discovery;
    let offered = discovery.services.clone();
    let file = discovery.services_file.clone();
    let unsaved = std::mem::take(&mut handover.services);
    let services = Services::start(offered, file, unsaved, store.clone()).await;
    let services = services.map_err(|error| error.to_string())?;
    let tags = Announcement::new(&services.instances(), &services.own_tags(&settings.tags)).tags;
    let options = node_options(settings, bind, tags).await?;
    log_restored(loaded, &options);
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
    let mut agent = Agent::new(handle, log, handlers, settings, announcer, catalogue, store);
    agent.set_aside = agent.store.iter().flat_map(owner::set_aside).collect();
    agent.set_secrets(&loaded.secrets);
    configure_state(&agent.handle, &BTreeMap::new(), &loaded.state)
        .await
        .map_err(|error| format!("Failed to start the Serf agent: state: {error}"))?;
    agent.bans.start().await;
    agent.verifier.set_policy(loaded.signing.clone()).await;
    handover.restore(&agent).await;
    Ok((agent, node_events))
}

async fn node_options(settings: &Settings, bind: &str, tags: Tags) -> Result<Options, String> {
    let mut options = Options::new(&settings.node_name)
        .bind(bind)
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
    Ok(options)
}

/// Logs what the keyring file and the tags file have supplied.
fn log_restored(loaded: &Loaded, options: &Options) {
    let settings = &loaded.settings;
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
}
