//! Starts a node, on the operating system or on a simulated host.

pub(crate) mod assembly;
pub(crate) mod attach;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use self::assembly::{Addresses, Assembly, Surroundings};
use crate::api::address::Host;
use crate::api::error::BindError;
use crate::api::events::Events;
use crate::api::options::{Checked, DEFAULT_PORT, Options};
use crate::driver::Driver;
use crate::event_loop::{Endpoint, EventLoop, Inputs};
use crate::handle::Handle;
use crate::platform::machine::Machine;
use crate::platform::resolver::Resolver;
use crate::platform::runtime::Runtime;
use crate::platform::sockets::Sockets;
use crate::testing::simulated_host;

/// A node whose event loop has not been spawned yet.
#[derive(Debug)]
pub struct Started<R: Runtime> {
    /// The handle for `bind` to return.
    pub handle: Handle,
    /// A subscription that begins with the node's first event.
    pub events: Events,
    /// The loop to spawn with [`EventLoop::run`].
    pub event_loop: EventLoop<R>,
}

/// A runtime whose network is simulated, for [`start_simulated`].
///
/// [`Runtime::datagrams`] and [`Runtime::listener`] are never called. [`Runtime::clock`] must return
/// virtual time, including the [wall time](crate::adapter::Clock::with_wall).
pub trait Simulated: Runtime {
    /// Binds a datagram socket and a listener to one address. Port 0 selects a free port.
    ///
    /// # Errors
    /// Returns [`BindError::Socket`] if the address is in use or not local.
    fn bind(&self, addr: SocketAddr) -> impl Future<Output = Result<Bound<Self>, BindError>>;
}

/// What a simulated host gives a node in place of the operating system.
#[derive(Debug)]
pub struct Bound<R: Runtime> {
    /// The datagram socket.
    pub datagrams: R::Datagrams,
    /// The listener.
    pub listener: R::Listener,
    /// The requested address, with the selected port.
    pub addr: SocketAddr,
    /// The host's address, which a node bound to a wildcard advertises.
    pub host: IpAddr,
    /// The default for [`Options::seed`]. It must differ between nodes and between restarts.
    pub seed: [u8; 32],
}

/// Validates the options, binds the sockets, selects the advertised address and seeds a node. The
/// caller runs its event loop.
///
/// # Errors
/// Fails if an option is invalid or a socket or file cannot be opened.
pub async fn start<R: Runtime>(
    runtime: R,
    options: Options,
    resolver: Resolver,
) -> Result<Started<R>, BindError> {
    if let Some(instead) = simulated_host() {
        return Err(BindError::SimulatedHost { instead });
    }
    let options = options.check()?;
    let sockets = Sockets::bind(resolve_bind(&options, &resolver).await?)?;
    let dual_stack = sockets.udp.local_addr().is_ok_and(|addr| addr.is_ipv6());
    let addrs = Addresses::choose(&options, Machine::System, sockets.addr, dual_stack)?;
    let seed = match options.given.seed {
        Some(seed) => seed,
        None => {
            let mut seed = [0; 32];
            getrandom::fill(&mut seed).map_err(BindError::Entropy)?;
            seed
        }
    };
    assemble(runtime, options, resolver, addrs, seed, |runtime| {
        register(runtime, sockets)
    })
}

/// Starts a node like [`start`], but without a socket, a thread or entropy.
///
/// Files that the options name are real. They are written from the event loop, so that the speed of
/// the disk cannot affect a run.
///
/// # Errors
/// Fails if an option is invalid, [`Simulated::bind`] fails or a file cannot be opened.
pub async fn start_simulated<R: Simulated>(
    runtime: R,
    options: Options,
    resolver: Resolver,
) -> Result<Started<R>, BindError> {
    let options = options.check()?;
    let addr = resolve_bind(&options, &resolver).await?;
    let bound = runtime.bind(addr).await?;
    let addrs = Addresses::choose(&options, Machine::Simulated(bound.host), bound.addr, false)?;
    let seed = options.given.seed.unwrap_or(bound.seed);
    let endpoint = Endpoint {
        datagrams: bound.datagrams,
        listener: bound.listener,
        bound: bound.addr,
    };
    assemble(runtime, options, resolver, addrs, seed, |_| Ok(endpoint))
}

fn register<R: Runtime>(runtime: &R, sockets: Sockets) -> Result<Endpoint<R>, BindError> {
    let failed = |protocol| {
        move |source| BindError::Socket {
            protocol,
            addr: sockets.addr,
            source,
        }
    };
    Ok(Endpoint {
        bound: sockets.udp.local_addr().map_err(failed("UDP"))?,
        datagrams: runtime.datagrams(sockets.udp).map_err(failed("UDP"))?,
        listener: runtime.listener(sockets.tcp).map_err(failed("TCP"))?,
    })
}

/// Restores the node from its files and connects it to a handle.
///
/// `endpoint` is called last, because a runtime may not free a registered socket's address when an
/// error drops it.
fn assemble<R: Runtime>(
    runtime: R,
    options: Checked,
    resolver: Resolver,
    addrs: Addresses,
    seed: [u8; 32],
    endpoint: impl FnOnce(&R) -> Result<Endpoint<R>, BindError>,
) -> Result<Started<R>, BindError> {
    let clock = runtime.clock();
    let surroundings = Surroundings {
        addrs,
        resolver,
        clocks: Arc::new(clock),
        seed,
        now: clock.now(),
    };
    let (node, assembly) = Assembly::restore(options, surroundings)?;
    let Assembly {
        handle,
        commands,
        tasks,
        seeds,
        dispatcher,
    } = assembly;
    let inputs = Inputs {
        commands,
        tasks,
        seeds,
    };
    let driver = Driver::new(node, clock, dispatcher);
    let endpoint = endpoint(&runtime)?;
    let event_loop = EventLoop::new(runtime, driver, inputs, endpoint);
    Ok(Started {
        events: handle.events(),
        handle,
        event_loop,
    })
}

pub(crate) async fn resolve_bind(
    options: &Checked,
    resolver: &Resolver,
) -> Result<SocketAddr, BindError> {
    let port = options.bind.port.unwrap_or(DEFAULT_PORT);
    let name = match &options.bind.host {
        Host::Ip(ip) => return Ok(SocketAddr::new(*ip, port)),
        Host::Name(name) => name.clone(),
    };
    let found = resolver.resolve(name, port).await;
    let first = found.and_then(|found| {
        let first = found.into_iter().next();
        first.ok_or_else(|| io::Error::other("no addresses"))
    });
    first.map_err(|source| BindError::Unresolved {
        address: options.given.bind.clone(),
        source,
    })
}
