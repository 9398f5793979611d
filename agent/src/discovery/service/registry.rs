//! All instances of this agent, the tasks that check them, and the services file.

mod proof;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serf_core::Tags;
use serf_tokio::files::{FileError, Store, load_tags, save_tags};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout, timeout_at};

use super::check::{Kind, resolve};
use super::definition::{Origin, Service, parse};
use super::drains::{Drains, WHOLE_HOST};
use super::entry::Entry;
use super::error::ServiceError;
use super::health;
use super::heartbeats::Heartbeats;
use crate::cluster::catalogue::Instance;
use crate::monitoring::telemetry::{self, Reading};
use crate::system::sync::lock;
use crate::system::tasks;
pub(crate) use proof::{Drained, Evidence};

/// How long the agent's start waits for first results. A slower check continues in the background.
const STARTUP_WAIT: Duration = Duration::from_secs(5);

/// Beside the drains, the services file maps this prefix followed by an id to the definition that a
/// client registered.
const DEFINITION_PREFIX: &str = "definition/";

/// The instances of this agent, in the order of their registration.
#[derive(Debug, Default)]
pub(crate) struct Services {
    entries: Mutex<Vec<Entry>>,
    /// Locked after `entries`.
    drains: Mutex<Drains>,
    changes: watch::Sender<()>,
    heartbeats: Heartbeats,
    /// A probe that began before this time is repeated at once.
    recheck: Mutex<Option<Instant>>,
    file: Option<PathBuf>,
    /// The content of the file. Locked while it is written.
    saved: tokio::sync::Mutex<Tags>,
}

impl Services {
    /// Restores the services file and waits for first results, so that the agent joins with the true
    /// state of its services. Without a file, it restores what [`unsaved`](Self::unsaved) returned.
    pub(crate) async fn start(
        configured: Vec<Service>,
        file: Option<PathBuf>,
        unsaved: Tags,
        store: Option<Store>,
    ) -> Result<Arc<Self>, ServiceError> {
        let saved = file.as_deref().map_or(Ok(None), load_tags);
        let saved = saved
            .map_err(|error| ServiceError::Load(named(error)))?
            .unwrap_or(unsaved);
        let services = Arc::new(Self {
            file,
            heartbeats: Heartbeats(store),
            drains: Mutex::new(Drains::load(&saved)),
            ..Self::default()
        });
        services.configure(configured);
        for (key, text) in saved
            .iter()
            .filter(|(key, _)| key.starts_with(DEFINITION_PREFIX))
        {
            if let Err(error) = parse(text.as_bytes()).and_then(|(it, _)| services.register(it)) {
                tracing::warn!(target: "agent", "Ignoring '{key}' in the services file: {error}");
            }
        }
        services.heartbeats.restore(&mut lock(&services.entries));
        *services.saved.lock().await = saved;
        let mut changes = services.changes();
        let checked = async {
            while lock(&services.entries).iter().any(Entry::is_pending) {
                let _ = changes.changed().await;
            }
        };
        let _ = timeout(STARTUP_WAIT, checked).await;
        Ok(services)
    }

    /// Returns a receiver that is notified when a check or a client changes an instance.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns the instances in their current states.
    pub(crate) fn instances(&self) -> Vec<Instance> {
        let entries = lock(&self.entries);
        let drains = lock(&self.drains);
        entries
            .iter()
            .map(|it| drains.apply(it.instance()))
            .collect()
    }

    /// Returns the metrics of the instances that have been probed.
    pub(crate) fn probe_metrics(&self) -> Vec<Reading> {
        let entries = lock(&self.entries);
        let read = |it: &Entry| telemetry::of_probes(it.id(), it.probes);
        entries.iter().flat_map(read).collect()
    }

    /// Returns the operator's tags as they are announced: a drain of the host covers `svc:` tags too.
    pub(crate) fn own_tags(&self, tags: &Tags) -> Tags {
        lock(&self.drains).apply_to_tags(tags)
    }

    /// Replaces the configured instances. Those of clients stay, unless their id is now configured.
    pub(crate) fn configure(self: &Arc<Self>, services: Vec<Service>) {
        let mut entries = lock(&self.entries);
        let configured = |id: &str| services.iter().any(|it| it.instance.id == id);
        let is_gone = |it: &mut Entry| it.service.origin == Origin::Config && !configured(it.id());
        for entry in entries.extract_if(.., is_gone) {
            self.heartbeats.remove(entry.id());
        }
        for service in services {
            self.insert(&mut entries, service);
        }
    }

    /// Adds or replaces a client's instances: all of them, or none.
    pub(crate) fn register(self: &Arc<Self>, services: Vec<Service>) -> Result<(), ServiceError> {
        let mut entries = lock(&self.entries);
        for service in &services {
            refuse_configured(&entries, &service.instance.id)?;
        }
        for service in services {
            self.insert(&mut entries, service);
        }
        self.changes.send_replace(());
        Ok(())
    }

    fn insert(self: &Arc<Self>, entries: &mut Vec<Entry>, service: Service) {
        let old = entries.iter_mut().find(|it| it.id() == service.instance.id);
        if old.as_ref().is_some_and(|old| *old.service == service) {
            return;
        }
        let entry = Entry::new(service, old.as_deref());
        for index in 0..entry.health.len() {
            let service = Arc::clone(&entry.service);
            let heartbeats = entry.heartbeats.subscribe();
            tasks::spawn(Arc::clone(self).run_check(service, index, heartbeats));
        }
        match old {
            Some(old) => *old = entry,
            None => entries.push(entry),
        }
    }

    /// Removes an instance that a client registered.
    pub(crate) fn deregister(&self, id: &str) -> Result<(), ServiceError> {
        let mut entries = lock(&self.entries);
        refuse_configured(&entries, id)?;
        let position = position(&entries, id)?;
        entries.remove(position);
        self.heartbeats.remove(id);
        self.changes.send_replace(());
        Ok(())
    }

    /// Drains with a reason, or else restores, the instance with the id `name`; if there is none, all of
    /// that service; or the [`WHOLE_HOST`].
    pub(crate) fn set_drain(&self, name: &str, reason: Option<&str>) -> Result<(), ServiceError> {
        let mut entries = lock(&self.entries);
        let mut drains = lock(&self.drains);
        let by_id = position(&entries, name);
        let host = name == WHOLE_HOST;
        let by_service = by_id.is_err();
        let is_chosen =
            |it: &Entry| it.id() == name || (by_service && it.service.instance.service == name);
        let chosen = entries.iter().filter(|it| is_chosen(it));
        let chosen = chosen.map(|it| (it.id(), &*it.service.instance.service));
        let chosen: Vec<_> = chosen.chain(host.then_some((name, name))).collect();
        if reason.is_none() && !host && drains.covers_host() {
            return Err(ServiceError::HostDrained);
        }
        if reason.is_none() && host {
            drains.remove_those_of_rollouts();
        }
        let lifted = reason.is_none() && drains.remove(name, by_service);
        if chosen.is_empty() && !lifted {
            by_id?;
        }
        let registered = |id: &str| entries.iter().any(|it| it.id() == id);
        for (id, service) in chosen {
            match reason {
                Some(text) => drains.insert(id, service, &health::reason("", text), registered),
                None => drop(drains.remove(id, false)),
            }
        }
        for entry in entries.iter_mut().filter(|it| host || is_chosen(it)) {
            entry.health.iter_mut().for_each(|it| it.reset_damping());
        }
        self.changes.send_replace(());
        Ok(())
    }

    /// Reports to the TTL checks of an instance. Returns whether that changed it.
    pub(crate) fn heartbeat(&self, id: &str, failure: Option<&str>) -> Result<bool, ServiceError> {
        let mut entries = lock(&self.entries);
        let position = position(&entries, id)?;
        let entry = &mut entries[position];
        let service = Arc::clone(&entry.service);
        let checks = service.checks.iter().enumerate();
        let changed = checks
            .filter(|(_, check)| matches!(check.kind, Kind::Ttl(_)))
            .map(|(index, _)| entry.record(index, failure))
            .max()
            .ok_or_else(|| ServiceError::NoTtl(id.to_owned()))?;
        self.heartbeats.save(entry);
        entry.heartbeats.send_replace(());
        self.changes.send_if_modified(|()| changed);
        Ok(changed)
    }

    /// Runs one check until its entry is dropped. It is never aborted: a command must be reaped.
    async fn run_check(
        self: Arc<Self>,
        service: Arc<Service>,
        index: usize,
        mut heartbeats: watch::Receiver<()>,
    ) -> Option<()> {
        let check = &service.checks[index];
        loop {
            let began = Instant::now();
            let due = match &check.kind {
                Kind::Probe(probe) => {
                    let failure = probe.run(check.timeout).await.err();
                    self.update(&service, index, |it| {
                        it.probes.record(began.elapsed(), failure.is_some());
                        let is_changed = it.record(index, failure.as_deref());
                        it.health[index].passed = failure.is_none().then_some(began);
                        is_changed
                    })?
                }
                Kind::Resolve(hostname) => {
                    let found = resolve(hostname, check.timeout).await;
                    self.update(&service, index, |it| it.record_lookup(index, found))?
                }
                Kind::Ttl(ttl) => self.update(&service, index, |it| {
                    it.update(index, |health, check| {
                        health.advance(check, *ttl, Instant::now())
                    })
                })?,
            };
            while let Ok(heartbeat) = timeout_at(due, heartbeats.changed()).await {
                heartbeat.ok()?;
                if matches!(check.kind, Kind::Ttl(_)) || *lock(&self.recheck) >= Some(began) {
                    break;
                }
            }
        }
    }

    /// Applies `change`, which returns whether it had an effect. Returns when the check at `index` is due
    /// again, or `None` if the entry is gone.
    fn update(
        &self,
        service: &Arc<Service>,
        index: usize,
        change: impl FnOnce(&mut Entry) -> bool,
    ) -> Option<Instant> {
        let mut entries = lock(&self.entries);
        let position = entries
            .iter()
            .position(|it| Arc::ptr_eq(&it.service, service))?;
        let entry = &mut entries[position];
        let changed = change(entry);
        let abandoned = entry.is_abandoned(index);
        let due = entry.health[index].due(&service.checks[index]);
        if abandoned {
            let id = entry.id();
            tracing::warn!(target: "agent", "Service '{id}' is deregistered: it was down too long");
            self.heartbeats.remove(id);
            entries.remove(position);
        }
        if changed || abandoned {
            self.changes.send_replace(());
        }
        (!abandoned).then_some(due)
    }

    fn file_content(&self) -> serde_json::Result<Tags> {
        let entries = lock(&self.entries);
        let mut content = lock(&self.drains).save(entries.iter().map(Entry::id));
        for entry in entries
            .iter()
            .filter(|it| it.service.origin == Origin::Client)
        {
            let definition = serde_json::to_string(&entry.service.definition)?;
            content.insert(format!("{DEFINITION_PREFIX}{}", entry.id()), definition);
        }
        Ok(content)
    }

    /// Returns the drains and registrations of an agent that has no services file.
    pub(crate) fn unsaved(&self) -> Tags {
        let content = self.file_content().ok().filter(|_| self.file.is_none());
        content.unwrap_or_default()
    }

    /// Writes drains and registrations to the services file, if there is one and they have changed.
    pub(crate) async fn save(&self) -> Result<(), ServiceError> {
        let Some(path) = self.file.clone() else {
            return Ok(());
        };
        let mut saved = self.saved.lock().await;
        let content = self.file_content()?;
        if content != *saved
            && let Ok(written) =
                spawn_blocking(move || save_tags(&path, &content).map(|()| content)).await
        {
            *saved = written.map_err(|error| ServiceError::Save(named(error)))?;
        }
        Ok(())
    }
}

fn named(error: FileError) -> FileError {
    FileError {
        what: "services file",
        ..error
    }
}

fn position(entries: &[Entry], id: &str) -> Result<usize, ServiceError> {
    entries.iter().position(|it| it.id() == id).ok_or_else(|| {
        let known = match entries.len() {
            0 => "none".to_owned(),
            1..=10 => entries.iter().map(Entry::id).collect::<Vec<_>>().join(", "),
            count => format!("{count} others"),
        };
        ServiceError::Unknown {
            name: id.to_owned(),
            known,
        }
    })
}

fn refuse_configured(entries: &[Entry], id: &str) -> Result<(), ServiceError> {
    if entries
        .iter()
        .any(|it| it.id() == id && it.service.origin == Origin::Config)
    {
        return Err(ServiceError::Configured(id.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
