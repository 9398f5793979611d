//! Cluster-wide bans. The node enforces them; this module shares and stores the list.
//!
//! The list travels as a key in per-node state. Every agent merges all published copies into its own.
//! Only a few agents publish theirs, and others step in when those are gone.

mod list;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serf_core::{Name, Status, UserEvent};
use serf_tokio::files::{Entries, Store, Transaction};
use serf_tokio::{CallError, Handle, States, Stopped};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::system::{store, tasks};
use list::BanList;

pub(crate) const STATE_KEY: &str = "_serf/bans";

const TABLE: &str = "bans";

/// Live agents that should publish the list.
const PUBLISHERS: usize = 2;

/// The shortest time between two scans of the members' state.
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// The longest time between two checks, by one agent, of the number of publishers.
const MAX_CHECK_SECONDS: usize = 60;

/// The time that a restarted agent has to learn of new bans. Its snapshot may list a banned member,
/// whose events can arrive first.
const CATCH_UP: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Bans {
    node: Handle,
    store: Option<Store>,
    list: Mutex<BanList>,
    started: Instant,
}

impl Bans {
    pub(crate) fn new(node: Handle, store: Option<Store>) -> Arc<Self> {
        Arc::new(Self {
            node,
            store,
            list: Mutex::default(),
            started: Instant::now(),
        })
    }

    /// Enforces the stored bans, then follows the cluster in the background.
    pub(crate) async fn start(self: &Arc<Self>) {
        if let Some(store) = &self.store {
            store.import(".bans", |bytes| {
                let list: BanList = serde_json::from_slice(bytes).ok()?;
                let mut transaction = Transaction::new();
                transaction.update(TABLE, &mut Entries::new(), list.to_entries());
                Some(transaction)
            });
            let stored = BanList::from_entries(&store.load(TABLE));
            self.adopt(&mut *self.list.lock().await, stored).await;
        }
        tasks::spawn(Arc::clone(self).follow());
    }

    /// Returns true if the event's sender is banned. Shortly after a restart, it first waits for bans.
    pub(crate) async fn refuses(&self, event: &UserEvent) -> bool {
        let Some(sender) = event.from.as_ref().filter(|it| *it != self.node.name()) else {
            return false;
        };
        if self.store.is_some() && self.started.elapsed() < CATCH_UP {
            sleep_until(self.started + CATCH_UP).await;
        }
        self.is_banned(sender).await
    }

    /// Returns whether another member of this name is banned.
    pub(crate) async fn is_banned(&self, name: &Name) -> bool {
        name != self.node.name() && self.list.lock().await.is_banned(name)
    }

    /// Merges the published lists now, without waiting for the next scan.
    pub(crate) async fn refresh(&self) {
        if let Ok(states) = self.node.states().await {
            self.merge_published(&states).await;
        }
    }

    /// Returns the banned names, each with the time of its ban in milliseconds since 1970.
    pub(crate) async fn banned(&self) -> BTreeMap<String, i64> {
        let list = self.list.lock().await;
        list.banned()
            .map(|(name, time)| (name.to_string(), time))
            .collect()
    }

    /// Bans all of `names`, or lifts their bans. On an error nothing changes, unless it is the store's.
    pub(crate) async fn change(&self, names: &[String], lift: bool) -> Result<(), String> {
        let mut list = self.list.lock().await;
        let mut changed = list.clone();
        for name in names {
            let name = Name::new(name).map_err(|error| error.to_string())?;
            if !lift && name == *self.node.name() {
                return Err(format!(
                    "'{name}' is this agent: ban it from another member"
                ));
            }
            changed.decide(name, lift, Timestamp::now().as_millisecond())?;
        }
        let published = self.node.set_state(STATE_KEY, changed.to_json()).await;
        published.map_err(|error| format!("cannot publish the ban list: {error}"))?;
        self.adopt(&mut list, changed).await;
        drop(list);
        match &self.store {
            Some(store) => store::confirm(store).await,
            None => Ok(()),
        }
    }

    /// Logs, stores and enforces a new list.
    async fn adopt(&self, list: &mut BanList, new: BanList) {
        if *list == new {
            return;
        }
        for (name, _) in new.banned().filter(|(name, _)| !list.is_banned(name)) {
            tracing::warn!(target: "agent", "'{name}' is banned from the cluster");
        }
        for (name, _) in list.banned().filter(|(name, _)| !new.is_banned(name)) {
            tracing::info!(target: "agent", "The ban of '{name}' is lifted");
        }
        let before = std::mem::replace(list, new);
        let since = |millis: i64| Duration::from_millis(millis.max(0).unsigned_abs());
        let bans = list.banned().map(|(name, at)| (name.clone(), since(at)));
        let bans = bans.collect();
        // A node that has stopped needs no bans.
        let _ = self.node.set_bans_since(bans).await;
        if let Some(store) = &self.store {
            let mut transaction = Transaction::new();
            transaction.update(TABLE, &mut before.to_entries(), list.to_entries());
            store.write(transaction);
            // A ban that is listed must survive a crash. The store reports its own failures.
            let _ = store::flush(store).await;
        }
    }

    async fn follow(self: Arc<Self>) -> Result<(), Stopped> {
        let mut states = self.node.states().await?;
        let mut next_check = None;
        loop {
            self.merge_published(&states).await;
            if self.list.lock().await.is_empty() {
                states.changed().await?;
            } else {
                let deadline = match next_check {
                    Some(deadline) => deadline,
                    None => *next_check.insert(self.draw_check_time().await?),
                };
                if deadline <= Instant::now() {
                    next_check = None;
                    if let Err(error) = self.check_publishers(&states).await {
                        tracing::debug!(target: "agent", "Cannot publish the ban list: {error}");
                    }
                } else if let Ok(changed) = timeout_at(deadline, states.changed()).await {
                    changed?;
                }
            }
            sleep(SCAN_PAUSE).await;
        }
    }

    async fn merge_published(&self, states: &States) {
        let mut list = self.list.lock().await;
        let mut merged = list.clone();
        let known = list.to_json();
        for (member, state) in states.all().iter() {
            if let Some(text) = state.get(STATE_KEY).filter(|text| *text != known)
                && let Ok(theirs) = serde_json::from_str(text)
            {
                let before = merged.clone();
                merged.merge(theirs);
                audit(member, &before, &merged);
            }
        }
        self.adopt(&mut list, merged).await;
    }

    /// Spreads the checks of all agents over a second per member, so that few step in at once.
    async fn draw_check_time(&self) -> Result<Instant, Stopped> {
        let seconds = self.node.stats().await?.alive.clamp(1, MAX_CHECK_SECONDS) as u64;
        let millis = getrandom::u64().unwrap_or_default() % (1000 * seconds);
        Ok(Instant::now() + Duration::from_millis(millis))
    }

    /// Publishes the list if too few others do, and withdraws it otherwise.
    async fn check_publishers(&self, states: &States) -> Result<(), CallError> {
        let list = self.list.lock().await;
        let members = self.node.members().await?;
        let text = list.to_json();
        let states = states.all();
        let own_name = self.node.name();
        let copy = |name: &Name| states.get(name).and_then(|state| state.get(STATE_KEY));
        let publishes = |name: &Name| copy(name) == Some(text.as_str());
        let publishing = publishes(own_name);
        // A publisher yields only to lower names, so that not all withdraw at once.
        let others = members
            .iter()
            .filter(|member| member.status() == Status::Alive && publishes(member.name()))
            .filter(|member| !publishing || member.name() < own_name)
            .count();
        if others >= PUBLISHERS {
            self.node.remove_state(STATE_KEY).await?;
        } else if !publishing {
            self.node.set_state(STATE_KEY, text).await?;
        }
        Ok(())
    }
}

/// Logs what a member's list has changed. That member has made the change, or has published it again.
fn audit(member: &Name, before: &BanList, after: &BanList) {
    for (name, _) in after.banned().filter(|(name, _)| !before.is_banned(name)) {
        tracing::info!(target: "agent", "Audit: member {member} publishes a ban of {name}");
    }
    for (name, _) in before.banned().filter(|(name, _)| !after.is_banned(name)) {
        tracing::info!(target: "agent", "Audit: member {member} publishes the end of the ban of {name}");
    }
}
