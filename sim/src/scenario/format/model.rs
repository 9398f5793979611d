//! The one representation of a scenario, which is parsed, drawn, run, shrunk and printed.
//!
//! It mirrors the file: a table is a struct, and a key is a field. To add a key, add a field whose default
//! is not printed. These types may change in any release.
//! Users hold a [`Trial`](crate::scenario::Trial).

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::Params;

use super::fault::Fault;
use super::invalid::Invalid;
use super::is_default;
use super::parse::overrides;
use super::parse::wording::Wording;
use super::tables::admission::Rule;
use super::tables::cluster::Cluster;
use super::tables::deployment::Deployment;
use super::tables::expect::Expect;
use super::tables::group::Group;
use super::tables::hardware::Hardware;
use super::tables::network::Network;
use super::tables::preset::Preset;
use super::tables::roster::Roster;
use super::tables::settings::Settings;
use super::tables::variant::Variant;
use super::validate::{effect, payload, size};
use super::values::units::Span;
use super::work::Work;

/// A cluster with its network, faults, workload and expectations.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Model {
    /// A one-sentence description of the scenario.
    #[serde(default)]
    pub about: String,
    /// The default seed.
    #[serde(default)]
    pub seed: u64,
    /// The duration, counted from when all nodes have joined.
    pub lasts: Span,
    /// The nodes.
    pub cluster: Cluster,
    /// Overrides for some of the nodes.
    #[serde(default, rename = "group", skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
    /// Their settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub config: Settings,
    /// Other settings for some of the nodes.
    #[serde(default, rename = "variant", skip_serializing_if = "Vec::is_empty")]
    pub variants: Vec<Variant>,
    /// The seeds and snapshots from which nodes rejoin.
    #[serde(default, skip_serializing_if = "is_default")]
    pub deployment: Deployment,
    /// The rule by which nodes refuse newcomers.
    pub admission: Option<Rule>,
    /// The capacity of the hosts.
    #[serde(default, rename = "hosts", skip_serializing_if = "is_default")]
    pub hardware: Hardware,
    /// The network between them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub network: Network,
    /// The scheduled faults.
    #[serde(default, rename = "fault", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    /// The workload.
    #[serde(default, rename = "work", skip_serializing_if = "Vec::is_empty")]
    pub work: Vec<Work>,
    /// Expectations in addition to the standard [checks](crate::check).
    #[serde(default, skip_serializing_if = "is_default")]
    pub expect: Expect,
    /// The names, tags and coordinates of the nodes.
    #[serde(default, rename = "member", skip_serializing_if = "Roster::is_empty")]
    pub roster: Roster,
    /// The words of its file.
    #[serde(skip)]
    pub wording: Wording,
}

impl Model {
    /// Creates a scenario of an idle cluster with default settings.
    #[must_use]
    pub fn new(nodes: usize, lasts: Duration) -> Self {
        Self {
            lasts: Span(lasts),
            cluster: Cluster {
                nodes,
                ..Cluster::default()
            },
            ..Self::default()
        }
    }

    /// Parses and validates a file, with overrides for keys such as `cluster.nodes` or `fault.0.at`.
    ///
    /// # Errors
    /// Names the invalid key, its value and what was expected.
    pub fn parse_with(text: &str, overrides: &[(&str, &str)]) -> Result<Self, Invalid> {
        let mut model = overrides::parse(text, overrides)?;
        for fault in &mut model.faults {
            fault.end_within(model.lasts.0);
        }
        model.validate()?;
        Ok(model)
    }

    /// Returns the scenario as a file.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string(&self.with_resets()).expect("every scenario is representable in TOML")
    }

    /// Checks that all values are in range, and that every entry can have an effect.
    ///
    /// # Errors
    /// Names the invalid key, its value and what was expected.
    pub fn validate(&self) -> Result<(), Invalid> {
        let nodes = self.cluster.nodes;
        self.cluster.validate()?;
        self.roster.validate(nodes)?;
        self.hardware.validate()?;
        self.network.validate("network")?;
        if self.cluster.region_tags && self.network.regions.is_none() {
            return Err(Invalid(
                "cluster.region_tags requires network.regions".to_owned(),
            ));
        }
        let params = self.params()?;
        if let Some(rule) = &self.admission {
            rule.validate(&self.cluster)?;
        }
        self.deployment.validate(nodes)?;
        for (nth, variant) in self.variants.iter().enumerate() {
            variant.validate(&format!("variant.{nth}"), &self.cluster, &params)?;
        }
        for (nth, group) in self.groups.iter().enumerate() {
            group.validate(&format!("group.{nth}"), nodes)?;
        }
        for (nth, work) in self.work.iter().enumerate() {
            work.validate(&format!("work.{nth}"), nodes, &params)?;
        }
        payload::validate(self, &params)?;
        effect::validate(self)?;
        self.validate_expectations()?;
        size::validate(self)
    }

    /// Removes the faults and work that could have no effect, as a generator may draw them.
    pub fn remove_ineffective(&mut self) {
        effect::remove_ineffective(self);
    }

    /// Returns the node settings that `[config]` describes.
    ///
    /// # Errors
    /// Names the key that is out of range.
    pub fn params(&self) -> Result<Params, Invalid> {
        self.config.params()
    }

    /// Returns `true` if any node has the preset `hashicorp`.
    #[must_use]
    pub fn models_hashicorp(&self) -> bool {
        let variants = self.variants.iter();
        variants
            .flat_map(|variant| [variant.preset, variant.config.preset])
            .chain([self.config.preset])
            .chain(self.roster.presets())
            .any(|preset| preset == Some(Preset::Hashicorp))
    }

    /// Returns the top-level keys in which two scenarios differ, such as `cluster` or `config`. The
    /// description and the default seed do not count, and `variant` counts as `config`.
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<&'static str> {
        // The pattern is exhaustive, so that a new table cannot be left out.
        let Self {
            about: _,
            seed: _,
            wording: _,
            lasts,
            cluster,
            groups,
            config,
            variants,
            deployment,
            admission,
            hardware,
            network,
            faults,
            work,
            expect,
            roster,
        } = self;
        // Unlike the other expectations, these add faults and work to the run.
        let bounds = Expect {
            recovers: other.expect.recovers,
            endures: other.expect.endures,
            ..expect.clone()
        };
        let keys = [
            ("lasts", *lasts != other.lasts),
            ("cluster", *cluster != other.cluster),
            ("member", *roster != other.roster),
            ("hosts", *hardware != other.hardware),
            ("group", *groups != other.groups),
            ("deployment", *deployment != other.deployment),
            ("admission", *admission != other.admission),
            (
                "config",
                *config != other.config || *variants != other.variants,
            ),
            ("network", *network != other.network),
            ("fault", *faults != other.faults),
            ("work", *work != other.work),
            ("expect", bounds != other.expect),
            ("expect.recovers", expect.recovers != other.expect.recovers),
            ("expect.endures", expect.endures != other.expect.endures),
        ];
        keys.into_iter()
            .filter_map(|(key, differs)| differs.then_some(key))
            .collect()
    }

    /// Describes the fault or work that makes a run longer than `lasts`, if there is one.
    #[must_use]
    pub fn overrun(&self) -> Option<String> {
        let end = self.runs_until();
        let lasts = self.lasts;
        if end <= lasts.0 {
            return None;
        }
        let ends_last = |it: &&Fault| it.end(self.cluster.nodes).unwrap_or(it.at.0) == end;
        let cause = match self.faults.iter().find(ends_last) {
            Some(fault) => format!("the fault `{}` at {}", fault.kind(), fault.at),
            None => "the work that stops and starts nodes".to_owned(),
        };
        Some(format!(
            "lasts is {lasts}, but {cause} ends at {}, so the run goes on until then",
            Span(end)
        ))
    }
}
