//! The context that every part of a node uses: time, settings, identity, timers and the outbox.
//!
//! - `timers`: all deadlines
//! - `outbox`: pending actions
//! - `budget`: what a node may send to recover from a loss
//! - `delay`: how late the answers of a peer or a site may be
//! - `partition`: the sides of the latest partition
//! - `bucket`, `backoff`: rate limits, and pauses after fruitless work
//! - `dest`, `peer`, `query`: the values that actions carry

pub(crate) mod backoff;
pub(crate) mod bucket;
pub(crate) mod budget;
pub(crate) mod delay;
pub(crate) mod dest;
pub(crate) mod outbox;
pub(crate) mod partition;
pub(crate) mod peer;
pub(crate) mod query;
pub(crate) mod timers;

use alloc::boxed::Box;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::budget::{Budgets, Site};
use self::delay::Delays;
use self::delay::pings::Purpose;
use self::dest::Dest;
use self::outbox::{Outbox, Output};
use self::partition::Partition;
use self::peer::PeerId;
use self::timers::{Timer, Timers};
use crate::action::{CommandId, Outcome};
use crate::config::Params;
use crate::error::CommandError;
use crate::event::Event;
use crate::member::{Name, Profile, Slot, UNTAGGED, name_hash};
use crate::stats::Counters;
use crate::time::Instant;

/// Probe intervals without progress after which a gap in events or state is given up.
pub(crate) const GAP_TIMEOUT_PROBES: u32 = 10;

/// The phase of a node's life cycle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    Running,
    Leaving,
    Stopped,
}

/// The context of a part. The fields that every input touches come first in memory.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C)]
pub(crate) struct Cx {
    /// The time of the current input. It never decreases.
    pub(crate) now: Instant,
    pub(crate) params: Params,
    pub(crate) name: Name,
    /// Copied from the own record, to save a lookup per packet.
    pub(crate) addr: SocketAddr,
    /// This node's slot in the member table.
    pub(crate) me: Slot,
    next_seq: u32,
    pub(crate) phase: Phase,
    /// True if this node advertises the broadcast tree. Copied from its own record.
    pub(crate) tree: bool,
    /// True if it also advertises batches.
    pub(crate) batches: bool,
    /// The bytes of a packet that remain after the label and encryption.
    pub(crate) packet_capacity: usize,

    pub(crate) outbox: Outbox,
    pub(crate) timers: Timers,
    pub(crate) counters: Counters,
    /// The site of this node. Copied from its own record.
    pub(crate) site: Site,
    pub(crate) delays: Delays,
    budgets: Budgets,
    pub(crate) partition: Partition,
    next_command: u64,
    pub(crate) run_id: Option<u32>,
    pub(crate) release: Option<crate::member::release::Release>,
    /// Whether this node stands for version 0.1.2 in a simulation.
    pub(crate) predates_batches: bool,
    /// Whether this node stands for HashiCorp's agent in a simulation, whose timeouts allow for no lag.
    pub(crate) ignores_lag: bool,
    /// The last reading of the wall clock, and when it was taken.
    pub(crate) wall: Option<(Duration, Instant)>,
}

impl Cx {
    /// `first_seq` is the sequence number of the first ping.
    pub(crate) fn new(
        params: Params,
        name: Name,
        addr: SocketAddr,
        me: Slot,
        first_seq: u32,
        now: Instant,
    ) -> Self {
        Self {
            now,
            name,
            addr,
            site: Site(UNTAGGED),
            me,
            next_seq: first_seq,
            phase: Phase::Running,
            tree: false,
            batches: false,
            packet_capacity: params.packet_budget,
            outbox: Outbox::new(params.max_pending_actions),
            timers: Timers::new(),
            counters: Counters::default(),
            delays: Delays::default(),
            budgets: Budgets::default(),
            partition: Partition::default(),
            next_command: 0,
            run_id: None,
            release: None,
            predates_batches: false,
            ignores_lag: false,
            wall: None,
            params,
        }
    }

    /// Returns this node's id. Hashing its name is faster than reading its record from cold memory.
    pub(crate) fn id(&self) -> PeerId {
        name_hash((&self.name).into())
    }

    /// Advances the clock. A backward step is counted and ignored.
    #[inline]
    pub(crate) fn advance(&mut self, now: Instant) {
        if now < self.now {
            self.counters.clock_went_back += 1;
        }
        self.now = self.now.max(now);
    }

    /// Returns the microseconds since 1970, if the application has supplied the wall time.
    pub(crate) fn wall_micros(&self) -> Option<u64> {
        let (wall, at) = self.wall?;
        u64::try_from(wall.saturating_add(self.now.since(at)).as_micros()).ok()
    }

    /// Queues an action, or counts it as dropped; see [`Outbox::push`].
    #[inline]
    pub(crate) fn push(&mut self, output: Output) {
        if !self.outbox.push(output) {
            self.counters.dropped_actions += 1;
        }
    }

    /// Ends a drain. Returns the next deadline, if there is one.
    #[inline(always)]
    pub(crate) fn rest(&mut self) -> Option<Instant> {
        self.outbox.rest();
        if self.phase == Phase::Stopped {
            return None;
        }
        // Inputs fire no timers, so an overdue timer waits for the next tick.
        let deadline = self.timers.first().max(self.now + Duration::from_nanos(1));
        (deadline != Instant::FAR_FUTURE).then_some(deadline)
    }

    pub(crate) fn ping(&mut self, seq: u32, target: &Name, to: Dest) {
        self.delays.pings.insert(seq, target, to.addr, self.now);
        self.push(Output::Ping {
            seq,
            target: target.clone(),
            to,
        });
    }

    /// Pings a member only to measure its round trip.
    pub(crate) fn test_delay(&mut self, member: &Profile) {
        let seq = self.take_seq();
        self.ping(seq, &member.name, self.dest(member));
        self.delays.pings.mark(Purpose::Delay);
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.push(Output::Event(Box::new(event)));
    }

    pub(crate) fn done(&mut self, id: CommandId, outcome: Outcome) {
        self.push(Output::Done {
            id,
            outcome: Box::new(outcome),
        });
    }

    pub(crate) fn take_command(&mut self) -> CommandId {
        self.next_command += 1;
        CommandId(self.next_command)
    }

    /// Allocates a ping sequence number. They wrap around.
    pub(crate) fn take_seq(&mut self) -> u32 {
        let seq = self.next_seq;
        self.next_seq = seq.wrapping_add(1);
        seq
    }

    /// Returns how long a gap in events or state is left to retransmission before repair asks for it.
    pub(crate) fn gap_delay(&self) -> Duration {
        self.params.gossip_interval / 2
    }

    /// Makes sure that [`Timer::Gap`] runs.
    pub(crate) fn watch_gaps(&mut self) {
        self.timers
            .set_earlier(Timer::Gap, self.now + self.gap_delay());
    }

    pub(crate) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    /// Fails if the node is leaving or has stopped.
    pub(crate) fn check_running(&self) -> Result<(), CommandError> {
        match self.is_running() {
            true => Ok(()),
            false => Err(CommandError::NotRunning),
        }
    }
}

#[cfg(test)]
impl Cx {
    /// Returns a test context for the node `me` at 10.0.0.1, in slot 0.
    pub(crate) fn alone(config: crate::Config) -> Self {
        let params = Params::new(config).expect("a valid configuration");
        let name = Name::new("me").expect("a valid name");
        let addr = SocketAddr::from(([10, 0, 0, 1], 7946));
        Self::new(params, name, addr, 0, 7, Instant::from_millis(1_000))
    }
}
