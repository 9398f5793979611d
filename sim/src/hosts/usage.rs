//! The traffic counters of a host.

/// A node's traffic counters, accumulated across restarts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
#[repr(C)]
pub struct Usage {
    /// Datagrams sent.
    pub datagrams_sent: u64,
    /// Bytes sent in datagrams.
    pub datagram_bytes_sent: u64,
    /// Datagrams handed to the node.
    pub datagrams_received: u64,
    /// Bytes received in datagrams.
    pub datagram_bytes_received: u64,
    /// Times the node was woken by its deadline.
    pub ticks: u64,
    /// Datagrams of this node that the network lost.
    pub datagrams_lost: u64,
    /// Datagrams for this node that were dropped because it was down or its socket buffer was full.
    pub datagrams_dropped: u64,
    /// Streams dialled.
    pub streams_opened: u64,
    /// Bytes written to streams.
    pub stream_bytes_sent: u64,
    /// Bytes received from streams.
    pub stream_bytes_received: u64,
}

impl Usage {
    /// Returns the bytes sent in datagrams and streams together.
    #[must_use]
    pub fn bytes_sent(&self) -> u64 {
        self.datagram_bytes_sent + self.stream_bytes_sent
    }
}

impl std::ops::AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        self.datagrams_sent += other.datagrams_sent;
        self.datagram_bytes_sent += other.datagram_bytes_sent;
        self.datagrams_received += other.datagrams_received;
        self.datagram_bytes_received += other.datagram_bytes_received;
        self.datagrams_lost += other.datagrams_lost;
        self.datagrams_dropped += other.datagrams_dropped;
        self.streams_opened += other.streams_opened;
        self.stream_bytes_sent += other.stream_bytes_sent;
        self.stream_bytes_received += other.stream_bytes_received;
        self.ticks += other.ticks;
    }
}
