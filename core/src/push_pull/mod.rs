//! Evening out what two nodes know differently: when this node exchanges state, and with whom
//! (push/pull; wire-protocol reference, sections 6.12 and 8.10).
//!
//! What is taken from an exchange is in [`merge`](super::merge).
//!
//! - `join`: joins under way, and their seeds
//! - `reconnect`: whom to dial to find members again that are lost
//! - `healing`: what is different after a partition

mod healing;
mod join;
mod reconnect;
pub(crate) mod write;

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::healing::Healing;
pub(crate) use self::join::Join;
use crate::config::Params;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::membership::order::Order;
use crate::membership::table::record::{Record, State};
use crate::membership::{Members, same_endpoint, scaling};
use crate::message::RawName;
use crate::rng::{Purpose, Rng};
use crate::time::{Instant, nanos};
use crate::wire::Wire;

/// The exchanges of state.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct PushPull {
    /// The pause before the last early exchange after a join.
    early: Duration,
    healing: Healing,
    next_namesake: Instant,
    joins: Vec<Join>,
    /// Of the joins that somebody has answered, the latest first; and on which wire to dial each.
    seeds: Vec<(SocketAddr, Wire)>,
    /// Counts reconnect intervals from a random start.
    seed_turn: u64,
    /// The failed members that are still to be dialled in this round.
    dial_order: Order,
    /// Every round has the same order, so none of `n` failed members waits more than `n` dials.
    dial_key: u64,
    rng: Rng,
}

impl PushPull {
    pub(crate) fn new(params: &Params, seed: [u8; 32]) -> Self {
        let rng = Rng::new(seed, Purpose::Sync);
        Self {
            early: params.push_pull_interval,
            healing: Healing::default(),
            next_namesake: Instant::ZERO,
            joins: Vec::new(),
            seeds: Vec::new(),
            seed_turn: rng.clone().below(u32::MAX.into()),
            dial_order: Order::finished(),
            dial_key: rng.clone().next_u64(),
            rng,
        }
    }

    /// One random live member to exchange state with, unless the last exchange still runs.
    pub(crate) fn next_partner(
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
        let able = |record: &Record| match record.state() {
            State::Suspect => record.age(cx.now) >= cx.params.push_pull_interval,
            state => state == State::Alive,
        };
        let partner = members.random(key, cx, able)?;
        if partner.profile.tree && agreed {
            return None;
        }
        Some((partner.profile.addr, cx.wire_to(&partner.profile)))
    }

    /// After a join the next few exchanges come early, whatever the size of the cluster: the seed
    /// may have been a newcomer itself, and gossip says nothing of those who have not changed. Members that
    /// compare digests would soon see that; HashiCorp's agents compare none.
    pub(crate) fn exchange_soon(&mut self, cx: &mut Cx) {
        if let Some(wait) = self.exchange_once_soon(cx) {
            self.early = wait;
        }
    }

    /// Brings the next exchange forward, and answers for when, if there are any.
    fn exchange_once_soon(&mut self, cx: &mut Cx) -> Option<Duration> {
        let wait = self.soon(cx)?;
        cx.timers.set_earlier(Timer::PushPull, cx.now + wait);
        Some(wait)
    }

    /// How long an early exchange waits: an eighth to a quarter of the interval. `None` if there are no
    /// exchanges.
    fn soon(&mut self, cx: &Cx) -> Option<Duration> {
        let soon = nanos(cx.params.push_pull_interval / 8);
        (soon > 0).then(|| Duration::from_nanos(soon + self.rng.below(soon)))
    }

    /// How long until the next exchange: each of the early ones twice as long as before.
    fn next_wait(&mut self, members: &Members, cx: &Cx) -> Duration {
        let base = cx.params.push_pull_interval;
        let regular = scaling::push_pull_interval(base, members.table().live());
        if self.early >= base {
            return regular;
        }
        self.early *= 2;
        self.early.min(regular)
    }

    /// When a twin of another node, which has not joined, exchanges state for the first time.
    pub(crate) fn schedule_first(&mut self, members: &Members, cx: &mut Cx) {
        if cx.timers.is_set(Timer::PushPull) {
            let base = cx.params.push_pull_interval;
            let interval = scaling::push_pull_interval(base, members.table().live());
            let wait = self.rng.below(nanos(interval).saturating_add(1));
            let at = cx.now + Duration::from_nanos(wait);
            cx.timers.set(Timer::PushPull, at);
        }
    }

    /// Returns true, at most once per interval, if a peer at `addr` uses the name of another live
    /// member. Repair is addressed by name, so only a push/pull shows that peer the conflict.
    pub(crate) fn should_dial_namesake(
        &mut self,
        name: RawName<'_>,
        addr: SocketAddr,
        members: &Members,
        cx: &Cx,
    ) -> bool {
        let holder = members.named(name).filter(|it| it.state() == State::Alive);
        let due = self.next_namesake <= cx.now
            && holder.is_some_and(|it| !same_endpoint(it.profile.addr, addr));
        if due {
            self.next_namesake = cx.now + cx.params.push_pull_interval;
        }
        due
    }

    /// A random number, to choose whom to dial.
    pub(crate) fn draw(&mut self) -> u64 {
        self.rng.next_u64()
    }
}
