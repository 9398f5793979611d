//! Admission control by the application.
//!
//! A newcomer waits outside the member table until the application has answered [`Event::Newcomer`]
//! with [`Node::admit`](crate::Node::admit). Refused members are tracked with the state that peers
//! report. They count towards the checksums, so that a refusal does not cause endless repair.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::lookup::sync_entries;
use super::table::pool;
use super::table::record::{Record, State};
use super::{MAX_SIDE_LIST, Members, Source};
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::event::{Event, Exclusion};
use crate::member::Name;
use crate::time::Instant;
use crate::transport::refusal::NOT_ADMITTED;
use crate::wire::Wire;
use crate::wire::message::{Accusation, Alive, RawName, Sync, SyncEntry, SyncState};

/// The time for which a refusal is cached.
const REFUSED_FOR: Duration = Duration::from_secs(60);

/// The waiting and the refused newcomers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Admission {
    waiting: BTreeMap<Name, Waiting>,
    refused: BTreeMap<Name, Refused>,
}

/// A newcomer that awaits the application's decision.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub(crate) record: Record,
    /// Where its announcement has come from.
    pub(crate) source: Source,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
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
    fn ask(&mut self, name: &Name, alive: &Alive<'_>, source: Source, cx: &mut Cx) {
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

    fn listed(&self) -> impl Iterator<Item = &Record> {
        let listed = self.refused.values().filter(|it| it.listed);
        listed.map(|it| &it.record)
    }
}

/// What follows from the application's decision on a newcomer.
#[derive(Debug)]
pub(crate) enum Decision {
    /// No decision was pending for it.
    Unasked,
    /// It is not to be added: it is refused, or has meanwhile become a member or been banned.
    Dropped,
    /// It is to be added.
    Admitted(Waiting),
}

impl Members {
    pub(crate) fn enable_admission(&mut self) {
        self.admission.get_or_insert_default();
    }

    /// Returns the name of a newcomer that may be added at once. With an admission rule, it asks the application
    /// instead.
    pub(crate) fn screen(
        &mut self,
        alive: &Alive<'_>,
        source: Source,
        cx: &mut Cx,
    ) -> Option<Name> {
        let name = self.admissible(alive, cx)?;
        if self.bans.blocks_name(alive.name, alive.addr, cx) {
            return None;
        }
        let Some(admission) = &mut self.admission else {
            return Some(name);
        };
        admission.ask(&name, alive, source, cx);
        None
    }

    /// Applies the application's decision on a waiting newcomer.
    pub(crate) fn decide(
        &mut self,
        member: &str,
        verdict: Result<(), &str>,
        cx: &mut Cx,
    ) -> Decision {
        let Some(admission) = &mut self.admission else {
            return Decision::Unasked;
        };
        let Some(waiting) = admission.waiting.remove(member) else {
            return Decision::Unasked;
        };
        let alive = waiting.record.alive();
        if let Err(reason) = verdict {
            admission.refuse(waiting.record.clone(), reason, cx.now);
            cx.counters.refused_members += 1;
            self.report_excluded(&alive, Exclusion::Refused(reason.to_owned()), cx);
            return Decision::Dropped;
        }
        admission.refused.remove(member);
        if self.named(alive.name).is_some() || self.bans.contains(alive.name) {
            return Decision::Dropped;
        }
        Decision::Admitted(waiting)
    }

    /// Returns `true` if a newcomer awaits the application's decision.
    pub(crate) fn awaits_decision(&self) -> bool {
        self.admission
            .as_ref()
            .is_some_and(|it| !it.waiting.is_empty())
    }

    /// Returns `true` if a node is a member, or there is no admission rule.
    pub(crate) fn is_admitted(&self, name: RawName<'_>) -> bool {
        self.admission.is_none() || self.named(name).is_some()
    }

    pub(crate) fn is_refused(&self, name: RawName<'_>) -> bool {
        self.admission.as_ref().is_some_and(|admission| {
            str::from_utf8(name.as_bytes()).is_ok_and(|it| admission.refused.contains_key(it))
        })
    }

    /// Applies a dead message to a refused member.
    pub(super) fn mark_refused_dead(&mut self, dead: &Accusation<'_>) {
        if let Some(admission) = &mut self.admission
            && let Ok(name) = str::from_utf8(dead.name.as_bytes())
            && let Some(refused) = admission.refused.get_mut(name)
            && dead.incarnation >= refused.record.incarnation
        {
            refused.record.set_state(State::Dead);
        }
    }

    /// Returns the refused members as other nodes know them.
    pub(super) fn refused_records(&self) -> impl Iterator<Item = &Record> {
        self.admission.iter().flat_map(|it| it.listed())
    }

    /// Adds each refused member's `share` to a `digest` of the table.
    #[inline(always)]
    pub(super) fn add_refused(&self, digest: u64, share: fn(&Record) -> u64) -> u64 {
        match &self.admission {
            None => digest,
            Some(admission) => admission
                .listed()
                .map(share)
                .fold(digest, u64::wrapping_add),
        }
    }

    /// Stops counting refused members until a peer announces them again. A difference that repair
    /// does not resolve may be a newcomer that no node admitted.
    pub(crate) fn unlist_refused(&mut self) {
        if let Some(admission) = &mut self.admission {
            for refused in admission.refused.values_mut() {
                refused.listed = false;
            }
        }
    }

    /// Returns the names in a join if all are unknown here, and otherwise none. Only an admission rule needs them.
    pub(crate) fn unknown_joiners(
        &self,
        sync: &Sync<'_>,
        peer: SocketAddr,
        wire: Wire,
        cx: &Cx,
    ) -> Box<[Name]> {
        if !sync.join || self.admission.is_none() {
            return Box::default();
        }
        let mut names = alloc::vec::Vec::new();
        for SyncEntry { state, alive, .. } in sync_entries(sync, peer, wire, cx) {
            if alive.name != cx.name && self.named(alive.name).is_some() {
                return Box::default();
            }
            if matches!(state, SyncState::Alive | SyncState::Suspect) {
                names.extend(Name::try_from(alive.name));
            }
        }
        names.into()
    }

    /// Returns the reason for declining a join, if all of its [unknown members](Self::unknown_joiners) are refused.
    pub(crate) fn refusal(&self, joiners: &[Name]) -> Option<String> {
        let refused = &self.admission.as_ref()?.refused;
        let first = refused.get(joiners.first()?)?;
        let all = joiners.iter().all(|name| refused.contains_key(name));
        all.then(|| alloc::format!("{NOT_ADMITTED}{}", first.reason))
    }
}
