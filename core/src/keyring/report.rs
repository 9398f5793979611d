//! Key operations and their cluster-wide results (wire-protocol reference, section 8.7).

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use zeroize::Zeroize as _;

use crate::name::Name;

/// A cluster-wide keyring operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyOperation {
    /// Adds a key for decryption.
    Install(super::Key),
    /// Makes an installed key the primary key.
    Use(super::Key),
    /// Removes a key other than the primary key.
    Remove(super::Key),
    /// Lists the installed keys.
    List,
}

const INSTALL: &str = "_serf_install-key";
const USE: &str = "_serf_use-key";
const REMOVE: &str = "_serf_remove-key";
const LIST: &str = "_serf_list-keys";

impl KeyOperation {
    /// Returns the name of the operation's internal query.
    pub(crate) const fn query_name(&self) -> &'static str {
        match self {
            Self::Install(_) => INSTALL,
            Self::Use(_) => USE,
            Self::Remove(_) => REMOVE,
            Self::List => LIST,
        }
    }

    /// Returns `true` if a query of this name is a key operation.
    pub(crate) fn is_asked_by(name: &str) -> bool {
        [INSTALL, USE, REMOVE, LIST].contains(&name)
    }

    pub(crate) fn key(&self) -> &[u8] {
        match self {
            Self::Install(key) | Self::Use(key) | Self::Remove(key) => key.as_bytes(),
            Self::List => &[],
        }
    }
}

/// The result of a cluster-wide keyring operation.
///
/// After [`KeyOperation::List`] it contains keys in base64, so do not log it. The keys are zeroised
/// on drop, unless they have been moved out.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyReport {
    /// The number of live members, including suspects and this node.
    pub expected: usize,
    /// Members that answered.
    pub responses: usize,
    /// The error message of each member at which the operation failed.
    pub failed: BTreeMap<Name, String>,
    /// Warnings from members at which it succeeded, such as a truncated key list.
    pub messages: BTreeMap<Name, String>,
    /// Members that were alive when the operation began and did not answer in time.
    pub silent: Vec<Name>,
    /// The number of members that have each key, by its base64 encoding.
    pub keys: BTreeMap<String, usize>,
    /// The number of members that use each primary key, by its base64 encoding.
    pub primary_keys: BTreeMap<String, usize>,
}

impl KeyReport {
    /// Returns `true` if the operation succeeded on every live member.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.failed.is_empty() && self.responses >= self.expected
    }
}

impl Drop for KeyReport {
    fn drop(&mut self) {
        for keys in [&mut self.keys, &mut self.primary_keys] {
            for (mut key, _) in core::mem::take(keys) {
                key.zeroize();
            }
        }
    }
}

impl core::fmt::Debug for KeyReport {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("KeyReport")
            .field("expected", &self.expected)
            .field("responses", &self.responses)
            .field("failed", &self.failed)
            .field("messages", &self.messages)
            .field("silent", &self.silent)
            .finish_non_exhaustive()
    }
}
