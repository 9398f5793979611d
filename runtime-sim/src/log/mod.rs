//! What the services of a run log and send, each line with its node and the simulated time.
//!
//! - `timeline`: the node whose code is running, and the latest lines
//! - `chain`: the latest packets of the services' own sockets, and the way from a node to an obstacle
//! - `files`: the file calls around each fault, and what the disk has lost
//! - `messages`: the lines for a service's commands and messages
//! - `subscriber`: receives the lines of `tracing`
//! - `stamp`: passes those on to the test's own subscriber

mod chain;
pub(crate) mod files;
pub(crate) mod messages;
mod stamp;
pub(crate) mod subscriber;
pub(crate) mod timeline;
