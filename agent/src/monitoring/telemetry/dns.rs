//! The metrics of the DNS server.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{Reading, counter};

/// The response codes that the server sends, in the order of their numbers (RFC 1035, 4.1.1).
const CODES: [&str; 6] = [
    "NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED",
];

/// Counts queries by the code of their reply, without a lock or an allocation.
#[derive(Debug, Default)]
pub(crate) struct DnsCounters([AtomicU64; CODES.len()]);

impl DnsCounters {
    /// Counts an encoded reply, whose code is the lower half of its fourth byte.
    pub(crate) fn count(&self, reply: &[u8]) {
        let code = reply.get(3).map(|byte| usize::from(byte & 0x0f));
        if let Some(count) = code.and_then(|code| self.0.get(code)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(super) fn read(&self) -> impl Iterator<Item = Reading> {
        CODES.iter().zip(&self.0).map(|(code, count)| {
            let count = count.load(Ordering::Relaxed);
            counter("dns_queries", Some(("code", code)), count)
        })
    }
}
