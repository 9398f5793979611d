//! Bytes in, bytes out: what is around messages, and how they travel.
//!
//! - `envelope`: the label of the cluster, and its encryption
//! - `wires`: which wire is spoken to whom
//! - `receive`: accepting and counting datagrams
//! - `streams`, `talk`: the open streams; the life of each, from its request to its end
//! - `frame`: writing messages to streams
//! - `outbox`: decisions that wait to be polled

pub(super) mod envelope;
pub(super) mod frame;
pub(super) mod outbox;
mod receive;
pub(super) mod streams;
pub(super) mod talk;
pub(super) mod wires;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use self::envelope::Envelope;
use self::streams::Streams;
use crate::rng::Rng;
use crate::wire::label::Label;
use crate::wire::memberlist::{Compressor, Unpacker};

/// What messages pass through on their way in and out. In memory, what all need comes first.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(super) struct Transport {
    pub(super) envelope: Envelope,
    /// Holds the coordinate while an ack is written; kept for its memory.
    #[serde(skip)]
    pub(super) scratch: Vec<u8>,
    pub(super) streams: Streams,
    /// For packets of the memberlist wire that are compressed, or are to be.
    #[serde(skip, default = "Unpacker::new")]
    pub(super) unpacker: Unpacker,
    #[serde(skip, default = "Compressor::new")]
    pub(super) compressor: Compressor,
}

impl Transport {
    pub(super) fn new(label: Label, nonces: Rng) -> Self {
        Self {
            envelope: Envelope::new(label, nonces),
            scratch: Vec::new(),
            streams: Streams::default(),
            unpacker: Unpacker::new(),
            compressor: Compressor::new(),
        }
    }
}
