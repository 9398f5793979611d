//! Raw sockets for tests: the operating system's, turmoil's or those of a simulated world.

use std::any::Any;
use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::net::{self, Ipv4Addr, Shutdown, SocketAddr};
use std::pin::Pin;

use futures_lite::{AsyncReadExt as _, AsyncWriteExt as _};
use serf_sim_runtime::conformance::{self as world, is_running as in_world};
use serf_turmoil::turmoil::{self, in_simulation};
use smol::Async;
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use crate::runtimes::turmoil::{TEST_HOST, fresh_ip, on_host};

/// Returns an address that no other node or test uses: a loopback address, or a simulated host's.
#[must_use]
pub fn loopback() -> Ipv4Addr {
    match in_simulation() {
        true => fresh_ip(),
        false if in_world() => world::fresh_ip(),
        false => serf_test_support::fresh_ip(),
    }
}

/// Binds a UDP socket and a listener that never answer. They close when the result is dropped.
pub(crate) async fn occupy(addr: SocketAddr) -> io::Result<Box<dyn Any>> {
    if in_world() {
        world::net::silence(addr).await?;
        return Ok(Box::new(()));
    }
    if !in_simulation() {
        let udp = net::UdpSocket::bind(addr)?;
        return Ok(Box::new((udp, net::TcpListener::bind(addr)?)));
    }
    // turmoil's sockets must be dropped on their own host.
    let (guard, dropped) = async_channel::bounded::<()>(1);
    let binding = async move {
        let wildcard = (Ipv4Addr::UNSPECIFIED, addr.port());
        let udp = turmoil::net::UdpSocket::bind(wildcard).await?;
        let tcp = turmoil::net::TcpListener::bind(wildcard).await?;
        tokio::task::spawn_local(async move {
            let _ = dropped.recv().await;
            drop((udp, tcp));
        });
        io::Result::Ok(())
    };
    on_host(addr.ip(), binding).await?;
    Ok(Box::new(guard))
}

/// Returns whether the address refuses connections and its UDP port can be bound.
pub(crate) async fn is_free(addr: SocketAddr) -> bool {
    let connected = Connection::open(addr).await;
    if !connected.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
        return false;
    }
    if in_world() {
        // A simulated node holds both ports or none.
        return true;
    }
    if !in_simulation() {
        return net::UdpSocket::bind(addr).is_ok();
    }
    let binding = turmoil::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, addr.port()));
    on_host(addr.ip(), async { binding.await.is_ok() }).await
}

/// A UDP socket on a free port.
pub(crate) enum Datagrams {
    System(net::UdpSocket),
    Simulated(turmoil::net::UdpSocket),
    World(SocketAddr),
}

impl Datagrams {
    pub(crate) async fn bind() -> Self {
        if in_simulation() {
            let socket = turmoil::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0));
            return Self::Simulated(socket.await.unwrap());
        }
        if in_world() {
            return Self::World(world::net::fresh_addr());
        }
        Self::System(net::UdpSocket::bind((loopback(), 0)).unwrap())
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        match self {
            Self::System(socket) => socket.local_addr().unwrap(),
            Self::Simulated(socket) => (TEST_HOST, socket.local_addr().unwrap().port()).into(),
            Self::World(addr) => *addr,
        }
    }

    pub(crate) fn send(&self, bytes: &[u8], to: SocketAddr) {
        match self {
            Self::System(socket) => drop(socket.send_to(bytes, to).unwrap()),
            Self::Simulated(socket) => drop(socket.try_send_to(bytes, to).unwrap()),
            Self::World(from) => world::net::send(*from, to, bytes),
        }
    }
}

/// A TCP listener on a free port.
pub(crate) enum Listener {
    System(Async<net::TcpListener>),
    Simulated(turmoil::net::TcpListener),
    World(world::net::Listener),
}

impl Listener {
    pub(crate) async fn bind() -> Self {
        if in_simulation() {
            let listener = turmoil::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0));
            return Self::Simulated(listener.await.unwrap());
        }
        if in_world() {
            return Self::World(world::net::Listener::bind().await);
        }
        Self::System(Async::<net::TcpListener>::bind((loopback(), 0)).unwrap())
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        match self {
            Self::System(listener) => listener.get_ref().local_addr().unwrap(),
            Self::Simulated(listener) => (TEST_HOST, listener.local_addr().unwrap().port()).into(),
            Self::World(listener) => listener.addr,
        }
    }

    pub(crate) async fn accept(&self) -> Connection {
        match self {
            Self::System(it) => Connection::System(it.accept().await.unwrap().0),
            Self::Simulated(it) => Connection::Simulated(it.accept().await.unwrap().0.into()),
            Self::World(it) => Connection::World(it.accept().await),
        }
    }
}

/// A TCP connection that can read and write concurrently.
pub(crate) enum Connection {
    System(Async<net::TcpStream>),
    Simulated(RefCell<turmoil::net::TcpStream>),
    World(world::net::Connection),
}

impl Connection {
    pub(crate) async fn open(to: SocketAddr) -> io::Result<Self> {
        if in_simulation() {
            let stream = turmoil::net::TcpStream::connect(to).await?;
            return Ok(Self::Simulated(stream.into()));
        }
        if in_world() {
            return world::net::Connection::open(to).await.map(Self::World);
        }
        // On loopback, the kernel completes the handshake at once.
        Ok(Self::System(Async::new(net::TcpStream::connect(to)?)?))
    }

    pub(crate) async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::System(stream) => (&mut &*stream).read(buf).await,
            Self::World(stream) => stream.read(buf).await,
            Self::Simulated(stream) => {
                let mut buf = ReadBuf::new(buf);
                poll_fn(|cx| Pin::new(&mut *stream.borrow_mut()).poll_read(cx, &mut buf)).await?;
                Ok(buf.filled().len())
            }
        }
    }

    pub(crate) async fn write(&self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::System(stream) => (&mut &*stream).write_all(bytes).await,
            Self::World(stream) => stream.write(bytes),
            // turmoil sends all of it as one segment.
            Self::Simulated(stream) => {
                poll_fn(|cx| Pin::new(&mut *stream.borrow_mut()).poll_write(cx, bytes)).await?;
                Ok(())
            }
        }
    }

    /// Shuts down the write half, unless the connection has failed.
    pub(crate) async fn finish(&self) {
        let _ = match self {
            Self::System(stream) => stream.get_ref().shutdown(Shutdown::Write),
            Self::World(stream) => return stream.finish(),
            Self::Simulated(stream) => {
                poll_fn(|cx| Pin::new(&mut *stream.borrow_mut()).poll_shutdown(cx)).await
            }
        };
    }
}
