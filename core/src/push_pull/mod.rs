//! When to run a push/pull, and with which peer (wire-protocol reference, sections 6.12 and 8.10).
//!
//! This file schedules the periodic ones.
//!
//! - `dial`: beginning joins and other push/pulls, and following a dial to its end
//! - `join`: joins in flight
//! - `redial`: lost seeds and failed members
//! - `identify`: whether a dialled node is still the lost member
//! - `merge`: the steps of merging a peer's state
//! - `arrival`: whether a push/pull is the first, and which events it skips
//! - `entries`, `clocks`: comparing a peer's members with the table, and following its clocks
//! - `write`: encoding this node's state

pub(crate) mod arrival;
pub(crate) mod clocks;
pub(crate) mod dial;
pub(crate) mod entries;
mod identify;
pub(crate) mod join;
pub(crate) mod merge;
pub(crate) mod redial;
pub(crate) mod write;

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::arrival::History;
use self::join::{Join, Joins, MAX_SEEDS};
use self::redial::{Redial, is_candidate};
use crate::config::Params;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::order::Order;
use crate::membership::table::record::{Record, State};
use crate::membership::{Members, same_endpoint, scaling};
use crate::rng::{Purpose, Rng};
use crate::time::{Instant, nanos};
use crate::wire::Wire;
use crate::wire::message::RawName;

/// The peers of one kind that are dialled at once, except by a join that still waits for its first answer.
const MAX_ROUTINE_DIALS: usize = 64;

/// The joins, the redials and the schedule of periodic push/pulls.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct PushPull {
    /// The delay before the latest of the early push/pulls that follow a join.
    early: Duration,
    /// Until then, being declared dead brings no push/pull forward.
    next_recovery: Instant,
    next_namesake: Instant,
    has_seen_conflict: bool,
    history: History,
    pub(crate) rng: Rng,
    pub(crate) joins: Joins,
    pub(crate) redial: Redial,
}

impl PushPull {
    pub(crate) fn new(params: &Params, seed: [u8; 32], redial: Redial) -> Self {
        Self {
            early: params.push_pull_interval,
            next_recovery: Instant::ZERO,
            next_namesake: Instant::ZERO,
            has_seen_conflict: false,
            history: History::default(),
            rng: Rng::new(seed, Purpose::Sync),
            joins: Joins::default(),
            redial,
        }
    }

    /// Returns a random live member for a push/pull, unless the previous one is still in flight.
    fn next_partner(
        &mut self,
        members: &Members,
        busy: bool,
        agreed: bool,
        cx: &mut Cx,
    ) -> Option<(SocketAddr, Wire)> {
        let wait = self.next_wait(members, cx);
        cx.timers.set(Timer::PushPull, cx.now + wait);
        if !cx.is_running() || busy {
            return None;
        }
        let key = self.rng.next_u64();
        // A suspect that lasts this long answers pings, but has forgotten this node and cannot refute.
        let able = |slot, record: &Record| match record.state() {
            State::Suspect => members.table().age(slot, cx.now) >= cx.params.push_pull_interval,
            state => state == State::Alive,
        };
        let partner = members.random(key, cx, able)?;
        // A legacy member answers with all of its recent events, which is too much for the link to another
        // region. This node relies on the push/pulls that such a member starts.
        let is_far = || !partner.profile.shares_region(&members.own(cx).profile);
        if agreed && (partner.profile.tree || is_far()) {
            return None;
        }
        Some((partner.profile.addr, cx.wire_to(&partner.profile)))
    }

    /// Brings the next few push/pulls forward after a join. The seed may itself be new, gossip omits
    /// unchanged members, and legacy members compare no checksums.
    pub(crate) fn exchange_soon(&mut self, cx: &mut Cx) {
        if let Some(wait) = self.exchange_once_soon(cx) {
            self.early = wait;
        }
    }

    /// Brings the next push/pull forward, because this node was declared dead and its own view is
    /// probably wrong too. Among members that compare no checksums, the regular one is minutes away.
    pub(crate) fn on_declared_dead(&mut self, cx: &mut Cx) {
        if self.next_recovery <= cx.now {
            self.next_recovery = cx.now + cx.params.gossip_to_dead;
            self.exchange_once_soon(cx);
        }
    }

    /// Brings the next push/pull forward to between an eighth and a quarter of the interval. Returns
    /// the delay, or `None` if push/pull is disabled.
    fn exchange_once_soon(&mut self, cx: &mut Cx) -> Option<Duration> {
        let soon = nanos(cx.params.push_pull_interval / 8);
        let wait = (soon > 0).then(|| Duration::from_nanos(soon + self.rng.below(soon)))?;
        cx.timers.set_earlier(Timer::PushPull, cx.now + wait);
        Some(wait)
    }

    /// Returns the delay until the next push/pull. That of the early ones doubles each time.
    fn next_wait(&mut self, members: &Members, cx: &Cx) -> Duration {
        let base = cx.params.push_pull_interval;
        let regular = scaling::push_pull_interval(base, members.table().live());
        if self.early >= base {
            return regular;
        }
        self.early *= 2;
        self.early.min(regular)
    }

    /// Schedules the first push/pull of a cloned node, which starts with a full member table.
    pub(crate) fn schedule_first(&mut self, members: &Members, cx: &mut Cx) {
        if cx.timers.is_set(Timer::PushPull) {
            let base = cx.params.push_pull_interval;
            let interval = scaling::push_pull_interval(base, members.table().live());
            let wait = self.rng.below(nanos(interval).saturating_add(1));
            let at = cx.now + Duration::from_nanos(wait);
            cx.timers.set(Timer::PushPull, at);
        }
    }

    /// Notes that two addresses have claimed one name.
    pub(crate) const fn on_name_conflict(&mut self) {
        self.has_seen_conflict = true;
    }

    /// Returns true, at most once per interval, if a peer at `addr` uses the name of another live
    /// member. Repair is addressed by name, so only a push/pull shows that peer the conflict.
    fn should_dial_namesake(
        &mut self,
        name: RawName<'_>,
        addr: SocketAddr,
        checksums_differ: bool,
        members: &Members,
        cx: &Cx,
    ) -> bool {
        // Checksums do not cover addresses, so they can match during a name conflict.
        if !checksums_differ && !self.has_seen_conflict {
            return false;
        }
        let holder = members.named(name).filter(|it| it.state() == State::Alive);
        let due = self.next_namesake <= cx.now
            && holder.is_some_and(|it| !same_endpoint(it.profile.addr, addr));
        if due {
            self.next_namesake = cx.now + cx.params.push_pull_interval;
        }
        due
    }

    /// Follows up a join that has ended. Returns `true` if this node must announce it.
    pub(crate) fn on_join_ended(&mut self, join: &Join, members: &Members, cx: &mut Cx) -> bool {
        if !join.succeeded() || !cx.is_running() {
            return false;
        }
        if !join.mode.any {
            self.redial.remember(join.tried(), members);
        }
        self.exchange_soon(cx);
        true
    }

    /// Returns the failed members in the order in which a rejoin dials them.
    fn rejoin_order(&mut self, members: &Members, cx: &Cx) -> Vec<Slot> {
        let order = Order::new(self.rng.next_u64(), members.table().slots());
        let is_failed = |slot: &_| {
            let record = members.get(*slot);
            record.is_some_and(|it| is_candidate(it, cx))
        };
        let mut failed: Vec<_> = order.filter(is_failed).collect();
        failed.sort_by_key(|slot| !members.was_alive_in_snapshot(*slot));
        failed.truncate(MAX_SEEDS);
        failed
    }
}
