//! Sets up the catalogue from the configuration.

use serf_core::snapshot::Replay;
use serf_tokio::Handle;
use serf_tokio::files::Store;

use crate::cluster::catalogue::{Catalogue, Policy};
use crate::cluster::catch_up::CatchUp;
use crate::config::{Discovery, Settings};

pub(super) fn start(
    handle: Handle,
    settings: &Settings,
    discovery: &Discovery,
    store: Option<Store>,
) -> Catalogue {
    let restored_peers = snapshot_has_peers(settings);
    let policy = Policy {
        restored_peers,
        verifies_backends: discovery.verify_backends,
        below: discovery.doubt_below,
        timeout: discovery.doubt_timeout,
        limit: settings.protocol.reconnect_timeout,
        expects_peers: !settings.start_join.is_empty()
            || !settings.retry_join.addrs.is_empty()
            || settings.discover.is_some()
            || restored_peers,
    };
    let catch_up = CatchUp::start(handle.clone(), &settings.protocol, policy.expects_peers);
    let catalogue = Catalogue::new(handle, policy, catch_up, store);
    if settings.http_addr.is_some() || discovery.verify_backends {
        // Self-preservation must see the cluster before the first request. DNS and templates subscribe
        // when they start.
        catalogue.snapshots();
    }
    catalogue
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
