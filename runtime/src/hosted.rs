//! Connects a [`Handle`] to a node that a simulator owns and whose I/O it performs.
//!
//! This is the interface of `serf-sim-runtime`. In each turn of a node, it calls [`Hosted::wake`], passes the
//! node's actions to [`Hosted::deliver`], and calls [`Hosted::poll`]. It repeats the last two with a drain in
//! between, until neither has anything to do, and then calls [`Hosted::settle`].
//!
//! It is not meant for applications.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_lite::future::block_on;
use serf_core::{Action, Instant, Node};
use tracing::Span;

use crate::api::error::BindError;
use crate::api::options::Options;
use crate::api::stats::SocketCounters;
pub use crate::api::view::ViewPool;
use crate::command::Commands;
pub use crate::command::owner::{Accepted, Owner};
use crate::driver::dispatcher::Dispatcher;
use crate::driver::log;
#[cfg(feature = "internal")]
pub use crate::files::store::simulated::SimulatedStore;
use crate::handle::Handle;
pub use crate::platform::clock::Clocks;
use crate::platform::machine::Machine;
use crate::platform::resolver::Resolver;
pub use crate::platform::tasks::ApplicationTask;
use crate::platform::tasks::NewTasks;
use crate::start::assembly::{Addresses, Assembly, Surroundings};
use crate::start::resolve_bind;

/// What a simulator gives a node in place of the operating system.
#[derive(Debug)]
pub struct Environment {
    /// The host's clocks.
    pub clocks: Arc<dyn Clocks>,
    /// The time on its monotonic clock.
    pub now: Instant,
    /// The default for [`Options::seed`].
    pub seed: [u8; 32],
    /// Resolves names. Its lookups must complete at once.
    pub resolver: Resolver,
    /// The pool of all nodes' views.
    pub views: ViewPool,
}

/// The counterpart of a node's handles. Dropping it interrupts them.
pub struct Hosted {
    /// Socket counters, which the simulator updates.
    pub counters: SocketCounters,
    span: Span,
    has_files: bool,
    commands: Commands,
    tasks: NewTasks,
    lookups: Pin<Box<dyn Future<Output = ()>>>,
    /// Dropped last, because that signals the end.
    dispatcher: Dispatcher,
}

impl Hosted {
    /// Returns a handle to a node that has just started.
    #[must_use]
    pub fn attach(node: &Node, environment: Environment) -> (Self, Handle) {
        let addr = node.local().addr();
        let addrs = Addresses {
            machine: Machine::Simulated(addr.ip()),
            bind_addr: addr,
            advertise_addr: addr,
        };
        let views = environment.views.clone();
        let options = Options::new(node.local().name().as_str());
        let surroundings = environment.surround(addrs, None);
        let assembly = Assembly::around(node, &options, surroundings);
        Self::new(assembly, views, false)
    }

    /// Creates a node from its options, for the simulator to run. `bind` takes the requested address, and
    /// returns that of the host.
    ///
    /// # Errors
    /// Fails if an option is invalid, `bind` fails or a file cannot be opened.
    pub fn start(
        options: Options,
        environment: Environment,
        bind: impl FnOnce(SocketAddr) -> Result<SocketAddr, BindError>,
    ) -> Result<(Self, Handle, Node), BindError> {
        let options = options.check()?;
        let requested = block_on(resolve_bind(&options, &environment.resolver))?;
        let host = bind(requested)?;
        let bound = SocketAddr::new(requested.ip(), host.port());
        let addrs = Addresses::choose(&options, Machine::Simulated(host.ip()), bound, false)?;
        let has_files = options.given.snapshot.is_some() || options.given.record.is_some();
        let views = environment.views.clone();
        let surroundings = environment.surround(addrs, options.given.seed);
        let (node, assembly) = Assembly::restore(options, surroundings)?;
        let (hosted, handle) = Self::new(assembly, views, has_files);
        Ok((hosted, handle, node))
    }

    fn new(assembly: Assembly, views: ViewPool, has_files: bool) -> (Self, Handle) {
        let mut hosted = Self {
            counters: SocketCounters::default(),
            span: log::span(assembly.handle.name()),
            has_files,
            commands: assembly.commands,
            tasks: assembly.tasks,
            lookups: Box::pin(assembly.seeds.run()),
            dispatcher: assembly.dispatcher,
        };
        hosted.dispatcher.views.pool = Some(views);
        (hosted, assembly.handle)
    }

    /// Begins a turn at `now`, and wakes the sleepers whose time has come.
    pub fn wake(&mut self, node: &mut Node, now: Instant) {
        let _span = self.span.enter();
        self.counters.wakes += 1;
        self.dispatcher.wake(node, now);
        self.dispatcher.seeds.expire(node);
        self.dispatcher.tick(node);
    }

    /// Delivers an event, an answer or an outcome to the application.
    pub fn deliver(&mut self, action: Action, node: &mut Node) {
        let _span = self.span.enter();
        self.dispatcher.deliver(action, node);
    }

    /// Lets the waiting callers of a drained node proceed, or else passes it the new commands. Returns
    /// `true` if it did either. Otherwise the next command wakes `cx`.
    pub fn poll(&mut self, owner: &mut dyn Owner, cx: &mut Context<'_>) -> bool {
        let _span = self.span.enter();
        if self.dispatcher.release(owner) {
            return true;
        }
        let _never_ready = self.lookups.as_mut().poll(cx);
        let mut any = false;
        while let Poll::Ready(command) = self.commands.poll_next(cx) {
            let Some(command) = command else {
                self.dispatcher.stopping = true;
                break;
            };
            self.dispatcher.command(command, owner, &self.counters);
            any = true;
        }
        any
    }

    /// Returns a task that the application has spawned. If there is none, the next one wakes `cx`.
    pub fn next_task(&mut self, cx: &mut Context<'_>) -> Option<ApplicationTask> {
        self.tasks.next(cx)
    }

    /// Ends a turn. Returns when the next is due at the latest, on the host's clock.
    pub fn settle(&mut self, node: &mut Node) -> Option<Instant> {
        let _span = self.span.enter();
        self.dispatcher.settle(node)
    }

    /// Returns `true` if a turn must follow each of the node's inputs.
    #[must_use]
    pub fn needs_every_turn(&self) -> bool {
        self.has_files || self.dispatcher.is_waiting()
    }

    /// Returns `true` if the application has shut the node down, or dropped its last handle.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.dispatcher.stopping
    }

    /// Ends all calls and subscriptions in order. The files are completed if the node still exists.
    pub fn stop(mut self, node: Option<&mut Node>) {
        if let Some(node) = node {
            block_on(self.dispatcher.finish_files(node));
        }
        self.dispatcher.stopped();
    }
}

#[cfg(feature = "internal")]
impl Hosted {
    /// Tells the subscriptions and views of a node that began in a joined cluster what its join would have.
    /// `members` returns the live members.
    pub fn introduce(&mut self, node: &Node, members: impl FnMut() -> Arc<[serf_core::Member]>) {
        if node.alive_count() > 1 {
            self.dispatcher
                .publisher
                .introduce(node.local().name(), members);
            self.dispatcher.views.notify();
        }
    }

    /// Returns `true` once [`Handle::request_stop`] has been called.
    #[must_use]
    pub fn has_stop_request(handle: &Handle) -> bool {
        handle.shared.stop.peek()
    }

    /// Returns `true` if the service has ever asked whether it should stop.
    #[must_use]
    pub fn handles_stop_requests(handle: &Handle) -> bool {
        let is_handled = &handle.shared.stop.is_handled;
        is_handled.load(std::sync::atomic::Ordering::Relaxed)
    }
}

impl Environment {
    fn surround(self, addrs: Addresses, seed: Option<[u8; 32]>) -> Surroundings {
        Surroundings {
            addrs,
            resolver: self.resolver,
            clocks: self.clocks,
            seed: seed.unwrap_or(self.seed),
            now: self.now,
        }
    }
}
