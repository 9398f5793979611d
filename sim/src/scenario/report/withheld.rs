//! The statistics that the model of HashiCorp's agent cannot predict.
//!
//! The preset keeps our verification of suspects and our redialling, so these would describe our mechanisms.

use super::impact::{Impact, worst};
use super::{INTERVENTIONS, WRONG_AGAIN, WRONG_VIEWS};
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::preset::Preset;

/// The statistics and counters of false failures and flaps.
const FALSE_FAILURES: [&str; 8] = [
    "running nodes taken for failed",
    "false failures",
    "taken for failed for no known reason",
    "running nodes forgotten",
    Impact::FLAPS,
    WRONG_AGAIN,
    "worst side: failures of reachable members per node",
    worst::FAILURES,
];

/// Those of healing. Without a network fault they measure detection and gossip, which the model predicts.
const HEALING: [&str; 3] = ["converged after [s]", WRONG_VIEWS, INTERVENTIONS];

impl Model {
    /// Returns the names of the statistics that summaries must not show for this scenario.
    ///
    /// There are none unless all nodes have the preset `hashicorp`.
    #[must_use]
    pub fn withheld(&self) -> Vec<&'static str> {
        if !self.models_only_hashicorp() {
            return Vec::new();
        }
        let mut names = FALSE_FAILURES.to_vec();
        if self.faults.iter().any(Fault::divides) {
            names.extend(HEALING);
        }
        names
    }

    /// Returns `true` if the settings, the members or the variants give every node the preset.
    /// A later `default` does not undo it.
    fn models_only_hashicorp(&self) -> bool {
        if self.config.preset == Some(Preset::Hashicorp) || self.roster.is_all(Preset::Hashicorp) {
            return true;
        }
        let count = self.cluster.nodes;
        let mut is_modelled = vec![false; count];
        for variant in &self.variants {
            if variant.preset.or(variant.config.preset) != Some(Preset::Hashicorp) {
                continue;
            }
            if variant.nodes.len(count) == count {
                return true;
            }
            for node in variant.nodes.fixed(count).unwrap_or_default() {
                is_modelled[node] = true;
            }
        }
        !is_modelled.contains(&false)
    }
}
