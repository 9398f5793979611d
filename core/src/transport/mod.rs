//! Bytes in, bytes out: what is around messages, and how they travel.
//!
//! - `envelope`: the label of the cluster, and its encryption
//! - `wires`: which wire is spoken to whom
//! - `receive`: accepting and counting datagrams
//! - `streams`, `talk`: the open streams; the life of each, from its request to its end
//! - `frame`: writing messages to streams
//! - `outbox`: decisions that wait to be polled

pub(crate) mod envelope;
pub(crate) mod exchange;
pub(crate) mod frame;
mod receive;
pub(crate) mod streams;
pub(crate) mod writer;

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
pub(crate) struct Transport {
    pub(crate) envelope: Envelope,
    /// Holds the coordinate while an ack is written; kept for its memory.
    #[serde(skip)]
    pub(crate) scratch: Vec<u8>,
    pub(crate) streams: Streams,
    /// For packets of the memberlist wire that are compressed, or are to be.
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
            unpacker: Unpacker::new(),
            compressor: Compressor::new(),
        }
    }
}
