//! Messages that send and stream events and queries.

use std::collections::BTreeMap;

use super::Member;
use crate::rpc::codec::{Bytes, records};

records! {
    /// Body of `event`.
    pub struct EventRequest {
        /// Name of the event.
        "Name" => name: String,
        /// The payload.
        "Payload" => payload: Option<Bytes>,
        /// Whether receivers may keep only the newest of this name.
        "Coalesce" => coalesce: bool,
    }

    /// Body of `stream`.
    pub struct StreamRequest {
        /// Comma-separated filters; empty means all.
        "Type" => filter: String,
    }

    /// Record of `stream` for member events.
    pub struct MemberEventRecord {
        /// Such as `member-join`.
        "Event" => event: String,
        /// The affected members.
        "Members" => members: Vec<Member>,
    }

    /// Record of `stream` for user events.
    pub struct UserEventRecord {
        /// `user`.
        "Event" => event: String,
        /// Its Lamport time.
        "LTime" => ltime: u64,
        /// Its name.
        "Name" => name: String,
        /// The payload.
        "Payload" => payload: Option<Bytes>,
        /// Whether receivers may keep only the newest of this name.
        "Coalesce" => coalesce: bool,
    }

    /// Record of `stream` for queries.
    pub struct QueryEventRecord {
        /// `query`.
        "Event" => event: String,
        /// Its number on this connection, to be given with the answer.
        "ID" => id: u64,
        /// Its Lamport time.
        "LTime" => ltime: u64,
        /// Its name.
        "Name" => name: String,
        /// The payload.
        "Payload" => payload: Option<Bytes>,
    }

    /// Record of `stream` for lost events, if the filter includes `loss`. An extension.
    #[non_exhaustive]
    pub struct LossRecord {
        /// `loss`.
        "Event" => event: String,
        /// `missed` if the node could not recover user events, or `lagged` if the agent or this client
        /// fell behind.
        "Reason" => reason: String,
        /// For `lagged`, the number of dropped events, whether or not they match the filter.
        "Count" => count: u64,
        /// For `missed`, the first Lamport time that may be affected.
        "From" => from: u64,
        /// For `missed`, the first later Lamport time that is not.
        "Until" => until: u64,
    }

    /// Body of `query`.
    pub struct QueryRequest {
        /// Names of the nodes asked; none means all.
        "FilterNodes" => filter_nodes: Option<Vec<String>>,
        /// Pattern for each tag of the nodes asked.
        "FilterTags" => filter_tags: Option<BTreeMap<String, String>>,
        /// Ask for an acknowledgement from each.
        "RequestAck" => request_ack: bool,
        /// Copies of each answer sent through other members.
        "RelayFactor" => relay_factor: u8,
        /// Nanoseconds; 0 means the agent's default.
        "Timeout" => timeout: i64,
        /// Name of the query.
        "Name" => name: String,
        /// The payload.
        "Payload" => payload: Option<Bytes>,
    }

    /// Record of `query`.
    pub struct QueryRecord {
        /// `ack`, `response` or, as the last one, `done`.
        "Type" => kind: String,
        /// The responding member; empty in the last record.
        "From" => from: String,
        /// The response. As an extension, the last record lists the members that did not answer, one
        /// per line with the reason.
        "Payload" => payload: Option<Bytes>,
    }

    /// Body of `respond`.
    pub struct RespondRequest {
        /// The number of the query on this connection's stream.
        "ID" => id: u64,
        /// The answer.
        "Payload" => payload: Option<Bytes>,
    }
}

/// The values of [`QueryRecord::kind`].
pub mod query {
    /// A member has received the query.
    pub const ACK: &str = "ack";
    /// A member answers.
    pub const RESPONSE: &str = "response";
    /// The query has ended.
    pub const DONE: &str = "done";
}
