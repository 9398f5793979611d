//! Node settings ([`Config`]) and their validated form ([`Params`]).

use alloc::sync::Arc;
use core::fmt;
use core::net::SocketAddr;
use core::ops::Deref;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::member::{Name, Versions};
use crate::tags::Tags;
use crate::wire::Wires;
use crate::wire::label::Label;

/// The identity that a node advertises to the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// Its name, unique in the cluster.
    pub name: Name,
    /// The advertised address for datagrams and streams. Must not be unspecified.
    pub addr: SocketAddr,
    /// Its tags.
    pub tags: Tags,
    /// The protocol versions it announces.
    pub versions: Versions,
    /// The cluster label. Traffic with a different label is dropped. Empty by default.
    pub label: Label,
}

impl Identity {
    /// Creates an identity with no tags and the current protocol versions.
    #[must_use]
    pub fn new(name: Name, addr: SocketAddr) -> Self {
        Self {
            name,
            addr,
            tags: Tags::new(),
            versions: Versions::CURRENT,
            label: Label::none(),
        }
    }
}

/// Lifeguard's three parts (arXiv 1707.00788, section IV), each of which can be switched off to
/// measure what it does. All on by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifeguard {
    /// Local-health-aware probe: a node that sees signs of being slow itself probes less often,
    /// waits longer, and asks its helpers for nacks. Off: fixed interval and timeout.
    pub probe: bool,
    /// Local-health-aware suspicion: the timeout starts long and shrinks with confirmations, local
    /// stalls do not count, and a suspect is pinged before it is marked as failed. Off: the timeout
    /// is always the shortest, dead messages are accepted unverified, and updates are not batched.
    pub suspicion: bool,
    /// Buddy system: a probe of a suspect carries the suspicion, so that the suspect can refute it
    /// immediately. If disabled, the suspect learns of it by gossip.
    pub buddy: bool,
}

impl Lifeguard {
    /// All parts on.
    pub const ON: Self = Self {
        probe: true,
        suspicion: true,
        buddy: true,
    };
    /// All parts off: plain SWIM.
    pub const OFF: Self = Self {
        probe: false,
        suspicion: false,
        buddy: false,
    };
}

/// The settings of a node. Start from a profile ([`Config::lan`], [`Config::wan`],
/// [`Config::local`]), change fields, then check them with [`Params::new`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default = "Config::lan")]
pub struct Config {
    /// The interval between probes. Lower values detect failures sooner but use more bandwidth. The
    /// suspicion timeout scales with this value.
    pub probe_interval: Duration,
    /// How long to wait for a direct ack before probing indirectly. Set it to about the 99th
    /// percentile of the round-trip time.
    pub probe_timeout: Duration,
    /// The number of peers asked to probe indirectly. Higher values tolerate more packet loss but
    /// use more bandwidth.
    pub indirect_checks: u8,
    /// Whether to fall back to a stream when a direct probe fails. This prevents false positives
    /// where datagrams are filtered, at the cost of extra connections.
    pub stream_ping: bool,
    /// Suspicion timeout, as a multiple of `log10(members) * probe_interval`. Raising it gives
    /// slow members longer to refute and delays detection.
    pub suspicion_mult: u32,
    /// The longest suspicion timeout, as a multiple of the shortest. Raising it protects healthy
    /// members better from accusers that are themselves slow. Zero fixes the timeout at
    /// `suspicion_mult * probe_interval`, whatever the size of the cluster.
    pub suspicion_max_mult: u32,
    /// How long a suspect has to restart if its host refuses connections, or if another node has
    /// declared it dead. It applies only to an isolated failure, and is at least twice
    /// `probe_timeout` in effect. Raising it gives a supervisor more time and reports a crash later.
    /// Zero gives every suspect the full suspicion timeout.
    pub refusal_timeout: Duration,
    /// Ceiling of the local health score, exclusive. Raising it lets a sick node slow its
    /// probing further; 1 disables it.
    pub awareness_max: u8,
    /// Which parts of Lifeguard are on.
    pub lifeguard: Lifeguard,
    /// The interval between gossip rounds under load. Lower values spread updates faster but send
    /// more packets.
    pub gossip_interval: Duration,
    /// The number of gossip rounds that an idle node may send without waiting for
    /// `gossip_interval`. At most 64.
    ///
    /// With zero, every update waits for the next interval. The node also gossips its membership
    /// updates, events, queries and tags instead of using the tree, so its events are unordered.
    pub gossip_burst: u8,
    /// The gossip fan-out: the number of peers per round. Higher values spread updates faster but
    /// use more bandwidth.
    pub gossip_nodes: u8,
    /// How long a failed member still receives gossip, so that it can refute a false positive.
    pub gossip_to_dead: Duration,
    /// The retransmit limit for gossip, as a multiple of `log10(members)`. Higher values make
    /// gossip more reliable but use more bandwidth.
    pub retransmit_mult: u32,
    /// The base interval between push/pulls (full state exchanges) with a random member. It scales
    /// with the cluster size, and a push/pull is skipped while checksums on probes match.
    ///
    /// Zero disables periodic push/pull, the checksums and batched membership updates. Joins still
    /// exchange state, and gaps that a later broadcast reveals are still repaired.
    pub push_pull_interval: Duration,
    /// The timeout for each phase of a stream exchange. For an outbound stream, the phases end with
    /// the connection, the first byte of the response and its last byte. For an inbound stream,
    /// they are reading and writing.
    ///
    /// A large message may take longer, as long as it keeps up [`Config::MIN_STREAM_RATE`].
    pub stream_timeout: Duration,
    /// How long a failed member's name stays reserved for its old address. Higher values protect a
    /// stalled member's name; lower values let a replacement join sooner. Zero releases the name as
    /// soon as the member has failed.
    pub dead_reclaim: Duration,
    /// How long `leave`, `force_leave` and `set_tags` wait for their broadcast.
    pub broadcast_timeout: Duration,
    /// How long the node keeps running after broadcasting its leave, so that the leave can
    /// propagate.
    pub leave_propagate_delay: Duration,
    /// The time scale of redialling. In a small cluster, lost seeds and recently failed members are
    /// dialled six times per interval, and members that failed long ago at most once. Lower values
    /// heal partitions sooner. Zero disables redialling.
    pub reconnect_interval: Duration,
    /// How long a failed member is remembered and retried. At most 30 days. Raising it lets longer
    /// partitions heal without a seed; lowering it frees memory, and names, sooner.
    pub reconnect_timeout: Duration,
    /// How long a member that left is retained, so that stale updates cannot revive it. At most 30
    /// days.
    pub tombstone_timeout: Duration,
    /// The interval between scans for expired members. At most one day.
    pub reap_interval: Duration,
    /// The maximum encoded size of a user event in bytes, up to 9,216. An event larger than a
    /// packet is fragmented; legacy members receive it by push/pull.
    pub user_event_size_limit: usize,
    /// The size of the user event history. Higher values let a member recover from a longer outage,
    /// but use more memory.
    ///
    /// The node keeps `event_buffer` × 4 KiB of events for repair. Events that arrive out of order
    /// may take as much again, or 4 MiB if that is more. This is also the window, in Lamport times,
    /// for replay on join and for deduplicating gossiped events.
    pub event_buffer: u64,
    /// The maximum encoded size of a query in bytes, up to 9,216. A query must also fit in one
    /// packet.
    pub query_size_limit: usize,
    /// The maximum encoded size of a query response in bytes, up to 9,216. A response is not
    /// relayed if the relay envelope would exceed this limit. If the limit is raised, a response
    /// datagram may exceed `packet_budget`.
    pub query_response_size_limit: usize,
    /// The window for deduplicating queries, in Lamport times.
    pub query_buffer: u64,
    /// A member that comes back within this time of having failed counts as flapping.
    pub flap_timeout: Duration,
    /// Whether to maintain network coordinates for round-trip estimates. They add about 50 bytes to
    /// each ack.
    pub coordinates: bool,
    /// The maximum number of cached peer coordinates, at about 70 bytes each. The most recent are
    /// kept.
    pub max_coordinates: u32,
    /// The wire formats that the node sends and accepts.
    pub wires: Wires,
    /// Whether to compress memberlist packets when that makes them smaller. Encoding takes about
    /// ten times as long. The native wire format is never compressed.
    pub compress_packets: bool,
    /// Whether to compress memberlist stream messages.
    pub compress_streams: bool,
    /// Whether to reject plaintext when a keyring is set. Disable it to migrate a running cluster
    /// to encryption: first accept both, then encrypt, then verify.
    pub verify_incoming: bool,
    /// Whether to encrypt outgoing traffic when a keyring is set.
    pub verify_outgoing: bool,
    /// The maximum size of one member's state in bytes: its keys and values, plus 32 bytes per key.
    /// It applies to this node and to its copies of the others, so use the same value on all nodes,
    /// or some will reject their peers' writes.
    ///
    /// At most 1 MiB, and never more than half of `max_stream_message`. With zero, the node has no
    /// state and receives none.
    pub state_size_limit: usize,
    /// The maximum total size of all members' state in bytes, and separately that of the cluster's
    /// keys after partitions merge (at least 4 MiB). The excess is dropped and counted.
    pub state_total_limit: usize,
    /// Whether to hold a vote when another node claims this node's name, and to stop after losing
    /// it. If disabled, both nodes keep running.
    pub resolve_conflicts: bool,
    /// The maximum datagram size in bytes, from 508 to 65,507. Query responses may exceed it.
    /// Values above the path MTU minus 48 risk IP fragmentation.
    pub packet_budget: usize,
    /// The maximum size of a received stream message in bytes. Larger messages are rejected unread.
    pub max_stream_message: usize,
    /// The maximum number of concurrent inbound streams. Together they may buffer four times
    /// `max_stream_message`; a stream that would exceed this is closed.
    ///
    /// A node also holds up to half as many tunnels, and a quarter as many each of idle streams and of dials on behalf of peers.
    pub max_inbound_streams: usize,
    /// The maximum number of members of any status. A full table evicts the members that have been
    /// gone longest. If there are none, new members are dropped and counted.
    ///
    /// Leave room for failed members: a node that evicts one at once can learn of it again from a peer.
    pub max_members: u32,
    /// The maximum number of concurrent indirect probes on behalf of peers.
    pub max_helper_probes: usize,
    /// The number of pending actions, beyond one per member, above which new ones may be dropped.
    pub max_pending_actions: usize,
}

impl Config {
    /// The bytes per second at which a transfer on a stream never times out. It does once it has fallen
    /// behind this rate by [`stream_timeout`](Self::stream_timeout), or has been silent for as long.
    pub const MIN_STREAM_RATE: u32 = 4_000;

    /// Returns the defaults for a single data centre.
    #[must_use]
    pub const fn lan() -> Self {
        Self {
            probe_interval: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            indirect_checks: 3,
            stream_ping: true,
            suspicion_mult: 4,
            suspicion_max_mult: 6,
            refusal_timeout: Duration::from_millis(2500),
            awareness_max: 8,
            lifeguard: Lifeguard::ON,
            gossip_interval: Duration::from_millis(200),
            gossip_burst: 6,
            gossip_nodes: 3,
            gossip_to_dead: Duration::from_secs(30),
            retransmit_mult: 4,
            push_pull_interval: Duration::from_secs(30),
            stream_timeout: Duration::from_secs(10),
            dead_reclaim: Duration::ZERO,
            broadcast_timeout: Duration::from_secs(5),
            leave_propagate_delay: Duration::from_secs(1),
            reconnect_interval: Duration::from_secs(30),
            reconnect_timeout: Duration::from_secs(24 * 3600),
            tombstone_timeout: Duration::from_secs(24 * 3600),
            reap_interval: Duration::from_secs(15),
            user_event_size_limit: limits::DEFAULT_USER_EVENT,
            event_buffer: 512,
            query_size_limit: limits::DEFAULT_QUERY,
            query_response_size_limit: limits::DEFAULT_QUERY_RESPONSE,
            query_buffer: 512,
            flap_timeout: Duration::from_secs(60),
            coordinates: true,
            max_coordinates: 16_384,
            wires: Wires::Auto,
            compress_packets: false,
            compress_streams: true,
            verify_incoming: true,
            verify_outgoing: true,
            state_size_limit: 65_536,
            state_total_limit: 64 * 1024 * 1024,
            resolve_conflicts: true,
            packet_budget: 1400,
            max_stream_message: 20 * 1024 * 1024,
            max_inbound_streams: 128,
            max_members: 131_072,
            max_helper_probes: 1024,
            max_pending_actions: 65_536,
        }
    }

    /// Returns the defaults for a cluster that spans data centres.
    #[must_use]
    pub const fn wan() -> Self {
        Self {
            probe_interval: Duration::from_secs(5),
            probe_timeout: Duration::from_secs(3),
            suspicion_mult: 6,
            gossip_interval: Duration::from_millis(500),
            gossip_nodes: 4,
            gossip_to_dead: Duration::from_secs(60),
            push_pull_interval: Duration::from_secs(60),
            stream_timeout: Duration::from_secs(30),
            ..Self::lan()
        }
    }

    /// Returns the defaults for nodes on one host.
    #[must_use]
    pub const fn local() -> Self {
        Self {
            probe_timeout: Duration::from_millis(200),
            indirect_checks: 1,
            suspicion_mult: 3,
            gossip_interval: Duration::from_millis(100),
            gossip_to_dead: Duration::from_secs(15),
            retransmit_mult: 2,
            push_pull_interval: Duration::from_secs(15),
            stream_timeout: Duration::from_secs(1),
            ..Self::lan()
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::lan()
    }
}

/// A validated [`Config`]. Clones share one allocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Config", into = "Config")]
pub struct Params(Arc<Config>);

impl TryFrom<Config> for Params {
    type Error = ConfigError;

    fn try_from(config: Config) -> Result<Self, ConfigError> {
        Self::new(config)
    }
}

impl From<Params> for Config {
    fn from(params: Params) -> Self {
        (*params).clone()
    }
}

/// Returns a [`ConfigError`] unless a field is within inclusive bounds.
macro_rules! within {
    ($config:ident.$field:ident, $min:expr, $max:expr) => {
        if !($min..=$max).contains(&$config.$field) {
            return Err(ConfigError::new(
                stringify!($field),
                [$config.$field, $min, $max],
            ));
        }
    };
}

impl Params {
    /// Validates the settings.
    ///
    /// # Errors
    /// Fails if a field is out of range. The error names the field, its value and the valid range.
    pub fn new(config: Config) -> Result<Self, ConfigError> {
        const DAY: Duration = Duration::from_secs(24 * 3600);
        const MONTH: Duration = Duration::from_secs(30 * 24 * 3600);
        const MS: Duration = Duration::from_millis(1);
        // A 32-bit target cannot address that much.
        let tebibyte = usize::try_from(1_u64 << 40).unwrap_or(usize::MAX);
        let c = &config;
        within!(c.probe_interval, MS, MONTH);
        within!(c.probe_timeout, MS, c.probe_interval);
        within!(c.refusal_timeout, Duration::ZERO, MONTH);
        within!(c.gossip_interval, MS, MONTH);
        within!(c.gossip_burst, 0, 64);
        within!(c.gossip_to_dead, Duration::ZERO, MONTH);
        within!(c.push_pull_interval, Duration::ZERO, MONTH);
        within!(c.stream_timeout, MS, MONTH);
        within!(c.dead_reclaim, Duration::ZERO, MONTH);
        within!(c.broadcast_timeout, MS, MONTH);
        within!(c.leave_propagate_delay, Duration::ZERO, MONTH);
        within!(c.reconnect_interval, Duration::ZERO, MONTH);
        within!(c.reconnect_timeout, Duration::ZERO, MONTH);
        within!(c.tombstone_timeout, Duration::ZERO, MONTH);
        within!(c.reap_interval, MS, DAY);
        within!(c.indirect_checks, 0, 32);
        within!(c.suspicion_mult, 1, 1000);
        within!(c.suspicion_max_mult, 0, 1000);
        within!(c.awareness_max, 1, 64);
        within!(c.gossip_nodes, 1, 64);
        within!(c.retransmit_mult, 1, 36);
        within!(c.user_event_size_limit, 1, limits::MAX_USER_EVENT);
        within!(c.event_buffer, 1, 1 << 20);
        within!(c.query_size_limit, 1, 9216);
        within!(c.query_response_size_limit, 1, limits::MAX_QUERY_RESPONSE);
        within!(c.query_buffer, 1, 1 << 20);
        within!(c.flap_timeout, Duration::ZERO, MONTH);
        within!(c.max_coordinates, 1, 1 << 24);
        within!(c.state_size_limit, 0, 1 << 20);
        within!(c.state_total_limit, 0, tebibyte);
        within!(c.packet_budget, 508, 65_507);
        within!(c.max_stream_message, 65_536, 1 << 30);
        within!(c.max_inbound_streams, 1, 65_536);
        within!(c.max_members, 2, 1 << 24);
        within!(c.max_helper_probes, 1, 1 << 20);
        within!(c.max_pending_actions, 64, 1 << 24);
        Ok(Self(Arc::new(config)))
    }
}

impl Deref for Params {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.0
    }
}

/// A setting out of bounds.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} {message}")]
pub struct ConfigError {
    field: &'static str,
    message: alloc::string::String,
}

impl ConfigError {
    pub(crate) fn new<T: fmt::Debug>(field: &'static str, [value, min, max]: [T; 3]) -> Self {
        let message = alloc::format!("is {value:?}, expected {min:?} to {max:?}");
        Self { field, message }
    }

    /// Returns the name of the invalid [`Config`] field.
    #[must_use]
    pub fn field(&self) -> &'static str {
        self.field
    }
}
