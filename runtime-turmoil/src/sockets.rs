//! turmoil's sockets and its hosts' timers, as a node's event loop uses them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::time::{Duration, Instant};

use futures_lite::future::poll_once;
use serf_runtime::{BindError, Name, adapter, testing};
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};
use tokio::time::Sleep;
use turmoil::net::{TcpListener, TcpStream, UdpSocket};

use crate::host;

/// The pause before the first retransmission of a SYN, as on Linux. Each further one doubles it.
const SYN_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    /// The addresses on which nodes listen, each with the start of its simulation.
    static LISTENING: RefCell<BTreeSet<(Duration, SocketAddr)>> = RefCell::default();
}

/// The current turmoil host.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turmoil;

impl adapter::Simulated for Turmoil {
    async fn bind(&self, mut addr: SocketAddr) -> Result<adapter::Bound<Self>, BindError> {
        let failed = |protocol, addr| {
            move |source| BindError::Socket {
                protocol,
                addr,
                source,
            }
        };
        let udp_failed = failed("UDP", addr);
        let host = host::address(addr.ip()).await.map_err(udp_failed)?;
        // turmoil binds only wildcard and loopback addresses, but each host has a single address
        // anyway.
        let ip = match addr.ip() {
            ip if ip == host => host::wildcard(ip),
            ip => ip,
        };
        let udp = UdpSocket::bind((ip, addr.port())).await;
        let udp = udp.map_err(udp_failed)?;
        addr.set_port(udp.local_addr().map_err(udp_failed)?.port());
        let tcp = TcpListener::bind((ip, addr.port())).await;
        let reachable = SocketAddr::new(if ip.is_loopback() { ip } else { host }, addr.port());
        Ok(adapter::Bound {
            datagrams: Datagrams {
                socket: udp,
                host: host::name(host),
            },
            listener: Listener::new(tcp.map_err(failed("TCP", addr))?, reachable),
            addr,
            host,
            seed: host::node_seed(host, addr.port()),
        })
    }
}

impl adapter::Runtime for Turmoil {
    type Datagrams = Datagrams;
    type Listener = Listener;
    type Stream = Stream;
    type Timer = Timer;

    fn datagrams(&self, _: std::net::UdpSocket) -> io::Result<Datagrams> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn listener(&self, _: std::net::TcpListener) -> io::Result<Listener> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// turmoil reports a SYN that it drops as a refusal. A node would take that for evidence that its
    /// peer has exited, so this retransmits, until the node gives up.
    async fn connect(&self, to: SocketAddr) -> io::Result<Stream> {
        let mut pause = SYN_TIMEOUT;
        loop {
            let mut attempt = pin!(TcpStream::connect(to));
            // An answer, including a real refusal, takes at least until the next poll.
            if poll_once(&mut attempt).await.is_none() {
                match attempt.await {
                    // A link that breaks also drops the SYNs that are in flight.
                    Err(_) if is_listening(to) => {}
                    answer => return Ok(Stream(answer?.into())),
                }
            }
            tokio::time::sleep(pause).await;
            pause = pause.saturating_mul(2);
        }
    }

    fn timer(&self) -> Timer {
        Timer(Box::pin(tokio::time::sleep(Duration::MAX)))
    }

    fn clock(&self) -> adapter::Clock {
        adapter::Clock::reading(|| tokio::time::Instant::now().into_std())
            .with_wall(host::wall_time)
    }

    /// A crash drops local tasks in a fixed order. The order of others depends on their ids, which
    /// are counted per process, and it would decide which stream's FIN gets which latency.
    fn spawn(&self, task: adapter::Task<Self>) {
        tokio::task::spawn_local(task.run());
    }
}

pub(crate) struct Datagrams {
    socket: UdpSocket,
    host: Name,
}

impl adapter::Datagrams for Datagrams {
    async fn readable(&mut self) -> io::Result<()> {
        self.socket.readable().await
    }

    fn try_receive(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.socket.try_recv_from(buf)
    }

    fn try_send(&mut self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        let now = turmoil::sim_elapsed().unwrap_or_default();
        testing::record_step(now, &self.host, "sent a datagram", bytes);
        self.socket.try_send_to(bytes, to)
    }
}

pub(crate) struct Listener {
    socket: TcpListener,
    /// Its entry in [`LISTENING`].
    entry: (Duration, SocketAddr),
}

impl Listener {
    fn new(socket: TcpListener, addr: SocketAddr) -> Self {
        let entry = (host::epoch(), addr);
        LISTENING.with_borrow_mut(|all| all.insert(entry));
        Self { socket, entry }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // The set is gone while a thread ends.
        let _ending = LISTENING.try_with(|all| all.borrow_mut().remove(&self.entry));
    }
}

/// Returns `true` if a node of this simulation listens on an address. Each host has its own loopback.
fn is_listening(addr: SocketAddr) -> bool {
    !addr.ip().is_loopback() && LISTENING.with_borrow(|all| all.contains(&(host::epoch(), addr)))
}

impl adapter::Listener for Listener {
    type Stream = Stream;

    async fn accept(&mut self) -> io::Result<(Stream, SocketAddr)> {
        let (socket, from) = self.socket.accept().await?;
        Ok((Stream(socket.into()), from))
    }
}

/// Borrowed only during a poll, so that a read and a write can wait at the same time.
pub(crate) struct Stream(RefCell<TcpStream>);

impl adapter::Stream for Stream {
    async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        let mut buf = ReadBuf::new(buf);
        poll_fn(|cx| Pin::new(&mut *self.0.borrow_mut()).poll_read(cx, &mut buf)).await?;
        Ok(buf.filled().len())
    }

    async fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        poll_fn(|cx| Pin::new(&mut *self.0.borrow_mut()).poll_write(cx, bytes)).await
    }

    async fn finish(&self) -> io::Result<()> {
        poll_fn(|cx| Pin::new(&mut *self.0.borrow_mut()).poll_shutdown(cx)).await
    }
}

pub(crate) struct Timer(Pin<Box<Sleep>>);

impl adapter::Timer for Timer {
    fn set(&mut self, at: Instant) {
        self.0.as_mut().reset(at.into());
    }

    async fn fired(&mut self) {
        self.0.as_mut().await;
    }
}
