//! Notices when the host loses the address that the node uses.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::Handle;

use crate::agent::Agent;
use crate::config::interfaces;

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The address at which peers reach this host.
#[derive(Debug)]
pub(in crate::agent) struct OwnAddress {
    /// `None` if no interface had it at the start, as with NAT in front of a wildcard.
    ip: Option<IpAddr>,
}

impl OwnAddress {
    pub(in crate::agent) fn new(node: &Handle) -> Self {
        let used = [node.advertise_addr().ip(), node.bind_addr().ip()];
        let is_watched = |ip: &IpAddr| !ip.is_loopback() && is_assigned(*ip) == Some(true);
        Self {
            ip: used.into_iter().find(is_watched),
        }
    }

    /// Returns the reason for `/healthz` if no interface that is up has the address.
    pub(in crate::agent) fn lost(&self) -> Option<String> {
        let ip = self.ip.filter(|ip| is_assigned(*ip) == Some(false))?;
        Some(format!(
            "address-lost: this host no longer has {ip}, at which peers expect this node; restore the \
             address, or restart the agent with another"
        ))
    }
}

/// Returns `None` if the interfaces cannot be read.
fn is_assigned(ip: IpAddr) -> Option<bool> {
    Some(interfaces().ok()?.iter().any(|it| it.ip == ip))
}

/// Logs when the address goes and returns.
pub(crate) async fn watch(agent: Arc<Agent>) {
    let Some(ip) = agent.address.ip else {
        return;
    };
    let mut was_lost = false;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let lost = agent.address.lost();
        match &lost {
            Some(reason) if !was_lost => tracing::error!(target: "agent", "{reason}"),
            None if was_lost => tracing::info!(target: "agent", "This host has {ip} again"),
            _ => {}
        }
        was_lost = lost.is_some();
    }
}
