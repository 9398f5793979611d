//! Compares a peer's list of members with the table, finds the entries that are news, and applies the
//! accusations among them. The node applies the announcements and intents.

use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::batch::{Batcher, uses_batches};
use crate::context::Cx;
use crate::intent::Intent;
use crate::member::Slot;
use crate::membership::lookup::sync_entries;
use crate::membership::scaling::SMALL_CLUSTER;
use crate::membership::suspicion::are_few;
use crate::membership::table::record::{Record, State};
use crate::membership::{Change, Members, Source};
use crate::stats::Counters;
use crate::wire::Wire;
use crate::wire::message::{Accusation, RawName, Sync, SyncEntry, SyncState};

/// The minimum size of a push/pull entry in either wire format, in bytes.
const SHORTEST_ENTRY: usize = 16;

/// The progress through one list.
#[derive(Debug)]
pub(crate) struct Comparison<'a> {
    source: Source,
    /// The slot after that of the latest known member. Peers tend to list members in the same order.
    near: Slot,
    /// Whether the peer lists a member as alive that is dead here.
    has_returned: bool,
    has_compatible: bool,
    has_incompatible: bool,
    /// The accused members that are alive here. They wait for the end of the list, which shows whether there was a
    /// partition.
    accused: Vec<Accused<'a>>,
}

/// An entry that is not stale, with what this node knew of its member.
#[derive(Debug)]
pub(crate) struct News<'a> {
    pub(crate) entry: SyncEntry<'a>,
    pub(crate) slot: Option<Slot>,
    state: Option<State>,
    incarnation: Option<u32>,
}

impl News<'_> {
    /// Returns `true` if the entry's announcement is to be applied. `has_joined` is `false` until the node's first
    /// push/pull has ended.
    pub(crate) fn announces(&self, has_joined: bool) -> bool {
        match self.entry.state {
            SyncState::Alive => true,
            SyncState::Suspect if self.is_known_suspicion() => false,
            // Only a new node adds an unknown suspect. Any other node may have reaped that member, and two nodes would
            // keep restoring it for each other. Incarnation 0 marks a member that is known only from the snapshot.
            SyncState::Suspect => self.incarnation.map_or(!has_joined, |it| it == 0),
            SyncState::Dead | SyncState::Left => false,
        }
    }

    /// Returns the entry's member and intent, if that is later than the known one.
    pub(crate) fn later_intent(&self, members: &Members) -> Option<(Slot, Intent)> {
        let SyncEntry { intent, alive, .. } = self.entry;
        if intent == Intent::NONE {
            return None;
        }
        let slot = members.table().find(alive.name)?;
        (intent > members.get(slot)?.intent).then_some((slot, intent))
    }

    fn is_known_suspicion(&self) -> bool {
        self.state == Some(State::Suspect) && self.incarnation == Some(self.entry.alive.incarnation)
    }
}

/// A member that the peer lists as suspect or dead.
#[derive(Debug, Clone, Copy)]
struct Accused<'a> {
    name: RawName<'a>,
    incarnation: u32,
    is_dead: bool,
}

impl Accused<'_> {
    /// Applies the accusation in this node's name, because the list names no accuser.
    fn apply(self, source: Source, members: &mut Members, cx: &mut Cx) -> (Change, Source) {
        let own = cx.name.clone();
        let accusation = Accusation {
            incarnation: self.incarnation,
            name: self.name,
            from: (&own).into(),
        };
        if !self.is_dead {
            (members.on_suspect(&accusation, cx), source)
        } else if self.name == own {
            (members.on_dead(&accusation, cx), Source::Local)
        } else {
            // A large cluster need not learn of this suspicion: a notice asks the member to refute.
            (members.on_listed_dead(&accusation, cx), Source::Cluster)
        }
    }
}

/// The accusations that have waited for the end of a list.
#[derive(Debug)]
pub(crate) struct Settlement<'a> {
    accused: alloc::vec::IntoIter<Accused<'a>>,
    source: Source,
    uses_batches: bool,
    /// After a partition each side lists the other as dead. Those members are not suspected, and only have to refute.
    is_partition: bool,
}

impl Settlement<'_> {
    /// Applies the next accusation, and returns its change with the source to pass it on from.
    pub(crate) fn next_change(
        &mut self,
        batcher: &mut Batcher,
        members: &mut Members,
        cx: &mut Cx,
    ) -> Option<(Change, Source)> {
        loop {
            let accused = self.accused.next()?;
            if self.is_partition || self.uses_batches && accused.is_dead {
                batcher.notify(
                    accused.name,
                    accused.incarnation,
                    Source::Local,
                    members,
                    cx,
                );
            }
            if self.is_partition {
                continue;
            }
            return Some(accused.apply(self.source, members, cx));
        }
    }
}

impl<'a> Comparison<'a> {
    pub(crate) const fn new(source: Source) -> Self {
        Self {
            source,
            near: 0,
            has_returned: false,
            has_compatible: false,
            has_incompatible: false,
            accused: Vec::new(),
        }
    }

    /// Returns the next entry that is news, and counts the invalid ones before it. `skip` passes over an entry that
    /// equals the local record, if that is cheap to tell.
    #[inline]
    pub(crate) fn next_news<E, I: Iterator<Item = Result<SyncEntry<'a>, E>>>(
        &mut self,
        entries: &mut I,
        skip: impl Fn(&mut I, &Record) -> bool,
        count: impl Fn(&mut Counters, E),
        members: &mut Members,
        cx: &mut Cx,
    ) -> Option<News<'a>> {
        loop {
            while self.near != cx.me
                && let Some(record) = members.table().get(self.near)
                && record.state() != State::Dead
                && skip(entries, record)
            {
                self.near += 1;
                self.has_compatible = true;
            }
            let entry = match entries.next()? {
                Ok(entry) => entry,
                Err(error) => {
                    count(&mut cx.counters, error);
                    continue;
                }
            };
            let alive = entry.alive;
            let slot = members.table().find_near(self.near, alive.name);
            let record = slot.and_then(|slot| members.table().get(slot));
            let state = record.map(Record::state);
            let incarnation = record.map(|it| it.incarnation);
            match slot.is_some() || members.understands(&alive, cx) {
                true => self.has_compatible = true,
                false => self.has_incompatible = true,
            }
            if let Some(slot) = slot {
                self.near = slot + 1;
                if incarnation == Some(0) && entry.state != SyncState::Alive {
                    members.recall(slot, &alive, cx);
                }
                let dead = state == Some(State::Dead);
                self.has_returned |= dead && entry.state == SyncState::Alive;
                if members.is_stale(slot, &entry, cx) {
                    members.dispute_tags(slot, &alive, cx);
                    continue;
                }
            }
            return Some(News {
                entry,
                slot,
                state,
                incarnation,
            });
        }
    }

    /// Applies what an entry says against its member, or keeps that for the [end](Self::settle). Returns the change
    /// with the source to pass it on from.
    pub(crate) fn accuse(
        &mut self,
        news: &News<'a>,
        members: &mut Members,
        cx: &mut Cx,
    ) -> Option<(Change, Source)> {
        let (name, incarnation) = (news.entry.alive.name, news.entry.alive.incarnation);
        let is_dead = match news.entry.state {
            SyncState::Alive => return None,
            // The peer's suspicion may have the same accuser, so it is no confirmation.
            SyncState::Suspect if news.is_known_suspicion() => return None,
            SyncState::Suspect => false,
            SyncState::Dead => true,
            SyncState::Left => {
                let departure = Accusation {
                    incarnation,
                    name,
                    from: name,
                };
                return Some((members.on_dead(&departure, cx), self.source));
            }
        };
        let accused = Accused {
            name,
            incarnation,
            is_dead,
        };
        // A suspect that this list has just added waits too. The size of the cluster, and so its timeout, is not known yet.
        let is_alive = |record: &Record| record.state() == State::Alive;
        let is_added = || !is_dead && members.named(name).is_some_and(is_alive);
        if (news.state == Some(State::Alive) || is_added()) && news.slot != Some(cx.me) {
            self.accused.push(accused);
            return None;
        }
        Some(accused.apply(self.source, members, cx))
    }

    /// Ends the list, and returns the accusations of members that were alive here.
    pub(crate) fn settle(self, members: &Members, cx: &Cx) -> Settlement<'a> {
        let uses_batches = uses_batches(members, cx);
        Settlement {
            is_partition: uses_batches && self.has_returned && !are_few(self.accused.len()),
            accused: self.accused.into_iter(),
            source: self.source,
            uses_batches,
        }
    }

    /// Returns `false` if none of the peer's members has a compatible version.
    pub(crate) const fn is_compatible(&self) -> bool {
        self.has_compatible || !self.has_incompatible
    }
}

/// Returns the number of members to reserve room for. The size of the message bounds what the peer claims.
pub(super) fn plausible_count(sync: &Sync<'_>, cx: &Cx) -> usize {
    let most = (sync.entries.len() / SHORTEST_ENTRY).min(cx.params.max_members as usize);
    (sync.count as usize).min(most)
}

/// Returns `true` if the peer had a large cluster before it learned of this node.
pub(super) fn lists_large_cluster(sync: &Sync<'_>, peer: SocketAddr, wire: Wire, cx: &Cx) -> bool {
    if sync.count as usize <= SMALL_CLUSTER {
        return false;
    }
    let is_live = |it: &SyncEntry<'_>| matches!(it.state, SyncState::Alive | SyncState::Suspect);
    let entries = sync_entries(sync, peer, wire, cx);
    let mut others = entries.filter(|it| is_live(it) && it.alive.name != cx.name);
    others.nth(SMALL_CLUSTER).is_some()
}
