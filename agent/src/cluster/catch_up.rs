//! Decides when a started agent has caught up with its cluster.
//!
//! Knowing a peer is not enough: gossip reaches a restarted node before the reply to its push/pull does,
//! and repair may have to fetch key-value state after that. Until then an empty answer would be a guess.

use std::time::Duration;

use serf_core::{Config, Event};
use serf_tokio::{Handle, Stats, Stopped};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::system::tasks;

/// How often the node's statistics are read while it catches up.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Probe intervals after which peers have compared their checksums with this node's. This covers a
/// node that found its cluster by a redial, whose completion the statistics do not show.
const PROBES_WITHOUT_JOIN: u32 = 3;

/// The longest time to catch up. In a cluster that writes constantly, repair may never be idle.
const LIMIT: Duration = Duration::from_secs(20);

/// What an agent knows of its cluster since it started. It only advances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// It has met no peer, and has none to join. It may be a whole cluster, or wait to be joined.
    Standalone,
    /// It has peers to join, and has met none.
    Joining,
    /// It has met a peer, and may still lack members or key-value state.
    CatchingUp,
    /// It has caught up once. Later partitions do not change that.
    CaughtUp,
}

impl Phase {
    /// Returns the name that `serf info` shows.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Standalone => "standalone",
            Self::Joining => "joining",
            Self::CatchingUp => "catching-up",
            Self::CaughtUp => "caught-up",
        }
    }

    /// Returns whether the agent has a cluster of which it does not know enough yet.
    pub(crate) const fn is_behind(self) -> bool {
        matches!(self, Self::Joining | Self::CatchingUp)
    }
}

/// Follows the [`Phase`] of one node.
#[derive(Debug, Clone)]
pub(crate) struct CatchUp {
    node: Handle,
    phase: watch::Receiver<Phase>,
}

impl CatchUp {
    /// Starts a task that ends when the node has caught up or stopped.
    pub(crate) fn start(node: Handle, config: &Config, expects_peers: bool) -> Self {
        let (sender, phase) = watch::channel(match expects_peers {
            true => Phase::Joining,
            false => Phase::Standalone,
        });
        let timing = Timing {
            quiet: config.probe_timeout,
            without_join: config.probe_interval * PROBES_WITHOUT_JOIN,
        };
        tasks::spawn(follow(node.clone(), timing, sender));
        Self { node, phase }
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Waits until the agent has caught up. Fails if the node stops first.
    pub(crate) async fn finished(&self) -> Result<(), Stopped> {
        let mut phase = self.phase.clone();
        let finished = phase.wait_for(|it| *it == Phase::CaughtUp).await;
        finished.map(drop).map_err(|_| Stopped)
    }

    /// Waits for an agent that has met a peer to catch up, and returns the phase. That usually takes
    /// less than a second, so a request is better delayed than refused.
    pub(crate) async fn settled(&self) -> Phase {
        if self.phase() != Phase::CaughtUp && self.node.stats().await.is_ok_and(|it| it.alive > 1) {
            // A node that has stopped stays in its last phase.
            let _ = self.finished().await;
        }
        self.phase()
    }
}

async fn follow(node: Handle, timing: Timing, phase: watch::Sender<Phase>) -> Result<(), Stopped> {
    first_peer(&node).await?;
    phase.send_replace(Phase::CatchingUp);
    let mut progress = Progress::new(timing, Instant::now());
    while !progress.is_complete(Sample::from(&node.stats().await?), Instant::now()) {
        sleep(POLL_INTERVAL).await;
    }
    tracing::debug!(target: "agent", "Caught up with the cluster");
    phase.send_replace(Phase::CaughtUp);
    Ok(())
}

/// Waits until another member has been alive.
async fn first_peer(node: &Handle) -> Result<(), Stopped> {
    let mut events = node.events();
    while node.stats().await?.alive <= 1 {
        while let Ok(event) = events.next().await.ok_or(Stopped)? {
            if matches!(event, Event::Member(_)) {
                break;
            }
        }
    }
    Ok(())
}

#[derive(Debug, Clone, Copy)]
struct Timing {
    /// The time without a repair request after which repair is complete: that of a request's timeout.
    quiet: Duration,
    /// How long to wait for a push/pull that may never show.
    without_join: Duration,
}

/// The statistics that show how far a node has caught up.
#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    /// A join or rejoin has merged another node's reply.
    has_joined: bool,
    /// A peer has sent its members in a push/pull of its own.
    was_joined: bool,
    /// A peer's checksums have differed from this node's.
    has_differed: bool,
    repair_requests: u64,
}

impl From<&Stats> for Sample {
    fn from(stats: &Stats) -> Self {
        Self {
            has_joined: stats.joins > 0,
            was_joined: stats.counters.syncs_answered > 0,
            has_differed: stats.counters.repair_bytes_sent > 0,
            repair_requests: stats.counters.differences,
        }
    }
}

/// Judges the samples of a node that has met a peer.
#[derive(Debug)]
struct Progress {
    timing: Timing,
    started: Instant,
    /// When the node last lacked a push/pull, or sent a repair request.
    last_behind: Instant,
    repair_requests: u64,
}

impl Progress {
    fn new(timing: Timing, now: Instant) -> Self {
        Self {
            timing,
            started: now,
            last_behind: now,
            repair_requests: 0,
        }
    }

    fn is_complete(&mut self, sample: Sample, now: Instant) -> bool {
        // The reply to a join has the peer's checksums, so any repair has begun by now.
        if sample.has_joined && !sample.has_differed {
            return true;
        }
        let elapsed = now - self.started;
        let has_members =
            sample.has_joined || sample.was_joined || elapsed >= self.timing.without_join;
        if !has_members || sample.repair_requests > self.repair_requests {
            self.last_behind = now;
            self.repair_requests = sample.repair_requests;
        }
        now - self.last_behind >= self.timing.quiet || elapsed >= LIMIT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns after how many milliseconds a node with these samples has caught up.
    fn caught_up_after(sample_at: impl Fn(u64) -> Sample) -> u64 {
        let timing = Timing {
            quiet: Duration::from_millis(500),
            without_join: Duration::from_secs(3),
        };
        let start = Instant::now();
        let mut progress = Progress::new(timing, start);
        let is_complete =
            |ms: &u64| progress.is_complete(sample_at(*ms), start + Duration::from_millis(*ms));
        (0..).step_by(100).find(is_complete).unwrap()
    }

    #[test]
    fn a_peer_known_only_from_gossip_is_not_enough() {
        let joins_late = |ms| Sample {
            has_joined: ms >= 2000,
            ..Sample::default()
        };
        assert_eq!(caught_up_after(joins_late), 2000);
        assert_eq!(caught_up_after(|_| Sample::default()), 3400);
    }

    #[test]
    fn repair_delays_the_end_up_to_a_limit() {
        let repairs_until = |end: u64| {
            move |ms: u64| Sample {
                has_joined: true,
                has_differed: true,
                repair_requests: ms.min(end) / 100,
                ..Sample::default()
            }
        };
        assert_eq!(caught_up_after(repairs_until(4000)), 4500);
        assert_eq!(caught_up_after(repairs_until(u64::MAX)), 20_000);
    }
}
