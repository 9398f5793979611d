//! Configuration as it is written.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use zeroize::Zeroizing;

use super::merge::{Merge, config};
use super::object::{alone, object, text, tidy};
use crate::text::duration::GoDuration;

config! {
    /// One source of configuration: a file, or all flags together. Absent keys are
    /// empty, zero or false, which counts as not set.
    pub struct RawConfig {
        /// Name of the node.
        node_name: String,
        /// Old form of the tag `role`.
        role: String,
        /// Tags of the node.
        tags: BTreeMap<String, String>,
        /// Where to keep tags.
        tags_file: String,
        /// Address to bind for gossip.
        bind: String,
        /// Network interface to bind to.
        interface: String,
        /// Address to advertise.
        advertise: String,
        /// Cluster name for mDNS.
        discover: String,
        /// Key for gossip.
        encrypt_key: Zeroizing<String>,
        /// Where to keep keys.
        keyring_file: String,
        /// Lowest level of printed log lines.
        log_level: String,
        /// Timing: lan, wan or local.
        profile: String,
        /// Serf protocol to speak; 0 or less means the newest.
        protocol: i64,
        /// Address of the RPC listener.
        rpc_addr: String,
        /// Token that RPC clients must show.
        rpc_auth: String,
        /// Scripts to run on events.
        event_handlers: Vec<String>,
        /// Addresses to join at startup. The agent exits if all of them fail.
        start_join: Vec<String>,
        /// Replay past user events on joins.
        replay_on_join: bool,
        /// Path of the snapshot.
        snapshot_path: String,
        /// Leave on SIGTERM.
        leave_on_terminate: bool,
        /// Do not leave on SIGINT.
        skip_leave_on_interrupt: bool,
        /// Time between two attempts to reach a failed member.
        reconnect_interval: GoDuration,
        /// How long a failed member is remembered.
        reconnect_timeout: GoDuration,
        /// How long a member that left is remembered.
        tombstone_timeout: GoDuration,
        /// Do not resolve name conflicts by vote.
        disable_name_resolution: bool,
        /// Also log to syslog.
        enable_syslog: bool,
        /// Facility for syslog.
        syslog_facility: String,
        /// Addresses to join in the background, with retries.
        retry_join: Vec<String>,
        /// The number of retries; 0 or less means no limit.
        retry_max_attempts: i64,
        /// Time between two attempts.
        retry_interval: GoDuration,
        /// Rejoin after a leave.
        rejoin_after_leave: bool,
        /// Has no effect, as in HashiCorp Serf.
        enable_compression: bool,
        /// Address of a statsite server.
        statsite_addr: String,
        /// Address of a statsd server.
        statsd_addr: String,
        /// Size limit of a query response, in bytes.
        query_response_size_limit: i64,
        /// Size limit of a query, in bytes.
        query_size_limit: i64,
        /// Size limit of a user event, in bytes.
        user_event_size_limit: i64,
        /// Maximum wait for a broadcast to be sent.
        broadcast_timeout: GoDuration,
        /// Keep no network coordinates. In HashiCorp Serf this has no effect.
        disable_coordinates: bool,
        /// Has no effect, as in HashiCorp Serf.
        validate_node_names: bool,
        /// Details of mDNS.
        mdns: Mdns,
        /// Cluster label; traffic with another is ignored. This key and the following are extensions.
        label: String,
        /// How long an agent whose machine refuses connections may take to start again.
        refusal_timeout: GoDuration,
        /// Wire formats to use: auto, native or memberlist.
        wire: String,
        /// Do not compress traffic.
        disable_compression: bool,
        /// Accept plaintext even when a key is set.
        accept_unencrypted: bool,
        /// Send plaintext even when a key is set.
        send_unencrypted: bool,
        /// Address for metrics and health over HTTP.
        http_addr: String,
        /// How log lines are printed: text or json.
        log_format: String,
        /// Path of the journal of the node's inputs.
        record: String,
        /// Size at which the journal rotates, in bytes.
        record_size: i64,
        /// Number of journal files to keep.
        record_files: i64,
        /// Async runtime of the node: tokio, smol or glommio.
        runtime: String,
    }
}

config! {
    /// Details of mDNS.
    pub struct Mdns {
        /// Network interface to use.
        interface: String,
        /// Not over IPv4.
        disable_ipv4: bool,
        /// Not over IPv6.
        disable_ipv6: bool,
    }
}

impl Merge for Mdns {
    fn merge(&mut self, later: Self) {
        *self = std::mem::take(self).merge(later);
    }

    fn reset_within(&mut self, key: &str) {
        self.reset(key);
    }
}

/// A configuration file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigFileError {
    /// The file cannot be read.
    #[error("Error reading '{path}': {source}")]
    Read {
        /// Which file or directory.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The content is wrong.
    #[error("Error decoding '{path}': {source}")]
    Decode {
        /// Which file.
        path: PathBuf,
        /// What is wrong, and what is accepted.
        source: serde_json::Error,
    },
}

impl RawConfig {
    /// Reads one JSON object. Keys are case-insensitive, `null` stands for an absent key or an empty
    /// tag, and `5.9` counts as 5. Text after the object is ignored, as by HashiCorp's agent.
    ///
    /// # Errors
    /// No JSON object, an unknown key, or a value of the wrong type: the key is named.
    pub fn from_json(text: &str) -> serde_json::Result<Self> {
        Self::from_object(object(text)?.given)
    }

    pub(super) fn from_object(mut given: Map<String, Value>) -> serde_json::Result<Self> {
        if let Some(Value::Object(mdns)) = given.get_mut("mdns") {
            tidy(mdns);
        }
        if let Some(Value::Object(tags)) = given.get_mut("tags") {
            for value in tags.values_mut().filter(|value| value.is_null()) {
                *value = "".into();
            }
        }
        let mut config = Self::default();
        // One at a time, so that an error can name its key.
        for (key, value) in given {
            config = config.merge(alone(&key, whole(value))?);
        }
        Ok(config)
    }

    /// Reads a file, or all `*.json` files of a directory in alphabetical order.
    ///
    /// # Errors
    /// As [`ConfigFileError`].
    pub fn from_path(path: &Path) -> Result<Self, ConfigFileError> {
        files(path)?
            .into_iter()
            .try_fold(Self::default(), |merged, path| {
                let config = Self::from_json(&read(&path)?);
                let config = config.map_err(|source| ConfigFileError::Decode { path, source })?;
                Ok(merged.merge(config))
            })
    }
}

/// The file itself, or all `*.json` files of a directory in alphabetical order.
pub(super) fn files(path: &Path) -> Result<Vec<PathBuf>, ConfigFileError> {
    let read_error = |source| ConfigFileError::Read {
        path: path.to_owned(),
        source,
    };
    if !std::fs::metadata(path).map_err(read_error)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path).map_err(read_error)? {
        let file = entry.map_err(read_error)?.path();
        if file.extension().is_some_and(|ext| ext == "json") && !file.is_dir() {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

/// The text of a file, which may contain secrets.
pub(super) fn read(path: &Path) -> Result<Zeroizing<String>, ConfigFileError> {
    let bytes = std::fs::read(path).map_err(|source| ConfigFileError::Read {
        path: path.to_owned(),
        source,
    })?;
    let bytes = Zeroizing::new(bytes);
    let text = text(&bytes).map_err(|source| ConfigFileError::Decode {
        path: path.to_owned(),
        source,
    })?;
    Ok(Zeroizing::new(text.to_owned()))
}

/// Truncates a number to an integer, saturating at the bounds.
fn whole(value: Value) -> Value {
    match value.as_f64() {
        Some(number) if !value.is_i64() => Value::from(number as i64),
        _ => value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> RawConfig {
        RawConfig::from_json(text).unwrap()
    }

    #[test]
    fn later_scalars_win_unless_empty_and_lists_and_tags_add_up() {
        let first = config(
            r#"{"node_name": "a", "profile": "wan", "leave_on_terminate": true,
                "tags": {"x": "1", "y": "1"}, "start_join": ["p"]}"#,
        );
        let second = config(
            r#"{"Node_Name": "b", "profile": "", "leave_on_terminate": false,
                "tags": {"y": "2"}, "start_join": ["q"], "retry_interval": "5s"}"#,
        );
        let merged = first.merge(second);
        assert_eq!(merged.node_name, "b");
        assert_eq!(merged.profile, "wan");
        assert!(merged.leave_on_terminate);
        assert_eq!(merged.tags["x"], "1");
        assert_eq!(merged.tags["y"], "2");
        assert_eq!(merged.start_join, ["p", "q"]);
        assert_eq!(merged.retry_interval.0.as_secs(), 5);
    }

    #[test]
    fn null_counts_as_an_absent_key() {
        let text =
            r#"{"node_name": null, "Tags": null, "start_join": null, "mdns": {"interface": null}}"#;
        assert_eq!(config(text), RawConfig::default());
    }

    #[test]
    fn values_are_read_as_leniently_as_by_hashicorp_serf() {
        let read = config(r#"{"tags": {"a": null}, "protocol": 5.0}"#);
        assert_eq!(read.tags["a"], "");
        assert_eq!(read.protocol, 5);
        assert_eq!(config(r#"{"protocol": 4.5}"#).protocol, 4);
        assert_eq!(config(r#"{"protocol": 1e30}"#).protocol, i64::MAX);
        assert_eq!(config("null"), RawConfig::default());
    }

    #[test]
    fn names_unknown_keys_and_wrong_types() {
        let error = |text| RawConfig::from_json(text).unwrap_err().to_string();
        assert!(error(r#"{"nope": 1}"#).contains("`nope`"));
        assert!(error(r#"{"mdns": {"nope": 1}}"#).contains("`nope`"));
        let text = error(r#"{"node_name": 1}"#);
        assert!(
            text.contains("'node_name'") && text.contains("expected a string"),
            "{text}"
        );
        assert!(error("[]").contains("expected a map"));
        assert!(error(r#"{"retry_interval": "5"}"#).contains("invalid duration \"5\""));
        assert!(error("{").contains("EOF"));
    }
}
