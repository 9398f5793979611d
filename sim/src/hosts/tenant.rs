//! What a host knows of the application that runs beside its node.

use serf_core::Instant;

use super::Usage;
use super::traps::Traps;

/// The application's side of a host. The application itself keeps its sockets and the contents of its files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tenant {
    /// Whether its process goes on after the node has stopped, until it exits or is killed.
    pub(crate) lingers: bool,
    /// When the disk last stopped being full, or the far future while it is.
    #[cfg_attr(not(feature = "internal"), allow(dead_code))]
    pub(crate) disk_full_until: Instant,
    /// How often the host has come back with an empty disk.
    pub(crate) lost_disks: u64,
    pub(crate) power_losses: u64,
    pub(crate) traps: Traps,
    /// How often one of those has struck.
    pub(crate) struck_calls: u64,
    /// Whether the last power loss has torn a write, until the application has applied that.
    #[cfg(feature = "internal")]
    pub(crate) is_torn: bool,
    /// The traffic of the application's own sockets.
    pub(crate) usage: Usage,
}
