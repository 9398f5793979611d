//! Recognises tags that may hold a secret. A scenario is meant to be passed on.

use std::collections::BTreeSet;

use serf_core::Tags;

use super::naming;
use crate::cluster::catalogue::Instance;

/// A key that contains one of these names a secret.
const FRAGMENTS: &[&str] = &[
    "secret",
    "token",
    "passw",
    "passphrase",
    "credential",
    "authorization",
];

/// So does a key with a word that ends in one of these, such as `api_key` or `basicAuth`.
const ENDINGS: &[&str] = &[
    "key", "keys", "auth", "pass", "pwd", "psk", "jwt", "bearer", "cookie", "dsn",
];

/// Replaces the values that look like secrets, and returns their keys. The length stays, because it
/// affects traffic.
pub(super) fn mask(tags: &mut Tags) -> BTreeSet<String> {
    let mut masked = BTreeSet::new();
    for (key, value) in tags {
        let is_service = Instance::from_tag(key, value).is_some();
        if !is_service && (names_secret(key) || holds_secret(value)) {
            *value = "x".repeat(value.len());
            masked.insert(key.clone());
        }
    }
    masked
}

/// Returns the line of the omissions for the keys that [`mask`] has returned.
pub(super) fn omission(masked: &BTreeSet<String>) -> Option<String> {
    naming(
        "The values of tags that look like secrets, which are replaced by x",
        masked,
    )
}

fn names_secret(key: &str) -> bool {
    let key = key.to_lowercase();
    let mut words = key.split(|c: char| !c.is_ascii_alphabetic());
    FRAGMENTS.iter().any(|fragment| key.contains(fragment))
        || words.any(|word| ENDINGS.iter().any(|ending| word.ends_with(ending)))
}

/// Recognises a URL with credentials, a parameter such as `?token=1`, and a private key.
fn holds_secret(value: &str) -> bool {
    let has_credentials = value
        .split_once("://")
        .is_some_and(|(_, rest)| rest.contains('@'));
    let mut parameters = value
        .split(['?', '&', ';', ',', ' '])
        .filter_map(|it| it.split_once('='));
    has_credentials
        || parameters.any(|(name, _)| names_secret(name))
        || value.contains("PRIVATE KEY")
}

#[cfg(test)]
mod tests {
    use serf_core::tags;

    use super::*;

    #[test]
    fn secrets_are_masked_by_their_key_or_their_form() {
        let secret = [
            ("API_KEY", "s"),
            ("apiKey2", "s"),
            ("db.password", "s"),
            ("vault-token", "s"),
            ("svc:token", "s"),
            ("db", "postgres://u:s@db/x"),
            ("hook", "https://ci/run?id=1&token=s"),
        ];
        let plain = [
            ("role", "keyserver"),
            ("author", "a@example.com"),
            ("private_ip", "10.0.0.1"),
            ("svc:auth", "8080 down"),
            (tags::FORGET_AFTER, "60"),
        ];
        let mut all = tags::of(secret.into_iter().chain(plain));
        assert_eq!(mask(&mut all).len(), secret.len());
        for (key, value) in secret {
            assert_eq!(all[key], "x".repeat(value.len()));
        }
        for (key, value) in plain {
            assert_eq!(all[key], value);
        }
    }
}
