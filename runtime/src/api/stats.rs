//! Statistics of a running node.

use crate::files::{SnapshotStatus, StoreStatus};
use serf_core::{Counters, Dissemination, LamportTime, Name, QueueReport, Reachability};

/// A snapshot of a node's statistics, returned by [`Handle::stats`](crate::Handle::stats).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Protocol counters, including drops by cause.
    pub counters: Counters,
    /// Socket counters.
    pub sockets: SocketCounters,
    /// Lifeguard's local health score: 0 is healthy.
    pub health_score: u8,
    /// Members of any status, this node included.
    pub members: usize,
    /// Live members, including suspects and this node.
    pub alive: usize,
    /// Members that failed.
    pub failed: usize,
    /// Members that left or are leaving.
    pub left: usize,
    /// How the node spreads membership updates.
    pub dissemination: Dissemination,
    /// Whether the node seems cut off or in a minority, and which peers it reaches only by a detour.
    pub reachability: Reachability,
    /// The state of the broadcast queues.
    pub queues: QueueReport,
    /// The Lamport time of the next join or leave.
    pub member_time: LamportTime,
    /// The Lamport time of the next user event.
    pub event_time: LamportTime,
    /// The Lamport time of the next query.
    pub query_time: LamportTime,
    /// The number of times this node's coordinate was reset because it became invalid.
    pub coordinate_resets: u32,
    /// Whether the node has a keyring.
    pub encrypted: bool,
    /// Whether no recent traffic could be decrypted, which means that a missing key isolates this
    /// node.
    pub cannot_decrypt: bool,
    /// The live members that have missed a key rotation; see
    /// [`Node::members_without_primary_key`](serf_core::Node::members_without_primary_key).
    pub members_without_primary_key: Vec<Name>,
    /// The snapshot writer's status, if a snapshot is configured.
    pub snapshot: Option<SnapshotStatus>,
    /// The status of the store beside the snapshot, if the snapshot is a regular file.
    pub store: Option<StoreStatus>,
    /// The number of joins that have reached another node, including the rejoin from a snapshot.
    pub joins: u64,
    /// The number of event subscriptions.
    pub subscribers: usize,
}

/// Monotonic counters of socket activity since startup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SocketCounters {
    /// Wake-ups of the event loop.
    pub wakes: u64,
    /// Datagrams that the system refused to send: no route, too large, filtered.
    pub send_errors: u64,
    /// Datagrams dropped because the socket's send buffer was full.
    pub send_buffer_full: u64,
    /// Receive errors, mostly ICMP reports about earlier datagrams.
    pub receive_errors: u64,
    /// Outbound streams opened.
    pub streams_dialled: u64,
    /// Inbound streams accepted.
    pub streams_accepted: u64,
    /// Failed accepts, for example when out of file descriptors.
    pub accept_errors: u64,
    /// Connections closed at once because too many were open.
    pub refused_connections: u64,
    /// Streams aborted because their output exceeded the message size limit.
    pub overflowed_streams: u64,
}
