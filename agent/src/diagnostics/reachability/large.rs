//! Remembers the peers that large packets do not reach. The node knows that only while it uses their links.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serf_core::Name;

/// How long a peer stays listed after the node has last reported it.
const MEMORY: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct LargePackets {
    previous: Vec<Name>,
    last_reported: BTreeMap<Name, Instant>,
}

impl LargePackets {
    /// Takes the node's report. A peer must be in two in a row, because after a burst of loss the next
    /// large packet soon arrives.
    pub(super) fn record(&mut self, peers: Vec<Name>, now: Instant) {
        for peer in peers.iter().filter(|peer| self.previous.contains(peer)) {
            self.last_reported.insert(peer.clone(), now);
        }
        self.last_reported.retain(|_, at| now - *at < MEMORY);
        self.previous = peers;
    }

    pub(super) fn peers(&self) -> Vec<Name> {
        self.last_reported.keys().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_listed_from_its_second_report_until_long_after_its_last() {
        let peer = vec![Name::new("far").unwrap()];
        let now = Instant::now();
        let mut large = LargePackets::default();
        for report in [&peer, &Vec::new(), &peer] {
            large.record(report.clone(), now);
            assert!(large.peers().is_empty());
        }
        large.record(peer.clone(), now);
        large.record(Vec::new(), now + MEMORY / 2);
        assert_eq!(large.peers(), peer);
        large.record(Vec::new(), now + MEMORY);
        assert!(large.peers().is_empty());
    }
}
