//! Procedures that a client asks of one agent, and in which the other agents take part.
//!
//! - `rotation`: replaces the gossip key
//! - `applied`: waits until every member has applied this agent's tags and services
//! - `rollout`: runs a handler on members in batches; `requests`: receives its direct requests
//! - `diagnosis`: surveys the paths between members
//! - `audience`: addresses their queries to the members that know them
//!
//! The others ask with a query of a reserved name, which `events::verified` passes to its
//! responder. A new procedure of this kind gets a module here, and its command a file in `cli`.

pub(super) mod applied;
mod audience;
pub(crate) mod diagnosis;
pub(crate) mod requests;
pub(crate) mod rollout;
pub(super) mod rotation;
