//! A world: nodes, the network between them, and the time in which everything happens.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serf_core::{Event, Identity, Instant, Name, Params, ProfilePool};

use crate::agenda::Agenda;
use crate::ahead::Ahead;
use crate::builder::Builder;
use crate::check::{Check, Checks, Observation, Tally, Truth, What};
use crate::clusters::Clusters;
use crate::event::Occurrence;
use crate::failure::Failure;
use crate::host::Host;
use crate::lasting::Lasting;
use crate::network::Network;
use crate::pool::Pool;
use crate::stream::Streams;
use crate::trace::Trace;

/// How often a condition that is waited for is looked at.
const LOOK: Duration = Duration::from_millis(20);

/// How often checks glance at the whole world.
const CHECKS_GLANCE: Duration = Duration::from_secs(1);

/// At how many glances they look at it.
const CHECKS_LOOK: u64 = 5;

/// A simulated cluster in virtual time.
///
/// The same seed and the same calls give identical results on every platform. Nodes are identified
/// by index: node 0 is `node-0` at `10.0.0.1:7946`, and so on.
///
/// Time only advances in methods that run the world, such as [`World::run_for`].
pub struct World {
    pub(crate) seed: u64,
    pub(crate) now: Instant,
    pub(crate) agenda: Agenda,
    /// The other cores, if it may use any.
    pub(crate) ahead: Option<Ahead>,
    pub(crate) hosts: Vec<Host>,
    pub(crate) params: Params,
    pub(crate) network: Network,
    pub(crate) streams: Streams,
    pub(crate) pool: Pool,
    /// One copy of each member's profile for all nodes.
    pub(crate) profiles: ProfilePool,
    pub(crate) trace: Trace,
    /// Always there, but while they look.
    pub(crate) checks: Option<Box<Checks>>,
    next_look: Instant,
    glances: u64,
    pub(crate) clusters: Clusters,
    pub(crate) failure: Option<Failure>,
    /// Nothing happens after this.
    pub(crate) halt: u64,
    /// Whether anything has changed since views were last compared.
    pub(crate) views_changed: bool,
    /// Whether every node answers each query with its name.
    pub(crate) answering: bool,
    /// Bytes of a stream that are handed to a node at once.
    pub(crate) stream_chunk: usize,
    pub(crate) lasting: Lasting,
    /// Nodes by addresses that are not those they were added with, or only translated ones.
    pub(crate) homes: HashMap<SocketAddr, usize, FixedState>,
    /// When something last happened to the network as a whole.
    pub(crate) network_disturbed: Instant,
    pub(crate) log: Option<Vec<Logged>>,
    /// Taken from the log, and to be handed over.
    pub(crate) untold: VecDeque<Logged>,
    pub(crate) index_of: HashMap<Name, usize, FixedState>,
    /// Whether any two nodes have one name.
    pub(crate) names_shared: bool,
    /// The highest incarnation that was said under a name by those who have given it up.
    pub(crate) given_up: HashMap<Name, u32, FixedState>,
    pub(crate) occurrences: u64,
    /// Bytes that nodes got.
    pub(crate) received: u64,
    /// The node whose datagram or segment is being worked off; [`NOBODY`] at any other time.
    pub(crate) told_by: u32,
}

/// No node.
pub(crate) const NOBODY: u32 = u32::MAX;

/// An event that a node gave to its application.
#[derive(Debug, Clone, PartialEq)]
pub struct Logged {
    /// The simulated time.
    pub at: Instant,
    /// The node's index.
    pub node: usize,
    /// The event.
    pub event: Event,
}

impl World {
    /// Returns a builder for a world with this seed.
    pub fn builder(seed: u64) -> Builder {
        Builder::new(seed)
    }

    pub(crate) fn new(seed: u64, params: Params, network: Network, stream_chunk: usize) -> Self {
        Self {
            seed,
            now: Instant::ZERO,
            agenda: Agenda::default(),
            ahead: None,
            hosts: Vec::new(),
            params,
            network,
            streams: Streams::default(),
            pool: Pool::default(),
            profiles: ProfilePool::new(),
            trace: Trace::new(seed),
            checks: None,
            next_look: Instant::ZERO + CHECKS_GLANCE,
            glances: 0,
            clusters: Clusters::default(),
            failure: None,
            halt: u64::MAX,
            views_changed: true,
            answering: false,
            stream_chunk,
            lasting: Lasting::default(),
            homes: HashMap::with_hasher(FixedState::with_seed(0)),
            network_disturbed: Instant::ZERO,
            log: None,
            untold: VecDeque::new(),
            index_of: HashMap::with_hasher(FixedState::with_seed(0)),
            names_shared: false,
            given_up: HashMap::with_hasher(FixedState::with_seed(0)),
            occurrences: 0,
            received: 0,
            told_by: NOBODY,
        }
    }

    // Watching.

    /// Adds a check, replacing any of the same name. It misses everything before this call, so
    /// prefer [`Builder::check`].
    pub fn check(&mut self, check: impl Check + 'static) {
        self.checks.get_or_insert_default().add(Box::new(check));
    }

    /// Returns each check's counters.
    #[must_use]
    pub fn tallies(&self) -> Vec<(&'static str, Tally)> {
        let checks = self.checks.iter();
        checks.flat_map(|checks| checks.tallies()).collect()
    }

    /// Returns the check of type `T`, if it is enabled.
    #[must_use]
    pub fn find_check<T: Check>(&self) -> Option<&T> {
        self.checks.as_ref()?.find()
    }

    /// Starts recording events for [`World::events`] and [`World::next_event`]. Joining n nodes
    /// produces n² events.
    pub fn log_events(&mut self) {
        self.log.get_or_insert_default();
    }

    #[inline(always)]
    pub(crate) fn observe(&mut self, node: usize, what: What<'_>) {
        // Where this is called, the kind is known: it costs a load and a comparison.
        let watched = self.checks.as_ref().is_some_and(|it| it.want(&what));
        if watched || self.log.is_some() {
            self.note(node, what);
        }
    }

    #[inline(never)]
    fn note(&mut self, node: usize, what: What<'_>) {
        if let (What::Event(event), Some(log)) = (what, &mut self.log) {
            log.push(Logged {
                at: self.now,
                node,
                event: event.clone(),
            });
        }
        let Some(mut checks) = self.checks.take_if(|checks| checks.want(&what)) else {
            return;
        };
        let seen = Observation {
            at: self.now,
            node,
            what,
            world: self,
        };
        let verdict = checks.observe(&seen);
        self.checks = Some(checks);
        self.note_verdict(verdict);
    }

    fn look(&mut self) {
        self.next_look = self.now + CHECKS_GLANCE;
        self.glances += 1;
        if let Some(mut checks) = self.checks.take() {
            checks.glance(self);
            let verdict = match self.glances.is_multiple_of(CHECKS_LOOK) {
                true => checks.look(self),
                false => Ok(()),
            };
            self.checks = Some(checks);
            self.note_verdict(verdict);
        }
    }

    fn note_verdict(&mut self, verdict: Result<(), (&'static str, String)>) {
        if let Err((expected, found)) = verdict
            && self.failure.is_none()
        {
            self.failure = Some(self.failure(expected, found));
            // As far as nodes may be ahead, whether they are or not.
            self.halt = (self.now.as_nanos() + self.reach()).saturating_sub(1);
        }
    }

    // Running.

    /// Advances the simulation by `time`.
    ///
    /// # Errors
    /// Fails if a check fails. The world then stops within a millisecond and cannot continue.
    pub fn run_for(&mut self, time: Duration) -> Result<(), Failure> {
        self.run_to(self.now + time)
    }

    /// Runs until `done` returns `true`, polling every 20 ms, and returns the elapsed time.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.leave(1)?;
    /// world.run_until(Duration::from_secs(30), "node 1 has left", |world| {
    ///     world.holders(1, serf_core::Status::Left) == 2
    /// })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Fails if a check fails or `limit` elapses. `what` describes the condition in the message.
    pub fn run_until(
        &mut self,
        limit: Duration,
        what: &str,
        mut done: impl FnMut(&Self) -> bool,
    ) -> Result<Duration, Failure> {
        let start = self.now;
        while !done(self) {
            if self.now.since(start) >= limit {
                let found = format!("not within {limit:?}; {}", self.views());
                return Err(self.failure(what, found));
            }
            self.run_to((self.now + LOOK).min(start + limit))?;
        }
        Ok(self.now.since(start))
    }

    /// Runs until every running node has a [correct view](crate::check::Views), and returns the
    /// elapsed time.
    ///
    /// # Errors
    /// Fails if a check fails or `limit` elapses. The message lists the incorrect views.
    pub fn run_until_converged(&mut self, limit: Duration) -> Result<Duration, Failure> {
        if let Some(took) = self.try_to_converge(limit)? {
            return Ok(took);
        }
        let views = self.views();
        Err(self.failure(&format!("views agree within {limit:?}"), views.to_string()))
    }

    /// Like [`World::run_until_converged`], but returns `None` if `limit` elapses.
    ///
    /// # Errors
    /// Fails if a check fails.
    pub fn try_to_converge(&mut self, limit: Duration) -> Result<Option<Duration>, Failure> {
        // Most changes of a view are told as events. A member that was said to leave and stays is
        // not, so there is a look every second anyway.
        const ANYWAY: Duration = Duration::from_secs(1);
        self.views_changed = true;
        let start = self.now;
        let mut looked = start;
        loop {
            let changed = std::mem::take(&mut self.views_changed);
            if changed || self.now.since(looked) >= ANYWAY {
                looked = self.now;
                let truth = Truth::of(self);
                if truth.numbers_match(self) && truth.judge(self).agree() {
                    return Ok(Some(self.now.since(start)));
                }
            }
            if self.now.since(start) >= limit {
                return Ok(None);
            }
            self.run_to((self.now + LOOK).min(start + limit))?;
        }
    }

    /// Creates a failure with the current seed, time and trace hash, for your own assertions.
    #[must_use]
    pub fn failure(&self, expected: &str, found: String) -> Failure {
        Failure {
            seed: self.seed,
            at: self.now,
            expected: expected.to_owned(),
            found,
            trace: self.trace.hash(),
        }
    }

    fn run_to(&mut self, end: Instant) -> Result<(), Failure> {
        while self.failure.is_none() {
            let stop = end.min(self.next_look);
            self.run_due(stop.as_nanos());
            if self.failure.is_some() {
                break;
            }
            self.now = stop;
            if stop == self.next_look {
                self.look();
            }
            if stop == end {
                break;
            }
        }
        // A world in which something is wrong stays that way.
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Has happen what is due at or before `stop`, one after the other, up to so many. Answers whether that
    /// many did.
    pub(crate) fn run_in_turn(&mut self, stop: u64, most: u64) -> bool {
        for _ in 0..most {
            let stop = stop.min(self.halt);
            let Some((at, occurrence)) = self.agenda.pop_until(stop) else {
                return false;
            };
            self.now = Instant::from_nanos(at);
            self.occurrences += 1;
            self.prefetch_next();
            self.happen(occurrence);
        }
        true
    }

    /// Has the processor fetch what the next event will most likely touch, while this one happens.
    #[inline]
    fn prefetch_next(&self) {
        if let Some(Occurrence::Wake { node } | Occurrence::Datagram { to: node, .. }) =
            self.agenda.likely_next()
        {
            self.hosts[*node as usize].prefetch();
        }
    }

    // Addresses and names.

    pub(crate) fn push_host(&mut self, params: Params) -> usize {
        let index = self.hosts.len();
        let name = Name::new(&format!("node-{index}")).expect("short enough");
        self.index_of.insert(name.clone(), index);
        self.hosts
            .push(Host::new(Identity::new(name, address(index)), params));
        index
    }

    /// The address of a node.
    pub(crate) fn address_of(&self, node: usize) -> SocketAddr {
        if self.homes.is_empty() {
            return address(node);
        }
        self.hosts[node].identity.addr
    }

    /// Where the datagrams of a node come from, for others.
    #[inline(always)]
    pub(crate) fn source_of(&self, node: usize) -> SocketAddr {
        if self.homes.is_empty() {
            return address(node);
        }
        let host = &self.hosts[node];
        host.translated.unwrap_or(host.identity.addr)
    }

    /// The node at an address.
    #[inline(always)]
    pub(crate) fn node_at(&self, addr: SocketAddr) -> Option<usize> {
        match self.homes.is_empty() {
            true => self.first_node_at(addr),
            false => self.node_at_home(addr),
        }
    }

    /// The same when nodes have moved.
    #[inline(never)]
    fn node_at_home(&self, addr: SocketAddr) -> Option<usize> {
        let found = self.homes.get(&addr).copied();
        found
            .or_else(|| self.first_node_at(addr))
            .filter(|node| self.hosts[*node].identity.addr == addr)
    }

    /// The node that was added with an address.
    #[inline(always)]
    fn first_node_at(&self, addr: SocketAddr) -> Option<usize> {
        let ip = match addr {
            SocketAddr::V4(addr) => *addr.ip(),
            SocketAddr::V6(addr) => addr.ip().to_ipv4_mapped()?,
        };
        let index = ip.to_bits().checked_sub(FIRST_ADDRESS)? as usize;
        (index < self.hosts.len() && addr.port() == PORT).then_some(index)
    }
}

/// 10.0.0.1.
const FIRST_ADDRESS: u32 = 0x0a00_0001;
const PORT: u16 = 7946;

/// The address of the nth move: 11.0.0.1 and so on.
pub(crate) fn new_home(nth: usize) -> SocketAddr {
    let ip = Ipv4Addr::from_bits(FIRST_ADDRESS + (1 << 24) + nth as u32);
    SocketAddr::new(ip.into(), PORT)
}

/// The address of a node.
///
/// # Panics
/// Past the 16 million of 10.0.0.0/8.
pub(crate) fn address(index: usize) -> SocketAddr {
    assert!(index < 0x00ff_fffe, "a world has at most 16,777,214 nodes");
    SocketAddr::new(
        Ipv4Addr::from_bits(FIRST_ADDRESS + index as u32).into(),
        PORT,
    )
}
