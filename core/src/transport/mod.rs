//! Moves messages in and out of datagrams and streams.
//!
//! - `envelope`: the cluster label and encryption
//! - `peer_keys`: the peers that need an older key
//! - `receive`: accepting and counting datagrams
//! - `writer`: filling packets
//! - `streams`, `exchange`: the open streams, and the life cycle of each
//! - `refusal`: the reasons for which a stream is refused
//! - `kept`: idle streams between two direct messages
//! - `tunnels`: streams that carry datagrams
//! - `frame`: writing messages to streams

pub(crate) mod envelope;
pub(crate) mod exchange;
pub(crate) mod frame;
pub(crate) mod kept;
mod peer_keys;
mod receive;
pub(crate) mod refusal;
pub(crate) mod streams;
mod tunnels;
pub(crate) mod writer;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use self::envelope::Envelope;
use self::kept::Kept;
use self::streams::Streams;
use self::tunnels::Tunnels;
use crate::context::Cx;
use crate::rng::Rng;
use crate::wire::label::Label;
use crate::wire::memberlist::{Compressor, Unpacker};

/// The sequence number of a ping for whose ack nothing waits. In a datagram it offers the primary key or carries a
/// suspicion, and on a stream it tests whether a suspect refuses connections.
pub(crate) const UNAWAITED_SEQ: u32 = u32::MAX;

/// The transport's state. Frequently used fields come first in memory.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Transport {
    pub(crate) envelope: Envelope,
    /// A reusable buffer for the coordinate of an ack.
    #[serde(skip)]
    pub(crate) scratch: Vec<u8>,
    pub(crate) streams: Streams,
    pub(crate) kept: Kept,
    tunnels: Tunnels,
    /// Decompresses packets in memberlist's format.
    #[serde(skip, default = "Unpacker::new")]
    pub(crate) unpacker: Unpacker,
    #[serde(skip, default = "Compressor::new")]
    pub(crate) compressor: Compressor,
}

impl Transport {
    pub(crate) fn new(label: Label, nonces: Rng) -> Self {
        Self {
            envelope: Envelope::new(label, nonces),
            scratch: Vec::new(),
            streams: Streams::default(),
            kept: Kept::default(),
            tunnels: Tunnels::new(),
            unpacker: Unpacker::new(),
            compressor: Compressor::new(),
        }
    }

    /// Closes all connections, because the node stops.
    pub(crate) fn close_all(&mut self, cx: &mut Cx) {
        self.streams.abandon_all(cx);
        self.close_tunnels(cx);
        self.kept.close_all(cx);
    }
}
