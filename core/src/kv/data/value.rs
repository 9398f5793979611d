//! One value, and the text form of bytes.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::sync::Arc;
use core::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;
use crate::time::Instant;
use crate::wire::message::StateChange;

/// Binary values are data URLs, so that files, JSON and members that know only text carry them intact.
const BINARY_PREFIX: &str = "data:;base64,";

/// A value in the key-value state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateValue {
    /// `None` in a tombstone.
    pub(super) text: Option<Arc<str>>,
    pub(super) version: LamportTime,
    pub(super) expires: Option<Instant>,
    /// Known only to the owner.
    #[serde(default)]
    pub(super) is_default: bool,
    /// Whether it was written together with the cluster's key. Known only to the owner.
    #[serde(default)]
    pub(super) is_copy: bool,
}

impl StateValue {
    pub(super) fn new(text: Option<&str>, version: LamportTime, expires: Option<Instant>) -> Self {
        Self {
            text: text.map(Arc::from),
            version,
            expires,
            is_default: false,
            is_copy: false,
        }
    }

    /// Returns the value as text. Bytes that are not UTF-8 appear as `data:;base64,` and their Base64.
    #[must_use]
    pub fn text(&self) -> &str {
        self.text.as_deref().unwrap_or_default()
    }

    /// Returns the value as bytes: what a `data:;base64,` text encodes, or else the text itself.
    #[must_use]
    pub fn bytes(&self) -> Cow<'_, [u8]> {
        let encoded = self.text().strip_prefix(BINARY_PREFIX);
        let decoded = encoded.and_then(|it| STANDARD.decode(it).ok());
        decoded.map_or(Cow::Borrowed(self.text().as_bytes()), Cow::Owned)
    }

    /// Returns the version, which is higher than that of every value its writer had seen.
    #[must_use]
    pub const fn version(&self) -> LamportTime {
        self.version
    }

    /// Returns when the value expires on this node's clock, if it has a TTL.
    #[must_use]
    pub const fn expires(&self) -> Option<Instant> {
        self.expires
    }

    /// Returns the value as a change, with the TTL that remains at `now`.
    pub(crate) fn change<'a>(&'a self, key: &'a str, now: Instant) -> StateChange<'a> {
        let left = self.expires.map(|at| at.since(now));
        StateChange {
            version: self.version,
            key,
            value: self
                .text
                .as_deref()
                .filter(|_| left != Some(Duration::ZERO)),
            ttl: left.map_or(0, |left| left.as_nanos().div_ceil(1_000_000) as u64),
        }
    }
}

/// Returns the text from which [`StateValue::bytes`] recovers `bytes`.
pub(super) fn text_of(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.starts_with(BINARY_PREFIX) => text.into(),
        _ => [BINARY_PREFIX, &STANDARD.encode(bytes)].concat(),
    }
}
