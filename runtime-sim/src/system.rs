//! What the C library answers on a run's thread: no sockets for any node, and on request the clocks, names and
//! random bytes of the simulation.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::hash::RandomState;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
#[cfg(feature = "tokio")]
use serf_io::simulated::{Host, TemporaryFailure};
use serf_runtime::hosted::Clocks as _;
use serf_sim_libc::Entered;

use crate::bridge::Names;
use crate::process::HostClocks;
use crate::watchdog::running_node;

/// For how long the hosts have been up when a run begins, so that a service can subtract from `Instant::now`.
const UPTIME: Duration = Duration::from_secs(30 * 24 * 3600);

/// Requests for this many random bytes, or more, share one counter.
const LONG_REQUEST: usize = 64;

/// The random bytes of one seed.
///
/// Requests are counted by their length. So an allocator that draws bytes at times of its own, or a library that does
/// so once in a process, does not shift what the others get.
struct Entropy {
    seed: u64,
    /// Whether these bytes are for the run itself, or for what precedes it.
    is_for_run: bool,
    requests: [Cell<u64>; LONG_REQUEST + 1],
}

impl Entropy {
    fn new(seed: u64, is_for_run: bool) -> Self {
        Self {
            seed,
            is_for_run,
            requests: std::array::from_fn(|_| Cell::new(0)),
        }
    }
}

impl serf_sim_libc::System for Entropy {
    fn fill(&self, bytes: &mut [u8]) -> bool {
        let requests = &self.requests[bytes.len().min(LONG_REQUEST)];
        requests.update(|count| count + 1);
        // The words form a ChaCha key, so they need no hashing.
        let words = [
            self.seed,
            requests.get(),
            bytes.len() as u64,
            1 + u64::from(self.is_for_run),
        ];
        let mut key = [0; 32];
        key.copy_from_slice(words.map(u64::to_le_bytes).as_flattened());
        ChaCha8Rng::from_seed(key).fill_bytes(bytes);
        true
    }
}

/// Derives this thread's random bytes from a seed, until the first result is dropped.
///
/// The second is `true` if its hash maps follow the seed too. The standard library draws their keys once for each
/// thread, so they do not on a thread that has had one.
pub(crate) fn seed_thread(seed: u64) -> (Entered, bool) {
    let entropy = Rc::new(Entropy::new(seed, false));
    let entered = serf_sim_libc::enter(entropy.clone());
    let _draws_keys = RandomState::new();
    let has_drawn = entropy.requests.iter().any(|count| count.get() > 0);
    (entered, has_drawn)
}

/// The operating system of a run.
pub(crate) struct System {
    /// Unless this is set, only sockets concern it.
    pub(crate) simulates_std: Cell<bool>,
    entropy: Entropy,
    names: Names,
    /// The simulated time in nanoseconds.
    now: Arc<AtomicU64>,
    /// What a correct wall clock shows when the run begins.
    pub(crate) wall_origin: Cell<Duration>,
    /// The clocks of each host's latest process, by node index.
    clocks: RefCell<BTreeMap<usize, Weak<HostClocks>>>,
    is_creating_runtime: Cell<bool>,
    /// The first node that has tried to open a real socket.
    pub(crate) socket_opener: Cell<Option<usize>>,
}

impl System {
    pub(crate) fn new(seed: u64, names: Names, now: Arc<AtomicU64>) -> Self {
        Self {
            simulates_std: Cell::new(false),
            entropy: Entropy::new(seed, true),
            names,
            now,
            wall_origin: Cell::default(),
            clocks: RefCell::default(),
            is_creating_runtime: Cell::new(false),
            socket_opener: Cell::new(None),
        }
    }

    pub(crate) fn set_clocks(&self, node: usize, clocks: &Arc<HostClocks>) {
        let clocks = Arc::downgrade(clocks);
        self.clocks.borrow_mut().insert(node, clocks);
    }

    /// Creates a node's runtime, whose clock begins at the host's last whole millisecond. tokio reads `Instant::now`
    /// for that beginning, so this makes the two kinds of `Instant` agree.
    pub(crate) fn create_runtime(&self, create: impl FnOnce()) {
        self.is_creating_runtime.set(true);
        create();
        self.is_creating_runtime.set(false);
    }

    /// Returns the clocks of the running node. The test's checks have none, and see the true time.
    fn running_clocks(&self) -> Option<Arc<HostClocks>> {
        // An allocator may ask for the time while the map grows.
        let clocks = self.clocks.try_borrow().ok()?;
        clocks.get(&running_node()?)?.upgrade()
    }

    fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.now.load(Relaxed))
    }
}

impl serf_sim_libc::System for System {
    fn monotonic_time(&self) -> Option<Duration> {
        self.simulates_std.get().then(|| {
            let clocks = self.running_clocks();
            let time = clocks.map_or(self.elapsed(), |it| it.monotonic_time());
            let whole_millis = Duration::from_millis(time.as_millis() as u64);
            if self.is_creating_runtime.get() {
                return UPTIME + whole_millis;
            }
            // Like tokio's on a node, this clock is past a timer's deadline when that fires.
            UPTIME + time.max(whole_millis + Duration::from_nanos(1))
        })
    }

    fn wall_time(&self) -> Option<Duration> {
        self.simulates_std.get().then(|| {
            let correct = self.wall_origin.get() + self.elapsed();
            self.running_clocks().map_or(correct, |it| it.since_epoch())
        })
    }

    fn fill(&self, bytes: &mut [u8]) -> bool {
        self.simulates_std.get() && self.entropy.fill(bytes)
    }

    fn resolve(&self, name: &str) -> Option<io::Result<IpAddr>> {
        self.simulates_std.get().then(|| {
            // The lookups of a node on tokio also meet faults.
            #[cfg(feature = "tokio")]
            if let Some(host) = Host::running() {
                return host.look_up(name).map_err(|error| {
                    let is_temporary = error
                        .get_ref()
                        .is_some_and(|it| it.is::<TemporaryFailure>());
                    if is_temporary {
                        io::ErrorKind::TimedOut.into()
                    } else {
                        error
                    }
                });
            }
            let names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
            let own = (name == "localhost").then_some(Ipv4Addr::LOCALHOST.into());
            let found = own.or_else(|| names.get(name).copied());
            found.ok_or_else(|| io::ErrorKind::NotFound.into())
        })
    }

    fn allows_socket(&self) -> bool {
        let node = running_node();
        self.socket_opener.update(|first| first.or(node));
        node.is_none()
    }
}
