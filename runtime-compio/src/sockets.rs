//! compio's sockets and timer, as a node's loop uses them.

use std::future::pending;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::pin::Pin;
use std::rc::Rc;
use std::time::Instant;

use rustix::io::Errno;
use serf_runtime::adapter;
use socket2::{Domain, Socket, Type};

use crate::current;
use crate::watched::Watched;

/// A wait that continues when its caller stops waiting.
type Wait<T> = Pin<Box<dyn Future<Output = T>>>;

/// The current compio runtime.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Compio;

impl adapter::Runtime for Compio {
    type Datagrams = Datagrams;
    type Listener = Listener;
    type Stream = Stream;
    type Timer = Timer;

    fn datagrams(&self, socket: UdpSocket) -> io::Result<Datagrams> {
        Ok(Datagrams {
            wait: None,
            watched: Rc::new(Watched::new(socket)),
        })
    }

    fn listener(&self, socket: TcpListener) -> io::Result<Listener> {
        Ok(Listener(Watched::new(socket)))
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Stream> {
        let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.set_tcp_nodelay(true)?;
        if let Err(error) = socket.connect(&to.into())
            && Errno::from_io_error(&error) != Some(Errno::INPROGRESS)
        {
            return Err(error);
        }
        let watched = Watched::new(TcpStream::from(socket));
        watched.writable().await?;
        match watched.socket.take_error()? {
            Some(error) => Err(error),
            None => Ok(Stream(watched)),
        }
    }

    fn timer(&self) -> Timer {
        Timer(Box::pin(pending()))
    }

    fn spawn(&self, task: adapter::Task<Self>) {
        current::spawn(task.run());
    }
}

pub(crate) struct Datagrams {
    /// Kept, because the loop stops waiting for each command and timer.
    wait: Option<Wait<io::Result<()>>>,
    watched: Rc<Watched<UdpSocket>>,
}

impl adapter::Datagrams for Datagrams {
    async fn readable(&mut self) -> io::Result<()> {
        let wait = self.wait.get_or_insert_with(|| {
            let watched = Rc::clone(&self.watched);
            Box::pin(async move { watched.readable().await })
        });
        let result = wait.await;
        self.wait = None;
        result
    }

    fn try_receive(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.watched.socket.recv_from(buf)
    }

    fn try_send(&mut self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.watched.socket.send_to(bytes, to)
    }
}

pub(crate) struct Listener(Watched<TcpListener>);

impl adapter::Listener for Listener {
    type Stream = Stream;

    async fn accept(&mut self) -> io::Result<(Stream, SocketAddr)> {
        let (socket, from) = self.0.read_with(TcpListener::accept).await?;
        socket.set_nonblocking(true)?;
        socket.set_nodelay(true)?;
        Ok((Stream(Watched::new(socket)), from))
    }
}

pub(crate) struct Stream(Watched<TcpStream>);

impl adapter::Stream for Stream {
    async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.0.read_with(|mut socket| socket.read(buf)).await
    }

    async fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_with(|mut socket| socket.write(bytes)).await
    }

    async fn finish(&self) -> io::Result<()> {
        self.0.socket.shutdown(Shutdown::Write)
    }
}

pub(crate) struct Timer(Wait<()>);

impl adapter::Timer for Timer {
    fn set(&mut self, at: Instant) {
        self.0 = Box::pin(current::sleep_until(at));
    }

    async fn fired(&mut self) {
        self.0.as_mut().await;
        self.0 = Box::pin(pending());
    }
}
