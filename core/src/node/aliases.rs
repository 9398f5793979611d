//! Released names of methods that have been renamed.

use super::Node;
use crate::config::Identity;
use crate::error::CommandError;
use crate::time::Instant;
use crate::wire::Wires;

impl Node {
    /// Does nothing. A warning of a lag protects a suspect only in an outage, so no experiment needs to mute it.
    #[cfg(feature = "internal")]
    #[doc(hidden)]
    pub const fn mute_lag_warnings(&mut self) {}

    #[doc(hidden)]
    pub fn acquaint(&mut self, member: &Identity, wires: Wires) -> Result<(), CommandError> {
        self.insert_member(member, wires)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn twin(&self, name: &str, seed: [u8; 32], now: Instant) -> Option<Self> {
        self.clone_as(name, seed, now)
    }

    #[doc(hidden)]
    #[inline]
    pub fn prefetch(&self) {
        self.warm_cache();
    }

    #[doc(hidden)]
    pub fn ask_of_newcomers(&mut self) {
        self.enable_admission();
    }
}
