//! Named sets of settings that model an implementation of Serf.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::Config;
use serf_core::wire::Wires;

/// The implementation that a node stands for. It applies on top of the profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Preset {
    /// This implementation.
    Default,
    /// A model of HashiCorp's agent. `tests/agents/fidelity/run.py` compares it with real ones. No setting
    /// removes our verification pings, so the model has fewer false failures than they do.
    Hashicorp,
}

impl Preset {
    /// Applies its defaults and its restrictions.
    pub(in crate::scenario) fn apply(self, mut config: Config) -> Config {
        config.compress_packets |= self == Self::Hashicorp;
        self.restrict(config)
    }

    /// Removes the features that the implementation lacks, whatever the settings say.
    pub(super) fn restrict(self, config: Config) -> Config {
        match self {
            Self::Default => config,
            Self::Hashicorp => Config {
                // This also leaves out the tree, batches and delta repair.
                wires: Wires::Memberlist,
                // It sends updates only at its gossip interval.
                gossip_burst: 0,
                // It treats a refused connection like silence.
                refusal_timeout: Duration::ZERO,
                ..config
            },
        }
    }
}
