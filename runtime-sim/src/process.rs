//! One run of a node's service, and what its commands mean to the world's checks.

use std::any::Any;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serf_runtime::Handle;
use serf_runtime::files::Store;
use serf_runtime::hosted::{Accepted, Clocks, Hosted, Owner};
use serf_runtime::serf_core::CommandId;
use serf_sim::check::{Operation, What};
use serf_sim::hosting::Process;
use serf_sim::{Instant, KeyOperation, Node, QueryKey};

use crate::disk::Disk;
use crate::log::messages;
use crate::wakers::{TaskId, Wakeup};

/// What a repeated sleep of no time takes. It is the resolution of tokio's timers.
const SHORTEST_SLEEP: Duration = Duration::from_millis(1);

/// The state of a service, once it has started.
pub(crate) type StateCell = Rc<OnceCell<Box<dyn Any>>>;

/// A node's handle, and the state of its service.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) handle: Handle,
    pub(crate) state: StateCell,
    /// The position of its program.
    pub(crate) program: usize,
}

/// The application's side of a node's process.
pub(crate) struct Instance {
    /// `None` once the node has stopped. Its tasks may still run.
    pub(crate) hosted: Option<Hosted>,
    pub(crate) service: Option<Service>,
    /// The task that starts and runs the service.
    pub(crate) main_task: Option<TaskId>,
    /// `None` unless the node keeps a snapshot.
    pub(crate) disk: Option<Disk>,
    pub(crate) clocks: Arc<HostClocks>,
    pub(crate) wakeup: Arc<Wakeup>,
    /// The simulated time of the node's next turn.
    pub(crate) deadline: Option<Instant>,
    /// Whether the node may have had input since it was last drained.
    pub(crate) needs_drain: bool,
    /// The tasks that were woken while the process was paused.
    pub(crate) parked: Vec<TaskId>,
    pub(crate) history: History,
}

impl Instance {
    /// Updates what the service can read without a call to its node.
    pub(crate) fn sync(&mut self, process: &mut Process<'_>) {
        self.clocks.sync(process);
        if let Some(disk) = &mut self.disk {
            disk.sync(process);
        }
    }

    /// Notes who has made a new request to stop. Call this before the service runs, and with `is_own` afterwards.
    pub(crate) fn note_stop_request(&mut self, is_own: bool) {
        let service = self.service.as_ref();
        if service.is_some_and(|it| Hosted::has_stop_request(&it.handle)) {
            self.history.is_stop_request_own.get_or_insert(is_own);
        }
    }
}

/// What the application has asked of its node.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// True while a node that began in a joined cluster has not made its first join.
    pub(crate) skips_join: bool,
    pub(crate) has_asked_to_stop: bool,
    /// Whether the service itself has called `Handle::request_stop`, once that has been called.
    pub(crate) is_stop_request_own: Option<bool>,
    /// Whether it has given its node something to send, since that was last drained.
    pub(crate) is_sending: bool,
    /// When it has last slept for no time, on the host's clock.
    yielded_at: Option<Instant>,
    /// Its queries in flight. The scenario may send others.
    pub(crate) queries: BTreeSet<QueryKey>,
}

/// How the joins of all services have ended.
#[derive(Debug, Default)]
pub(crate) struct Joins {
    /// The nodes whose service has tried one.
    pub(crate) tried: BTreeSet<usize>,
    pub(crate) has_any_succeeded: bool,
    /// The nodes whose service has set seeds.
    pub(crate) seeded: BTreeSet<usize>,
    /// Whether any node has started outside of its cluster.
    pub(crate) is_needed: bool,
}

/// Lends a node to its handles, and reports their commands to the world.
pub(crate) struct Reporter<'a> {
    pub(crate) index: usize,
    pub(crate) process: Process<'a>,
    pub(crate) joins: &'a mut Joins,
    pub(crate) history: &'a mut History,
    pub(crate) disk: Option<&'a mut Disk>,
    /// Set by a command through which the node would have found its peers, had it not begun joined.
    pub(crate) meets_peers: bool,
}

impl Reporter<'_> {
    fn submitted(&mut self, bytes: usize, stored: bool, operation: Operation) {
        self.process.observe(What::Submitted { bytes, stored });
        self.process.record(operation);
    }

    fn note_join(&mut self) {
        self.process.record_own_join();
        self.joins.tried.insert(self.index);
    }
}

impl Owner for Reporter<'_> {
    fn node(&mut self) -> &mut Node {
        self.process.node().expect("only a running node has turns")
    }

    fn has_joined(&mut self, seeds: &[SocketAddr]) -> bool {
        self.note_join();
        let is_first_join = std::mem::take(&mut self.history.skips_join);
        self.meets_peers |= is_first_join;
        let has_joined = is_first_join
            && !seeds.is_empty()
            && seeds.iter().all(|seed| self.process.has_joined(*seed));
        self.joins.has_any_succeeded |= has_joined;
        has_joined
    }

    /// One sleep of no time only yields. Time must pass in a loop of them, as it does on a real clock.
    fn sleep_time(&mut self, duration: Duration) -> Duration {
        let now = self.process.now();
        if duration.is_zero() && self.history.yielded_at.replace(now) == Some(now) {
            return SHORTEST_SLEEP;
        }
        duration
    }

    fn save_state(&mut self) -> Option<Store> {
        Some(self.disk.as_mut()?.save_keys(&mut self.process))
    }

    fn requested(&mut self, id: CommandId, to: &str, payload: &[u8]) {
        messages::request(id, to, payload);
    }

    fn replied(&mut self, to: &str, payload: &[u8]) {
        messages::reply(to, payload);
    }

    fn accepted(&mut self, command: Accepted<'_>) {
        messages::command(command);
        self.history.is_sending |= matches!(
            command,
            Accepted::Send { .. }
                | Accepted::Exchange { .. }
                | Accepted::UserEvent { .. }
                | Accepted::Query { .. }
                | Accepted::Respond { .. }
        );
        let process = &mut self.process;
        match command {
            Accepted::Join { replay: false } => process.record(Operation::Join),
            Accepted::Join { replay: true } => process.record(Operation::JoinReplaying),
            Accepted::JoinWithoutAddress => self.note_join(),
            Accepted::SetSeeds => {
                self.joins.seeded.insert(self.index);
                self.meets_peers |= self.history.skips_join;
                process.record_own_join();
            }
            Accepted::Leave => {
                self.history.has_asked_to_stop = true;
                process.record(Operation::Leave);
            }
            Accepted::ForceLeave { member } => process.record_force_leave(member),
            Accepted::SetBans => process.record(Operation::SetBans),
            Accepted::Keys(operation) => process.record(match operation {
                KeyOperation::Install(_) => Operation::InstallKey,
                KeyOperation::Use(_) => Operation::UseKey,
                KeyOperation::Remove(_) => Operation::RemoveKey,
                KeyOperation::List => Operation::ListKeys,
            }),
            Accepted::UserEvent {
                ltime,
                name,
                payload,
            } => process.observe(What::Sent {
                ltime,
                name,
                payload,
            }),
            Accepted::Query {
                query,
                name,
                payload,
                params,
            } => {
                self.history.queries.insert(query);
                self.submitted(name.len() + payload.len(), false, Operation::Query);
                self.process.observe(What::Asked { query, name });
                self.process.observe(What::Addressed { query, params });
            }
            Accepted::Send { id, to, payload } => {
                process.observe(What::MessageSent { id, to, payload });
                self.submitted(payload.len(), false, Operation::Send);
            }
            Accepted::WriteState { scope, writes } => {
                process.observe(What::Wrote {
                    scope,
                    batch: writes,
                });
                process.record(Operation::SetState);
            }
            Accepted::Exchange { bytes } => self.submitted(bytes, false, Operation::Send),
            Accepted::Respond { bytes } => self.submitted(bytes, false, Operation::Respond),
            Accepted::SetTags { bytes } => self.submitted(bytes, true, Operation::SetTags),
            Accepted::StateDefaults { bytes } => self.submitted(bytes, true, Operation::SetState),
            _ => {}
        }
    }
}

/// A host's clocks, as offsets from the simulated time. A handle reads them without access to the world.
#[derive(Debug)]
pub(crate) struct HostClocks {
    world: Arc<AtomicU64>,
    /// The host's monotonic clock when the node started.
    started: Instant,
    /// In nanoseconds, modulo 2^64.
    uptime_offset: AtomicU64,
    wall_offset: AtomicU64,
    /// How far both are behind, in nanoseconds.
    lag: AtomicU64,
}

impl HostClocks {
    pub(crate) fn new(world: Arc<AtomicU64>, process: &Process<'_>) -> Self {
        let clocks = Self {
            world,
            started: process.now(),
            uptime_offset: AtomicU64::new(0),
            wall_offset: AtomicU64::new(0),
            lag: AtomicU64::new(0),
        };
        clocks.sync(process);
        clocks
    }

    /// Follows the drift and the jumps of the host's clocks.
    pub(crate) fn sync(&self, process: &Process<'_>) {
        let offset =
            |time: Duration| (time.as_nanos() as u64).wrapping_sub(self.world.load(Relaxed));
        let uptime = process.now().since(self.started);
        self.uptime_offset.store(offset(uptime), Relaxed);
        self.wall_offset.store(offset(process.wall_time()), Relaxed);
    }

    /// Returns the time on the host's monotonic clock, which goes on across restarts.
    pub(crate) fn monotonic_time(&self) -> Duration {
        self.started.since(Instant::ZERO) + self.uptime()
    }

    /// Sets the clocks back, while the process runs the tasks of a timer that has expired so long ago.
    #[cfg(feature = "tokio")]
    pub(crate) fn set_lag(&self, lag: Duration) {
        self.lag.store(lag.as_nanos() as u64, Relaxed);
    }

    fn read(&self, offset: &AtomicU64) -> Duration {
        let present = self.world.load(Relaxed).wrapping_add(offset.load(Relaxed));
        Duration::from_nanos(present.saturating_sub(self.lag.load(Relaxed)))
    }
}

impl Clocks for HostClocks {
    fn uptime(&self) -> Duration {
        self.read(&self.uptime_offset)
    }

    fn since_epoch(&self) -> Duration {
        self.read(&self.wall_offset)
    }
}
