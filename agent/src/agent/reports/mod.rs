//! Records what has happened, for an operator to read in the log and in `serf why`.
//!
//! - `story`: the history of each member
//! - `lossy`: members that lose packets
//! - `audit`: who has changed keys, bans, drains and cluster keys
//! - `dissemination`: whether membership updates travel in batches or by gossip
//! - `pings`: pings that were meant for another node
//! - `storage`: problems with the snapshot
//! - `deletions`: absent members that would bring deleted keys back
//! - `returned_keys`: keys that may have come back in that way

pub(crate) mod audit;
pub(crate) mod deletions;
pub(crate) mod dissemination;
pub(super) mod lossy;
pub(crate) mod pings;
pub(crate) mod returned_keys;
pub(crate) mod storage;
pub(crate) mod story;
