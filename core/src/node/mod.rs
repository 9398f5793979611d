//! [`Node`], which connects the parts of the protocol.
//!
//! Each part lives in a folder of its own and owns its state. Its methods take an input and `Cx`,
//! and return what changed. Only this module connects parts: a message passes from `transport` to
//! [`Node::on_message`] and from there to one part, and [`Node::changed`] applies the consequences
//! of a membership change.
//!
//! - this file: creating, copying, recording and saving a node
//! - `receive`, `tick`: dispatching messages and timers
//! - `commands`, `view`: the application's commands and accessors
//! - `join`, `leave`, `lifecycle`: joining and rejoining; leaving; intents and stopping
//! - `updates`: applying membership updates, and passing them on
//! - `batches`: applying reports and batches, and verifying their verdicts
//! - `changed`: the consequences of a change
//! - `replication`: dispatching the payloads of links
//! - `repair`, `topics`: the steps of a repair, and the data that it compares
//! - `detours`: searching for paths, and reading what arrives on them
//! - `merge`, `clocks`: merging a push/pull
//! - `output`: turning pending outputs into actions
//! - `replay`: applying journals
//! - `invariants`: what the simulator verifies inside a node
//! - `aliases`: released names of renamed methods

mod aliases;
mod batches;
mod changed;
mod clocks;
mod commands;
mod detours;
mod direct;
mod invariants;
mod join;
mod leave;
mod lifecycle;
mod merge;
mod output;
mod receive;
mod repair;
mod replay;
mod replication;
mod start;
#[cfg(test)]
mod tests;
mod tick;
mod topics;
mod updates;
mod view;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint;
use core::time::Duration;

use postcard::ser_flavors::Flavor;
use serf_derive::Saved;

use self::leave::Leave;
use crate::batch::Batcher;
use crate::broadcast::Broadcast;
use crate::clock::LamportClock;
use crate::config::{Identity, Params};
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::coordinates::Coordinates;
use crate::direct::Direct;
use crate::error::CommandError;
use crate::event::{Cause, MemberEventKind};
use crate::events::Events;
use crate::gossip::Gossip;
use crate::journal::{Input, Start, Tape};
use crate::keyring::Keyring;
use crate::kv::States;
use crate::legacy::Legacy;
use crate::member::Profile;
use crate::member::release;
use crate::membership::Members;
use crate::membership::admission::Admission;
use crate::membership::bans::Bans;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::Table;
use crate::membership::table::pool::ProfilePool;
use crate::membership::table::record::{Record, State};
use crate::paths::Paths;
use crate::probe::Detector;
use crate::push_pull::PushPull;
use crate::push_pull::redial::Redial;
use crate::queries::{Queries, QueryHandler};
use crate::repair::Repair;
use crate::rng::{Purpose, Rng};
use crate::tags;
use crate::time::{Instant, nanos};
use crate::transport::Transport;
use crate::wire::msgpack::Sink;
use crate::wire::seal::PACKET_OVERHEAD;
use crate::wire::{Wires, append_run_id, remove_batches};

/// The protocol state machine of one cluster member. See the [crate documentation](crate) for how
/// to drive it.
///
/// A clone continues independently from the same state. The member table is copy-on-write.
///
/// Fields are laid out so that frequently used state shares cache lines, because cache misses
/// dominate in simulations of thousands of nodes.
#[derive(Debug, Clone, Saved)]
#[repr(C, align(64))]
pub struct Node {
    #[saved(skip)]
    tape: Tape,
    states: States,
    /// `None` if there is no admission rule.
    admission: Option<Box<Admission>>,
    bans: Bans,
    paths: Paths,
    cx: Cx,
    detector: Detector,
    members: Members,
    transport: Transport,
    gossip: Gossip,
    coordinates: Coordinates,
    /// The Lamport clock of joins and leaves.
    member_clock: LamportClock,
    events: Events,
    queries: Queries,
    repair: Repair,
    legacy: Legacy,
    broadcast: Broadcast,
    push_pull: PushPull,
    direct: Direct,
    batcher: Batcher,
    leave: Option<Leave>,
}

impl Node {
    /// Creates a node without a wall time or a run id, for tests and simulations. **In a real cluster, use
    /// [`start`](Self::start)**: this node's writes to cluster keys can lose against older ones, and peers
    /// miss its quick restarts.
    ///
    /// `seed` determines every random choice. Use a different seed for each node, and reuse one
    /// only to reproduce a run.
    ///
    /// # Errors
    /// Returns [`CommandError::TagsTooLarge`] or [`CommandError::UnspecifiedAddress`] if the
    /// identity cannot be advertised.
    ///
    /// # Examples
    ///
    /// ```
    /// use serf_core::{Config, Identity, Instant, Name, Node, Params};
    ///
    /// let identity = Identity::new(Name::new("web-1")?, "10.0.0.1:7946".parse()?);
    /// let seed = [7; 32];
    /// let node = Node::new(identity, Params::new(Config::lan())?, seed, Instant::ZERO)?;
    /// assert_eq!(node.alive_count(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn new(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, CommandError> {
        let mut node = Self::unannounced(identity, params, seed, now)?;
        let me = node.cx.me;
        node.gossip.broadcast(me, Accuser::member(me), &mut node.cx);
        node.report(me, MemberEventKind::Join, Cause::Announced);
        Ok(node)
    }

    /// Records an input in the journal, and advances the clock to its time.
    #[inline]
    fn begin_input<'a>(&mut self, now: Instant, input: impl FnOnce() -> Input<'a>) {
        self.tape.input(Some(now), input);
        self.cx.advance(now);
    }

    /// Lends the queries the parts that they use.
    fn query_handler(&mut self) -> QueryHandler<'_> {
        QueryHandler {
            state: &mut self.queries,
            members: &self.members,
            envelope: &mut self.transport.envelope,
            cx: &mut self.cx,
        }
    }

    /// Like [`new`](Self::new), without the initial announcement and event.
    fn unannounced(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, CommandError> {
        let Identity {
            name,
            addr,
            tags,
            versions,
            label,
        } = identity;
        if addr.ip().is_unspecified() || addr.port() == 0 {
            return Err(CommandError::UnspecifiedAddress { addr });
        }
        let meta = tags::announce(&tags, versions, params.wires)?;
        let profile = Arc::new(Profile::new(name.clone(), addr, versions, &meta));

        let mut setup = Rng::new(seed, Purpose::Setup);
        let mut members = Members::new(Table::new(setup.next_u64()));
        let me = members.insert(Record::new(profile, 1, State::Alive));
        let mut phase_in = |interval: Duration| {
            now + Duration::from_nanos(setup.below(nanos(interval).saturating_add(1)))
        };
        let probe = phase_in(params.probe_interval);
        let reap = phase_in(params.reap_interval);
        let push_pull = match params.push_pull_interval {
            Duration::ZERO => Instant::FAR_FUTURE,
            interval => phase_in(interval),
        };
        let gossip = phase_in(params.gossip_interval);
        // A random start keeps acks to an earlier run from matching this run's pings.
        let first_seq = setup.next_u32() >> 1;
        // The time keeps the message ids of two runs apart, even with the same seed.
        let mut direct = Direct::default();
        direct.salt_ids(setup.next_u64().wrapping_add(now.as_nanos()));

        let mut cx = Cx::new(params, name, addr, me, first_seq, now);
        cx.tree = members.own(&cx).profile.tree;
        cx.batches = members.own(&cx).profile.batches;
        cx.packet_capacity -= PACKET_OVERHEAD + label.header_len();
        cx.timers.set(Timer::Probe, probe);
        cx.timers.set(Timer::Reap, reap);
        cx.timers.set(Timer::PushPull, push_pull);
        let mut redial = Redial::new(setup.next_u64());
        redial.schedule(&members, &mut cx);
        Ok(Self {
            tape: Tape::default(),
            detector: Detector::new(&cx.params, seed),
            members,
            transport: Transport::new(label, Rng::new(seed, Purpose::Nonce)),
            gossip: Gossip::new(gossip, seed),
            coordinates: Coordinates::new(&cx.params, seed),
            member_clock: LamportClock::new(),
            events: Events::new(&cx.params),
            queries: Queries::new(&cx.params, seed),
            repair: Repair::default(),
            legacy: Legacy::default(),
            broadcast: Broadcast::default(),
            push_pull: PushPull::new(&cx.params, seed, redial),
            direct,
            batcher: Batcher::default(),
            admission: None,
            bans: Bans::default(),
            paths: Paths::default(),
            leave: None,
            states: States::default(),
            cx,
        })
    }

    /// Advertises a [run id](crate::Member::run_id), by which peers notice a restart. It must differ from
    /// that of the previous run. Call this directly after creating the node.
    #[must_use]
    pub fn with_run_id(mut self, id: u32) -> Self {
        self.set_run_id(id);
        self
    }

    fn set_run_id(&mut self, id: u32) {
        self.tape.input(None, || Input::WithRunId(id));
        self.cx.run_id = Some(id);
        self.edit_metadata(|meta| append_run_id(meta, id));
    }

    /// Advertises the version of this crate, which peers read with [`Member::release`](crate::Member::release).
    /// Call this directly after [`with_run_id`](Self::with_run_id), without which it has no effect.
    #[must_use]
    pub fn with_release(mut self) -> Self {
        self.set_release(release::CURRENT);
        self
    }

    fn set_release(&mut self, number: release::Release) {
        self.tape.input(None, || Input::WithRelease(number));
        self.cx.release = Some(number);
        self.edit_metadata(|meta| release::append(meta, Some(number)));
    }

    /// Makes a new node stand for version 0.1.2, which has the tree but neither batches nor requests.
    ///
    /// Intended for simulations of an upgrade; journals do not record it.
    #[doc(hidden)]
    #[must_use]
    pub fn without_batches(mut self) -> Self {
        self.cx.predates_batches = true;
        self.cx.batches = false;
        self.edit_metadata(remove_batches);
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

    /// Changes the metadata of a node that has not announced itself yet.
    fn edit_metadata(&mut self, edit: impl FnOnce(&mut Vec<u8>)) {
        let own = &self.own_record().profile;
        let mut meta = own.meta().to_vec();
        edit(&mut meta);
        let profile = Profile::new(own.name.clone(), own.addr, own.versions, &meta);
        self.members.set_own_profile(profile, &self.cx);
        // Replaces the node's own join event, which has the old metadata.
        if self.cx.outbox.pop().is_some() {
            self.report(self.cx.me, MemberEventKind::Join, Cause::Announced);
        }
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
        let room = self.members.table().len() < self.cx.params.max_members as usize;
        if room && self.members.table().find(name.into()).is_none() {
            let profile = Profile::new(name.clone(), *addr, member.versions, &meta);
            let record = Record::new(Arc::new(profile), 1, State::Alive);
            // Clones share this index, so it can be half empty, which shortens their lookups.
            self.members.reserve(self.members.table().len());
            self.members.insert(record);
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
        fork.member_clock = self.member_clock.clone();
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

    /// Creates a node that records its inputs and outputs in a [journal](crate::journal). Call
    /// [`take_journal`](Self::take_journal) after each drain. Clones do not record.
    ///
    /// # Errors
    /// Fails for the same reasons as [`new`](Self::new).
    pub fn recorded(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, CommandError> {
        let start = Start::new(&identity, &params, seed, now);
        let mut node = Self::new(identity, params, seed, now)?;
        node.tape = Tape::begin(start);
        Ok(node)
    }

    /// Appends the journal data recorded since the last call to `out`.
    ///
    /// Returns `false` if the node is not [recording](Self::recorded). Recording stops once 64 MiB
    /// are pending.
    pub fn take_journal(&mut self, out: &mut Vec<u8>) -> bool {
        self.tape.take(out)
    }

    /// Starts a new journal from a checkpoint of the current state, for log rotation.
    ///
    /// Drain the node and call [`take_journal`](Self::take_journal) first; the next call then
    /// yields the start of the new journal. Returns `false` if the node is not recording or has
    /// pending actions.
    // Inline, so that only a program that records journals compiles the serialiser of a node.
    #[inline]
    pub fn restart_journal(&mut self) -> bool {
        if !self.cx.outbox.is_empty() || !self.tape.is_recording() {
            return false;
        }
        let node = self.save();
        self.tape
            .restart(self.cx.now, node, self.transport.envelope.keys());
        true
    }

    /// Stops recording.
    pub fn end_journal(&mut self) {
        self.tape = Tape::default();
    }

    /// Returns a close lower bound on the bytes that [`take_journal`](Self::take_journal) would
    /// append.
    #[must_use]
    pub fn journal_len(&self) -> usize {
        self.tape.waiting()
    }

    /// Serialises a drained node, except for its keys and its profile pool.
    #[inline]
    pub(crate) fn save(&self) -> Vec<u8> {
        /// A dynamic sink, so that the serialiser is compiled once for both passes.
        struct Output<'a>(&'a mut dyn Sink);

        impl Flavor for Output<'_> {
            type Output = ();

            fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
                self.try_extend(&[byte])
            }

            fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
                self.0.put(bytes);
                Ok(())
            }

            fn finalize(self) -> postcard::Result<()> {
                Ok(())
            }
        }

        let write = |sink: &mut dyn Sink| {
            postcard::serialize_with_flavor(self, Output(sink))
                .expect("every field of a node is serialisable");
        };
        // A reallocation, also for the seal, would leave plaintext in freed memory.
        let mut capacity = PACKET_OVERHEAD;
        write(&mut capacity);
        let mut saved = Vec::with_capacity(capacity);
        write(&mut saved);
        saved
    }

    /// Deserialises a node. Returns `None` unless this build [saved](Self::save) the bytes.
    #[inline]
    pub(crate) fn resume(saved: &[u8], keys: Option<Keyring>) -> Option<Self> {
        let mut node: Self = postcard::from_bytes(saved).ok()?;
        node.members.reindex();
        node.coordinates.reindex();
        if let Some(keys) = keys {
            node.transport.envelope.set_keys(keys);
        }
        Some(node)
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
}
