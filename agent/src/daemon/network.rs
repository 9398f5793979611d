//! The address that others are told: a machine may get it later than its agent, or get another one.

use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use serf_core::{Member, Status};
use serf_tokio::Handle;

use super::console::Console;
use crate::config::{Settings, interfaces};

/// How long to wait for an address, as long as networks usually take.
const LIMIT: Duration = Duration::from_secs(30);

/// How often to look for it.
const STEP: Duration = Duration::from_millis(250);

/// How often to look whether it is still there.
const REGULARLY: Duration = Duration::from_secs(10);

/// How many members an agent that starts again tries to join.
const COMPANY: usize = 3;

/// Waits until this machine has an address at which others reach it, if the agent has to announce one
/// and is about to join others. A node announces the one that it starts with for as long as it runs.
pub(super) async fn address(settings: &Settings, console: Console) {
    if !announces_any(settings) || !joins_others(settings) || has_address() {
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

/// Waits until the node, which has `chosen` its address by itself, had better announce another one.
pub(super) async fn other_address(chosen: bool, node: Handle) {
    let announced = node.advertise_addr().ip();
    if !chosen {
        return std::future::pending().await;
    }
    match announced.is_loopback() {
        true => first_address(node).await,
        false => replaced(announced).await,
    }
}

/// Waits until others reach this machine. A node that has company, which is on this machine then, is
/// left alone.
async fn first_address(node: Handle) {
    loop {
        tokio::time::sleep(STEP).await;
        if has_address() && node.stats().await.is_ok_and(|stats| stats.alive <= 1) {
            return;
        }
    }
}

/// Waits until the interface with this address has others instead, as after a new lease. As long as it
/// has none, as without its cable, the old one may come back.
async fn replaced(announced: IpAddr) {
    let Some(interface) = interfaces()
        .ok()
        .and_then(|found| found.into_iter().find(|it| it.ip == announced))
    else {
        return std::future::pending().await;
    };
    let now = || -> Vec<IpAddr> {
        let found = interfaces().unwrap_or_default().into_iter();
        let of_it = found.filter(|it| it.name == interface.name).map(|it| it.ip);
        of_it
            .filter(|ip| ip.is_ipv4() == announced.is_ipv4() && beyond(*ip))
            .collect()
    };
    let mut seen = false;
    loop {
        tokio::time::sleep(REGULARLY).await;
        let found = now();
        let replaced = !found.is_empty() && !found.contains(&announced);
        if replaced && seen {
            return;
        }
        // The next time it may be there again.
        seen = replaced;
    }
}

/// Some members that the node can be found back to through.
pub(super) async fn company(node: &Handle) -> Vec<SocketAddr> {
    let members = node.members().await.unwrap_or_default();
    let others = members
        .iter()
        .filter(|member| member.status() == Status::Alive && member.name() != node.name());
    others.map(Member::addr).take(COMPANY).collect()
}

/// Starts the agent anew, as the same process, and lets it join these. Returns only if that fails, and
/// says why.
pub(super) fn start_again(company: &[SocketAddr]) -> String {
    let mut args = std::env::args_os().skip(1);
    let command = args.next();
    let joins = company.iter().map(|addr| format!("-retry-join={addr}"));
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program)
            .args(command)
            .args(joins)
            .args(args)
            .exec(),
        Err(error) => error,
    };
    format!("Cannot restart: {error}")
}

/// Whether the address to announce is chosen among those of the machine.
pub(super) fn announces_any(settings: &Settings) -> bool {
    let host = settings.bind.rsplit_once(':').map(|(host, _)| host);
    settings.advertise.is_none()
        && settings.interface.is_none()
        && matches!(host, Some("0.0.0.0" | "[::]"))
}

fn joins_others(settings: &Settings) -> bool {
    let seeds = settings.start_join.iter().chain(&settings.retry_join.addrs);
    settings.discover.is_some() || seeds.into_iter().any(|seed| !is_local(seed))
}

/// Whether a seed is on this machine.
fn is_local(seed: &str) -> bool {
    let addr = seed.rsplit_once('/').map_or(seed, |(_, addr)| addr);
    addr.starts_with("127.") || addr.starts_with("[::1]") || addr.starts_with("localhost")
}

/// Whether others reach an address, as far as it alone can tell.
fn beyond(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    }
}

/// Whether others reach this machine. If its addresses cannot be read, there is nothing to wait for.
fn has_address() -> bool {
    interfaces().map_or(true, |found| found.iter().any(|it| beyond(it.ip)))
}
