//! A member's response to the query, in JSON. Later releases may add fields.

use serde::{Deserialize, Serialize};

/// The paths in one report. A member that knows more sends a random sample.
pub(super) const MAX_PATHS: usize = 32;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) paths: Vec<BrokenPath>,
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
        Some(report)
    }
}
