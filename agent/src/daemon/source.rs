//! Where the configuration comes from.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use serf_core::Tags;
use serf_core::keyring::Key;
use serf_tokio::Keyring;
use serf_tokio::files::{load_keyring, load_tags};

use crate::agent::publish::announcer::OwnTags;
use crate::config::{Discovery, Document, RawConfig, Secrets, Settings, check_listener};
use crate::diagnostics::scenario::Setup;
use crate::handler::Timeouts;
use crate::security::signing::Policy;
use crate::system::secrets;

/// The keys that a reload applies.
const APPLIED_AT_ONCE: &[&str] = &[
    "state",
    "tags",
    "tags_file",
    "role",
    "forget_after",
    "event_handlers",
    "services",
    "templates",
    "handler_wait",
    "handler_timeout",
    "handler_stop_timeout",
    "allowed_signers",
    "require_signature",
    "signature_cluster",
    "signature_max_age",
    "rpc_auth",
    "rpc_read_auth",
    "http_auth",
    "http_read_auth",
    "log_level",
    "leave_on_terminate",
    "skip_leave_on_interrupt",
];

fn is_applied_at_once(key: &str) -> bool {
    APPLIED_AT_ONCE.contains(&key)
}

/// Where the configuration comes from; read again on SIGHUP.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    /// Files and directories, in the order of the command line.
    pub(crate) paths: Vec<PathBuf>,
    /// The settings of the environment and of `-set`, which override the files.
    pub(crate) inline: Document,
    /// The flags, which override all other sources.
    pub(crate) flags: RawConfig,
}

/// A configuration that has been read.
#[derive(Debug)]
pub(super) struct Loaded {
    /// The tags are those of the configuration, and, where they differ, those of the tags file.
    pub(super) settings: Settings,
    /// The tags of the configuration alone.
    pub(super) configured_tags: Tags,
    pub(super) discovery: Discovery,
    pub(super) secrets: Secrets,
    pub(super) timeouts: Timeouts,
    pub(super) signing: Option<Arc<Policy>>,
    /// The configured defaults of key-value state.
    pub(super) state: BTreeMap<String, String>,
    document: Document,
    /// The configuration that the agent started with.
    started: Document,
    /// The configured keys that it started with.
    started_keys: Option<Keyring>,
}

impl Loaded {
    pub(super) fn own_tags(&self) -> OwnTags {
        OwnTags {
            current: self.settings.tags.clone(),
            configured: self.configured_tags.clone(),
            file: self.settings.tags_file.clone(),
        }
    }

    /// Keeps the configured keys and tokens out of all output.
    pub(super) fn hide_secrets(&self) {
        secrets::hide(self.document.secret_texts());
        let keys = self.settings.keyring.iter().flat_map(Keyring::keys);
        secrets::hide(keys.map(Key::to_base64));
    }

    pub(super) fn label(&self) -> &str {
        &self.document.config.label
    }

    /// Returns the files of another cluster that the operator wants to adopt.
    pub(super) fn adopted(&self) -> Option<&str> {
        Some(self.document.extensions.adopt_snapshot.as_str()).filter(|it| !it.is_empty())
    }

    /// Describes an agent that starts with this configuration.
    pub(super) fn setup(&self) -> Setup {
        Setup::new(&self.document, &self.settings)
    }

    /// Returns the keys that are set and in effect.
    pub(super) fn keys_in_effect(&self) -> Vec<String> {
        let reloaded = self
            .document
            .set_keys()
            .into_iter()
            .filter(|key| is_applied_at_once(key));
        let started = self
            .started
            .set_keys()
            .into_iter()
            .filter(|key| !is_applied_at_once(key));
        reloaded.chain(started).collect()
    }

    /// Returns the keys whose changes take effect only after a restart.
    pub(super) fn pending_keys(&self) -> Vec<String> {
        let mut changed = self.started.differences(&self.document);
        changed.retain(|key| !is_applied_at_once(key));
        changed
    }

    /// Switches to `new`, and returns the changes as messages for the operator. `tags_differ` is true if
    /// the node's tags are not those of `new`.
    pub(super) fn replace(&mut self, new: Self, tags_differ: bool) -> Vec<String> {
        let mut applied = self.document.differences(&new.document);
        applied.retain(|key| is_applied_at_once(key));
        if tags_differ && !applied.iter().any(|key| key == "tags") {
            // The reload also replaces tags that a command has changed.
            applied.push("tags".to_owned());
        }
        let has_new_keys = !new.document.extensions.encrypt_key_file.is_empty()
            && new.settings.keyring != self.started_keys;
        let started = std::mem::take(&mut self.started);
        let started_keys = self.started_keys.take();
        *self = Self {
            started,
            started_keys,
            ..new
        };
        let later = self.pending_keys();
        let mut told = Vec::new();
        if !applied.is_empty() {
            told.push(format!("Applied: {}", applied.join(", ")));
        }
        if !later.is_empty() {
            told.push(format!("Changes that need a restart: {}", later.join(", ")));
        }
        if has_new_keys {
            told.push("The new keys in encrypt_key_file need a restart".to_owned());
        }
        if !self.discovery.templates.is_empty() {
            told.push("Reloaded the templates".to_owned());
        }
        if self
            .signing
            .as_ref()
            .is_some_and(|policy| policy.error().is_none())
        {
            told.push("Reloaded the allowed signers".to_owned());
        }
        told
    }
}

impl Source {
    /// Reads and checks everything, the tags file included.
    pub(super) fn read(&self) -> Result<Loaded, String> {
        let flags = &self.flags;
        let has_tags = !flags.tags.is_empty() || !flags.role.is_empty();
        if has_tags && !flags.tags_file.is_empty() {
            // Files often have several authors. A command line does not, and HashiCorp's agent refuses this.
            return Err(setup(
                &"Tags config not allowed while using tag files (-tag, -role and -tags-file)",
            ));
        }
        let document = self.merge()?;
        let mut settings = document.settings(&host_name())?;
        let secrets = document.secrets(&mut settings).map_err(|why| setup(&why))?;
        let extensions = document.extensions.clone().with_defaults();
        let configured_tags = settings.tags.clone();
        if let Some(path) = &settings.tags_file {
            let restored = load_tags(path).map_err(|error| setup(&error))?;
            settings.tags.extend(restored.unwrap_or_default());
        }
        let limit = settings.protocol.state_size_limit;
        let discovery = extensions.clone().discovery(&settings.tags, limit)?;
        let dns_addr = discovery.dns.as_ref().map(|dns| &dns.addr);
        for (key, addr) in [
            ("http_addr", settings.http_addr.as_ref()),
            ("dns_addr", dns_addr),
        ] {
            addr.map_or(Ok(()), |addr| check_listener(key, addr))?;
        }
        if settings.protocol_version < 3 && !discovery.services.is_empty() {
            let text = "Failed to setup the Serf agent: services and protocol: protocol 2 advertises only \
             the 'role' tag, so it cannot advertise services";
            return Err(text.to_owned());
        }
        let signing = extensions.policy(&document.config.label);
        let signing = signing.map_err(|why| setup(&why))?.map(Arc::new);
        if let Some(policy) = &signing {
            settings.warnings.extend_from_slice(&policy.warnings);
        }
        Ok(Loaded {
            started_keys: settings.keyring.clone(),
            signing,
            secrets,
            settings,
            configured_tags,
            discovery,
            timeouts: extensions.timeouts(),
            state: extensions.state,
            started: document.clone(),
            document,
        })
    }

    /// Reads the files and adds the other sources, without checking the values.
    pub(crate) fn merge(&self) -> Result<Document, String> {
        let mut all = Document::default();
        for path in &self.paths {
            all = all.merge(Document::from_path(path).map_err(|error| error.to_string())?);
        }
        all = all.merge(self.inline.clone());
        all.config = all.config.merge(self.flags.clone());
        Ok(all)
    }
}

fn setup(error: &impl ToString) -> String {
    format!("Failed to setup the Serf agent: {}", error.to_string())
}

/// Returns the initial keys, from the configuration or the keyring file.
pub(super) fn read_keyring(settings: &Settings) -> Result<Option<Keyring>, String> {
    match &settings.keyring_file {
        None => Ok(settings.keyring.clone()),
        Some(path) => load_keyring(path)
            .map(Some)
            .map_err(|error| format!("Failed to setup the Serf agent: {error}")),
    }
}

/// The name of this machine.
pub(super) fn host_name() -> String {
    gethostname::gethostname().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loaded(text: &str) -> Loaded {
        let source = Source {
            paths: Vec::new(),
            inline: Document::default(),
            flags: RawConfig::from_json(text).unwrap(),
        };
        source.read().unwrap()
    }

    #[test]
    fn a_reload_reports_applied_changes_and_those_that_need_a_restart() {
        let mut agent = loaded(r#"{"log_level": "info", "rpc_addr": "127.0.0.1:1"}"#);
        let new = r#"{"log_level": "warn", "tags": {"a": "b"}, "bind": "127.0.0.1"}"#;
        let expected = [
            "Applied: log_level, tags",
            "Changes that need a restart: bind, rpc_addr",
        ];
        assert_eq!(agent.replace(loaded(new), true), expected);
        // The agent still uses the values that it started with.
        assert_eq!(agent.replace(loaded(new), false), expected[1..]);
        let as_before = r#"{"log_level": "warn", "tags": {"a": "b"}, "rpc_addr": "127.0.0.1:1"}"#;
        assert!(agent.replace(loaded(as_before), false).is_empty());
        // A client has changed the tags since.
        let told = agent.replace(loaded(as_before), true);
        assert_eq!(told, ["Applied: tags"]);
    }
}
