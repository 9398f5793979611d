//! The local view of the cluster's members, including this node.
//!
//! Updates about a member are ordered by (incarnation, state), with alive < suspect < dead < left.
//! A dead message about a live member takes effect only once it has been verified. Only an
//! announcement with a higher incarnation revives a member.
//!
//! Every change passes through [`Members::transition`] and is returned as a [`Change`].
//!
//! - `table`: storage
//! - `apply`: announcements, and refutation
//! - `own`: this node's record
//! - `report`: the events that a change causes
//! - `accusations`: suspect and dead messages
//! - `suspicion`: timers and verification of suspects
//! - `intents`, `pending_intents`: joins and leaves
//! - `admission`, `bans`, `excluded`: nodes that may not be members
//! - `reap`: removing departed members
//! - `replacements`: the failed members that no longer count as missing
//! - `restored`: members that are known only from a snapshot
//! - `slow`: the members and sites that lag, by name
//! - `delta`: the table as a data set for repair
//! - `fanout`: how many peers to try at once
//! - `lookup`, `order`, `scaling`: destinations, random orders and size-dependent limits

pub(crate) mod accusations;
pub(crate) mod admission;
pub(crate) mod apply;
pub(crate) mod bans;
mod delta;
mod excluded;
pub(crate) mod fanout;
#[cfg(test)]
pub(crate) mod fixture;
mod intents;
pub(crate) mod lookup;
pub(crate) mod order;
mod own;
mod pending_intents;
mod reap;
mod replacements;
mod report;
mod restored;
pub(crate) mod scaling;
mod slow;
pub(crate) mod suspicion;
pub(crate) mod table;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::admission::Admission;
pub(crate) use self::apply::{Novelty, same_endpoint};
use self::bans::Bans;
pub(crate) use self::delta::MemberItem;
use self::excluded::Excluded;
pub(crate) use self::intents::IntentOutcome;
use self::order::Order;
use self::pending_intents::Intents;
use self::replacements::Replacements;
use self::suspicion::accuser::{Accuser, UnknownAccusers};
use self::suspicion::isolation::Flapping;
use self::suspicion::pings::Pings;
use self::suspicion::set::Suspicions;
use self::table::Table;
use self::table::pool::{self, ProfilePool};
use self::table::record::{Record, State};
use crate::clock::LamportClock;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::event::Cause;
use crate::intent::Intent;
use crate::member::{Name, Profile, Slot, Status};
use crate::time::Instant;
use crate::wire::message::{Alive, RawName};

/// The limit on each list of names that peers can fill beside the table: pending intents and prunes, and refused and
/// excluded members.
const MAX_SIDE_LIST: usize = 4096;

/// The member table and the state that guards its transitions.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Members {
    table: Table,
    /// The Lamport clock of joins and leaves.
    pub(crate) clock: LamportClock,
    pub(crate) bans: Bans,
    /// `None` if there is no admission rule.
    admission: Option<Box<Admission>>,
    suspicions: Suspicions,
    pings: Pings,
    /// Accusers that are not members.
    unknown_names: UnknownAccusers,
    /// Intents about members that are not known yet.
    intents: Intents,
    excluded: Excluded,
    /// Whether the snapshot's members have yet to be compared with a peer's.
    unconfirmed: bool,
    /// The members that the snapshot listed as alive have lower slots.
    restored_alive: Slot,
    /// This node's address in the snapshot.
    pub(crate) former_addr: Option<SocketAddr>,
    /// Members to be pruned once they have left, with their expected time of departure.
    prunes: Vec<(Instant, Name)>,
    flapping: Flapping,
    replacements: Replacements,
}

/// A change to a member's record.
#[derive(Debug)]
enum Transition {
    /// It is alive.
    Alive { incarnation: u32 },
    /// It is a suspect.
    Suspect { incarnation: u32 },
    /// It is dead, or has left.
    Gone { state: State, incarnation: u32 },
    /// It has a new intent.
    Intent(Intent),
}

/// Where an update comes from, which decides how a large cluster passes it on. Later variants ask for more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Source {
    /// The cluster has it already: it came in a broadcast, or this node is catching up.
    Cluster,
    /// This node or one peer. This node reports it.
    Local,
    /// A peer's report. This node broadcasts it.
    Report,
}

/// A change of the local view. The caller must pass it to [`Node::changed`](crate::Node::changed).
#[derive(Debug)]
#[must_use = "the change must be passed to `Node::changed`"]
pub(crate) enum Change {
    /// Nothing.
    None,
    /// An announcement was accepted. `before` is the previous state of a known member, and
    /// `updated` is true if its profile has changed.
    Alive {
        slot: Slot,
        before: Option<State>,
        updated: bool,
        cause: Cause,
    },
    /// The member is suspected by `by`.
    Suspected { slot: Slot, by: Accuser },
    /// A suspicion was confirmed by `by`.
    Confirmed { slot: Slot, by: Accuser },
    /// The member is dead or has left, according to `by`.
    Gone {
        slot: Slot,
        by: Accuser,
        before: Status,
        cause: Cause,
    },
    /// Another address claims the member's name.
    Claimed { slot: Slot, claimant: SocketAddr },
    /// The member has a new intent.
    Intent {
        slot: Slot,
        before: Status,
        cause: Cause,
    },
    /// This node has raised its incarnation, to refute an update that listed it as `claimed`.
    RefutedHere {
        claimed: State,
        accuser: Option<Name>,
    },
    /// This node has raised the incarnation of its departure, which an earlier run had overridden.
    DepartedAgain,
}

impl Members {
    pub(crate) fn new(table: Table) -> Self {
        Self {
            table,
            clock: LamportClock::new(),
            bans: Bans::default(),
            admission: None,
            suspicions: Suspicions::default(),
            pings: Pings::default(),
            unknown_names: UnknownAccusers::default(),
            intents: Intents::new(MAX_SIDE_LIST),
            excluded: Excluded::default(),
            unconfirmed: false,
            restored_alive: 0,
            former_addr: None,
            prunes: Vec::new(),
            flapping: Flapping::default(),
            replacements: Replacements::default(),
        }
    }

    /// Returns a copy for another node.
    pub(crate) fn fork(&self) -> Self {
        Self {
            table: self.table.fork(),
            clock: self.clock.clone(),
            intents: self.intents.clone(),
            suspicions: self.suspicions.clone(),
            unknown_names: self.unknown_names.clone(),
            ..Self::new(Table::new(0))
        }
    }

    #[inline(always)]
    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Record> {
        self.table.get(slot)
    }

    /// Returns `true` if a member other than this node is live.
    pub(crate) fn has_live_peer(&self, cx: &Cx) -> bool {
        let own = self.get(cx.me).filter(|own| own.state().is_live());
        self.table.live() > usize::from(own.is_some())
    }

    pub(crate) fn named(&self, name: RawName<'_>) -> Option<&Record> {
        self.table.get(self.table.find(name)?)
    }

    /// Returns a random peer among those that `eligible` accepts.
    pub(crate) fn random(
        &self,
        key: u64,
        cx: &Cx,
        eligible: impl Fn(Slot, &Record) -> bool,
    ) -> Option<&Record> {
        let mut order = Order::new(key, self.table.slots());
        let slot = order
            .find(|&slot| slot != cx.me && self.get(slot).is_some_and(|it| eligible(slot, it)))?;
        self.table.get(slot)
    }

    pub(crate) fn name_of(&self, by: Accuser) -> Option<&Name> {
        self.unknown_names.name(by, &self.table)
    }

    /// Interns future profiles, pages and rings in `pool`.
    pub(crate) fn share(&mut self, pool: ProfilePool) {
        self.table.pool = Some(pool);
    }

    fn intern(&self, name: &Name, alive: &Alive<'_>) -> Arc<Profile> {
        match &self.table.pool {
            Some(pool) => pool.intern(name, alive),
            None => Arc::new(pool::profile(name.clone(), alive)),
        }
    }

    /// Rebuilds the indexes, which are not saved.
    pub(crate) fn reindex(&mut self) {
        self.table.reindex();
    }

    pub(crate) fn reserve(&mut self, more: usize) {
        self.table.reserve(more);
    }

    /// Adds a member without gossip or an event.
    pub(crate) fn insert(&mut self, record: Record) -> Slot {
        self.table.insert(record)
    }

    /// Applies a transition. Nothing else changes a member's state, incarnation or intent.
    fn transition(&mut self, slot: Slot, next: Transition, cx: &mut Cx) {
        // Any new state ends the member's suspicion.
        let had_timer = !matches!(next, Transition::Intent(_)) && self.suspicions.remove(slot);
        let before = self.table.get(slot).map(Record::state);
        match next {
            Transition::Alive { incarnation } => {
                if before == Some(State::Suspect) {
                    self.on_refuted_suspicion(slot, cx);
                }
                let gone = self.table.get(slot).filter(|it| !it.state().is_live());
                // A revival withdraws the leave intent.
                let withdrawn = gone.map(|it| it.intent.withdrawn());
                self.table
                    .set_state(slot, State::Alive, incarnation, cx.now);
                if let Some(intent) = withdrawn {
                    self.table.set_intent(slot, intent, cx.now);
                }

                self.count_replacement(before, Some(State::Alive));
            }
            Transition::Suspect { incarnation } => {
                self.table
                    .set_state(slot, State::Suspect, incarnation, cx.now);
                self.check_for_outage(cx);
            }
            Transition::Gone { state, incarnation } => {
                self.table.set_state(slot, state, incarnation, cx.now);
                self.count_replacement(before, Some(state));
            }
            Transition::Intent(intent) => self.table.set_intent(slot, intent, cx.now),
        }
        if had_timer {
            self.watch_suspicions(cx);
        }
    }

    /// Arms the timer for the earliest suspicion.
    pub(crate) fn watch_suspicions(&self, cx: &mut Cx) {
        cx.timers
            .set_first(Timer::Suspicion, self.suspicions.first_deadline());
    }

    /// Returns `true` if only suspects are timed, and the timer runs for the earliest of them.
    pub(crate) fn are_suspicions_consistent(&self, cx: &Cx) -> bool {
        let is_suspect = |slot| {
            self.get(slot)
                .is_some_and(|record| record.state() == State::Suspect)
        };
        let is_watched = |deadline| !cx.is_running() || cx.timers.at(Timer::Suspicion) <= deadline;
        self.suspicions.members().all(is_suspect)
            && self.suspicions.first_deadline().is_none_or(is_watched)
    }

    /// Extends all suspicions after a stall.
    pub(crate) fn postpone_suspicions(&mut self, by: Duration, cx: &mut Cx) {
        self.suspicions.postpone(by, &cx.params, cx.now);
        self.watch_suspicions(cx);
    }

    /// Releases unknown accusers once no update refers to them.
    pub(crate) fn rest(&mut self) {
        if self.suspicions.len() == 0 {
            self.unknown_names.clear();
        }
    }

    #[cfg(test)]
    pub(crate) fn suspicion_of(&self, slot: Slot) -> Option<&suspicion::Suspicion> {
        self.suspicions.get(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;
    use crate::Versions;
    use crate::membership::suspicion::verify::Expiry;
    use crate::wire::message::Accusation;

    #[test]
    fn an_update_changes_the_local_view_once() {
        let mut cx = Cx::alone(Config::lan());
        let mut members = Members::new(Table::new(7));
        for (name, host) in [("me", 1), ("other", 2), ("third", 3)] {
            let name = Name::new(name).expect("a valid name");
            let addr = SocketAddr::from(([10, 0, 0, host], 7946));
            let profile = Arc::new(Profile::new(name, addr, Versions::CURRENT, &[]));
            members.insert(Record::new(profile, 1, State::Alive));
        }
        let accusation = |incarnation| Accusation {
            incarnation,
            name: "other".into(),
            from: "third".into(),
        };
        let state = |members: &Members| members.get(1).map(Record::state);
        let suspected = members.on_suspect(&accusation(1), &mut cx);
        assert!(matches!(suspected, Change::Suspected { slot: 1, .. }));
        let again = members.on_suspect(&accusation(1), &mut cx);
        assert!(matches!(again, Change::None), "{again:?}");
        assert_eq!(state(&members), Some(State::Suspect));
        // It has not refuted in time.
        let gone = (0..10).find_map(|_| {
            cx.now = cx.timers.at(Timer::Suspicion);
            match members.expire_suspicion(&mut cx)? {
                Expiry::Verdict(_) => None,
                Expiry::Failed(change, ..) => Some(change),
            }
        });
        assert!(matches!(gone, Some(Change::Gone { slot: 1, .. })));
        assert_eq!(state(&members), Some(State::Dead));
        assert!(members.expire_suspicion(&mut cx).is_none());
    }
}
