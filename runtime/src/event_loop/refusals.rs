//! The warning about datagrams that the system has refused to send.

use std::io;
use std::mem;
use std::net::SocketAddr;
use std::time::Duration;

use serf_core::Instant;

use crate::platform::sockets::canonical;

/// The least time between two warnings. A firewall's rule refuses every datagram.
const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Refusals {
    next_warning: Instant,
    /// The refusals since the last warning.
    unreported: u64,
}

impl Refusals {
    /// Notes a refusal, and returns a warning if one is due.
    pub(super) fn note(
        &mut self,
        to: SocketAddr,
        error: &io::Error,
        now: Instant,
    ) -> Option<String> {
        if now < self.next_warning {
            self.unreported += 1;
            return None;
        }
        self.next_warning = now + INTERVAL;
        let cause = match error.kind() {
            io::ErrorKind::WouldBlock => "the socket's send buffer is full".to_owned(),
            _ => error.to_string(),
        };
        let others = match mem::take(&mut self.unreported) {
            0 => String::new(),
            count => format!("; {count} more were not sent since the last warning"),
        };
        Some(format!(
            "Failed to send a datagram to {}: {cause}{others}",
            canonical(to)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_names_the_cause_once_a_minute_and_counts_the_rest() {
        let to = SocketAddr::from(([10, 0, 0, 2], 7946));
        let error = io::Error::other("not permitted");
        let mut refusals = Refusals::default();
        let warnings: Vec<_> = (0..90)
            .filter_map(|second| refusals.note(to, &error, Instant::from_millis(second * 1_000)))
            .collect();
        let first = "Failed to send a datagram to 10.0.0.2:7946: not permitted";
        let second = format!("{first}; 59 more were not sent since the last warning");
        assert_eq!(warnings, [first, &second]);
    }
}
