//! `/v1/activity`: recent changes of instances and tags.
//!
//! They are recorded without followers too, because an operator opens the page after an outage began.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::StatusCode;
use jiff::Timestamp;
use serde_json::{Value, json};
use serf_core::Status;

use super::answer::{Reply, json};
use super::follow::{Feed, encode};
use crate::cluster::catalogue::{Host, Instance, Snapshots};
use crate::system::sync::lock;

const CAPACITY: usize = 256;

/// A tag and the record with its reason travel separately, and should appear as one change.
const SETTLE: Duration = Duration::from_millis(100);

/// The latest changes, oldest first.
#[derive(Default)]
pub(super) struct Activity(Mutex<VecDeque<Value>>);

impl Activity {
    pub(super) fn reply(&self) -> Reply {
        json(StatusCode::OK, &*lock(&self.0))
    }

    /// Records and publishes changes until the node stops.
    pub(super) async fn record(self: Arc<Self>, mut snapshots: Snapshots, feed: Arc<Feed>) {
        let mut before = Arc::clone(&snapshots.borrow().directory);
        while snapshots
            .wait_for(|it| !Arc::ptr_eq(&it.directory, &before))
            .await
            .is_ok()
        {
            // A member that has just joined is compared with its first version.
            let first = Arc::clone(&snapshots.borrow().directory);
            if !before.hosts.is_empty() {
                tokio::time::sleep(SETTLE).await;
            }
            let now = Arc::clone(&snapshots.borrow().directory);
            let mut log = lock(&self.0);
            for host in &now.hosts {
                let old = before
                    .host(&host.name)
                    .or_else(|| first.host(&host.name))
                    .filter(|old| !Arc::ptr_eq(old, host));
                for mut change in old.into_iter().flat_map(|old| changes(old, host)) {
                    change["time"] = format!("{:.3}", Timestamp::now()).into();
                    change["node"] = host.name.as_str().into();
                    feed.send(encode("activity", &change));
                    if log.len() == CAPACITY {
                        log.pop_front();
                    }
                    log.push_back(change);
                }
            }
            before = now;
        }
    }
}

/// Compares two versions of a live member. Joins and failures are in its history instead.
fn changes(old: &Host, new: &Host) -> Vec<Value> {
    let mut changes = Vec::new();
    if old.status != Status::Alive || new.status != Status::Alive {
        return changes;
    }
    let find = |host: &Host, id: &str| host.instances.iter().find(|it| it.id == id).cloned();
    let removed = old
        .instances
        .iter()
        .filter(|it| find(new, &it.id).is_none());
    for it in new.instances.iter().chain(removed) {
        let state = |host| find(host, &it.id).map(|it| it.state);
        let (from, to) = (state(old), state(new));
        // Reasons that differ only in numbers, such as a duration, would flood the log.
        let gist = |it: &Instance| it.reason.replace(|c: char| c.is_ascii_digit(), "");
        let explained = find(old, &it.id).is_some_and(|old| gist(&old) != gist(it));
        if from != to || explained {
            changes.push(json!({
                "service": it.service, "id": it.id, "from": from, "to": to, "reason": it.reason,
            }));
        }
    }
    let removed = old.tags.keys().filter(|key| !new.tags.contains_key(*key));
    for key in new.tags.keys().chain(removed) {
        let (from, to) = (old.tags.get(key), new.tags.get(key));
        if from != to {
            changes.push(json!({ "tag": key, "from": from, "to": to }));
        }
    }
    changes
}
