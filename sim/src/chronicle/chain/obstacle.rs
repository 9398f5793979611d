//! What dropped or delayed a packet.

use std::fmt;

use crate::faults::FaultCounts;
use crate::hosts::State;
use crate::network::{Queued, Traffic};
use crate::world::World;

/// The reason why a packet did not get through at once. An index names the node that is at fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle {
    Loss,
    Burst,
    Mtu,
    Damage,
    Reordering,
    Partition,
    /// The queue of a link that nodes share, of a narrow uplink, and of a host's own interface.
    SharedLink,
    Uplink,
    Interface,
    /// A drop that raised no counter which is known here.
    Network,
    Key,
    Down(usize),
    Paused(usize),
    Blocked(usize),
    Slow(usize),
    SocketBuffer,
}

impl Obstacle {
    /// Returns what the network did to the one packet that it handled between two readings of its
    /// counters.
    pub(super) fn counted(before: &FaultCounts, after: &FaultCounts) -> Option<Self> {
        let mut risen = after
            .iter()
            .zip(before.iter())
            .filter(|(now, then)| now != then);
        risen.find_map(|((counter, _), _)| match counter {
            "lost_datagrams" | "retransmitted_segments" => Some(Self::Loss),
            "burst_losses" => Some(Self::Burst),
            "oversized_datagrams" => Some(Self::Mtu),
            "flipped_datagrams" | "truncated_datagrams" | "severed_streams" => Some(Self::Damage),
            "reordered_datagrams" => Some(Self::Reordering),
            "cut_datagrams" => Some(Self::Partition),
            "uplink_overflows" | "uplink_waits" => Some(Self::Uplink),
            "socket_overflows" => Some(Self::Interface),
            _ if counter.ends_with("_overflows") => Some(Self::SharedLink),
            _ => None,
        })
    }

    /// Returns the queue in which a datagram waits longest, and the seconds that it spends there.
    pub(super) fn longest_queue(queued: Queued) -> (Self, f64) {
        let (queue, nanos) = [
            (Self::Uplink, queued.uplink),
            (Self::SharedLink, queued.shared),
        ]
        .into_iter()
        .fold((Self::Interface, queued.interface), |longest, next| {
            std::cmp::max_by_key(longest, next, |&(_, nanos)| nanos)
        });
        (queue, nanos as f64 / 1e9)
    }

    pub(super) const fn is_queue(self) -> bool {
        matches!(self, Self::SharedLink | Self::Uplink | Self::Interface)
    }

    /// Returns what keeps a node from reading a packet now.
    pub(super) fn at_receiver(world: &World, node: usize, lacks_key: bool) -> Option<Self> {
        let host = &world.hosts[node];
        match host.state {
            State::Down | State::Left => Some(Self::Down(node)),
            _ if lacks_key => Some(Self::Key),
            State::Paused => Some(Self::Paused(node)),
            State::Running if host.blocked => Some(Self::Blocked(node)),
            State::Running => host.slowed.then_some(Self::Slow(node)),
        }
    }

    /// Returns what holds a stream up now.
    pub(super) fn of_stream(world: &World, from: usize, to: usize) -> Option<Self> {
        let passes = |from, to| world.network.passes(from, to, Traffic::Streams);
        if passes(from, to) && passes(to, from) {
            let keys = |node| Some(world.node(node)?.keyring()?.keys());
            let lacks_key = keys(from)
                .zip(keys(to))
                .is_some_and(|(theirs, own)| !theirs.iter().any(|key| own.contains(key)));
            Self::at_receiver(world, to, lacks_key)
        } else {
            Some(Self::Partition)
        }
    }

    /// Returns `true` if no packet gets past it.
    pub(super) fn is_fatal(self) -> bool {
        matches!(
            self,
            Self::Down(_) | Self::Key | Self::Damage | Self::Partition
        )
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Loss => "packet loss",
            Self::Burst => "a burst of loss",
            Self::Mtu => "larger than the MTU",
            Self::Damage => "damaged",
            Self::Reordering => "reordered",
            Self::Partition => "a partition",
            Self::SharedLink => "the queue of a shared link",
            Self::Uplink => "the queue of the sender's narrow uplink",
            Self::Interface => "the queue of the sender's network interface",
            Self::Network => "in the network",
            Self::Key => "the receiver lacks the key",
            Self::Down(_) => "the receiver is down",
            Self::Paused(_) => "the receiver is paused",
            Self::Blocked(_) => "a blocked node",
            Self::Slow(_) => "the receiver is slow",
            Self::SocketBuffer => "a full socket buffer",
        })
    }
}
