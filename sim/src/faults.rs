//! How often each fault really happened: a run in which none did has shown nothing.

macro_rules! faults {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// Counters of the faults injected since the world started.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        #[non_exhaustive]
        pub struct Faults {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Faults {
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
    /// Datagrams lost because the uplink of their sender had no room to queue them.
    uplink_overflows,
    /// Datagrams and segments that waited in the uplink of their sender.
    uplink_waits,
    /// Datagrams lost because the socket buffer of their receiver was full.
    socket_overflows,
    /// Segments of streams that were lost and sent again later.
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
    /// Inputs that a node got late, as it was paused or blocked.
    late_inputs,
    /// Times that a node's processor became slow.
    slow_downs,
    /// Inputs that waited for a slow processor.
    slow_inputs,
    /// Times that a node's clock began to run at another rate.
    clock_drifts,
    /// Nodes that came back at another address.
    moves,
    /// Nodes that came back under another name.
    renames,
    /// Nodes that took a name which another one has.
    shared_names,
    /// Nodes that came back at the address of another one.
    taken_addresses,
    /// Source ports assigned by NATs.
    translations,
    /// Forged datagrams.
    forged_datagrams,
    /// Hosts that lost power.
    power_losses,
    /// Processes that stopped in good order without leaving.
    shutdowns,
    /// Datagrams sent over a link that differs from the default one.
    link_fault_datagrams,
    /// Connections that a partition rejected.
    rejected_streams,
    /// Times that a wall clock was set wrong.
    wrong_wall_clocks,
    /// Times that a node's message queue became full.
    full_queues,
}
