//! Names that cannot be members, and how to recognize their traffic.
//!
//! Forgetting a banned member is not enough: while it runs it would still send events and, as its
//! probes go unanswered, report healthy members as failed. Most messages do not name their sender,
//! so its address is tracked too.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::table::record::State;
use super::{Members, same_endpoint};
use crate::context::Cx;
use crate::event::{Cause, MemberEventKind};
use crate::member::{Name, Slot};
use crate::wire::message::{RawName, StreamMessage, SyncState};
use crate::wire::{Wire, memberlist, native};

/// The banned names, each with its last known address.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Bans(BTreeMap<Name, Option<SocketAddr>>);

impl Bans {
    pub(crate) fn contains(&self, name: RawName<'_>) -> bool {
        str::from_utf8(name.as_bytes()).is_ok_and(|name| self.0.contains_key(name))
    }

    /// Returns whether `name` is banned, and if so, records that it was seen at `addr`.
    #[inline]
    pub(crate) fn blocks_name(&mut self, name: RawName<'_>, addr: SocketAddr, cx: &mut Cx) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let Some(known) = Name::try_from(name)
            .ok()
            .and_then(|name| self.0.get_mut(&name))
        else {
            return false;
        };
        *known = Some(addr);
        cx.counters.refused_members += 1;
        true
    }
}

impl Members {
    /// Replaces the banned names, and reports the members among them as left. Returns those, to be removed.
    pub(crate) fn ban(&mut self, names: &[Name], cx: &mut Cx) -> Vec<Slot> {
        let Bans(bans) = &mut self.bans;
        let others = names.iter().filter(|name| **name != cx.name);
        *bans = others
            .map(|name| (name.clone(), bans.get(name).copied().flatten()))
            .collect();
        let known = bans.iter_mut().filter_map(|(name, addr)| {
            let slot = self.table.find(name.into())?;
            let record = self.table.get(slot)?;
            *addr = Some(record.profile.addr);
            let mut left = record.clone();
            left.set_state(State::Left);
            if left.status() != record.status() {
                cx.member_event(&left, MemberEventKind::Leave, Cause::Banned);
            }
            Some(slot)
        });
        known.collect()
    }

    /// Returns whether a datagram comes from a banned node.
    #[inline]
    pub(crate) fn blocks_datagram(&mut self, from: SocketAddr, cx: &mut Cx) -> bool {
        let is_sender = |addr: &Option<_>| addr.is_some_and(|addr| same_endpoint(addr, from));
        if !self.bans.0.values().any(is_sender) {
            return false;
        }
        if !self.is_live_at(from) {
            cx.counters.refused_members += 1;
            return true;
        }
        // Another member has taken over the address.
        if let Some(addr) = self.bans.0.values_mut().find(|addr| is_sender(addr)) {
            *addr = None;
        }
        false
    }

    /// Returns whether a probe or push/pull on a stream comes from a banned node.
    pub(crate) fn blocks_stream(
        &self,
        message: &StreamMessage<'_>,
        peer: SocketAddr,
        wire: Wire,
        cx: &Cx,
    ) -> bool {
        match (message, wire) {
            _ if self.bans.0.is_empty() => false,
            (StreamMessage::Ping(ping), _) => self.bans.contains(ping.source_name),
            // A node is the first entry of its own table.
            (StreamMessage::Sync(sync), Wire::Native) => {
                let first = native::SyncEntries::new(sync).next();
                matches!(first, Some(Ok(sender)) if self.bans.contains(sender.alive.name))
            }
            // HashiCorp Serf shuffles its table. The sender is a live entry that uses this wire format,
            // and one at the peer's IP address if there is any.
            (StreamMessage::Sync(sync), Wire::Memberlist) => {
                let entries = memberlist::SyncEntries::new(sync, cx.origin(peer)).flatten();
                let mut all_at_peer = None;
                let mut all = None;
                for entry in entries.filter(|entry| entry.state == SyncState::Alive) {
                    let known = self.named(entry.alive.name);
                    if known.is_some_and(|known| cx.dest(&known.profile).wire == Wire::Native) {
                        continue;
                    }
                    let banned = self.bans.contains(entry.alive.name);
                    *all.get_or_insert(true) &= banned;
                    if entry.alive.addr.ip().to_canonical() == peer.ip().to_canonical() {
                        *all_at_peer.get_or_insert(true) &= banned;
                    }
                }
                all_at_peer.or(all).unwrap_or(false)
            }
            _ => false,
        }
    }
}
