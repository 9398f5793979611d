//! The driver's log lines.

use std::net::SocketAddr;

use serf_core::{Counters, Event, Instant, Name, Node, Outcome, Status};
use tracing::{Span, debug, error, error_span, info, warn};

/// The documented target, independent of this module's path.
const TARGET: &str = "serf_runtime::driver";

/// Returns the span that names the local node. Its level keeps it enabled whenever a line is.
pub(crate) fn span(node: &Name) -> Span {
    error_span!(target: TARGET, "serf", node = node.as_str())
}

/// Returns the name of the member with this address and status.
fn name_at(node: &Node, addr: SocketAddr, status: Status) -> Option<Name> {
    let mut members = node.members();
    let known = members.find(|it| it.addr() == addr && it.status() == status)?;
    Some(known.name().clone())
}

/// What has been logged, for the lines that depend on earlier ones.
#[derive(Debug)]
pub(super) struct Log {
    /// True until the join of the snapshot's members has ended.
    pub(super) rejoining: bool,
    next_redial: Instant,
    logged: Counters,
}

impl Log {
    pub(super) fn new() -> Self {
        Self {
            rejoining: false,
            next_redial: Instant::ZERO,
            logged: Counters::default(),
        }
    }

    /// Logs a dial to a failed member in HashiCorp's words; after the rejoin, once per
    /// `reconnect_interval`.
    pub(super) fn retry(&mut self, addr: SocketAddr, node: &Node, now: Instant) {
        let is_due = self.rejoining || self.next_redial <= now;
        let Some(Some(name)) = is_due.then(|| name_at(node, addr, Status::Failed)) else {
            return;
        };
        if self.rejoining {
            info!(target: "serf", "Attempting re-join to previously known node: {name}: {addr}");
        } else {
            self.next_redial = now + node.params().reconnect_interval;
            info!(target: "serf", "attempting reconnect to {name} {addr}");
        }
    }

    /// Logs the outcome of the rejoin, which no caller waits for.
    pub(super) fn end_rejoin(&mut self, outcome: &Outcome, node: &Node) {
        self.rejoining = false;
        let Outcome::Join { contacted, failed } = outcome else {
            return;
        };
        match contacted.first() {
            Some(addr) => {
                let name = name_at(node, *addr, Status::Alive);
                let name = name.map_or_else(String::new, |name| format!("{name}: "));
                info!(target: "serf", "Re-joined to previously known node: {name}{addr}");
            }
            None => warn!(
                target: "serf",
                "Failed to re-join any previously known node: tried {}, and will retry",
                failed.len()
            ),
        }
    }

    /// Logs what the node has dropped or refused since the previous call.
    pub(super) fn drops(&mut self, node: &Node) {
        let current = *node.counters();
        if current == self.logged {
            return;
        }
        for ((counter, now), (_, before)) in current.iter().zip(self.logged.iter()) {
            let notable = ["dropped_", "skipped_", "refused_", "failed_", "timed_out_"];
            if now > before && notable.iter().any(|prefix| counter.starts_with(prefix)) {
                debug!(target: TARGET, counter, count = now - before, total = now, "dropped");
            }
        }
        self.logged = current;
    }
}

pub(super) fn event(event: &Event) {
    match event {
        Event::Member(change) => info!(
            target: TARGET,
            event = change.kind.as_str(),
            member = change.member.name().as_str(),
            addr = %change.member.addr(),
            cause = ?change.cause,
            "membership changed"
        ),
        Event::NameVote {
            rival, lost: true, ..
        } => error!(
            target: TARGET,
            %rival,
            "lost a name conflict vote; stopping"
        ),
        Event::Excluded { name, addr, why } => {
            warn!(target: TARGET, name = name.as_str(), %addr, %why, "excluded from the membership");
        }
        Event::ClockSkew { member, seconds } => warn!(
            target: "serf",
            "The clock of {member:?} differs from this node's by {seconds:+} s; check the time on both"
        ),
        Event::Message { from, payload } => {
            debug!(target: TARGET, from = from.as_str(), bytes = payload.len(), "message");
        }
        // Formatting these would cost more than delivering them.
        Event::User(_)
        | Event::UserEventDated(_)
        | Event::Request(_)
        | Event::StateChanged { .. } => {}
        other => debug!(target: TARGET, event = ?other, "event"),
    }
}
