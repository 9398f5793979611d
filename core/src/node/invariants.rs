//! The node's internal invariants. The simulator verifies them; nothing else calls this code.

use super::Node;
use crate::wire::Wire;

/// Returns the text of the first condition that is false.
macro_rules! first_false {
    ($($condition:expr,)*) => { None$(.or((!$condition).then_some(stringify!($condition))))* };
}

impl Node {
    /// Recomputes the totals that the node maintains incrementally, and returns a violated
    /// invariant. Call it on a drained node. It takes time linear in the node's state.
    #[doc(hidden)]
    #[must_use]
    pub fn violated_invariant(&self) -> Option<&'static str> {
        let it = self.counters();
        let table = self.members.table();
        let native = self.params().wires.include(Wire::Native);
        let foreign = it.dropped_other_cluster + it.dropped_undecryptable + it.dropped_foreign;
        let unread = foreign + it.dropped_corrupt + it.dropped_empty;
        let records = || table.iter().map(|(_, record)| record);
        first_false! {
            table.len() == records().count(),
            table.live() == records().filter(|it| it.state().is_live()).count(),
            table.leaving() == records().filter(|it| it.is_leaving()).count(),
            table.iter().all(|(slot, it)| table.find((&it.profile.name).into()) == Some(slot)),
            self.events.log.is_consistent() && self.events.buffer.is_consistent(),
            self.events.gossiped.is_consistent(),
            self.broadcast.is_consistent(),
            self.batcher.is_consistent(&self.members, &self.cx),
            self.members.are_suspicions_consistent(&self.cx),
            self.detector.is_consistent(&self.members, &self.cx),
            self.states.is_consistent(),
            self.transport.streams.is_consistent(),
            it.memberlist_datagram_bytes_sent <= it.datagram_bytes_sent,
            it.memberlist_datagram_bytes_sent >= it.memberlist_datagrams_sent,
            it.memberlist_datagram_bytes_received <= it.datagram_bytes_received,
            it.memberlist_datagram_bytes_received >= it.memberlist_datagrams_received,
            it.memberlist_stream_bytes_sent <= it.stream_bytes_sent,
            it.memberlist_stream_bytes_received <= it.stream_bytes_received,
            native || it.memberlist_datagrams_sent == it.datagrams_sent,
            native || it.memberlist_datagrams_received + unread >= it.datagrams_received,
            it.failed_probes + it.probes_saved_by_helpers + it.probes_saved_by_stream <= it.probes,
            it.refused_probes <= it.failed_probes,
            it.round_trips <= it.probes,
            it.round_trip_micros + it.zero_round_trips >= it.round_trips,
            it.verification_pings > 0 || it.verification_acks == 0,
            it.event_gaps <= it.differences,
        }
    }
}
