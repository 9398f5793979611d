//! What a host knows of the application that runs beside its node.

use serf_core::Instant;

/// The application's side of a host. The application itself keeps the contents of its files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tenant {
    /// Whether its process goes on after the node has stopped, until it exits or is killed.
    pub(crate) lingers: bool,
    /// When the disk last stopped being full, or the far future while it is.
    pub(crate) disk_full_until: Instant,
}
