//! The far end of a link.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Cx;
use super::dest::Dest;
use crate::member::{Name, Profile, name_hash};
use crate::message::RawName;
use crate::wire::Wire;

/// The hash of a peer's name.
pub(crate) type PeerId = u64;

/// The far end of a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Peer {
    pub(crate) id: PeerId,
    pub(crate) dest: Dest,
    pub(crate) position: u64,
    /// The name of a peer that does not support hops. It acknowledges a ping instead.
    pub(crate) legacy: Option<Name>,
}

impl Peer {
    pub(crate) fn member(profile: &Profile, cx: &Cx) -> Self {
        Self {
            id: profile.id,
            dest: cx.dest(profile),
            position: profile.position,
            legacy: (!profile.tree).then(|| profile.name.clone()),
        }
    }

    /// Returns a peer that is not in the member table.
    pub(crate) fn unknown(name: RawName<'_>, addr: SocketAddr) -> Self {
        Self {
            id: name_hash(name),
            dest: Dest::unknown(addr, Wire::Native),
            position: 0,
            legacy: None,
        }
    }
}
