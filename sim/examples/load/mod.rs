//! The configurations of idle nodes that the measurements compare.

use std::time::Duration;

use serf_core::{Config, Params};
use serf_sim::{Builder, MAX_COORDINATES, World};

/// The enabled background activity.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    /// Probes and gossip, without push/pull, reconnects or coordinates.
    ProbesAndGossip,
    /// The full protocol.
    All,
    /// The full protocol with all checks.
    Watched,
}

impl Load {
    pub(crate) const ALL: [Self; 3] = [Self::ProbesAndGossip, Self::All, Self::Watched];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::ProbesAndGossip => "probes and gossip",
            Self::All => "all",
            Self::Watched => "all, watched",
        }
    }

    /// Returns a builder without nodes.
    pub(crate) fn world(self, seed: u64) -> Builder {
        let mut config = Config {
            max_coordinates: MAX_COORDINATES,
            ..Config::lan()
        };
        if let Self::ProbesAndGossip = self {
            config.push_pull_interval = Duration::ZERO;
            config.reconnect_interval = Duration::ZERO;
            config.coordinates = false;
        }
        let params = Params::new(config).expect("the settings are within their bounds");
        let builder = World::builder(seed).params(params);
        match self {
            Self::ProbesAndGossip | Self::All => builder.unchecked(),
            Self::Watched => builder,
        }
    }
}
