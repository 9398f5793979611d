//! Estimates when the gossip key must be replaced.
//!
//! Every message is encrypted with a random 96-bit nonce, which must never repeat under one key. A repeat
//! is practically impossible until all members together have sent 2^32 messages. No node knows that total,
//! so the estimate makes two assumptions: every peer sends as much as this node, apart from what this node's
//! own queries cause, and traffic continued at the idle rate while this agent was stopped.

use std::fs;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use serf_core::Counters;
use serf_tokio::Stats;
use tokio::sync::Notify;

use crate::agent::Agent;
use crate::config::Settings;
use crate::system::secrets;
use crate::system::sync::lock;

/// Messages that may be encrypted with one key (NIST SP 800-38D, section 8.3).
const LIMIT: f64 = 4_294_967_296.0;

/// The messages that an idle node sends per probe interval: a ping and an ack.
const PER_PROBE: f64 = 2.0;

/// How often the key's age is checked, and how often the warning is repeated.
const EVERY: Duration = Duration::from_secs(60);
const REMIND: Duration = Duration::from_secs(24 * 3600);

/// When the key came into use.
#[derive(Debug)]
pub(in crate::agent) struct KeyAge {
    /// The messages that an idle node sends per second.
    at_rest: f64,
    since: Mutex<Since>,
    keyring_changed: Notify,
}

#[derive(Debug, Clone, Copy)]
enum Since {
    /// The age of the key when this agent started.
    Before(Duration),
    /// The key has changed since the last reading.
    Now,
    /// The key changed when this node had sent these messages.
    Sent(Sent),
}

/// The messages that this node has sent.
#[derive(Debug, Clone, Copy, Default)]
struct Sent {
    /// Those of which every member sends about as many.
    like_each: u64,
    /// The acks of the answers to its own queries. They grow with the cluster, and only this node sends them.
    alone: u64,
}

impl From<&Counters> for Sent {
    fn from(counters: &Counters) -> Self {
        let sent = counters.datagrams_sent;
        // Answers can share datagrams, so their count may be too high. The probes' datagrams are never attributed
        // to them.
        let at_rest = sent.min(counters.probes * PER_PROBE as u64);
        let alone = (counters.query_acks + counters.query_responses).min(sent - at_rest);
        Self {
            like_each: sent - alone,
            alone,
        }
    }
}

impl KeyAge {
    /// The key is as old as the last change of the keyring file; without one it counts from now on.
    pub(in crate::agent) fn new(settings: &Settings) -> Self {
        let file = settings.keyring_file.as_ref();
        let changed = file.and_then(|path| fs::metadata(path).ok()?.modified().ok());
        let age = changed.and_then(|changed| SystemTime::now().duration_since(changed).ok());
        Self {
            at_rest: PER_PROBE / settings.protocol.probe_interval.as_secs_f64(),
            since: Mutex::new(Since::Before(age.unwrap_or_default())),
            keyring_changed: Notify::new(),
        }
    }

    /// Has [`follow_primary`] read the keyring again.
    pub(in crate::agent) fn on_keyring_changed(&self) {
        self.keyring_changed.notify_one();
    }

    /// Records that the primary key has changed.
    fn renew(&self) {
        *lock(&self.since) = Since::Now;
    }

    /// Returns the fraction of the key's message budget that is used, or `None` without a key.
    pub(in crate::agent) fn used(&self, node: &Stats) -> Option<f64> {
        let used = self.messages(Sent::from(&node.counters), node.alive) / LIMIT;
        node.encrypted.then_some(used)
    }

    fn messages(&self, sent: Sent, members: usize) -> f64 {
        let mut since = lock(&self.since);
        let (before, idle) = match *since {
            Since::Before(age) => (Sent::default(), age.as_secs_f64() * self.at_rest),
            Since::Now => {
                *since = Since::Sent(sent);
                (sent, 0.0)
            }
            Since::Sent(before) => (before, 0.0),
        };
        let of_each = sent.like_each.saturating_sub(before.like_each) as f64 + idle;
        of_each * members as f64 + sent.alone.saturating_sub(before.alone) as f64
    }
}

/// Restarts the count whenever another key becomes the primary. A rotation that only gets as far as
/// installing a key must not end the warning. It also keeps the installed keys out of all output.
pub(crate) async fn follow_primary(agent: Arc<Agent>) {
    // A hash, so that no copy of a removed key stays in memory.
    let hasher = RandomState::new();
    let mut known = None;
    while let Ok(keyring) = agent.handle.keyring().await {
        if let Some(keyring) = &keyring {
            secrets::hide_keyring(keyring);
        }
        let primary = keyring.map(|it| hasher.hash_one(it.primary().as_bytes()));
        if known.is_some() && known != primary {
            agent.key_age.renew();
            agent.rotation.on_new_primary();
        }
        known = primary;
        agent.key_age.keyring_changed.notified().await;
    }
}

/// Reminds the operator when the key has to be changed, for as long as the node runs.
pub(crate) async fn watch(agent: Arc<Agent>) {
    while let Ok(node) = agent.handle.stats().await {
        let wait = match warning(agent.key_age.used(&node)) {
            Some(text) => {
                tracing::warn!(target: "agent", "{text}");
                REMIND
            }
            None => EVERY,
        };
        tokio::time::sleep(wait).await;
    }
}

/// Returns a warning if the key is due for rotation.
pub(in crate::agent) fn warning(used: Option<f64>) -> Option<String> {
    used.filter(|used| *used >= 1.0).map(|_| {
        "old-key: the primary key is near its safe message limit; \
         change it (serf keys)"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    /// As after a restart, with a key of this age.
    fn aged(days: u32) -> KeyAge {
        KeyAge {
            at_rest: PER_PROBE,
            since: Mutex::new(Since::Before(DAY * days)),
            keyring_changed: Notify::new(),
        }
    }

    #[test]
    fn a_key_lasts_the_documented_number_of_days() {
        for (members, days, more) in [(100, 240, 250), (1_000, 24, 25), (10_000, 2, 3)] {
            assert!(aged(days).messages(Sent::default(), members) < LIMIT);
            assert!(aged(more).messages(Sent::default(), members) > LIMIT);
        }
    }

    #[test]
    fn the_cost_of_a_query_grows_linearly_with_the_cluster() {
        for members in [10, 1_000] {
            let mut counters = Counters::default();
            counters.query_acks = members;
            counters.query_responses = members;
            counters.datagrams_sent = 2 * members + 4;
            let messages = aged(0).messages(Sent::from(&counters), members as usize);
            assert_eq!(messages, 6.0 * members as f64);
        }
    }

    #[test]
    fn messages_are_counted_from_the_last_key_change() {
        let key = aged(0);
        let sent = |like_each| Sent {
            like_each,
            alone: 0,
        };
        assert_eq!(key.messages(sent(50), 10), 500.0);
        key.renew();
        assert_eq!(key.messages(sent(60), 10), 0.0);
        assert_eq!(key.messages(sent(65), 10), 50.0);
        assert!(warning(None).is_none() && warning(Some(0.9)).is_none());
        assert!(warning(Some(1.0)).is_some_and(|text| text.starts_with("old-key: ")));
    }
}
