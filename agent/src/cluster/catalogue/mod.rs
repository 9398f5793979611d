//! The catalogue: members, services, key-value state and last events, as a series of [`Snapshot`]s.
//!
//! - `instance`, `snapshot`, `events`: the data
//! - `doubt`, `verification`, `damping`: pure rules that decide what is listed
//! - `usage`: the services that `verification` applies to
//! - `update`: the task that applies them; `inbox`: its input; `saved`, `failures`: what outlasts a restart

mod damping;
mod doubt;
mod events;
mod failures;
mod inbox;
mod instance;
mod saved;
mod snapshot;
#[cfg(test)]
mod tests;
mod update;
mod usage;
mod verification;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use serf_core::{Event, Name};
use serf_tokio::files::Store;
use serf_tokio::{Handle, Stopped};
use tokio::sync::{oneshot, watch};

use crate::cluster::catch_up::CatchUp;
use crate::system::tasks;
pub(crate) use damping::STABLE_AFTER;
pub(crate) use doubt::Policy;
pub(crate) use events::LastEvent;
use inbox::Inbox;
pub(crate) use instance::{
    Instance, RECORD_PREFIX, State, is_hostname, is_id, is_name, take_instances,
};
pub(crate) use snapshot::{AllStates, Directory, Endpoint, Host, Snapshot, Trust};
pub(crate) use usage::{Held, Usage, verified};

/// Starts the cluster keys that describe roll-outs.
pub(crate) const ROLLOUT_PREFIX: &str = "serf/rollout/";

/// The local key in which an agent says that it is lossy, slow or stalling.
pub(crate) const SYMPTOMS_KEY: &str = "serf/symptoms";

/// Returns true for the keys in which agents publish their own records.
pub(crate) fn is_internal(key: &str) -> bool {
    key.starts_with(RECORD_PREFIX)
        || key.starts_with(ROLLOUT_PREFIX)
        || key == SYMPTOMS_KEY
        || key == crate::security::bans::STATE_KEY
}

/// Receives snapshots. The initial one has no hosts and is [`Trust::Alone`].
pub(crate) type Snapshots = watch::Receiver<Arc<Snapshot>>;

/// Publishes snapshots from the first subscription on. Until then it only tracks flapping members.
#[derive(Debug)]
pub(crate) struct Catalogue {
    handle: Handle,
    policy: Policy,
    catch_up: CatchUp,
    store: Option<Store>,
    inbox: Arc<Inbox>,
    snapshots: OnceLock<Snapshots>,
}

impl Catalogue {
    /// Creates a catalogue. `store` carries self-preservation across restarts.
    pub(crate) fn new(
        handle: Handle,
        policy: Policy,
        catch_up: CatchUp,
        store: Option<Store>,
    ) -> Self {
        store.iter().for_each(saved::import);
        Self {
            handle,
            policy,
            catch_up,
            store,
            inbox: Arc::new(Inbox::new()),
            snapshots: OnceLock::new(),
        }
    }

    /// Returns how far the agent has caught up. Until it has, snapshots are [`Trust::Alone`].
    pub(crate) fn catch_up(&self) -> &CatchUp {
        &self.catch_up
    }

    /// Returns a receiver of the current snapshot and all later ones.
    pub(crate) fn snapshots(&self) -> Snapshots {
        let start = || {
            let (sender, snapshots) = watch::channel(Arc::default());
            let handle = self.handle.clone();
            let inbox = Arc::clone(&self.inbox);
            tasks::spawn(update::run(
                handle,
                inbox,
                self.policy,
                self.catch_up.clone(),
                self.store.clone(),
                sender,
            ));
            snapshots
        };
        self.snapshots.get_or_init(start).clone()
    }

    /// Returns where templates and servers record the services that they use.
    pub(crate) fn usage(&self) -> Usage {
        Usage(
            self.policy
                .verifies_backends
                .then(|| Arc::clone(&self.inbox)),
        )
    }

    /// Returns the current snapshot, if the catalogue has a subscriber.
    pub(crate) fn current(&self) -> Option<Arc<Snapshot>> {
        Some(Arc::clone(&self.snapshots.get()?.borrow()))
    }

    /// Returns a snapshot that reflects everything the node did before this call.
    pub(crate) async fn fresh(&self) -> Result<Arc<Snapshot>, Stopped> {
        let snapshots = self.snapshots();
        let (waiter, published) = oneshot::channel();
        self.inbox.lock().waiters.push(waiter);
        self.refresh();
        tokio::select! {
            _ = published => Ok(Arc::clone(&snapshots.borrow())),
            () = self.handle.stopped() => Err(Stopped),
        }
    }

    /// Registers a reader for [`applied`](Self::applied). It reports the version of each snapshot that
    /// it has acted on.
    pub(crate) fn track_reader(&self) -> watch::Sender<u64> {
        let (progress, reader) = watch::channel(0);
        let readers = &mut self.inbox.lock().readers;
        readers.retain(|it| it.has_changed().is_ok());
        readers.push(reader);
        progress
    }

    /// Waits until snapshots and tracked readers reflect everything the node did before this call.
    pub(crate) async fn applied(&self) -> Result<(), Stopped> {
        if self.snapshots.get().is_none() {
            return Ok(());
        }
        self.fresh().await?;
        // An instance that has just become healthy is listed only after its first connection.
        let mut snapshots = self.snapshots();
        let verified = snapshots.wait_for(|it| !it.verdicts.is_pending).await;
        let version = verified.map_err(|_| Stopped)?.version;
        // A reload replaces readers, so look again after each wait.
        loop {
            let is_behind =
                |it: &&watch::Receiver<u64>| it.has_changed().is_ok() && *it.borrow() < version;
            let Some(mut reader) = self.inbox.lock().readers.iter().find(is_behind).cloned() else {
                return Ok(());
            };
            let _ = reader.wait_for(|it| *it >= version).await;
        }
    }

    /// Takes an event of the node. Returns the member, if it is the failure of a flapping one.
    pub(crate) fn record<'e>(&self, event: &'e Event) -> Option<&'e Name> {
        match event {
            Event::User(event) if self.snapshots.get().is_some() => {
                let time = event.ltime.get();
                let payload = Arc::clone(&event.payload);
                self.inbox
                    .lock()
                    .events
                    .record(&event.name, LastEvent { time, payload });
                self.inbox.wake.notify_one();
            }
            Event::HealthChanged { score } => self.inbox.lock().health_score = *score,
            Event::StateChanged { .. } | Event::ClusterStateChanged => self.refresh(),
            Event::Member(_) | Event::Suspected { .. } => {
                let flapping = self.inbox.lock().flaps.record(event, self.inbox.now());
                self.refresh();
                return flapping;
            }
            _ => {}
        }
        None
    }

    /// Schedules a new reading of the member list, as is needed after lost events.
    pub(crate) fn refresh(&self) {
        self.inbox.refresh();
    }

    /// Returns the members that are flapping.
    pub(crate) fn flapping(&self) -> BTreeSet<Name> {
        self.inbox.lock().flaps.flapping(self.inbox.now())
    }

    /// Protects the events whose names occur in these template texts from eviction.
    pub(crate) fn pin_events(&self, texts: Vec<String>) {
        self.inbox.lock().events.pin(texts);
    }
}

#[cfg(test)]
pub(crate) mod fixture {
    use std::net::SocketAddr;

    use serf_core::{Status, tags};

    use super::*;

    /// Returns a member with these tags.
    pub(crate) fn host(name: &str, ip: &str, status: Status, tags: &[(&str, &str)]) -> Host {
        let mut tags = tags::of(tags.iter().copied());
        let instances = take_instances(&mut tags, []);
        let host = Host {
            name: name.to_owned(),
            addr: SocketAddr::new(ip.parse().unwrap(), 7946),
            status,
            version: String::new(),
            present: true,
            suspected: false,
            flapping: false,
            last_announced: Vec::new(),
            tags,
            instances: instances.into_iter().map(Arc::new).collect(),
        };
        match status {
            Status::Alive => host,
            _ => host.absent(),
        }
    }

    /// Returns a trusted snapshot of these members, as seen by `local`.
    pub(crate) fn snapshot(local: &str, hosts: Vec<Host>) -> Snapshot {
        Snapshot {
            local: local.to_owned(),
            directory: Arc::new(Directory::new(hosts.into_iter().map(Arc::new).collect())),
            trust: Trust::Sure,
            ..Snapshot::default()
        }
    }
}
