//! The gossip keys and tokens that [`Settings`] has no field for, and those that were left empty.

use serf_core::keyring::{Key, Keyring};
use zeroize::Zeroizing;

use super::{Document, Settings};

/// The keys that enable encryption.
const KEY_SOURCES: [&str; 3] = ["encrypt_key", "encrypt_key_file", "keyring_file"];

/// The validated settings about secrets.
#[derive(Debug, Clone, Default)]
pub(crate) struct Secrets {
    /// The token of RPC clients that may only read; empty for none.
    pub(crate) rpc_read_auth: String,
    /// Warnings for `/healthz`, about protection that is off because its variable is empty.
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
            }
        }
        Ok(Secrets {
            rpc_read_auth,
            warnings,
        })
    }

    /// Returns the configured key and tokens as they are written. Those that are not set are empty.
    pub(crate) fn secret_texts(&self) -> Vec<Zeroizing<String>> {
        let texts = [
            &*self.config.encrypt_key,
            &self.config.rpc_auth,
            &self.extensions.rpc_read_auth,
            &self.extensions.http_auth,
        ];
        texts
            .map(|text| Zeroizing::new(text.trim().to_owned()))
            .into()
    }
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
