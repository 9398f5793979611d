//! What simulations and tests need: building a converged cluster, standing for other releases, and verifying the
//! node's internal invariants.

use core::hint;

use super::Node;
use crate::config::Identity;
use crate::context::timers::Timer;
use crate::error::CommandError;
use crate::member::Profile;
use crate::membership::table::pool::ProfilePool;
use crate::membership::table::record::State;
use crate::tags;
use crate::time::Instant;
use crate::wire::{Wire, Wires, remove_batches};

/// Returns the text of the first condition that is false.
macro_rules! first_false {
    ($($condition:expr,)*) => { None$(.or((!$condition).then_some(stringify!($condition))))* };
}

impl Node {
    /// Makes a new node stand for version 0.1.2, which has the tree but neither batches nor requests.
    ///
    /// Intended for simulations of an upgrade; journals do not record it.
    #[doc(hidden)]
    #[must_use]
    pub fn without_batches(mut self) -> Self {
        self.cx.predates_batches = true;
        self.cx.batches = false;
        self.members.edit_metadata(remove_batches, &mut self.cx);
        self
    }

    /// Makes a new node keep its timeouts however late its acks are, as HashiCorp's agent does.
    ///
    /// Intended for the simulator's model of that agent; journals do not record it.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn without_lag(mut self) -> Self {
        self.cx.ignores_lag = true;
        self
    }

    /// Interns member profiles and user events in `pool`, so that nodes in one process share them.
    #[must_use]
    pub fn with_pool(mut self, pool: ProfilePool) -> Self {
        self.events.buffer.pool = Some(pool.clone());
        self.members.share(pool);
        self
    }

    /// Adds a live member at incarnation 1, without a broadcast or an event. Does nothing if the
    /// member is known or the table is full.
    ///
    /// Intended for simulations and tests; journals do not record it. See also
    /// [`clone_as`](Self::clone_as).
    ///
    /// # Errors
    /// Fails for the same reasons as [`new`](Self::new).
    pub fn insert_member(&mut self, member: &Identity, wires: Wires) -> Result<(), CommandError> {
        self.insert_run(member, wires, None)
    }

    /// Like [`insert_member`](Self::insert_member), for a member that may have a run id.
    #[doc(hidden)]
    pub fn insert_run(
        &mut self,
        member: &Identity,
        wires: Wires,
        run_id: Option<u32>,
    ) -> Result<(), CommandError> {
        let Identity { name, addr, .. } = member;
        if addr.ip().is_unspecified() || addr.port() == 0 {
            return Err(CommandError::UnspecifiedAddress { addr: *addr });
        }
        let meta = tags::announce_run(&member.tags, member.versions, wires, run_id)?;
        let profile = Profile::new(name.clone(), *addr, member.versions, &meta);
        if self.members.insert_alive(profile, &self.cx) {
            self.events.buffer.follow(self.events.clock.time());
        }
        Ok(())
    }

    /// Creates the node of member `name` from this node's members, clocks, events, queries,
    /// settings, label and keys. The member table is copy-on-write, so a converged cluster takes
    /// little more memory than one node.
    ///
    /// The new node has no pending operations, broadcasts or events. `seed` and `now` are as for
    /// [`new`](Self::new). Returns `None` unless `name` is a live member, which may be this node.
    #[must_use]
    pub fn clone_as(&self, name: &str, seed: [u8; 32], now: Instant) -> Option<Self> {
        let me = self.members.table().find(name.into())?;
        let record = self.members.table().get(me)?;
        if record.state() != State::Alive {
            return None;
        }
        let profile = &record.profile;
        let identity = Identity {
            name: profile.name.clone(),
            addr: profile.addr,
            tags: tags::decode(profile.meta()),
            versions: profile.versions,
            label: self.transport.envelope.label().clone(),
        };
        let mut fork = Self::unannounced(identity, self.cx.params.clone(), seed, now).ok()?;
        fork.cx.me = me;
        fork.cx.run_id = crate::wire::run_id(profile.meta());
        fork.members = self.members.fork();
        fork.events = self.events.fork();
        fork.queries.clock = self.queries.clock.clone();
        fork.queries.buffer = self.queries.buffer.clone();
        fork.members.watch_suspicions(&mut fork.cx);
        fork.push_pull.schedule_first(&fork.members, &mut fork.cx);
        fork.push_pull.redial.schedule(&fork.members, &mut fork.cx);
        match self.keyring() {
            Some(keys) => Some(fork.with_keyring(keys.clone())),
            None => Some(fork),
        }
    }

    /// Prefetches the node's frequently used state into the CPU cache. A program that drives
    /// thousands of nodes can call this before an input to overlap cache misses. It does not affect
    /// behaviour.
    #[inline]
    pub fn warm_cache(&self) {
        let Self {
            cx,
            detector,
            members,
            transport,
            ..
        } = self;
        // Reads one word of each cache line.
        let lines = cx.now.as_nanos()
            ^ u64::from(cx.me)
            ^ u64::from(cx.outbox.is_empty())
            ^ cx.timers.at(Timer::Suspicion).as_nanos()
            ^ cx.timers.at(Timer::Stop).as_nanos()
            ^ cx.counters.datagrams_sent
            ^ u64::from(detector.probes(cx.me))
            ^ u64::from(detector.health())
            ^ members.table().len() as u64
            ^ transport.envelope.label().as_bytes().len() as u64;
        hint::black_box(lines);
    }

    /// Recomputes the totals that the node maintains incrementally, and returns a violated
    /// invariant. Call it on a drained node. It takes time linear in the node's state.
    #[doc(hidden)]
    #[must_use]
    pub fn violated_invariant(&self) -> Option<&'static str> {
        let it = self.counters();
        let table = self.members.table();
        let native = self.params().wires.include(Wire::Native);
        let foreign = it.dropped_other_cluster + it.dropped_undecryptable + it.dropped_foreign;
        let unread = foreign + it.dropped_corrupt + it.dropped_empty;
        let [mut all, mut live, mut leaving, mut indexed] = [0_usize; 4];
        table.iter().for_each(|(slot, record)| {
            all += 1;
            live += usize::from(record.state().is_live());
            leaving += usize::from(record.is_leaving());
            indexed += usize::from(table.find((&record.profile.name).into()) == Some(slot));
        });
        first_false! {
            table.len() == all,
            table.live() == live,
            table.leaving() == leaving,
            table.len() == indexed,
            self.events.log.is_consistent() && self.events.buffer.is_consistent(),
            self.events.gossiped.is_consistent(),
            self.broadcast.is_consistent(),
            self.batcher.is_consistent(&self.members, &self.cx),
            self.members.are_suspicions_consistent(&self.cx),
            self.detector.is_consistent(&self.members, &self.cx),
            self.states.is_consistent(),
            self.transport.streams.is_consistent(),
            it.memberlist_datagram_bytes_sent <= it.datagram_bytes_sent,
            it.memberlist_datagram_bytes_sent >= it.memberlist_datagrams_sent,
            it.memberlist_datagram_bytes_received <= it.datagram_bytes_received,
            it.memberlist_datagram_bytes_received >= it.memberlist_datagrams_received,
            it.memberlist_stream_bytes_sent <= it.stream_bytes_sent,
            it.memberlist_stream_bytes_received <= it.stream_bytes_received,
            native || it.memberlist_datagrams_sent == it.datagrams_sent,
            native || it.memberlist_datagrams_received + unread >= it.datagrams_received,
            it.failed_probes + it.probes_saved_by_helpers + it.probes_saved_by_stream <= it.probes,
            it.refused_probes <= it.failed_probes,
            it.round_trips <= it.probes,
            it.round_trip_micros + it.zero_round_trips >= it.round_trips,
            it.verification_pings > 0 || it.verification_acks == 0,
            it.event_gaps <= it.differences,
        }
    }
}

// Released names of methods that have been renamed.
impl Node {
    /// Does nothing. A warning of a lag protects a suspect only in an outage, so no experiment needs to mute it.
    #[cfg(feature = "internal")]
    #[doc(hidden)]
    pub const fn mute_lag_warnings(&mut self) {}

    #[doc(hidden)]
    pub fn acquaint(&mut self, member: &Identity, wires: Wires) -> Result<(), CommandError> {
        self.insert_member(member, wires)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn twin(&self, name: &str, seed: [u8; 32], now: Instant) -> Option<Self> {
        self.clone_as(name, seed, now)
    }

    #[doc(hidden)]
    #[inline]
    pub fn prefetch(&self) {
        self.warm_cache();
    }

    #[doc(hidden)]
    pub fn ask_of_newcomers(&mut self) {
        self.enable_admission();
    }
}
