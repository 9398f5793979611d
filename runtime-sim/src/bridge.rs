//! Connects the nodes of a world to their handles and tasks.
//!
//! No time passes while the bridge runs. It takes the world's notices, and then runs what they woke, one
//! [step](Bridge::step) at a time.

mod failures;
mod grace;
mod introductions;
mod lifecycle;
mod runtimes;
mod supervisor;
mod turn;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, Weak};
use std::task::Wake as _;
use std::time::Duration;

use serf_runtime::adapter::Resolver;
use serf_runtime::hosted::{Environment, Hosted, ViewPool};
use serf_sim::hosting::Notice;
use serf_sim::{Action, Instant, State, World};

use self::failures::Progress;
pub(crate) use self::grace::GRACE_PERIOD;
use self::introductions::Introductions;
pub(crate) use self::runtimes::{Names, Runtimes};
use self::supervisor::Supervisors;
use crate::executor::Executor;
use crate::log::timeline;
use crate::process::{History, HostClocks, Instance, Joins, Service};
use crate::program::Programs;
use crate::system::System;
use crate::wakers::{Ready, TaskId};

/// An action of a node on a stream whose peer is not a host.
pub(crate) struct ExternalIo {
    pub(crate) node: usize,
    pub(crate) action: Action,
    #[cfg_attr(not(feature = "conformance"), expect(dead_code))]
    pub(crate) bytes: Vec<u8>,
}

pub(crate) struct Bridge {
    /// Declared first, so that tasks are dropped before their nodes.
    pub(crate) executor: Executor,
    /// If there are any, they run the services, and the executor runs only the test.
    pub(crate) runtimes: Option<Box<dyn Runtimes>>,
    pub(crate) programs: Rc<Programs>,
    pub(crate) system: Rc<System>,
    supervisors: Supervisors,
    /// By node index.
    instances: BTreeMap<usize, Instance>,
    /// The number of instances so far.
    runs: u64,
    /// The instances' deadlines, and earlier ones that no longer apply.
    timers: BinaryHeap<Reverse<(Instant, usize)>>,
    /// The simulated time in nanoseconds, for the handles.
    now: Arc<AtomicU64>,
    names: Names,
    views: ViewPool,
    progress: Progress,
    introductions: Introductions,
    pub(crate) grace_period: Duration,
    /// When each service that is stopping was asked to, by node index.
    stop_requests: BTreeMap<usize, Instant>,
    joins: Joins,
    /// The stores of the hosts that have no process, by node index.
    saved: BTreeMap<usize, Vec<u8>>,
    /// The caller performs these.
    pub(crate) external: VecDeque<ExternalIo>,
}

impl Bridge {
    pub(crate) fn new(seed: u64, programs: Rc<Programs>) -> Self {
        let (names, now) = (Names::default(), Arc::default());
        Self {
            executor: Executor::new(seed),
            runtimes: None,
            programs,
            system: Rc::new(System::new(seed, Arc::clone(&names), Arc::clone(&now))),
            supervisors: Supervisors::default(),
            instances: BTreeMap::new(),
            runs: 0,
            timers: BinaryHeap::new(),
            now,
            names,
            views: ViewPool::default(),
            progress: Progress::default(),
            introductions: Introductions::default(),
            grace_period: GRACE_PERIOD,
            stop_requests: BTreeMap::new(),
            joins: Joins::default(),
            saved: BTreeMap::new(),
            external: VecDeque::new(),
        }
    }

    /// Takes the world's time, and wakes the nodes whose deadline has come.
    pub(crate) fn advance(&mut self, world: &mut World) {
        self.enforce_grace_periods(world);
        self.supervisors.restart_due(world);
        let now = world.now();
        if self.now.swap(now.as_nanos(), Relaxed) != now.as_nanos() {
            self.progress.reset();
        }
        if let Some(runtimes) = &mut self.runtimes {
            runtimes.advance(now);
        }
        while let Some(&Reverse((at, node))) = self.timers.peek()
            && at <= now
        {
            self.timers.pop();
            if let Some(instance) = self.instances.get_mut(&node)
                && instance.deadline == Some(at)
            {
                instance.deadline = None;
                instance.wakeup.wake_by_ref();
            }
        }
    }

    /// Returns when to [advance](Self::advance) next.
    pub(crate) fn deadline(&self) -> Instant {
        let timer = self
            .timers
            .peek()
            .map_or(Instant::FAR_FUTURE, |Reverse((at, _))| *at);
        let kills = self
            .stop_requests
            .values()
            .map(|at| *at + self.grace_period);
        let ticks = self.runtimes.as_ref().map(|it| it.deadline());
        let restart = self.supervisors.deadline();
        kills.chain(ticks).chain(restart).fold(timer, Instant::min)
    }

    /// Takes the world's notices, and runs one task or one turn of a node. Returns `false` if there was
    /// none, or the run has failed.
    pub(crate) fn step(&mut self, world: &mut World) -> bool {
        self.take_notices(world);
        self.take_packets(world);
        if world.has_failed() {
            return false;
        }
        match self.executor.next() {
            Some(Ready::Task(id)) => self.poll(id, world),
            Some(Ready::Node(node)) => {
                self.catch_up(node, world);
                self.turn(node, world);
                if let Some(runtimes) = &self.runtimes {
                    runtimes.notice_wake_ups(node);
                }
            }
            Some(Ready::Runtime(node)) => self.run_runtime(node, world),
            None => return self.introduce_next(world),
        }
        self.check_progress(world);
        true
    }

    fn poll(&mut self, id: TaskId, world: &mut World) {
        if !self.executor.is_running(id) {
            return;
        }
        timeline::enter(id.node, world);
        if let Some(node) = id.node
            && let Some(instance) = self.instances.get_mut(&node)
        {
            if instance.hosted.is_some() && world.state(node) == State::Paused {
                instance.parked.push(id);
                return;
            }
            instance.sync(&mut world.process(node));
            instance.note_stop_request(false);
        }
        let polled = self.executor.poll(id);
        if let Some(node) = id.node
            && self.is_supervised_exit(node, id, world)
        {
            return self.end_process(node, polled.map_err(|(_, trouble)| trouble), world);
        }
        if let Err((role, trouble)) = polled {
            self.report(id.node, role, trouble, world);
        }
        if let Some(node) = id.node
            && let Some(instance) = self.instances.get_mut(&node)
        {
            if let Some(disk) = &mut instance.disk {
                disk.sync(&mut world.process(node));
            }
            instance.note_stop_request(true);
            self.check_hand_off(node, id, world);
        }
    }

    fn take_notices(&mut self, world: &mut World) {
        while let Some((node, notice)) = world.next_notice() {
            if matches!(notice, Notice::Action(..) | Notice::Ready) {
                self.catch_up(node, world);
            }
            timeline::enter(Some(node), world);
            match notice {
                Notice::Started { joined } => self.start(node, joined, world),
                Notice::Action(action, bytes) => self.deliver(node, action, bytes, world),
                Notice::Ready if world.take_stop_request(node) => self.request_stop(node, world),
                Notice::Ready => self.resume(node),
                Notice::Stopped => self.stop(node, world),
                Notice::Crashed => {
                    timeline::add_end("was killed");
                    self.kill(node, world);
                }
            }
        }
    }

    /// Makes a node's name resolve to its address.
    pub(crate) fn register(&self, node: usize, world: &mut World) {
        let ip = world.process(node).addr().ip();
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        names.insert(world.name(node).to_string(), ip);
    }

    /// Returns the environment of a new process on a host.
    pub(crate) fn environment(
        &mut self,
        node: usize,
        world: &mut World,
    ) -> (Environment, Arc<HostClocks>) {
        self.runs += 1;
        // The seed is a ChaCha key, so it needs no hashing.
        let mut seed = [0; 32];
        seed[..8].copy_from_slice(&world.seed().to_le_bytes());
        seed[8..16].copy_from_slice(&self.runs.to_le_bytes());
        let names = Arc::clone(&self.names);
        let resolver = Resolver::new(move |name, port| {
            let names = names.lock().unwrap_or_else(PoisonError::into_inner);
            let found = names.get(&name).map(|ip| vec![SocketAddr::new(*ip, port)]);
            let unknown = || io::Error::other("no simulated host has this name");
            Box::pin(ready(found.ok_or_else(unknown)))
        });
        let process = world.process(node);
        let clocks = Arc::new(HostClocks::new(Arc::clone(&self.now), &process));
        self.system.set_clocks(node, &clocks);
        let environment = Environment {
            clocks: clocks.clone(),
            now: process.now(),
            seed,
            resolver,
            views: self.views.clone(),
        };
        (environment, clocks)
    }

    /// Replaces the process of a host.
    pub(crate) fn install(
        &mut self,
        node: usize,
        hosted: Hosted,
        clocks: Arc<HostClocks>,
    ) -> &mut Instance {
        let wakeup = self.executor.queue.wakeup(Ready::Node(node));
        wakeup.wake_by_ref();
        let instance = Instance {
            hosted: Some(hosted),
            service: None,
            main_task: None,
            disk: None,
            clocks,
            wakeup,
            deadline: None,
            needs_drain: false,
            parked: Vec::new(),
            history: History::default(),
        };
        self.instances.remove(&node);
        self.instances.entry(node).or_insert(instance)
    }

    fn resume(&mut self, node: usize) {
        if let Some(runtimes) = &self.runtimes {
            runtimes.resume(node);
        }
        if let Some(instance) = self.instances.get_mut(&node) {
            instance.wakeup.wake_by_ref();
            for id in instance.parked.drain(..) {
                self.executor.requeue(id);
            }
        }
    }

    /// Returns `true` if a host has, or has had, this name.
    pub(crate) fn knows(&self, name: &str) -> bool {
        self.names
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .contains_key(name)
    }

    /// Returns the clocks of each process, by node index. They exist as long as the process or one of its handles.
    pub(crate) fn clocks(&self) -> BTreeMap<usize, Weak<HostClocks>> {
        self.instances
            .iter()
            .map(|(&node, instance)| (node, Arc::downgrade(&instance.clocks)))
            .collect()
    }

    /// Returns the services of the nodes that are running or paused, by node index.
    pub(crate) fn services(&mut self, world: &mut World) -> Vec<Service> {
        // The clocks are offsets from the time of the last call, and the world may have run since.
        self.advance(world);
        let mut services = Vec::new();
        for (&node, instance) in &mut self.instances {
            timeline::enter(Some(node), world);
            instance.sync(&mut world.process(node));
            services.extend(instance.service.clone());
        }
        timeline::enter(None, world);
        services
    }
}
