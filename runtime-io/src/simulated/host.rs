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
use serf_sim::hosting::Packet;
use tokio::sync::oneshot;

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
        if self.ports.is_own(to) {
            self.after(LOOPBACK, |state| state.receive(packet));
        } else {
            self.outgoing.push(packet);
        }
    }

    /// Passes a packet to the world, which knows where it goes.
    pub(super) fn emit(&mut self, packet: Packet) {
        self.outgoing.push(packet);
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
            random,
        })))
    }

    /// Takes over the disk of an earlier process, whose handles then no longer reach it.
    pub fn inherit_disk(&self, earlier: &Self) {
        mem::swap(&mut self.lock().volume, &mut earlier.lock().volume);
    }

    /// Loses or tears what has not been synced.
    pub fn lose_unsynced(&self) {
        self.lock().volume.lose_power();
    }

    /// Sets the time on the host's clock and the state of its disk, and does the work that is due.
    pub fn advance(&self, now: Instant, is_disk_full: bool) {
        let mut state = self.lock();
        state.now = now;
        state.volume.is_full = is_disk_full;
        while let Some(first) = state.jobs.first_entry()
            && first.key().0 <= now
        {
            (first.remove().run)(&mut state);
        }
    }

    /// Returns when to [advance](Self::advance) next.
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
        state.close_all(ending == Ending::PowerLoss);
    }

    /// Returns the host whose code is running, or `None` outside of a simulation.
    pub(crate) fn current() -> Option<Self> {
        let current = CURRENT.with_borrow(Clone::clone)?;
        Some(current.expect(
            "in a simulation, sockets and files belong to a node: call `Simulation::on_tokio`, and let a \
             check use them in a task of `Handle::spawn`",
        ))
    }

    pub(crate) async fn resolve(&self, name: String) -> io::Result<IpAddr> {
        let (sender, found) = oneshot::channel();
        {
            let mut state = self.lock();
            let delay = state.random.micros(LOOKUP);
            state.after(delay, move |state| {
                let own = (name == "localhost").then_some(Ipv4Addr::LOCALHOST.into());
                let ip = own.or_else(|| lock(&state.names).get(&name).copied());
                let unknown =
                    || io::Error::other(format!("no simulated host has the name '{name}'"));
                // The caller may have stopped waiting.
                let _ = sender.send(ip.ok_or_else(unknown));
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
