//! The tokens, the gossip keys that [`Settings`] has no field for, and warnings about missing protection.

use serf_core::keyring::{Key, Keyring};
use zeroize::Zeroizing;

use super::{Document, Settings};
use crate::discovery::service::Definition;
use crate::handler::EventFilter;
use crate::security::tokens::Tokens;

/// The keys that enable encryption.
const KEY_SOURCES: [&str; 3] = ["encrypt_key", "encrypt_key_file", "keyring_file"];

const NO_SNAPSHOT: &str = "no-snapshot: after a restart of all members, recorded datagrams can run this agent's \
     handlers again, unless they need a signature; set snapshot_path";

/// The validated settings about secrets.
#[derive(Debug, Clone, Default)]
pub(crate) struct Secrets {
    pub(crate) tokens: Tokens,
    /// Warnings for `/healthz`, about protection that is off.
    pub(crate) warnings: Vec<String>,
}

impl Document {
    /// Validates the secrets, and reads `encrypt_key_file` into `settings`. The error is a message for the
    /// operator.
    pub(crate) fn secrets(&self, settings: &mut Settings) -> Result<Secrets, String> {
        let is_encrypted =
            |settings: &Settings| settings.keyring.is_some() || settings.keyring_file.is_some();
        let path = &self.extensions.encrypt_key_file;
        if !path.is_empty() {
            if is_encrypted(settings) {
                return Err(
                    "encrypt_key_file cannot be combined with encrypt_key or keyring_file"
                        .to_owned(),
                );
            }
            let keys = read_keys(path)
                .map_err(|why| format!("Invalid encrypt_key_file '{path}': {why}"))?;
            settings.keyring = Some(keys);
        }
        let rpc_read_auth = self.extensions.rpc_read_auth.clone();
        if !rpc_read_auth.is_empty()
            && (settings.rpc_auth.is_empty() || settings.rpc_auth == rpc_read_auth)
        {
            return Err("rpc_read_auth needs a different token in rpc_auth, or its clients could do everything".to_owned());
        }
        let mut warnings = Vec::new();
        for key in &self.empty {
            if KEY_SOURCES.contains(&key.as_str()) && !is_encrypted(settings) {
                warnings.push(format!(
                    "empty-secret: {key} is set but empty, so gossip is not encrypted and any node can join"
                ));
            } else if key == "rpc_auth" && settings.rpc_auth.is_empty() {
                warnings.push(format!(
                    "empty-secret: {key} is set but empty, so RPC needs no token"
                ));
            } else if key == "http_read_auth" && self.extensions.http_read_auth.is_empty() {
                warnings.push(format!(
                    "empty-secret: {key} is set but empty, so HTTP reads need no token"
                ));
            }
        }
        if is_encrypted(settings) && runs_replays(settings) {
            warnings.push(NO_SNAPSHOT.to_owned());
        }
        let tokens = Tokens {
            rpc: settings.rpc_auth.clone(),
            rpc_read: rpc_read_auth,
            http: self.extensions.http_auth.clone(),
            http_read: self.extensions.http_read_auth.clone(),
        };
        Ok(Secrets { tokens, warnings })
    }

    /// Returns the configured key, tokens and credentials of checks as they are written. Those that are not set are empty.
    pub(crate) fn secret_texts(&self) -> Vec<Zeroizing<String>> {
        let texts = [
            &*self.config.encrypt_key,
            &self.config.rpc_auth,
            &self.extensions.rpc_read_auth,
            &self.extensions.http_auth,
            &self.extensions.http_read_auth,
        ];
        let services = self.extensions.services.iter();
        let texts = texts.into_iter().map(String::as_str);
        texts
            .chain(services.flat_map(Definition::credentials))
            .map(|text| Zeroizing::new(text.trim().to_owned()))
            .collect()
    }
}

/// Returns whether the agent has handlers of user events or queries, and forgets at a restart which it has seen.
fn runs_replays(settings: &Settings) -> bool {
    let snapshot = settings.snapshot.as_ref();
    let remembers = snapshot.is_some_and(|path| path.is_file() || !path.exists());
    let mut scripts = settings.event_handlers.iter();
    !remembers && scripts.any(|script| !matches!(script.filter, EventFilter::Member(_)))
}

/// Reads keys that are separated by white space. The first is the primary key.
fn read_keys(path: &str) -> Result<Keyring, String> {
    let text = Zeroizing::new(std::fs::read_to_string(path).map_err(|error| error.to_string())?);
    let keys: Result<Vec<_>, _> = text.split_whitespace().map(Key::from_base64).collect();
    let keys = keys.map_err(|error| error.to_string())?;
    if keys.is_empty() {
        return Err("it is empty (expected the output of `serf keygen`)".to_owned());
    }
    Keyring::from_keys(keys).map_err(|error| error.to_string())
}
