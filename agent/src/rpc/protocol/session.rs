//! Headers, and the messages that open a connection and control the agent.

use std::collections::BTreeMap;

use rmpv::Value;

use crate::rpc::codec::{Encode, Fields, Malformed, encode_record, records};

/// The version that a handshake asks for.
pub const VERSION: i32 = 1;

/// Response to `stats`: section to key to value.
pub type Stats = BTreeMap<String, BTreeMap<String, String>>;

/// Starts every request.
///
/// Decoding is stateful: a missing key keeps its value from the previous header. See
/// [`RequestHeader::update`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RequestHeader {
    /// Which command; see [`command`](super::command).
    pub command: String,
    /// Chosen by the client, echoed in all responses.
    pub seq: u64,
}

impl RequestHeader {
    /// Applies the next header of a connection.
    ///
    /// # Errors
    /// Not a record, or a field of the wrong type.
    pub fn update(&mut self, value: Value) -> Result<(), Malformed> {
        let mut fields = Fields::new(value, &["Command", "Seq"])?;
        if let Some(command) = fields.take_if_present("Command")? {
            self.command = command;
        }
        if let Some(seq) = fields.take_if_present("Seq")? {
            self.seq = seq;
        }
        Ok(())
    }
}

impl Encode for RequestHeader {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_record(&mut [("Command", &self.command), ("Seq", &self.seq)], out);
    }
}

records! {
    /// Starts every response and every record of a subscription.
    pub struct ResponseHeader {
        /// The sequence number of the request.
        "Seq" => seq: u64,
        /// Empty on success.
        "Error" => error: String,
    }

    /// Body of `handshake`.
    pub struct HandshakeRequest {
        /// Must be [`VERSION`].
        "Version" => version: i32,
    }

    /// Body of `auth`.
    pub struct AuthRequest {
        /// The token.
        "AuthKey" => auth_key: String,
    }

    /// Body of `monitor`.
    pub struct MonitorRequest {
        /// The lowest level to send.
        "LogLevel" => log_level: String,
    }

    /// Record of `monitor`.
    pub struct LogRecord {
        /// One line, without the newline.
        "Log" => log: String,
    }

    /// Response to `reload`. An invalid configuration is an error in the header instead.
    #[non_exhaustive]
    pub struct ReloadResponse {
        /// Warnings, the applied changes, and the changes that need a restart.
        "Messages" => messages: Vec<String>,
        /// The parts that could not be applied; empty if the configuration was accepted whole.
        "Errors" => errors: Vec<String>,
    }

    /// Body of `stop`.
    pub struct StopRequest {
        /// The `Seq` of the subscription.
        "Stop" => stop: u64,
    }
}

/// The encoding of a response header and, if there is one, its body.
#[must_use]
pub fn response(seq: u64, error: &str, body: Option<&dyn Encode>) -> Vec<u8> {
    // Preallocated for a list of keys, since a reallocation would leave a copy of them behind.
    let mut out = Vec::with_capacity(4096);
    let header = ResponseHeader {
        seq,
        error: error.to_owned(),
    };
    header.encode(&mut out);
    if let Some(body) = body {
        body.encode(&mut out);
    }
    out
}
