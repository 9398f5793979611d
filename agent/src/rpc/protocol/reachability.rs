//! The messages that say what is broken in the cluster's network.

use crate::rpc::codec::records;

/// The values of [`ReachabilityCell::state`].
pub mod path_state {
    /// No member of the row knows of a broken path to the column.
    pub const OK: &str = "ok";
    /// Datagrams do not get there directly.
    pub const NO_UDP: &str = "no-udp";
    /// Connections do not open.
    pub const NO_TCP: &str = "no-tcp";
    /// Neither datagrams nor connections get there directly.
    pub const NO_PATH: &str = "no-path";
    /// The members of the column have failed, or have not answered.
    pub const NO_ANSWER: &str = "no-answer";
    /// No member of the row has reported its paths.
    pub const UNKNOWN: &str = "unknown";
}

records! {
    /// Response to `reachability`.
    #[derive(serde::Serialize)]
    #[non_exhaustive]
    pub struct ReachabilityResponse {
        /// The first problem, or the statement that none was found.
        "Summary" => summary: String,
        /// A sentence for each problem, the most serious first.
        "Problems" => problems: Vec<String>,
        /// What the result does not cover.
        "Notes" => notes: Vec<String>,
        /// A tag's key or `subnet`; empty if the groups are only lists of members.
        "GroupedBy" => grouped_by: String,
        /// The rows of the matrix. Its columns are the same groups.
        "Groups" => groups: Vec<ReachabilityGroup>,
        /// When the members had answered, in milliseconds since 1970.
        "Time" => time: i64,
        /// Up to 100 members that have a problem of their own.
        "Troubles" => troubles: Vec<MemberTrouble>,
    }

    /// A member with a problem.
    #[derive(serde::Serialize)]
    #[non_exhaustive]
    pub struct MemberTrouble {
        /// Its name.
        "Member" => member: String,
        /// `wrong-key`, `stalling`, `slow`, `lossy`, `unstable`, `silent` or `broken-paths`.
        "Cause" => cause: String,
        /// The evidence, as a clause.
        "Detail" => detail: String,
    }

    /// A row of the reachability matrix.
    #[derive(serde::Serialize)]
    #[non_exhaustive]
    pub struct ReachabilityGroup {
        /// A tag such as `zone=a`, a subnet, or some names.
        "Label" => label: String,
        /// The members that have not left.
        "Members" => members: u64,
        /// Those of them that have answered.
        "Reached" => reached: u64,
        /// The paths to each group.
        "Cells" => cells: Vec<ReachabilityCell>,
    }

    /// The paths from one group to another.
    #[derive(serde::Serialize)]
    #[non_exhaustive]
    pub struct ReachabilityCell {
        /// One of [`path_state`].
        "State" => state: String,
        /// Whether the state is known to apply to only some of the members.
        "Partial" => partial: bool,
    }
}
