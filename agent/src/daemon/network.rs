//! The host's address, which it may get after its agent has started, or replace later.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serf_core::{Member, Status};
use serf_tokio::Handle;

use super::console::Console;
use crate::config::{Settings, interfaces};

/// How long a start waits for an address.
const LIMIT: Duration = Duration::from_secs(30);

/// How often to look for the first address.
const STEP: Duration = Duration::from_millis(250);

/// How often to check that the address is still there.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// How many members a restarting agent tries to join.
const SEEDS: usize = 3;

/// Waits until the host has a routable address, if the agent must choose one and has remote seeds.
pub(super) async fn address(settings: &Settings, console: Console) {
    let chooses_any = chooses_address(settings) && settings.interface.is_none();
    if !chooses_any || !joins_others(settings) || has_address() {
        return;
    }
    console.status("Waiting for the network: this host has no routable address");
    let found = async {
        while !has_address() {
            tokio::time::sleep(STEP).await;
        }
    };
    if tokio::time::timeout(LIMIT, found).await.is_err() {
        console.status("No routable address found; starting anyway");
    }
}

/// Waits until a node that chose its own address should choose again.
pub(super) async fn other_address(node: &Handle) {
    let advertised = node.advertise_addr().ip();
    if !advertised.is_loopback() {
        replaced(advertised).await;
    } else if node.bind_addr().ip().is_unspecified() {
        first_address(node).await;
    } else {
        std::future::pending().await
    }
}

/// Waits until the host has a routable address. A node that has peers on this host is left alone.
async fn first_address(node: &Handle) {
    loop {
        tokio::time::sleep(STEP).await;
        if has_address() && node.stats().await.is_ok_and(|stats| stats.alive <= 1) {
            return;
        }
    }
}

/// Waits until the interface with this address has others instead, as after a new lease. While it has
/// none, as without its cable, the old one may come back.
async fn replaced(advertised: IpAddr) {
    let found = interfaces().unwrap_or_default();
    let Some(interface) = found.into_iter().find(|it| it.ip == advertised) else {
        return std::future::pending().await;
    };
    let is_replaced = || {
        let found = interfaces().unwrap_or_default();
        let mut on_interface = found.iter().filter(|it| it.name == interface.name);
        found.iter().all(|it| it.ip != advertised)
            && on_interface.any(|it| it.ip.is_ipv4() == advertised.is_ipv4() && is_routable(it.ip))
    };
    let mut was_replaced = false;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        // Require two polls in a row, because the address may disappear only briefly.
        let replaced = is_replaced();
        if replaced && was_replaced {
            return;
        }
        was_replaced = replaced;
    }
}

/// Returns members through which the node can rejoin. It may have marked live ones as failed while its
/// address was gone.
pub(super) async fn seeds(node: &Handle) -> Vec<SocketAddr> {
    let mut members = node.members().await.unwrap_or_default();
    members.retain(|it| {
        it.name() != node.name() && matches!(it.status(), Status::Alive | Status::Failed)
    });
    members.sort_by_key(|it| it.status() == Status::Failed);
    members.iter().map(Member::addr).take(SEEDS).collect()
}

/// Returns whether the agent chooses its address among those of the host, or of one interface.
pub(super) fn chooses_address(settings: &Settings) -> bool {
    let host = settings.bind.rsplit_once(':').map(|(host, _)| host);
    settings.advertise.is_none() && matches!(host, Some("0.0.0.0" | "[::]"))
}

fn joins_others(settings: &Settings) -> bool {
    let mut seeds = settings.start_join.iter().chain(&settings.retry_join.addrs);
    settings.discover.is_some() || seeds.any(|seed| !is_local(seed))
}

/// Returns whether a seed is on this host.
fn is_local(seed: &str) -> bool {
    let addr = seed.rsplit_once('/').map_or(seed, |(_, addr)| addr);
    addr.starts_with("127.") || addr.starts_with("[::1]") || addr.starts_with("localhost")
}

fn is_routable(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    }
}

/// Returns whether the host has a routable address. If its addresses cannot be read, waiting is futile.
fn has_address() -> bool {
    interfaces().map_or(true, |found| found.iter().any(|it| is_routable(it.ip)))
}
