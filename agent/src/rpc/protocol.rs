//! The messages of the RPC protocol (wire-protocol reference, section 12).
//!
//! A connection carries bare msgpack values: a request is a [`RequestHeader`] and, for most
//! commands, a body; a response is a [`ResponseHeader`] and, for some, a body.

pub mod command;
pub mod error;

mod coordinates;
mod events;
mod history;
mod keyring;
mod members;
mod queue;
mod reachability;
mod rollouts;
mod scenario;
mod services;
mod session;
mod state;

pub use self::coordinates::*;
pub use self::events::*;
pub use self::history::*;
pub use self::keyring::*;
pub use self::members::*;
pub use self::queue::*;
pub use self::reachability::*;
pub use self::rollouts::*;
pub use self::scenario::*;
pub use self::services::*;
pub use self::session::*;
pub use self::state::*;
