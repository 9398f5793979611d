//! A member's response to the query, in JSON. Later releases may add fields.

use serde::{Deserialize, Serialize};

/// The paths in one report. A member that knows more sends a random sample.
pub(super) const MAX_PATHS: usize = 32;

/// The peers in each of the other lists of a report.
pub(super) const MAX_PEERS: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) paths: Vec<BrokenPath>,
    /// The fingerprints of its gossip keys, the primary one first.
    #[serde(rename = "k", default, skip_serializing_if = "Vec::is_empty")]
    pub(super) keys: Vec<u16>,
    /// Some of the peers that it cannot decrypt, or that lack its primary key.
    #[serde(rename = "o", default, skip_serializing_if = "Vec::is_empty")]
    pub(super) other_keys: Vec<String>,
    /// Some of the peers that its large packets do not reach.
    #[serde(rename = "l", default, skip_serializing_if = "Vec::is_empty")]
    pub(super) without_large_packets: Vec<String>,
}

/// A peer that the member does not reach directly over UDP, TCP or both. The keys are short, because a
/// report must fit in a datagram.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BrokenPath {
    #[serde(rename = "p")]
    pub(super) peer: String,
    #[serde(rename = "u")]
    pub(super) udp: Udp<String>,
    #[serde(rename = "t", default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) lacks_tcp: bool,
    /// How long it has been broken.
    #[serde(rename = "s")]
    pub(super) seconds: u32,
}

/// How datagrams reach a peer. `M` identifies a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Udp<M> {
    Direct,
    Via(M),
    Stream,
    /// They do not, and the peer is listed as failed.
    Failed,
}

impl Report {
    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain data has a JSON form")
    }

    /// Returns `None` for anything else, such as the output of a handler that answers every query.
    pub(super) fn decode(payload: &[u8]) -> Option<Self> {
        let mut report: Self = serde_json::from_slice(payload).ok()?;
        report.paths.truncate(MAX_PATHS);
        report.other_keys.truncate(MAX_PEERS);
        report.without_large_packets.truncate(MAX_PEERS);
        Some(report)
    }
}
