//! Counters of the faults that actually occurred, which show whether a run tested anything.

macro_rules! faults {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// Counters of the faults injected since the world started.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct FaultCounts {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl FaultCounts {
            /// Returns each counter with its name, in declaration order.
            pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),*].into_iter()
            }
        }
    };
}

faults! {
    /// Datagrams lost at random.
    lost_datagrams,
    /// Datagrams lost while their link was in a bad state.
    burst_losses,
    /// Datagrams that arrived twice.
    duplicated_datagrams,
    /// Datagrams that were held back, so that later ones overtook them.
    reordered_datagrams,
    /// Datagrams in which bits were flipped.
    flipped_datagrams,
    /// Truncated datagrams.
    truncated_datagrams,
    /// Old datagrams that were delivered again.
    replayed_datagrams,
    /// Datagrams dropped for exceeding the MTU.
    oversized_datagrams,
    /// Datagrams dropped by a partition.
    cut_datagrams,
    /// Datagrams dropped because the sender's uplink queue was full.
    uplink_overflows,
    /// Datagrams and segments that were queued in the sender's uplink.
    uplink_waits,
    /// Datagrams dropped because the sender's or the receiver's socket buffer was full.
    socket_overflows,
    /// Stream segments that were lost and retransmitted.
    retransmitted_segments,
    /// Stream segments delayed by a partition.
    stalled_segments,
    /// Connections refused by a partition or a crashed node's host.
    refused_streams,
    /// Streams that broke in the middle of a message.
    severed_streams,
    /// Crashes, including power losses.
    crashes,
    /// Nodes first started after time zero.
    late_starts,
    /// Restarts of any kind.
    restarts,
    /// Restarts that rejoined through previously known peers.
    restores,
    /// Restarts from a snapshot.
    snapshots,
    /// Process pauses.
    pauses,
    /// Nodes whose messages were held up.
    blocks,
    /// Outgoing messages that were delayed at blocked nodes.
    held_sends,
    /// Inputs that were delayed because the node was paused or blocked.
    late_inputs,
    /// Times that a node's processor became slow.
    slow_downs,
    /// Inputs that waited for a slow processor.
    slow_inputs,
    /// Changes of a node's clock rate.
    clock_drifts,
    /// Restarts at a new address.
    moves,
    /// Restarts under a new name.
    renames,
    /// Nodes that started under another node's name.
    shared_names,
    /// Restarts at another node's address.
    taken_addresses,
    /// Source ports assigned by NATs.
    translations,
    /// Forged datagrams.
    forged_datagrams,
    /// Hosts that lost power.
    power_losses,
    /// Clean shutdowns without a leave.
    shutdowns,
    /// Datagrams sent over a link that differs from the default one.
    link_fault_datagrams,
    /// Connections that a partition rejected.
    rejected_streams,
    /// Times that a wall clock was set wrong.
    wrong_wall_clocks,
    /// Times that a node's message queue became full.
    full_queues,
    /// Times that a node's disk became full.
    full_disks,
    /// Packets of streams that were sent over a link that differs from the default one.
    link_fault_segments,
    /// Packets that passed through a bottleneck.
    bottleneck_packets,
    /// Packets dropped because the queue of a bottleneck was full.
    bottleneck_overflows,
    /// Events, queries, writes and direct messages that were never sent, because their node was paused.
    work_dropped_in_pauses,
}
