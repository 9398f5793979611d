//! `[[variant]]`: nodes with other settings, or of an older version.

use serde::{Deserialize, Serialize};
use serf_core::{Config, Params};

use super::cluster::Cluster;
use super::preset::Preset;
use super::settings::{Profile, Settings};
use crate::World;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::model::Model;
use crate::scenario::format::plan::draws;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// Differences of some nodes from `[config]`. Later variants add to earlier ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Variant {
    /// The nodes that differ.
    pub nodes: Nodes,
    /// See [`Config::with_detection_time`].
    pub detection_time: Option<Span>,
    /// The preset, which applies before `config`.
    pub preset: Option<Preset>,
    /// Whether they have the tree but no batches, like version 0.1.2.
    #[serde(default, skip_serializing_if = "is_default")]
    pub without_batches: bool,
    /// Settings that replace those of `[config]`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub config: Settings,
}

impl Variant {
    pub(in crate::scenario) fn new(nodes: Nodes) -> Self {
        Self {
            nodes,
            detection_time: None,
            preset: None,
            without_batches: false,
            config: Settings::default(),
        }
    }

    pub(in crate::scenario) fn validate(
        &self,
        key: &str,
        cluster: &Cluster,
        base: &Config,
    ) -> Result<(), Invalid> {
        self.nodes
            .validate(&format!("{key}.nodes"), cluster.nodes)?;
        if *self == Self::new(self.nodes.clone()) {
            let accepted = "at least one of config, detection_time, preset, without_batches";
            return Err(Invalid::new(key, "only a list of nodes", accepted));
        }
        if self.config.profile != Profile::default() {
            let accepted = "single settings, which replace those of `[config]`";
            return Err(Invalid::new(
                &format!("{key}.config"),
                "a profile",
                accepted,
            ));
        }
        if self.without_batches && cluster.knows_itself() {
            return Err(Invalid(format!(
                "{key}.without_batches requires `cluster.joined = false`"
            )));
        }
        match self.params(base, &Settings::default()) {
            Ok(_) => Ok(()),
            Err(error) => Err(Invalid(format!("{key}: {error}"))),
        }
    }

    /// Returns the settings of a node that would otherwise have `base`. `common` is `[config]`.
    fn params(&self, base: &Config, common: &Settings) -> Result<Params, serf_core::ConfigError> {
        let preset = self
            .preset
            .or(self.config.preset)
            .or(common.preset)
            .unwrap_or(Preset::Default);
        let own = Settings {
            preset: Some(preset),
            ..self.config.clone()
        };
        let mut config = own.apply(common.base_of(preset, base))?;
        if let Some(Span(time)) = self.detection_time
            && preset != Preset::Hashicorp
        {
            config = config.with_detection_time(time)?;
        }
        Params::new(config)
    }

    /// Returns `true` if it has its own value for a setting.
    fn replaces(&self, setting: &str) -> bool {
        let own = Settings {
            preset: self.preset.or(self.config.preset),
            detection_time: self.detection_time.or(self.config.detection_time),
            ..self.config.clone()
        };
        toml::Table::try_from(own)
            .is_ok_and(|keys| setting != "profile" && keys.contains_key(setting))
    }

    /// Configures a world whose nodes have not started.
    pub(in crate::scenario) fn apply(
        &self,
        world: &mut World,
        common: &Settings,
        seed: u64,
    ) -> Result<(), Invalid> {
        for node in self.nodes.pick(world.len(), &mut draws(seed, self)) {
            let params = self.params(&world.hosts[node].params, common);
            let params =
                params.map_err(|error| Invalid(format!("variant of node {node}: {error}")))?;
            world.set_params(node, params);
            world.hosts[node].predates_batches |= self.without_batches;
            world.hosts[node].models_hashicorp |=
                self.preset.or(self.config.preset) == Some(Preset::Hashicorp);
        }
        Ok(())
    }
}

impl Model {
    /// Returns `true` if the variants leave no node that follows this setting of `[config]`.
    #[must_use]
    pub fn is_replaced_by_variants(&self, setting: &str) -> bool {
        let count = self.cluster.nodes;
        let mut follows = vec![true; count];
        for variant in self.variants.iter().filter(|it| it.replaces(setting)) {
            for node in variant.nodes.fixed(count).unwrap_or_default() {
                follows[node] = false;
            }
        }
        !follows.contains(&true)
    }
}
