//! Which installed key each peer can decrypt. It holds only the peers that do not get the primary key.
//!
//! A peer that was down or cut off during a rotation has only an older key. Addressed in that key, it stays
//! a member and receives the next key operation. Keys are given by their index in the keyring.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::keyring::Keyring;
use crate::time::Instant;

/// The maximum number of peers that are tracked. The one that has been silent for longest makes way.
const MAX_PEERS: usize = 1024;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct PeerKey {
    key: u8,
    /// When the peer last used the key, or when it was guessed.
    at: Instant,
    basis: Basis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Basis {
    /// The peer has refused the previous key.
    Guessed,
    /// The peer has used the key, perhaps only because this node did.
    Used,
    /// It has kept to the key since it was offered the primary one at this time.
    Kept(Instant),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct PeerKeys(BTreeMap<SocketAddr, PeerKey>);

impl PeerKeys {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn key_for(&self, peer: SocketAddr) -> u8 {
        self.0.get(&peer).map_or(0, |entry| entry.key)
    }

    /// Records the key of a peer's packet.
    pub(super) fn on_used(&mut self, peer: SocketAddr, key: u8, now: Instant) {
        match self.0.get_mut(&peer) {
            Some(entry) if entry.key == key && entry.basis != Basis::Guessed => entry.at = now,
            _ if key == 0 => drop(self.0.remove(&peer)),
            _ => self.insert(peer, key, Basis::Used, now),
        }
    }

    /// Moves on to the next of `count` keys, because the peer could not decrypt a stream. Refusals within
    /// `pause` of that concern streams that were already open, and are ignored.
    pub(super) fn on_refused(
        &mut self,
        peer: SocketAddr,
        count: usize,
        pause: Duration,
        now: Instant,
    ) {
        let is_fresh = self
            .0
            .get(&peer)
            .is_some_and(|entry| now.since(entry.at) < pause);
        if count > 1 && !is_fresh {
            let next = (usize::from(self.key_for(peer)) + 1) % count;
            self.insert(peer, next as u8, Basis::Guessed, now);
        }
    }

    fn insert(&mut self, peer: SocketAddr, key: u8, basis: Basis, at: Instant) {
        if self.0.len() >= MAX_PEERS && !self.0.contains_key(&peer) {
            let oldest = self.0.iter().min_by_key(|(_, entry)| entry.at);
            if let Some((&oldest, _)) = oldest {
                self.0.remove(&oldest);
            }
        }
        self.0.insert(peer, PeerKey { key, at, basis });
    }

    /// Returns to the primary key for a peer that has sent nothing for `timeout`. It may have removed the
    /// other key. A guess stands until it is refused, so that each key gets its turn.
    pub(super) fn on_silence(&mut self, peer: SocketAddr, timeout: Duration, now: Instant) {
        let is_stale =
            |entry: &PeerKey| entry.basis != Basis::Guessed && now.since(entry.at) > timeout;
        if self.0.get(&peer).is_some_and(is_stale) {
            self.0.remove(&peer);
        }
    }

    pub(super) fn on_offer(&mut self, peer: SocketAddr, now: Instant) {
        if let Some(entry) = self.0.get_mut(&peer)
            && entry.basis == Basis::Used
        {
            entry.basis = Basis::Kept(now);
        }
    }

    /// Returns whether a peer has not taken up an offer of the primary key within `timeout`.
    pub(crate) fn lacks_primary(&self, peer: SocketAddr, timeout: Duration, now: Instant) -> bool {
        let basis = self.0.get(&peer).map(|entry| entry.basis);
        matches!(basis, Some(Basis::Kept(offered)) if now.since(offered) > timeout)
    }

    /// Follows the keys to their places in a new keyring, so that the operation which has changed it can
    /// still be passed on to these peers.
    pub(super) fn on_keyring_changed(&mut self, old: &Keyring, new: &Keyring) {
        self.0.retain(|_, entry| {
            let key = old.keys().get(usize::from(entry.key));
            let index = new.keys().iter().position(|other| Some(other) == key);
            entry.key = index.unwrap_or(0) as u8;
            if old.primary() != new.primary() {
                entry.basis = Basis::Used;
            }
            entry.key > 0
        });
    }
}
