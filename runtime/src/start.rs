//! Starts a node, on the operating system or on a simulated host.

use std::io;
use std::net::{IpAddr, SocketAddr};

use serf_core::Node;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::adapter::{Resolver, Runtime};
use crate::address::Host;
use crate::advertise;
use crate::clock::WallClock;
use crate::command;
use crate::driver::Driver;
use crate::error::BindError;
use crate::event_loop::{Endpoint, EventLoop};
use crate::events::{self, Events};
use crate::files::{Writing, load_keyring};
use crate::handle::{Handle, Shared};
use crate::options::{Checked, DEFAULT_PORT, Options};
use crate::persistence::{KeyringFile, Persistence};
use crate::recorder::Recorder;
use crate::reload::StoredKeys;
use crate::sockets::Sockets;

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

/// The kind of host that a node runs on.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Machine {
    System,
    Simulated(IpAddr),
}

impl Machine {
    pub(crate) fn interfaces(self) -> io::Result<Vec<IpAddr>> {
        match self {
            Self::System => advertise::interfaces(),
            Self::Simulated(ip) => Ok(vec![ip]),
        }
    }

    pub(crate) fn writing(self) -> Writing {
        match self {
            Self::System => Writing::Background,
            Self::Simulated(_) => Writing::Inline,
        }
    }
}

/// A node's machine and addresses.
struct Addresses {
    machine: Machine,
    bind_addr: SocketAddr,
    advertise_addr: SocketAddr,
}

impl Addresses {
    fn choose(
        options: &Checked,
        machine: Machine,
        bind_addr: SocketAddr,
        dual_stack: bool,
    ) -> Result<Self, BindError> {
        let explicit = options.advertise.as_ref();
        let explicit = explicit.and_then(|address| address.literal(bind_addr.port()));
        let interfaces = || machine.interfaces();
        Ok(Self {
            machine,
            bind_addr,
            advertise_addr: advertise::choose(explicit, bind_addr, dual_stack, interfaces)?,
        })
    }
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
    assemble(runtime, options, resolver, &addrs, seed, |runtime| {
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
    assemble(runtime, options, resolver, &addrs, seed, |_| Ok(endpoint))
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
    addrs: &Addresses,
    seed: [u8; 32],
    endpoint: impl FnOnce(&R) -> Result<Endpoint<R>, BindError>,
) -> Result<Started<R>, BindError> {
    let _span = crate::driver::log::span(&options.name).entered();
    let (clock, writing) = (runtime.clock(), addrs.machine.writing());
    let identity = options.identity(addrs.advertise_addr);
    let (name, params, options) = (options.name, options.params, options.given);
    let keys = match (options.keyring, &options.keyring_file) {
        (None, Some(path)) => Some(load_keyring(path)?),
        (keys, _) => keys,
    };
    let (sender, commands) = command::channel();
    let stored_keys = (options.keyring_file).map(|path| StoredKeys::new(path, keys.as_ref()));
    let recorder = Recorder::open(options.record, writing)?;
    let make = match recorder.records() {
        true => Node::recorded,
        false => Node::new,
    };
    let mut node = make(identity, params, seed, clock.now()).map_err(BindError::Refused)?;
    // The wall time distinguishes runs with a fixed seed.
    node = node.with_run_id(xxh3_64_with_seed(&seed, (clock.wall)().as_nanos() as u64) as u32);
    node = node.with_release();
    if options.admission.is_some() {
        node.enable_admission();
    }
    if let Some(keys) = keys {
        node = node.with_keyring(keys);
    }
    if stored_keys.is_some() {
        node = node.with_saved_keyring();
    }
    WallClock::new().sync(&mut node, &clock, clock.now());
    let mut persistence = match &options.snapshot {
        Some(path) => {
            let rejoin = options.rejoin_after_leave;
            Persistence::restore(path, rejoin, writing, &mut node, clock.now())?
        }
        None => Persistence::default(),
    };
    persistence.keyring =
        stored_keys.map(|keys| KeyringFile::new(keys, sender.downgrade(), writing));
    let (publisher, subscriptions) = events::channel(options.event_capacity);
    let (mut driver, end) = Driver::new(node, clock, publisher, persistence, recorder);
    driver.admission = options.admission;
    if options.snapshot.is_some() {
        driver.rejoin();
    }
    let has_admission_rule = driver.admission.is_some();
    let seeds = driver.seeds.watcher(sender.downgrade(), resolver.clone());
    let endpoint = endpoint(&runtime)?;
    let event_loop = EventLoop::new(runtime, driver, commands, seeds, endpoint);
    let handle = Handle::new(Shared {
        name,
        machine: addrs.machine,
        bind_addr: addrs.bind_addr,
        advertise_addr: addrs.advertise_addr,
        advertise_chosen: options.advertise.is_none(),
        sender,
        subscriptions,
        end,
        resolver,
        has_admission_rule,
    });
    Ok(Started {
        events: handle.events(),
        handle,
        event_loop,
    })
}

async fn resolve_bind(options: &Checked, resolver: &Resolver) -> Result<SocketAddr, BindError> {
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
