//! The state of one simulated process, and the work that its operating system does later.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{fmt, io, mem};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serf_sim::Instant;
use serf_sim::hosting::{Call, Packet, Traps};
use tokio::sync::oneshot;

use super::notes::{Note, Topic};
use super::ports::Ports;
use super::signals::Signals;
use super::tcp::Tcp;
use super::udp::Udp;
use super::volume::Volume;

/// The microseconds that the lookup of a name takes.
const LOOKUP: Range<u64> = 100..500;

/// The delay of a packet from a host to itself.
const LOOPBACK: Duration = Duration::from_micros(20);

thread_local! {
    /// `Some(None)` in a simulation, while no node's code runs.
    static CURRENT: RefCell<Option<Option<Host>>> = const { RefCell::new(None) };
}

/// The address of each name.
pub type Names = Arc<Mutex<BTreeMap<String, IpAddr>>>;

/// The error of a lookup that may succeed later, which is `EAI_AGAIN`.
#[derive(Debug)]
#[non_exhaustive]
pub struct TemporaryFailure;

impl fmt::Display for TemporaryFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("failed to lookup address information: Temporary failure in name resolution")
    }
}

impl std::error::Error for TemporaryFailure {}

/// What a new process gets.
#[derive(Debug)]
pub struct Setup {
    /// The address of its node, whose port is taken.
    pub node: SocketAddr,
    /// The names that resolve.
    pub names: Names,
    /// A number that no other process of the world has.
    pub number: u32,
    /// The seed of its random choices.
    pub seed: u64,
    /// The size of its disk in bytes, if that is a new one.
    pub disk_size: u64,
    /// Whether it keeps [notes](Host::take_notes).
    pub keeps_notes: bool,
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// It finishes the writes that it has begun, and its sockets are closed.
    Exit,
    /// Its sockets are closed.
    Kill,
    /// Its peers learn nothing.
    PowerLoss,
}

struct Job {
    run: Box<dyn FnOnce(&mut State) + Send>,
    /// Whether an exit waits for it.
    is_on_disk: bool,
}

pub(super) struct State {
    pub(super) now: Instant,
    /// By their time, and then in the order of their creation.
    jobs: BTreeMap<(Instant, u64), Job>,
    next_job: u64,
    outgoing: Vec<Packet>,
    names: Names,
    pub(super) random: Random,
    pub(super) ports: Ports,
    pub(super) signals: Signals,
    pub(super) tcp: Tcp,
    pub(super) udp: Udp,
    pub(super) volume: Volume,
    pub(super) traps: Traps,
    /// Set once a fault has ended the process at a call.
    pub(super) is_halted: bool,
    pub(super) notes: Option<Vec<Note>>,
}

impl State {
    pub(super) fn after(&mut self, delay: Duration, run: impl FnOnce(&mut Self) + Send + 'static) {
        self.add(delay, Box::new(run), false);
    }

    /// Like [`after`](Self::after), for work that is done even if the process exits first.
    pub(super) fn after_on_disk(
        &mut self,
        delay: Duration,
        run: impl FnOnce(&mut Self) + Send + 'static,
    ) {
        self.add(delay, Box::new(run), true);
    }

    fn add(&mut self, delay: Duration, run: Box<dyn FnOnce(&mut Self) + Send>, is_on_disk: bool) {
        self.next_job += 1;
        let job = Job { run, is_on_disk };
        self.jobs.insert((self.now + delay, self.next_job), job);
    }

    /// Sends a packet to the host with this address.
    pub(super) fn send(&mut self, to: IpAddr, packet: Packet) {
        if self.is_halted {
            return;
        }
        if self.ports.is_own(to) {
            self.after(LOOPBACK, |state| state.receive(packet));
        } else {
            self.emit(packet);
        }
    }

    /// Passes a packet to the world, which knows where it goes.
    pub(super) fn emit(&mut self, packet: Packet) {
        self.outgoing.push(packet);
    }

    fn look_up(&mut self, name: &str) -> io::Result<IpAddr> {
        if name == "localhost" {
            return Ok(Ipv4Addr::LOCALHOST.into());
        }
        if self.fails(Call::Lookup) {
            self.note(Topic::Network, format_args!("failed to look up {name:?}"));
            return Err(io::Error::other(TemporaryFailure));
        }
        let unknown = || io::Error::other(format!("no simulated host has the name '{name}'"));
        lock(&self.names).get(name).copied().ok_or_else(unknown)
    }

    fn receive(&mut self, packet: Packet) {
        match packet {
            Packet::Dial {
                connection,
                from,
                to,
            } => self.on_dial(connection, from, to),
            Packet::Stream { to, signal } => self.on_signal(to, signal),
            Packet::Datagram { from, to, payload } => self.on_datagram(from, to, payload),
            Packet::Unreachable { from, to } => self.on_unreachable(from, to),
            Packet::Close { .. } => {}
        }
    }
}

/// The sockets and the disk of one process. Clones refer to the same one.
#[derive(Clone)]
pub struct Host(Arc<Mutex<State>>);

impl Host {
    /// Creates a process without sockets, on an empty disk.
    #[must_use]
    pub fn new(setup: Setup) -> Self {
        let mut random = Random::new(setup.seed);
        Self(Arc::new(Mutex::new(State {
            now: Instant::ZERO,
            jobs: BTreeMap::new(),
            next_job: 0,
            outgoing: Vec::new(),
            names: setup.names,
            ports: Ports::new(setup.node, &mut random),
            signals: Signals::new(),
            tcp: Tcp::new(setup.number),
            udp: Udp::default(),
            volume: Volume::new(setup.disk_size, Random::new(!setup.seed)),
            traps: Traps::default(),
            is_halted: false,
            notes: setup.keeps_notes.then(Vec::new),
            random,
        })))
    }

    /// Takes over the disk of an earlier process, whose handles then no longer reach it.
    pub fn inherit_disk(&self, earlier: &Self) {
        mem::swap(&mut self.lock().volume, &mut earlier.lock().volume);
    }

    /// Forgets the writes whose sync has failed, as the page cache does at some time. Call it before a process starts.
    pub fn evict_failed_writes(&self) {
        let mut state = self.lock();
        for loss in state.volume.evict() {
            state.note(Topic::Damage, format_args!("lost to a failed sync {loss}"));
        }
    }

    /// Loses or tears what has not been synced. If the loss `tears`, each file keeps all but the end of its last write.
    pub fn lose_unsynced(&self, tears: bool) {
        let mut state = self.lock();
        for loss in state.volume.lose_power(tears) {
            state.note(Topic::Damage, format_args!("lost with its power {loss}"));
        }
    }

    /// Sets the time on the host's clock and the state of its disk. Returns `true` if work is due.
    pub fn set_time(&self, now: Instant, is_disk_full: bool) -> bool {
        let mut state = self.lock();
        state.now = now;
        state.volume.is_full = is_disk_full;
        let first = state.jobs.first_key_value();
        first.is_some_and(|((at, _), _)| *at <= now)
    }

    /// Does the work that is due.
    pub fn run_due_jobs(&self) {
        let mut state = self.lock();
        let now = state.now;
        while !state.is_halted
            && let Some(first) = state.jobs.first_entry()
            && first.key().0 <= now
        {
            (first.remove().run)(&mut state);
        }
    }

    /// Returns when to [run its jobs](Self::run_due_jobs) next.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.lock().jobs.first_key_value().map(|((at, _), _)| *at)
    }

    /// Handles a packet from another host. This needs no running process.
    pub fn receive(&self, packet: Packet) {
        self.lock().receive(packet);
    }

    /// Takes the packets for the world.
    #[must_use]
    pub fn take_outgoing(&self) -> Vec<Packet> {
        mem::take(&mut self.lock().outgoing)
    }

    /// Ends the process. Take its last packets at once, and then leave it alone.
    pub fn end(&self, ending: Ending) {
        let mut state = self.lock();
        while let Some((_, job)) = state.jobs.pop_first() {
            if job.is_on_disk && ending == Ending::Exit {
                (job.run)(&mut state);
            }
        }
        // The operating system outlives a process that was halted at a call.
        state.is_halted = false;
        state.close_all(ending == Ending::PowerLoss);
    }

    /// Returns the host whose code is running on this thread, if any is.
    #[must_use]
    pub fn running() -> Option<Self> {
        let current = CURRENT.try_with(|current| current.try_borrow().ok()?.clone()?);
        current.ok().flatten()
    }

    /// Returns the host whose code is running, or `None` outside of a simulation.
    pub(crate) fn current() -> Option<Self> {
        let current = CURRENT.with_borrow(Clone::clone)?;
        Some(current.expect(
            "in a simulation, sockets and files belong to a node: call `Simulation::on_tokio`, and let a \
             check use them in a task of `Handle::spawn`",
        ))
    }

    /// Returns the address of a name at once. If a fault makes that fail, the error wraps a [`TemporaryFailure`].
    pub fn look_up(&self, name: &str) -> io::Result<IpAddr> {
        self.lock().look_up(name)
    }

    pub(crate) async fn resolve(&self, name: String) -> io::Result<IpAddr> {
        let (sender, found) = oneshot::channel();
        {
            let mut state = self.lock();
            let delay = state.random.micros(LOOKUP);
            state.after(delay, move |state| {
                // The caller may have stopped waiting.
                let _ = sender.send(state.look_up(&name));
            });
        }
        found.await.unwrap_or_else(|_| Err(ended()))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Host").finish_non_exhaustive()
    }
}

/// Decides whose sockets and files this thread opens, until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Scope {
    outer: Option<Option<Host>>,
}

impl Scope {
    /// Selects those of a host. With `None`, opening one panics, so that no simulation reaches the real ones.
    pub fn enter(host: Option<Host>) -> Self {
        let outer = CURRENT.replace(Some(host));
        Self { outer }
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        drop(CURRENT.replace(self.outer.take()));
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The error of a handle that has outlived its process.
pub(super) fn ended() -> io::Error {
    io::Error::other("the simulated process has ended")
}

/// The tasks that wait for something.
#[derive(Debug, Default)]
pub(super) struct Waiters(Vec<Waker>);

impl Waiters {
    pub(super) fn add(&mut self, cx: &Context<'_>) {
        if !self.0.iter().any(|waker| waker.will_wake(cx.waker())) {
            self.0.push(cx.waker().clone());
        }
    }

    pub(super) fn wait<T>(&mut self, cx: &Context<'_>) -> Poll<T> {
        self.add(cx);
        Poll::Pending
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }
}

#[derive(Debug)]
pub(super) struct Random(ChaCha8Rng);

impl Random {
    fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Returns a number in `0..bound`, or zero if that is empty.
    pub(super) fn below(&mut self, bound: usize) -> usize {
        (self.0.next_u64() % bound.max(1) as u64) as usize
    }

    pub(super) fn micros(&mut self, range: Range<u64>) -> Duration {
        Duration::from_micros(range.start + self.0.next_u64() % (range.end - range.start))
    }
}
