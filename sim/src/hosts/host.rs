//! One machine: its node, its configuration, and the inputs that wait for it.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use serf_core::keyring::Keyring;
use serf_core::{
    Answer, CommandId, Identity, Instant, Node, Outcome, Params, QueryKey, QuerySummary, StreamId,
};

use super::Usage;
use super::alarm::Alarm;
use super::clock::Clock;
use super::disk::Disk;
use super::holds::Holds;
use super::rejoin::Rejoin;
use super::seeds::SeedList;
use super::sockets::Held;
use super::tenant::Tenant;
use crate::engine::event::{Occurrence, Op};
use crate::network::packet::DEFAULT_RECEIVE_BUFFER;
use crate::network::stream::{ConnectionId, Side};

/// The state of a node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Not started yet, or crashed.
    Down,
    /// Running.
    Running,
    /// Suspended, as by a debugger, garbage collector or hypervisor. Inputs queue up.
    Paused,
    /// Stopped after leaving the cluster.
    Left,
}

/// The nanoseconds that a healthy host needs for an input.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Processing {
    pub(crate) per_input: u64,
    pub(crate) per_kilobyte: u64,
}

/// Which of the present faults of a host are negligible, so that it still counts as healthy.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Negligible {
    pub(crate) pause: bool,
    pub(crate) block: bool,
    pub(crate) slowness: bool,
}

/// A machine and its node. The fields that every event touches come first in memory.
#[derive(Debug, Clone)]
#[repr(C, align(64))]
pub(crate) struct Host {
    pub(crate) state: State,
    /// Set from the command to leave until the node has left.
    pub(crate) leaving: bool,
    /// Set while a slow processor is busy with an input.
    pub(crate) working: bool,
    /// Set if a slow processor has missed the node's deadline.
    pub(crate) tick_due: bool,
    /// Whether the machine is powered off, so that it does not refuse connections.
    pub(crate) off: bool,
    /// Whether its messages are delayed in both directions.
    pub(crate) blocked: bool,
    /// Whether its application waits for the end of each drain.
    pub(crate) watched: bool,
    /// Whether a fault has made its processor slow.
    pub(crate) slowed: bool,
    pub(super) inputs_since_tick: usize,
    /// The nanoseconds that each input takes, unless inputs take no time.
    pub(crate) cpu: Option<u64>,
    /// The journal since the last start, if the node is recording.
    pub(crate) journal: Option<Vec<u8>>,
    pub(crate) clock: Clock,
    pub(crate) alarm: Alarm,
    sends: Sends,
    pub(crate) usage: Usage,
    /// `None` while the node is down.
    pub(crate) node: Option<Box<Node>>,
    pub(crate) identity: Identity,
    /// The source address of its datagrams, if it is behind a NAT.
    pub(crate) translated: Option<SocketAddr>,
    pub(crate) params: Params,
    pub(super) processing: Processing,
    /// Identifies the cluster that the node is meant to be in.
    pub(crate) apart: u32,
    /// The keyring for the next start.
    pub(crate) keyring: Option<Keyring>,
    /// Whether the node stands for version 0.1.2, which has the tree but no batches.
    pub(crate) predates_batches: bool,
    /// Whether the node stands for HashiCorp's agent.
    pub(crate) models_hashicorp: bool,
    /// Whether its present process was a member when the faults and work of a scenario began.
    pub(crate) is_founder: bool,
    pub(crate) negligible: Negligible,
    pub(crate) holds: Holds,
    /// Whether the fault `starve` concerns it. Its commands then wait for the end of any pause.
    pub(crate) is_starved: bool,
    /// The commands that wait for the end of a brief pause, or for the next slice of a starved process.
    pub(crate) commands: Vec<Op>,
    /// Whether the node has an admission rule.
    pub(crate) has_rule: bool,
    /// Whether admission rules refuse the node.
    pub(crate) refused: bool,
    /// How far the wall clock is ahead, in milliseconds.
    pub(crate) wall_offset: i64,
    /// Whether the node has yet to notice a change of `wall_offset`.
    pub(crate) wall_jumped: bool,
    /// When the message queue last stopped being full, or the far future while it is.
    pub(crate) queue_full_until: Option<Instant>,
    /// The number of starts. Each has a seed of its own.
    pub(crate) starts: u64,
    pub(crate) streams: BTreeMap<StreamId, (ConnectionId, Side)>,
    /// The messages sent since the node was blocked.
    pub(super) held: Vec<Held>,
    /// The inputs that arrived while the node could not read them.
    pub(crate) backlog: VecDeque<Occurrence>,
    /// The bytes of the receive buffer that the datagrams among them take.
    pub(super) buffered: usize,
    /// The size of the receive buffer, in bytes.
    pub(crate) receive_buffer: usize,
    /// The outcomes of commands, in the order of completion.
    pub(crate) outcomes: Vec<(CommandId, Outcome)>,
    pub(crate) answers: Vec<(QueryKey, Answer)>,
    pub(crate) ended_queries: Vec<(QueryKey, QuerySummary)>,
    pub(crate) rejoin: Rejoin,
    pub(crate) seeds: Option<Box<SeedList>>,
    /// Whether its application has ever joined or configured seeds.
    pub(crate) joins_itself: bool,
    pub(crate) tenant: Tenant,
    /// Datagrams of the current process to an address of another IP version.
    pub(crate) send_errors: u64,
    /// The snapshot, if the node keeps one.
    pub(crate) disk: Option<Box<Disk>>,
    /// Whether it has changed its address or shared its name. It can then reclaim the name with any
    /// incarnation.
    pub(crate) moved: bool,
    /// Whether it has ever left, or been forced to.
    pub(crate) has_left: bool,
    /// The highest incarnation of its earlier processes.
    pub(super) past_incarnation: u32,
    /// The time of the last fault or disruptive command.
    pub(crate) disturbed: Instant,
    /// The time of the last crash or leave.
    pub(crate) ended: Instant,
    /// The time of the last start.
    pub(crate) started: Instant,
}

impl Host {
    /// The largest clock drift of a healthy node, in parts per million.
    pub(crate) const TOLERATED_PPM: u32 = 10_000;
    /// The number of inputs that an adapter reads before it checks the clock again.
    pub(crate) const INPUTS_PER_WAKE: usize = 128;

    pub(crate) fn new(identity: Identity, params: Params) -> Self {
        Self {
            identity,
            translated: None,
            params,
            state: State::Down,
            node: None,
            journal: None,
            apart: 0,
            keyring: None,
            predates_batches: false,
            models_hashicorp: false,
            is_founder: false,
            negligible: Negligible::default(),
            holds: Holds::default(),
            is_starved: false,
            commands: Vec::new(),
            has_rule: false,
            refused: false,
            wall_offset: 0,
            wall_jumped: false,
            queue_full_until: None,
            starts: 0,
            alarm: Alarm::default(),
            streams: BTreeMap::new(),
            off: false,
            blocked: false,
            held: Vec::new(),
            backlog: VecDeque::new(),
            buffered: 0,
            receive_buffer: DEFAULT_RECEIVE_BUFFER,
            outcomes: Vec::new(),
            answers: Vec::new(),
            ended_queries: Vec::new(),
            rejoin: Rejoin::default(),
            seeds: None,
            joins_itself: false,
            tenant: Tenant::default(),
            send_errors: 0,
            watched: false,
            leaving: false,
            usage: Usage::default(),
            clock: Clock::default(),
            cpu: None,
            slowed: false,
            processing: Processing::default(),
            working: false,
            tick_due: false,
            inputs_since_tick: 0,
            disk: None,
            moved: false,
            has_left: false,
            past_incarnation: 0,
            disturbed: Instant::ZERO,
            ended: Instant::ZERO,
            started: Instant::ZERO,
            sends: Sends::default(),
        }
    }

    /// Returns `true` if the process exists, even if it is paused.
    pub(crate) fn is_up(&self) -> bool {
        matches!(self.state, State::Running | State::Paused)
    }

    /// Returns `true` if the node is running and not blocked.
    pub(crate) fn is_reading(&self) -> bool {
        self.state == State::Running && !self.blocked
    }

    /// Returns `true` if the node is running, or will be in a negligible time.
    pub(crate) fn is_awake(&self) -> bool {
        self.state == State::Running || self.state == State::Paused && self.negligible.pause
    }

    /// Returns `true` if the node is reading, or will be in a negligible time.
    pub(crate) fn is_responsive(&self) -> bool {
        self.is_awake() && (!self.blocked || self.negligible.block)
    }

    /// Starts or ends a hold, after a fault of the host has begun or ended.
    pub(crate) fn update_holds(&mut self, now: Instant) {
        if self.is_up() && !self.is_reading() {
            self.holds
                .hold(now, Instant::FAR_FUTURE, self.params.probe_interval);
        } else {
            self.holds.release(now);
            self.hold_backlog(now);
        }
    }

    /// Returns `true` if the node is running, neither leaving nor refused, and has only negligible faults.
    pub(crate) fn is_healthy(&self) -> bool {
        self.is_responsive()
            && !self.leaving
            && !self.refused
            && (!self.slowed || self.negligible.slowness)
            && self.clock.error() <= Self::TOLERATED_PPM
    }

    /// Sets the time that inputs take while the host is healthy.
    pub(crate) fn set_processing(&mut self, processing: Processing) {
        self.processing = processing;
        self.slow_down(None);
    }

    /// Makes each input take this many nanoseconds, or with `None` the usual time.
    pub(crate) fn slow_down(&mut self, per_input: Option<u64>) {
        let takes_time = self.processing != Processing::default();
        self.cpu = per_input.or(takes_time.then_some(self.processing.per_input));
        self.slowed = per_input.is_some();
    }

    pub(crate) fn is_queue_full(&self) -> bool {
        self.queue_full_until == Some(Instant::FAR_FUTURE)
    }

    /// Prefetches the memory that an event touches; see [`Node::warm_cache`].
    #[inline]
    pub(crate) fn prefetch(&self) {
        // Touch one word of each cache line.
        let lines =
            u64::from(self.journal.is_some()) ^ self.alarm.deadline().as_nanos() ^ self.usage.ticks;
        std::hint::black_box(lines);
        if let Some(node) = &self.node {
            node.warm_cache();
        }
    }

    /// Returns the node if it is running.
    pub(crate) fn running(&mut self) -> Option<&mut Node> {
        let node = self.node.as_deref_mut();
        node.filter(|_| self.state == State::Running)
    }

    #[inline(always)]
    pub(crate) fn tick(&mut self, now: Instant) {
        let now = self.clock.local(now);
        if let Some(it) = self.running() {
            it.handle_tick(now);
        }
    }

    /// Numbers the packets sent at one instant, so that each gets its own random draws.
    pub(crate) fn nth_sent(&mut self, now: Instant) -> u32 {
        if self.sends.at != now {
            self.sends = Sends { at: now, count: 0 };
        }
        self.sends.count += 1;
        self.sends.count
    }

    pub(crate) fn respond_with_name(&mut self, query: QueryKey, now: Instant) {
        let now = self.clock.local(now);
        let name = self.identity.name.clone();
        if let Some(node) = self.running() {
            // This cannot fail, because the response is neither late nor too large.
            let _ = node.respond(query, name.as_bytes(), now);
        }
    }

    pub(crate) fn judge_newcomer(&mut self, name: &str, refused: bool, now: Instant) {
        let now = self.clock.local(now);
        let verdict = if refused { Err("refused") } else { Ok(()) };
        if let Some(node) = self.running() {
            node.admit(name, verdict, now);
        }
    }

    /// Returns `true` if an input has to wait. `queued` is set if it comes from the backlog.
    #[inline(always)]
    pub(super) fn defers_input(&self, queued: bool) -> bool {
        match self.state {
            State::Paused => true,
            State::Running => self.blocked || self.cpu.is_some() && !queued,
            State::Down | State::Left => false,
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Sends {
    at: Instant,
    count: u32,
}
