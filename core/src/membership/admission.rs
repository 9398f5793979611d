//! Admission control by the application.
//!
//! A newcomer waits outside the member table until the application has answered [`Event::Newcomer`]
//! with [`Node::admit`](crate::Node::admit). Refused members are tracked with the state that peers
//! report. They count towards the checksums, so that a refusal does not cause endless repair.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use serf_derive::Saved;

use super::lookup::sync_entries;
use super::table::pool;
use super::table::record::{Record, State};
use super::{MAX_SIDE_LIST, Members, Source};
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::event::Event;
use crate::member::Name;
use crate::sorted::SortedMap;
use crate::time::Instant;
use crate::transport::exchange::NOT_ADMITTED;
use crate::wire::Wire;
use crate::wire::message::{Accusation, Alive, RawName, Sync, SyncEntry, SyncState};

/// The time for which a refusal is cached.
const REFUSED_FOR: Duration = Duration::from_secs(60);

/// The waiting and the refused newcomers.
#[derive(Debug, Clone, Default, Saved)]
pub(crate) struct Admission {
    waiting: SortedMap<Name, Waiting>,
    refused: SortedMap<Name, Refused>,
}

/// A newcomer that awaits the application's decision.
#[derive(Debug, Clone, Saved)]
pub(crate) struct Waiting {
    pub(crate) record: Record,
    /// Where its announcement has come from.
    pub(crate) source: Source,
}

#[derive(Debug, Clone, Saved)]
struct Refused {
    /// The record that the member table would hold.
    record: Record,
    at: Instant,
    reason: String,
    /// Whether peers are assumed to list it, so that it counts towards the member checksum.
    listed: bool,
}

impl Admission {
    /// Asks the application about a newcomer, unless it is waiting or refused.
    pub(crate) fn ask(&mut self, name: &Name, alive: &Alive<'_>, source: Source, cx: &mut Cx) {
        if let Some(refused) = self.refused.get_mut(name) {
            refused.listed = true;
            let record = &mut refused.record;
            if alive.incarnation > record.incarnation {
                record.incarnation = alive.incarnation;
                record.set_state(State::Alive);
            }
            if pool::matches(&record.profile, alive) && cx.now.since(refused.at) < REFUSED_FOR {
                cx.counters.refused_members += 1;
                return;
            }
        }
        if let Some(waiting) = self.waiting.get_mut(name)
            && waiting.record.incarnation >= alive.incarnation
            && pool::matches(&waiting.record.profile, alive)
        {
            waiting.source = waiting.source.max(source);
            return;
        }
        if self.waiting.len() >= cx.params.max_members as usize {
            cx.counters.dropped_table_full += 1;
            return;
        }
        let profile = Arc::new(pool::profile(name.clone(), alive));
        let record = Record::new(profile, alive.incarnation, State::Alive);
        let newcomer = Event::Newcomer(record.to_member(cx.params.wires));
        // If the outbox is full, the next announcement asks again.
        if cx.outbox.push(Output::Event(Box::new(newcomer))) {
            self.waiting
                .insert(name.clone(), Waiting { record, source });
        }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(crate) fn refuses(&self, name: RawName<'_>) -> bool {
        core::str::from_utf8(name.as_bytes()).is_ok_and(|it| self.refused.contains_key(it))
    }

    fn refuse(&mut self, record: Record, reason: &str, now: Instant) {
        if self.refused.len() >= MAX_SIDE_LIST {
            self.refused.clear();
        }
        let refused = Refused {
            reason: reason.to_owned(),
            at: now,
            listed: true,
            record,
        };
        let name = refused.record.profile.name.clone();
        self.refused.insert(name, refused);
    }

    /// Applies a dead message to a refused member.
    pub(crate) fn on_dead(&mut self, dead: &Accusation<'_>) {
        let name = core::str::from_utf8(dead.name.as_bytes());
        if let Some(refused) = name.ok().and_then(|name| self.refused.get_mut(name))
            && dead.incarnation >= refused.record.incarnation
        {
            refused.record.set_state(State::Dead);
        }
    }

    /// Returns the refused members' share of the live digest.
    pub(crate) fn live_digest(&self) -> u64 {
        let shares = self.refused_records().map(Record::live_share);
        shares.fold(0, u64::wrapping_add)
    }

    /// Returns the refused members as other nodes know them.
    pub(crate) fn refused_records(&self) -> impl Iterator<Item = &Record> {
        let listed = self.refused.values().filter(|it| it.listed);
        listed.map(|it| &it.record)
    }

    /// Stops counting refused members until a peer announces them again. A difference that repair
    /// does not resolve may be a newcomer that no node admitted.
    pub(crate) fn unlist_refused(&mut self) {
        for refused in self.refused.values_mut() {
            refused.listed = false;
        }
    }

    /// Applies the verdict on a waiting newcomer. Returns it, or `None` if it was not waiting.
    pub(crate) fn decide(
        &mut self,
        member: &str,
        verdict: Result<(), &str>,
        cx: &mut Cx,
    ) -> Option<Waiting> {
        let waiting = self.waiting.remove(member)?;
        if let Err(reason) = verdict {
            self.refuse(waiting.record.clone(), reason, cx.now);
            cx.counters.refused_members += 1;
        } else {
            self.refused.remove(member);
        }
        Some(waiting)
    }

    /// Returns the names in a join if all are unknown here, and otherwise none.
    pub(crate) fn unknown_names(
        &self,
        sync: &Sync<'_>,
        peer: SocketAddr,
        wire: Wire,
        members: &Members,
        cx: &Cx,
    ) -> Box<[Name]> {
        if !sync.join {
            return Box::default();
        }
        let mut names = alloc::vec::Vec::new();
        for SyncEntry { state, alive, .. } in sync_entries(sync, peer, wire, cx) {
            if alive.name != cx.name && members.named(alive.name).is_some() {
                return Box::default();
            }
            if matches!(state, SyncState::Alive | SyncState::Suspect) {
                names.extend(Name::try_from(alive.name));
            }
        }
        names.into()
    }

    /// Returns the reason for declining a join, if all of its members are refused.
    pub(crate) fn refusal(&self, unknown_names: &[Name]) -> Option<String> {
        let refused = &self.refused;
        let first = refused.get(unknown_names.first()?)?;
        let all = unknown_names.iter().all(|name| refused.contains_key(name));
        all.then(|| alloc::format!("{NOT_ADMITTED}{}", first.reason))
    }
}
