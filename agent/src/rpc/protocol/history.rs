//! Messages of the `why` command.

use crate::rpc::codec::records;

records! {
    /// Body of `why`.
    pub struct WhyRequest {
        /// Name of the member; empty for all.
        "Node" => node: String,
    }

    /// Response to `why`.
    pub struct HistoryResponse {
        /// The member's current status; empty if the member is unknown or none was named.
        "Status" => status: String,
        /// Its history, or that of all members if none was named, oldest first.
        "History" => history: Vec<Happening>,
    }

    /// An entry in a member's history. Consecutive repeats are merged.
    pub struct Happening {
        /// Name of the member; empty from agents that report only one member.
        "Node" => node: String,
        /// The last occurrence, in milliseconds since 1970 by the agent's clock.
        "Time" => time: i64,
        /// The event, such as `member-failed` or `suspected`.
        "Event" => event: String,
        /// The cause, as human-readable text.
        "Cause" => cause: String,
        /// The number of consecutive occurrences; 0 from agents that do not count.
        "Count" => count: u64,
        /// The first occurrence.
        "Since" => since: i64,
    }

    /// The subset of [`HistoryResponse`] that every release sends.
    pub struct WhyResponse {
        /// The member's current status; empty if the member is unknown.
        "Status" => status: String,
        /// Its history, oldest first.
        "History" => history: Vec<StoryEntry>,
    }

    /// An entry in a member's history.
    pub struct StoryEntry {
        /// When, in milliseconds since 1970 by the agent's clock.
        "Time" => time: i64,
        /// The event, such as `member-failed` or `suspected`.
        "Event" => event: String,
        /// The cause, as human-readable text.
        "Cause" => cause: String,
    }
}
