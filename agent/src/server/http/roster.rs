//! The members as clients see them, with the time of their last change and the cause of a suspicion.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Not;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;
use serf_core::{Status, Tags};

use crate::agent::reports::story::Stories;
use crate::cluster::catalogue::{Directory, Host, Instance, Snapshot, Snapshots, State};
use crate::system::sync::lock;

/// How long a request waits for the agent to catch up.
const CATCH_UP_WAIT: Duration = Duration::from_secs(4);

/// All known members by name. An unchanged member keeps its allocation.
pub(super) type Members = BTreeMap<String, Arc<Entry>>;

/// A member.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) addr: SocketAddr,
    /// `alive`, `leaving`, `left` or `failed`.
    pub(super) status: &'static str,
    /// The release that it runs; see [`serf_core::Member::release`].
    pub(super) version: String,
    /// When it got this status, if this agent saw that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) since: Option<String>,
    /// The cause of the current suspicion, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) suspicion: Option<String>,
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) flapping: bool,
    /// It has failed, and self-preservation keeps it listed.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) preserved: bool,
    /// Its tags, without those that announce services.
    pub(super) tags: Tags,
    pub(super) services: Vec<Service>,
}

/// A service of a member.
#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) port: u16,
    pub(super) state: &'static str,
    /// Whether discovery lists it. `state` is the last report of a member that has departed.
    pub(super) usable: bool,
    pub(super) id: String,
    pub(super) address: SocketAddr,
    pub(super) tags: Vec<String>,
    pub(super) weight: u16,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) reason: String,
}

impl Service {
    fn new(host: &Host, instance: &Instance) -> Self {
        let is_usable = |it: &Arc<Instance>| it.id == instance.id && it.state == State::Up;
        Self {
            usable: host.instances.iter().any(is_usable),
            name: instance.service.clone(),
            port: instance.port,
            state: instance.state.as_str(),
            id: instance.id.clone(),
            address: host.addr_of(instance),
            tags: instance.tags.clone(),
            weight: instance.weight,
            reason: instance.reason.clone(),
        }
    }
}

/// The catalogue, joined with the history of its members.
pub(super) struct Roster {
    pub(super) snapshots: Snapshots,
    pub(super) stories: Arc<Stories>,
    cache: Mutex<(Arc<Directory>, Arc<Members>)>,
}

impl Roster {
    pub(super) fn new(snapshots: Snapshots, stories: Arc<Stories>) -> Self {
        Self {
            snapshots,
            stories,
            cache: Mutex::default(),
        }
    }

    /// Returns the current snapshot, or waits for the first. Returns `None` if the node stops before.
    pub(super) async fn snapshot(&self) -> Option<Arc<Snapshot>> {
        let mut snapshots = self.snapshots.clone();
        let first = snapshots.wait_for(|it| !it.directory.hosts.is_empty());
        first.await.ok().map(|it| Arc::clone(&it))
    }

    /// As [`snapshot`](Self::snapshot), but gives an agent that has met a peer a moment to catch up.
    pub(super) async fn settled(&self) -> Option<Arc<Snapshot>> {
        let mut snapshots = self.snapshots.clone();
        let settled = snapshots.wait_for(|it| !it.is_catching_up());
        let _ = tokio::time::timeout(CATCH_UP_WAIT, settled).await;
        self.snapshot().await
    }

    /// Returns the members of the current snapshot. They are computed once for each directory.
    pub(super) fn current(&self) -> Arc<Members> {
        let directory = Arc::clone(&self.snapshots.borrow().directory);
        let mut cache = lock(&self.cache);
        if !Arc::ptr_eq(&cache.0, &directory) {
            let members = Arc::new(self.show(&directory.hosts, &cache.1));
            *cache = (directory, members);
        }
        Arc::clone(&cache.1)
    }

    fn show(&self, members: &[Arc<Host>], before: &Members) -> Members {
        let mut latest = BTreeMap::new();
        for it in self.stories.of("") {
            // The latest comes last.
            latest.insert((it.node, it.event), (it.time, it.cause));
        }
        let show = |member: &Arc<Host>| {
            let name = member.name.clone();
            let before = before.get(&name);
            let status = member.status.as_str();
            let of_it = |event: &str| latest.get(&(name.clone(), event.to_owned()));
            let since = match (of_it(beginning(member.status)), before) {
                (Some((time, _)), _) => Some(timestamp(*time)),
                (None, Some(before)) if before.status == status => before.since.clone(),
                (None, Some(_)) => Some(format!("{:.3}", Timestamp::now())),
                (None, None) => None,
            };
            let why = || match of_it("suspected") {
                Some((_, cause)) => cause.clone(),
                None => "by an unknown member".to_owned(),
            };
            let instances = match member.status {
                Status::Alive => &member.instances,
                _ => &member.last_announced,
            };
            let services = instances.iter().map(|it| Service::new(member, it));
            let entry = Entry {
                addr: member.addr,
                status,
                version: member.version.clone(),
                since,
                suspicion: member.suspected.then(why),
                flapping: member.flapping,
                preserved: member.is_preserved(),
                tags: member.tags.clone(),
                services: services.collect(),
                name,
            };
            let same = before.filter(|before| ***before == entry).cloned();
            let entry = same.unwrap_or_else(|| Arc::new(entry));
            (entry.name.clone(), entry)
        };
        members.iter().map(show).collect()
    }
}

/// Returns the event that leads to a status.
fn beginning(status: Status) -> &'static str {
    match status {
        Status::Alive => "member-join",
        Status::Leaving | Status::Left => "member-leave",
        Status::Failed => "member-failed",
    }
}

/// Formats milliseconds since 1970 as in RFC 3339.
pub(super) fn timestamp(milliseconds: i64) -> String {
    let time = Timestamp::from_millisecond(milliseconds);
    format!("{:.3}", time.unwrap_or_default())
}
