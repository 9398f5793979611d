//! Sets up the catalogue from the configuration.

use std::path::{Path, PathBuf};

use serf_core::snapshot::Replay;
use serf_tokio::Handle;

use crate::catalogue::{Catalogue, Policy};
use crate::config::{Discovery, Settings};

pub(super) fn start(handle: Handle, settings: &Settings, discovery: &Discovery) -> Catalogue {
    let policy = Policy {
        below: discovery.doubt_below,
        timeout: discovery.doubt_timeout,
        limit: settings.protocol.reconnect_timeout,
        expects_peers: !settings.start_join.is_empty()
            || !settings.retry_join.addrs.is_empty()
            || settings.discover.is_some()
            || snapshot_has_peers(settings),
    };
    let beside = settings
        .snapshot
        .as_deref()
        .or(discovery.services_file.as_deref());
    let catalogue = Catalogue::new(handle, policy, beside.map(doubt_file));
    if settings.http_addr.is_some() {
        // Self-preservation must see the cluster before the first request. DNS and templates subscribe
        // when they start.
        catalogue.snapshots();
    }
    catalogue
}

fn doubt_file(beside: &Path) -> PathBuf {
    let mut name = beside.as_os_str().to_owned();
    name.push(".doubt");
    name.into()
}

fn snapshot_has_peers(settings: &Settings) -> bool {
    let file = settings.snapshot.as_ref().filter(|path| path.is_file());
    let Some(Ok(bytes)) = file.map(std::fs::read) else {
        return false;
    };
    let mut replay = Replay::new(settings.rejoin_after_leave);
    replay.feed(&bytes);
    let state = replay.finish().state;
    let mut members = state.alive().keys().chain(state.failed().keys());
    members.any(|name| name.as_str() != settings.node_name)
}
