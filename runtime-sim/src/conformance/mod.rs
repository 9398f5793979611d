//! What the conformance suite needs: a test that starts nodes from their options, and [raw sockets](net).
//!
//! The nodes run on the same world and bridge as those of a [`Simulation`](crate::Simulation). The world's
//! checks are off, because they know nodes by the names and settings of a scenario.

pub mod net;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use async_channel::{Sender, bounded};
use serf_runtime::hosted::Hosted;
use serf_runtime::{BindError, Events, Handle, Options};
use serf_sim::{Instant, State, World};

use self::net::Sockets;
use crate::application::{APPLICATION, Entered, Tenant};
use crate::bridge::Bridge;
use crate::executor::Role;

/// The addresses of hosts follow this one.
const TEST_HOST: Ipv4Addr = Ipv4Addr::new(10, 128, 0, 0);

type Job = Box<dyn FnOnce(&mut Suite, &mut World)>;

/// What the test's future shares with the suite.
#[derive(Default)]
struct Shared {
    jobs: VecDeque<Job>,
    /// The number of addresses and ports that were handed out.
    assigned: u16,
}

thread_local! {
    static SHARED: RefCell<Option<Shared>> = RefCell::default();
}

fn shared<T>(access: impl FnOnce(&mut Shared) -> T) -> T {
    SHARED.with_borrow_mut(|shared| access(shared.as_mut().expect("a test is running")))
}

/// Runs a job before time passes, unless the test is over.
fn post(job: impl FnOnce(&mut Suite, &mut World) + 'static) {
    if is_running() {
        shared(|shared| shared.jobs.push_back(Box::new(job)));
    }
}

async fn call<T: 'static>(job: impl FnOnce(&mut Suite, &mut World) -> T + 'static) -> T {
    let (reply, output) = bounded(1);
    post(move |suite, world| drop(reply.try_send(job(suite, world))));
    output.recv().await.expect("every job runs")
}

fn next_number() -> u16 {
    shared(|shared| {
        shared.assigned += 1;
        shared.assigned
    })
}

struct Suite {
    bridge: Bridge,
    sleepers: BTreeMap<Instant, Vec<Sender<()>>>,
    sockets: Sockets,
}

impl Tenant for Suite {
    fn configure(&mut self, _world: &mut World) {}

    fn run(&mut self, world: &mut World) -> Instant {
        self.bridge.advance(world);
        self.sleepers.retain(|at, _| *at > world.now());
        while !world.has_failed() {
            if let Some(io) = self.bridge.external.pop_front() {
                self.sockets.perform(io, world);
            } else if let Some(job) = shared(|shared| shared.jobs.pop_front()) {
                job(self, world);
            } else if !self.bridge.step(world) && self.bridge.external.is_empty() {
                break;
            }
        }
        let first = self.sleepers.keys().copied().take(1);
        first.fold(self.bridge.deadline(), Instant::min)
    }
}

impl Suite {
    fn start(
        &mut self,
        options: Options,
        world: &mut World,
    ) -> Result<(Handle, Events), BindError> {
        // All hosts have the same clocks.
        let any = world.host_at((TEST_HOST, 1).into());
        let (environment, clocks) = self.bridge.environment(any, world);
        let advertised = options.advertise.as_ref().and_then(|it| it.parse().ok());
        let mut host = any;
        let (hosted, handle, node) = Hosted::start(options, environment, |requested| {
            let addr = choose_address(requested, advertised);
            host = world.host_at(addr);
            if is_up(host, world) {
                return Err(BindError::Socket {
                    protocol: "UDP",
                    addr,
                    source: io::ErrorKind::AddrInUse.into(),
                });
            }
            Ok(addr)
        })?;
        let events = handle.events();
        self.sockets.forget(host);
        self.bridge.install(host, hosted, clocks);
        world.process(host).start(node);
        Ok((handle, events))
    }
}

fn choose_address(mut addr: SocketAddr, advertised: Option<IpAddr>) -> SocketAddr {
    if addr.ip().is_unspecified() {
        addr.set_ip(advertised.unwrap_or_else(|| fresh_ip().into()));
    }
    if addr.port() == 0 {
        addr.set_port(30_000 + next_number());
    }
    addr
}

fn is_up(host: usize, world: &World) -> bool {
    matches!(world.state(host), State::Running | State::Paused)
}

/// Runs a test to its end.
///
/// # Panics
/// Panics if it fails, or takes more than a simulated hour.
pub fn run(seed: u64, test: impl Future<Output = ()> + 'static) {
    let mut bridge = Bridge::new(seed, Rc::default());
    let future = Box::pin(async {
        test.await;
        Ok(())
    });
    let task = bridge.executor.spawn(None, Role::Test, future);
    let suite = Rc::new(RefCell::new(Suite {
        bridge,
        sleepers: BTreeMap::new(),
        sockets: Sockets::default(),
    }));
    let _entered = Entered::new(suite.clone());
    SHARED.set(Some(Shared::default()));
    let mut world = World::builder(seed).unchecked().build();
    world.host(APPLICATION);
    let has_ended = |_: &World| !suite.borrow().bridge.executor.is_running(task);
    let ended = world.run_until(Duration::from_secs(3600), "the test ends", has_ended);
    drop(SHARED.take());
    if let Err(failure) = ended {
        panic!("{failure}");
    }
}

/// Returns `true` inside of [`run`].
#[must_use]
pub fn is_running() -> bool {
    SHARED.with_borrow(Option::is_some)
}

/// Returns an address that no host has yet.
#[must_use]
pub fn fresh_ip() -> Ipv4Addr {
    Ipv4Addr::from_bits(TEST_HOST.to_bits() + u32::from(next_number()))
}

/// Starts a node on the host of its address, and subscribes to its events.
///
/// # Errors
/// Fails if an option is invalid, the address is in use or a file cannot be opened.
pub async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
    call(|suite, world| suite.start(options, world)).await
}

/// Waits in simulated time.
pub async fn sleep(duration: Duration) {
    let (sender, closed) = bounded(1);
    post(move |suite, world| {
        let sleepers = suite.sleepers.entry(world.now() + duration).or_default();
        sleepers.push(sender);
    });
    let _ = closed.recv().await;
}
