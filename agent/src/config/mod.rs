//! The agent's configuration: from flags and files, as they are written ([`RawConfig`]), to what
//! the agent runs on ([`Settings`]).

mod address;
mod detection;
mod discovery;
mod document;
mod effective;
mod extensions;
mod invalid;
mod merge;
mod object;
mod raw;
mod runtime;
mod settings;
mod signing;
mod state;

pub use crate::handler::{EventScript, InvalidScript};
pub(crate) use address::check_listener;
pub use address::{Interface, interfaces};
pub(crate) use discovery::Discovery;
pub(crate) use document::Document;
pub use invalid::InvalidConfig;
pub use raw::{ConfigFileError, Mdns, RawConfig};
pub use runtime::Runtime;
pub use settings::{Discover, Join, Settings};
