//! An authoritative DNS server for members and services: `n1.node.serf`, `web.service.serf`.
//!
//! - `zone`: an index of the names in a catalogue snapshot
//! - `region`, `reverse`: the instances of one region; the names of addresses
//! - `answer`: from a query to its reply, at a cost that depends only on the size of the reply
//! - `message`: the wire format
//! - `udp`: replies that leave from the address that was queried

mod answer;
mod message;
mod region;
mod reverse;
#[cfg(test)]
mod tests;
mod udp;
mod zone;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::Handle;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::catalogue::{Catalogue, Snapshot, Snapshots, Trust, Usage, verified};
use crate::cluster::distance::{DISTANCE_LIFETIME, DistanceCache, Distances};
use crate::monitoring::telemetry::DnsCounters;
use crate::system::connection_limit::ConnectionLimit;
use crate::system::{tasks, worker};
use answer::{Transport, answer};
use message::Query;
use udp::Route;
use zone::Zone;
pub(crate) use zone::is_domain;

/// How long a TCP client may take to send a query and read the reply.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection must be idle before it may be closed in favour of a new one.
const IDLE_GRACE: Duration = Duration::from_millis(500);

/// How long a query waits for fresh distances before it uses the previous ones.
const DISTANCE_WAIT: Duration = Duration::from_millis(20);

/// The size limit of a query over UDP, in bytes.
const MAX_UDP_QUERY: usize = 4096;

/// How many queries over UDP may wait for `verify_backends`. Further ones are dropped, and their clients retry.
const MAX_WAITING: usize = 1024;

/// The pause after a socket error, such as a lack of file descriptors.
const ERROR_PAUSE: Duration = Duration::from_millis(100);

/// The limit of [`Settings::ttl`].
pub(crate) const MAX_TTL: Duration = Duration::from_secs(24 * 3600);

/// The validated settings of the server.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Settings {
    /// The listen address, as it is written.
    pub(crate) addr: String,
    pub(crate) domain: String,
    /// How long resolvers may keep a record, in whole seconds.
    pub(crate) ttl: Duration,
    /// The tag that names a member's region.
    pub(crate) region_tag: String,
}

struct Server {
    settings: Settings,
    bound: IpAddr,
    snapshots: Snapshots,
    usage: Usage,
    distance_cache: DistanceCache,
    distances: watch::Sender<Arc<Distances>>,
    cache: Mutex<Cache>,
    connections: ConnectionLimit,
    counters: Arc<DnsCounters>,
}

/// Refreshed by queries, so an idle server does no work.
#[derive(Default)]
struct Cache {
    zone: Option<Zone>,
    measured: Option<Instant>,
}

/// Binds `addr` for UDP and TCP, and serves the domain on a new thread until the process exits.
pub(crate) async fn start(
    addr: SocketAddr,
    settings: &Settings,
    catalogue: &Catalogue,
    node: Handle,
    counters: Arc<DnsCounters>,
) -> io::Result<()> {
    let snapshots = catalogue.snapshots();
    let listener = TcpListener::bind(addr).await?;
    // Both use the same port, even if the system chose it.
    let addr = listener.local_addr()?;
    let (runtime, listener) = worker::start("serf-dns", listener)?;
    let _context = runtime.enter();
    let socket = udp::bind(addr)?;
    tracing::info!(target: "agent", "DNS listener at {addr} for {}", settings.domain);
    let server = Arc::new(Server {
        settings: settings.clone(),
        usage: catalogue.usage(),
        bound: addr.ip(),
        snapshots,
        distance_cache: DistanceCache::new(node),
        distances: watch::Sender::default(),
        cache: Mutex::default(),
        connections: ConnectionLimit::new(worker::descriptors() / 16),
        counters,
    });
    runtime.spawn(Arc::clone(&server).serve_udp(socket));
    runtime.spawn(server.serve_tcp(listener));
    Ok(())
}

/// Whether a query can be answered now.
enum Lookup {
    /// It can, from this snapshot.
    Ready(Arc<Snapshot>),
    /// It waits for `verify_backends` to try these services.
    Verifying(Vec<String>),
}

impl Server {
    /// Records the services that a query uses.
    async fn look_up(&self, query: &[u8]) -> Lookup {
        let snapshot = Arc::clone(&self.snapshots.borrow());
        if self.usage.is_tracked() {
            let mut cache = self.cache.lock().await;
            let zone = self.zone(&mut cache, &snapshot);
            let services = services_asked(query, zone).unwrap_or_default();
            self.usage.look_up(&services, self.settings.ttl);
            if snapshot.is_verifying(&services) {
                return Lookup::Verifying(services);
            }
        }
        Lookup::Ready(snapshot)
    }

    async fn answer(
        self: &Arc<Self>,
        query: &[u8],
        lookup: Lookup,
        transport: Transport,
    ) -> Option<Vec<u8>> {
        let snapshot = match lookup {
            Lookup::Ready(snapshot) => snapshot,
            Lookup::Verifying(services) => verified(&self.snapshots, &services).await,
        };
        let mut cache = self.cache.lock().await;
        if cache
            .measured
            .is_none_or(|at| at.elapsed() > DISTANCE_LIFETIME)
        {
            let _ = timeout(DISTANCE_WAIT, tasks::spawn(Arc::clone(self).measure())).await;
            cache.measured = Some(Instant::now());
        }
        let zone = self.zone(&mut cache, &snapshot);
        let reply = answer(query, zone, snapshot.trust != Trust::Alone, transport)?;
        self.counters.count(&reply);
        Some(reply)
    }

    /// Returns the index of a snapshot.
    fn zone<'c>(&self, cache: &'c mut Cache, snapshot: &Snapshot) -> &'c Zone {
        let distances = Arc::clone(&self.distances.borrow());
        cache
            .zone
            .take_if(|zone| !zone.is_current(snapshot, &distances));
        let index = || Zone::new(&self.settings, self.bound, snapshot, distances);
        cache.zone.get_or_insert_with(index)
    }

    async fn measure(self: Arc<Self>) {
        let directory = Arc::clone(&self.snapshots.borrow().directory);
        let hosts = directory
            .hosts
            .iter()
            .filter(|host| !host.instances.is_empty());
        let names: Vec<&str> = hosts.map(|host| host.name.as_str()).collect();
        self.distances
            .send_replace(self.distance_cache.get(names.into_iter()).await);
    }

    async fn serve_udp(self: Arc<Self>, socket: UdpSocket) {
        let socket = Arc::new(socket);
        let waiting = Arc::new(Semaphore::new(MAX_WAITING));
        let mut buffer = vec![0; MAX_UDP_QUERY];
        loop {
            let Ok((size, route)) = udp::receive(&socket, &mut buffer).await else {
                sleep(ERROR_PAUSE).await;
                continue;
            };
            let query = &buffer[..size];
            let lookup = self.look_up(query).await;
            if let Lookup::Ready(_) = lookup {
                self.reply(&socket, query, lookup, route).await;
            } else if let Ok(permit) = Arc::clone(&waiting).try_acquire_owned() {
                let (server, socket) = (Arc::clone(&self), Arc::clone(&socket));
                let query = query.to_vec();
                tasks::spawn(async move {
                    server.reply(&socket, &query, lookup, route).await;
                    drop(permit);
                });
            }
        }
    }

    async fn reply(
        self: &Arc<Self>,
        socket: &UdpSocket,
        query: &[u8],
        lookup: Lookup,
        route: Route,
    ) {
        let transport = if route.is_local() {
            Transport::LocalUdp
        } else {
            Transport::Udp
        };
        if let Some(reply) = self.answer(query, lookup, transport).await {
            // The client retries.
            let _ = udp::send(socket, &reply, route).await;
        }
    }

    async fn serve_tcp(self: Arc<Self>, listener: TcpListener) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(ERROR_PAUSE).await;
                continue;
            };
            let permit = self.connections.acquire().await;
            let server = Arc::clone(&self);
            tasks::spawn(async move {
                let _ = server.serve_connection(stream).await;
                drop(permit);
            });
        }
    }

    /// Answers queries in order. Only a complete query counts as activity (RFC 7766, 6.2.3).
    async fn serve_connection(self: Arc<Self>, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        loop {
            let query = self.unless_idle(read_message(&mut stream)).await?;
            let lookup = self.look_up(&query).await;
            let Some(reply) = self.answer(&query, lookup, Transport::Tcp).await else {
                return Ok(());
            };
            let size = u16::try_from(reply.len()).map_err(io::Error::other)?;
            let framed = [&size.to_be_bytes()[..], &reply].concat();
            self.unless_idle(stream.write_all(&framed)).await?;
        }
    }

    /// Waits for a client, until it times out or its connection is needed for another one.
    async fn unless_idle<T>(&self, client: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let evicted = async {
            sleep(IDLE_GRACE).await;
            self.connections.evicted(false).await;
        };
        tokio::select! {
            biased;
            done = client => done,
            _ = timeout(IDLE_TIMEOUT, evicted) => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

fn services_asked(query: &[u8], zone: &Zone) -> Option<Vec<String>> {
    let question = Query::parse(query)?.question?;
    Some(zone.services(zone.relative(&question.name)?))
}

async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}
