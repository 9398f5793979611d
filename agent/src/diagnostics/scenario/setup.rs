//! The part of an agent's configuration that a scenario needs. It holds no key or token.

use std::collections::BTreeSet;
use std::time::Duration;

use serf_core::{Config, Params, Tags};

use crate::config::{Document, Settings};

/// The configuration keys that a scenario expresses. Any other that is set is listed as omitted.
const CARRIED_OVER: &[&str] = &[
    "accept_unencrypted",
    "broadcast_timeout",
    "detection_time",
    "disable_compression",
    "disable_coordinates",
    "disable_name_resolution",
    "encrypt_key",
    "encrypt_key_file",
    "forget_after",
    "keyring_file",
    "label",
    "node_name",
    "packet_size",
    "profile",
    "protocol",
    "query_response_size_limit",
    "query_size_limit",
    "reconnect_interval",
    "reconnect_timeout",
    "refusal_timeout",
    "retry_join",
    "role",
    "send_unencrypted",
    "snapshot_path",
    "start_join",
    "state_size_limit",
    "tags",
    "tombstone_timeout",
    "user_event_size_limit",
    "wire",
];

/// A valid value of `encrypt_key`.
const ANY_KEY: &str = "AAAAAAAAAAAAAAAAAAAAAA==";

/// How an agent is configured.
#[derive(Debug, Clone)]
pub(crate) struct Setup {
    /// The node's settings, with `profile` and `detection_time` applied.
    pub(super) config: Config,
    pub(super) profile: String,
    pub(super) detection_time: Option<Duration>,
    pub(super) protocol_version: u8,
    pub(super) label: String,
    pub(crate) is_encrypted: bool,
    pub(super) has_snapshot: bool,
    pub(super) tags: Tags,
    /// The seeds as they are written. The command of an `exec=` may contain a secret.
    pub(super) seeds: BTreeSet<String>,
    /// The configuration keys that are set.
    pub(crate) keys: Vec<String>,
    /// The keys that a reload has changed, and that take effect only after a restart.
    pub(crate) pending_keys: Vec<String>,
}

impl Setup {
    /// Describes an agent that starts with `settings`, which come from `document`.
    pub(crate) fn new(document: &Document, settings: &Settings) -> Self {
        let seeds = settings.start_join.iter().chain(&settings.retry_join.addrs);
        Self {
            config: settings.protocol.clone(),
            profile: settings.profile.clone(),
            detection_time: Some(document.extensions.detection_time.0).filter(|it| !it.is_zero()),
            protocol_version: settings.protocol_version,
            label: document.config.label.clone(),
            is_encrypted: settings.keyring.is_some()
                || settings.keyring_file.is_some()
                || !document.extensions.encrypt_key_file.is_empty(),
            has_snapshot: settings.snapshot.is_some(),
            tags: settings.tags.clone(),
            seeds: seeds.cloned().collect(),
            keys: document.set_keys(),
            pending_keys: Vec::new(),
        }
    }

    /// Describes a configuration that may be meant for another host, and returns the agent's warnings
    /// about it. No file or address that it names is used.
    ///
    /// # Errors
    /// Fails with a message for the operator if a setting is invalid.
    pub(crate) fn from_document(mut document: Document) -> Result<(Self, Vec<String>), String> {
        // The key may be a placeholder, as in the output of `-check-config`.
        if !document.config.encrypt_key.is_empty() {
            document.config.encrypt_key = ANY_KEY.to_owned().into();
        }
        let settings = document.settings("node")?;
        Params::new(settings.protocol.clone())
            .map_err(|error| format!("Invalid configuration: {error}"))?;
        Ok((Self::new(&document, &settings), settings.warnings))
    }

    /// Lists what no scenario of this configuration contains.
    pub(super) fn omissions(&self) -> Vec<String> {
        let mut omitted = vec![
            "Packet loss, which is unknown: none is simulated. Set network.loss".to_owned(),
            "The load of events, queries and key-value state. Add it as [[work]]".to_owned(),
        ];
        if self.is_encrypted {
            omitted.push("The encryption keys: traffic is encrypted with a stand-in".to_owned());
        }
        let keys = self.keys.iter().map(String::as_str);
        let mut others: Vec<_> = keys.filter(|key| !CARRIED_OVER.contains(key)).collect();
        others.sort();
        if !others.is_empty() {
            let others = others.join(", ");
            omitted.push(format!(
                "Settings that the simulator has no counterpart for: {others}"
            ));
        }
        if !self.pending_keys.is_empty() {
            let pending = self.pending_keys.join(", ");
            omitted.push(format!(
                "Changes that the agent applies only after a restart: {pending}"
            ));
        }
        omitted
    }
}
