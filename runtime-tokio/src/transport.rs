//! Custom transports for streams and datagrams.

use std::io;
use std::net::{SocketAddr, UdpSocket};

use serf_runtime::adapter::{self, start};
use serf_runtime::{BindError, Events, Handle, Options};
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, Interest, ReadHalf, WriteHalf,
    split,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, OnceCell};

use crate::resolver;
use crate::sockets::{Datagrams, Timer, Tokio};

/// A layer, such as TLS, that wraps a node's streams and datagrams. All members must use the same
/// one.
///
/// The repository has two examples in `runtime-tokio/tests/adapter`: `tls.rs` uses rustls, and
/// `partition.rs` lets a test partition the network.
pub trait Transport: Clone + Send + Sync + 'static {
    /// The wrapped [`TcpStream`].
    type Stream: AsyncRead + AsyncWrite + Send + 'static;

    /// Wraps an outbound connection. The node applies its own timeout.
    fn connect(&self, tcp: TcpStream) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Wraps an inbound connection, or rejects it with an error. The node applies its own timeout.
    fn accept(&self, tcp: TcpStream) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// Sends a datagram on the node's non-blocking socket. The default sends it unchanged.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if the send buffer is full. Any other error drops the
    /// datagram.
    fn send(&self, udp: &UdpSocket, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        udp.send_to(bytes, to)
    }

    /// Receives a datagram into `buf` and returns its length and sender. The default leaves it
    /// unchanged.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::WouldBlock`] if none is available. Any other error drops the
    /// datagram.
    fn receive(&self, udp: &UdpSocket, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        udp.recv_from(buf)
    }
}

/// Starts a node like [`bind_with_events`](crate::bind_with_events) over `transport`.
///
/// Joins and push/pull use streams. Gossip and probes use datagrams, which [`Options::keyring`]
/// encrypts.
///
/// # Errors
/// See [`bind`](crate::bind).
///
/// # Panics
/// See [`bind`](crate::bind).
pub async fn bind_over<T: Transport>(
    options: Options,
    transport: T,
) -> Result<(Handle, Events), BindError> {
    let started = start(Over(transport), options, resolver()).await?;
    tokio::spawn(started.event_loop.run());
    Ok((started.handle, started.events))
}

/// The current tokio runtime, with sockets wrapped by the transport.
#[derive(Clone)]
pub(crate) struct Over<T>(T);

impl<T: Transport> adapter::Runtime for Over<T> {
    type Datagrams = Packets<T>;
    type Listener = Listener<T>;
    type Stream = Stream<T>;
    type Timer = Timer;

    fn datagrams(&self, socket: UdpSocket) -> io::Result<Packets<T>> {
        Ok(Packets {
            udp: Tokio.datagrams(socket)?,
            transport: self.0.clone(),
        })
    }

    fn listener(&self, socket: std::net::TcpListener) -> io::Result<Listener<T>> {
        Ok(Listener {
            tcp: TcpListener::from_std(socket)?,
            transport: self.0.clone(),
        })
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Stream<T>> {
        let tcp = TcpStream::connect(to).await?;
        tcp.set_nodelay(true)?;
        let stream = self.0.connect(tcp).await?;
        Ok(Stream {
            transport: self.0.clone(),
            accepted: Mutex::default(),
            halves: OnceCell::new_with(Some(Halves::of(stream))),
        })
    }

    fn timer(&self) -> Timer {
        Tokio.timer()
    }

    fn clock(&self) -> adapter::Clock {
        Tokio.clock()
    }

    fn spawn(&self, task: adapter::Task<Self>) {
        tokio::spawn(task.run());
    }

    async fn yield_now(&self) {
        tokio::task::yield_now().await;
    }
}

pub(crate) struct Packets<T> {
    udp: Datagrams,
    transport: T,
}

impl<T: Transport> adapter::Datagrams for Packets<T> {
    async fn readable(&mut self) -> io::Result<()> {
        self.udp.readable().await
    }

    fn try_receive(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let Datagrams { socket, direct } = &self.udp;
        let receive = || self.transport.receive(direct, buf);
        // Lets tokio clear its readiness on `WouldBlock`.
        socket.try_io(Interest::READABLE, receive)
    }

    fn receive_now(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.transport.receive(&self.udp.direct, buf)
    }

    fn try_send(&mut self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.transport.send(&self.udp.direct, bytes, to)
    }
}

pub(crate) struct Listener<T> {
    tcp: TcpListener,
    transport: T,
}

impl<T: Transport> adapter::Listener for Listener<T> {
    type Stream = Stream<T>;

    async fn accept(&mut self) -> io::Result<(Stream<T>, SocketAddr)> {
        let (tcp, from) = self.tcp.accept().await?;
        tcp.set_nodelay(true)?;
        let stream = Stream {
            transport: self.transport.clone(),
            accepted: Mutex::new(Some(tcp)),
            halves: OnceCell::new(),
        };
        Ok((stream, from))
    }
}

pub(crate) struct Stream<T: Transport> {
    transport: T,
    /// An accepted connection before its first read or write. A slow handshake must not block others.
    accepted: Mutex<Option<TcpStream>>,
    halves: OnceCell<Halves<T::Stream>>,
}

/// Reads and writes run concurrently.
struct Halves<S> {
    read: Mutex<ReadHalf<S>>,
    write: Mutex<WriteHalf<S>>,
}

impl<S: AsyncRead + AsyncWrite> Halves<S> {
    fn of(stream: S) -> Self {
        let (read, write) = split(stream);
        Self {
            read: Mutex::new(read),
            write: Mutex::new(write),
        }
    }
}

impl<T: Transport> Stream<T> {
    async fn halves(&self) -> io::Result<&Halves<T::Stream>> {
        let begin = || async {
            let tcp = self.accepted.lock().await.take();
            let tcp = tcp.ok_or(io::ErrorKind::NotConnected)?;
            Ok(Halves::of(self.transport.accept(tcp).await?))
        };
        self.halves.get_or_try_init(begin).await
    }
}

impl<T: Transport> adapter::Stream for Stream<T> {
    async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.halves().await?.read.lock().await.read(buf).await
    }

    async fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut half = self.halves().await?.write.lock().await;
        let written = half.write(bytes).await?;
        half.flush().await?;
        Ok(written)
    }

    async fn finish(&self) -> io::Result<()> {
        self.halves().await?.write.lock().await.shutdown().await
    }
}
