//! Messages that manage encryption keys.

use std::collections::BTreeMap;

use zeroize::{Zeroize as _, Zeroizing};

use crate::rpc::codec::records;

records! {
    /// Body of `install-key`, `use-key` and `remove-key`.
    pub struct KeyRequest {
        /// The key in base64; overwritten in memory when dropped.
        "Key" => key: Zeroizing<String>,
    }

    /// Response to the key commands, also sent after an error. Keys are overwritten in memory when it is
    /// dropped.
    pub struct KeyResponse {
        /// Node to message.
        "Messages" => messages: BTreeMap<String, String>,
        /// Key to number of nodes; `None` except for `list-keys`.
        "Keys" => keys: Option<BTreeMap<String, i64>>,
        /// Members asked.
        "NumNodes" => num_nodes: i64,
        /// Members that failed.
        "NumErr" => num_err: i64,
        /// Members that answered.
        "NumResp" => num_resp: i64,
    }

    /// Response to `rotate-key`.
    #[non_exhaustive]
    pub struct RotateKeyResponse {
        /// The number of members that use the new key.
        "Members" => members: u64,
        /// The number of old keys that were removed.
        "Removed" => removed: u64,
        /// The number of old keys that stay installed, because absent members may need them.
        "Kept" => kept: u64,
        /// The members that have failed or left, and so lack the new key.
        "Absent" => absent: Vec<String>,
        /// The members that have the new key, but have not said whether they keep it across a restart.
        "Unchecked" => unchecked: Vec<String>,
    }
}

impl Drop for KeyResponse {
    fn drop(&mut self) {
        for (mut key, _) in self.keys.take().into_iter().flatten() {
            key.zeroize();
        }
    }
}
