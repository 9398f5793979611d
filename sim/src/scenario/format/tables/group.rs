//! `[[group]]`: overrides for some nodes of a scenario.

use serde::{Deserialize, Serialize};
use serf_core::wire::Wires;
use serf_core::wire::label::Label;
use serf_core::{Config, Params, Versions};

use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::values::keys;
use crate::scenario::format::values::nodes::Nodes;
use crate::world::World;

/// The supported wire formats; see [`Wires`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "each is the one of that name")]
pub enum Speaks {
    Auto,
    Native,
    Memberlist,
}

impl Speaks {
    pub(in crate::scenario) fn wires(self) -> Wires {
        match self {
            Self::Auto => Wires::Auto,
            Self::Native => Wires::Native,
            Self::Memberlist => Wires::Memberlist,
        }
    }
}

/// Overrides for some nodes. Later groups take precedence.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The supported wire formats; see [`Wires`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wires: Option<Speaks>,
    /// The Serf protocol version that they use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocol: Option<u8>,
    /// The newest gossip protocol version that they support.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gossip_protocol: Option<u8>,
    /// The label of their cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// The keyring, as arbitrary words. The first is the primary key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<Vec<String>>,
    /// Whether they form a separate cluster that must never merge with the rest. They join through
    /// their first node.
    #[serde(default, skip_serializing_if = "is_default")]
    pub apart: bool,
}

impl Group {
    /// Returns `true` if the group overrides nothing.
    pub(in crate::scenario) fn is_empty(&self) -> bool {
        let versions = self.protocol.is_some() || self.gossip_protocol.is_some();
        let overridden = self.wires.is_some() || self.label.is_some() || self.keys.is_some();
        !versions && !overridden && !self.apart
    }

    pub(in crate::scenario) fn validate(&self, key: &str, count: usize) -> Result<(), Invalid> {
        let key = |field: &str| format!("{key}.{field}");
        self.nodes.validate(&key("nodes"), count)?;
        let oldest = Versions::CURRENT.delegate_min;
        if let Some(protocol) = self.protocol
            && Versions::speaking(protocol).is_none()
        {
            let accepted = format!("{oldest} to {}", Versions::CURRENT.delegate_max);
            return Err(Invalid::new(&key("protocol"), protocol, &accepted));
        }
        let newest = Versions::CURRENT.protocol_max;
        if let Some(protocol) = self.gossip_protocol
            && !(1..=newest).contains(&protocol)
        {
            let accepted = format!("1 to {newest}");
            return Err(Invalid::new(&key("gossip_protocol"), protocol, &accepted));
        }
        if let Some(label) = &self.label
            && Label::new(label).is_err()
        {
            let value = format!("{} bytes long", label.len());
            let accepted = format!("0 to {} bytes", Label::MAX_LEN);
            return Err(Invalid::new(&key("label"), value, &accepted));
        }
        match &self.keys {
            Some(words) => keys::validate_ring(&key("keys"), words),
            None => Ok(()),
        }
    }

    /// Applies the overrides to nodes that have not started. `settings` is the scenario's base
    /// configuration.
    pub(in crate::scenario) fn apply(
        &self,
        world: &mut World,
        settings: &Config,
        nodes: Vec<usize>,
    ) {
        for &node in &nodes {
            if let Some(wires) = self.wires {
                let wires = wires.wires();
                let config = Config {
                    wires,
                    ..settings.clone()
                };
                let params = Params::new(config)
                    .expect("changing the wire formats keeps the settings valid");
                world.set_params(node, params);
            }
            world.set_versions(node, self.versions());
            if let Some(Ok(label)) = self.label.as_deref().map(Label::new) {
                world.set_label(node, label);
            }
            if let Some(ring) = self.keys.as_deref().and_then(keys::ring) {
                world.set_keyring(node, ring);
            }
        }
        if self.apart {
            world.set_apart(nodes);
        }
    }

    fn versions(&self) -> Versions {
        let spoken = self.protocol.and_then(Versions::speaking);
        let mut versions = spoken.unwrap_or(Versions::CURRENT);
        if let Some(newest) = self.gossip_protocol {
            versions.protocol_max = newest;
            versions.protocol_cur = versions.protocol_cur.min(newest);
        }
        versions
    }
}
