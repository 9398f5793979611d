//! Accepting datagrams, and counting those that cannot be read.

use super::Transport;
use crate::context::Cx;
use crate::stats::Counters;
use crate::wire::Wire;
use crate::wire::memberlist::{MessageError as Refused, PacketError};

impl Transport {
    /// Counts a datagram and strips its label. Returns `None` if it belongs to another cluster.
    #[inline(always)]
    pub(crate) fn accept_datagram<'a>(&self, bytes: &'a [u8], cx: &mut Cx) -> Option<&'a [u8]> {
        cx.counters.datagrams_received += 1;
        cx.counters.datagram_bytes_received += bytes.len() as u64;
        let bytes = self.envelope.unlabel(bytes);
        if bytes.is_none() {
            cx.counters.dropped_other_cluster += 1;
        }
        bytes
    }
}

impl Cx {
    /// Counts a packet that is not native. Returns whether to decode it in memberlist's format.
    pub(crate) fn accept_memberlist(&mut self, bytes: &[u8]) -> bool {
        let wire = self.wire_of(bytes);
        let counters = &mut self.counters;
        if wire != Some(Wire::Memberlist) {
            *match bytes {
                [] => &mut counters.dropped_empty,
                _ => &mut counters.dropped_foreign,
            } += 1;
            return false;
        }
        counters.memberlist_datagrams_received += 1;
        counters.memberlist_datagram_bytes_received += bytes.len() as u64;
        true
    }
}

impl Counters {
    /// Counts an invalid packet in memberlist's format.
    pub(crate) fn count_unreadable(&mut self, error: PacketError) {
        *match error {
            PacketError::Empty => &mut self.dropped_empty,
            PacketError::Corrupt => &mut self.dropped_corrupt,
            PacketError::Truncated => &mut self.dropped_truncated,
            PacketError::Inflate(_) => &mut self.dropped_compressed,
        } += 1;
    }

    /// Counts an invalid message in memberlist's format.
    pub(crate) fn count_refused(&mut self, error: Refused) {
        *match error {
            Refused::Unknown { .. } | Refused::UnknownSerf { .. } => &mut self.skipped_unknown,
            Refused::Versions { .. } | Refused::Address { .. } => &mut self.dropped_invalid_member,
            Refused::Inflate(_) => &mut self.dropped_compressed,
            Refused::TooDeep | Refused::TooMany => &mut self.dropped_nested,
            Refused::Empty => &mut self.dropped_empty,
            Refused::Truncated => &mut self.dropped_truncated,
            Refused::Trailing { .. } => &mut self.dropped_trailing,
            Refused::Malformed => &mut self.dropped_malformed,
        } += 1;
    }
}
