//! Sockets of the test itself, which reach nodes without the simulated network's delay.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read as _};
use std::net::SocketAddr;

use async_channel::{Receiver, Sender, unbounded};
use serf_sim::{Action, StreamFailure, StreamId, StreamInput, World};

use super::{TEST_HOST, call, is_up, next_number, post};
use crate::bridge::ExternalIo;

#[derive(Default)]
pub(super) struct Sockets {
    listeners: BTreeMap<SocketAddr, Sender<Connection>>,
    /// Where each node's writes go.
    streams: BTreeMap<(usize, StreamId), Sender<Vec<u8>>>,
}

impl Sockets {
    pub(super) fn perform(&mut self, io: ExternalIo, world: &mut World) {
        let node = io.node;
        match io.action {
            Action::OpenStream { id, to } => {
                let input = match self.listeners.get(&to).cloned() {
                    Some(listener) => {
                        let _ = listener.try_send(self.connect(node, id));
                        StreamInput::Opened
                    }
                    None => StreamInput::Failed(StreamFailure::Refused),
                };
                world.process(node).stream_input(id, input);
            }
            Action::WriteStream { id } => {
                if let Some(stream) = self.streams.get(&(node, id)) {
                    let _ = stream.try_send(io.bytes);
                }
            }
            Action::CloseStream { id, .. } => drop(self.streams.remove(&(node, id))),
            _ => {}
        }
    }

    fn connect(&mut self, node: usize, id: StreamId) -> Connection {
        let (sender, incoming) = unbounded();
        self.streams.insert((node, id), sender);
        Connection::new(Some((node, id)), incoming)
    }

    /// Closes the streams of a host's previous node.
    pub(super) fn forget(&mut self, node: usize) {
        self.streams.retain(|(owner, _), _| *owner != node);
    }
}

/// Returns an address of the test's host that is not in use.
#[must_use]
pub fn fresh_addr() -> SocketAddr {
    (TEST_HOST, 30_000 + next_number()).into()
}

/// Sends a datagram.
pub fn send(from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
    let bytes = bytes.to_vec();
    post(move |_, world| {
        let host = world.host_at(to);
        let mut process = world.process(host);
        let now = process.now();
        if let Some(node) = process.node() {
            node.handle_datagram(from, &bytes, now);
            process.drain();
        }
    });
}

/// Makes an address answer nothing, until a node binds it.
///
/// # Errors
/// Fails if a node has it.
pub async fn silence(addr: SocketAddr) -> io::Result<()> {
    call(move |_, world| {
        let host = world.host_at(addr);
        if is_up(host, world) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        world.power_off(host);
        Ok(())
    })
    .await
}

/// A listener on the test's host.
#[derive(Debug)]
pub struct Listener {
    /// Its address.
    pub addr: SocketAddr,
    accepted: Receiver<Connection>,
}

impl Listener {
    /// Listens on a free port.
    pub async fn bind() -> Self {
        let addr = fresh_addr();
        let (sender, accepted) = unbounded();
        call(move |suite, _| suite.sockets.listeners.insert(addr, sender)).await;
        Self { addr, accepted }
    }

    /// Waits for a node to connect.
    pub async fn accept(&self) -> Connection {
        self.accepted.recv().await.expect("it is registered")
    }
}

/// A connection to a node.
#[derive(Debug)]
pub struct Connection {
    /// `None` if the node did not accept it.
    stream: Option<(usize, StreamId)>,
    incoming: Receiver<Vec<u8>>,
    unread: RefCell<VecDeque<u8>>,
}

impl Connection {
    fn new(stream: Option<(usize, StreamId)>, incoming: Receiver<Vec<u8>>) -> Self {
        Self {
            stream,
            incoming,
            unread: RefCell::default(),
        }
    }

    /// Connects to a node.
    ///
    /// # Errors
    /// Fails if none has the address.
    pub async fn open(to: SocketAddr) -> io::Result<Self> {
        let from = fresh_addr();
        call(move |suite, world| {
            let host = world.host_at(to);
            let is_up = is_up(host, world);
            let mut process = world.process(host);
            let now = process.now();
            let node = process.node().filter(|_| is_up);
            let node = node.ok_or(io::ErrorKind::ConnectionRefused)?;
            let connection = match node.accept_stream(from, now) {
                Some(id) => suite.sockets.connect(host, id),
                None => Self::new(None, unbounded().1),
            };
            process.drain();
            Ok(connection)
        })
        .await
    }

    /// Waits for data, and returns its length, or zero once the node has closed the connection.
    ///
    /// # Errors
    /// Never fails.
    pub async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        while self.unread.borrow().is_empty() {
            let Ok(bytes) = self.incoming.recv().await else {
                return Ok(0);
            };
            self.unread.borrow_mut().extend(bytes);
        }
        self.unread.borrow_mut().read(buf)
    }

    /// Writes all of `bytes`.
    ///
    /// # Errors
    /// Fails if the node has closed the connection.
    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let (node, id) = self.open_stream().ok_or(io::ErrorKind::BrokenPipe)?;
        let bytes = bytes.to_vec();
        post(move |_, world| {
            world
                .process(node)
                .stream_input(id, StreamInput::Data(&bytes))
        });
        Ok(())
    }

    /// Shuts down the write half.
    pub fn finish(&self) {
        if let Some((node, id)) = self.open_stream() {
            post(move |_, world| world.process(node).stream_input(id, StreamInput::Finished));
        }
    }

    fn open_stream(&self) -> Option<(usize, StreamId)> {
        self.stream.filter(|_| !self.incoming.is_closed())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.finish();
    }
}
