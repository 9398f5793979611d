//! The agent's configuration: flags, files and variables as they are written ([`RawConfig`]), and the
//! validated result ([`Settings`]).

mod address;
mod detection;
mod discovery;
mod document;
mod effective;
mod extensions;
mod inline;
mod invalid;
mod merge;
mod object;
mod raw;
mod runtime;
mod secrets;
mod settings;
mod signing;
mod state;
mod template;

pub use crate::handler::{EventScript, InvalidScript};
pub(crate) use address::check_listener;
pub use address::{Interface, interfaces};
pub(crate) use discovery::Discovery;
pub(crate) use document::Document;
pub use invalid::InvalidConfig;
pub use raw::{ConfigFileError, Mdns, RawConfig};
pub use runtime::Runtime;
pub(crate) use secrets::Secrets;
pub(crate) use settings::profile;
pub use settings::{Discover, Join, Settings};
