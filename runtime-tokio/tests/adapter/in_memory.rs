//! Nodes on a transport other than TCP and UDP, with a resolver whose answers change.
//!
//! To test a service without sockets, do not copy this: use `serf-sim-runtime` (`docs/guides/embedding/testing.md`).

use std::collections::HashMap;
use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serf_runtime::adapter::{self, Clock, Resolver, Task, start};
use serf_tokio::{Handle, Options};
use tokio::io::{
    AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex, split,
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The inbox of each address. Items carry their sender's address.
type Ports<T> = Arc<Mutex<HashMap<SocketAddr, UnboundedSender<(T, SocketAddr)>>>>;

/// The network as one node sees it.
#[derive(Clone)]
struct Memory {
    own: SocketAddr,
    datagrams: Ports<Vec<u8>>,
    streams: Ports<DuplexStream>,
}

struct Inbox {
    network: Memory,
    received: UnboundedReceiver<(Vec<u8>, SocketAddr)>,
    next: Option<(Vec<u8>, SocketAddr)>,
}

struct Door(UnboundedReceiver<(DuplexStream, SocketAddr)>);

/// Both halves are used at the same time.
struct Pipe {
    read: tokio::sync::Mutex<ReadHalf<DuplexStream>>,
    write: tokio::sync::Mutex<WriteHalf<DuplexStream>>,
}

struct Timer(Pin<Box<tokio::time::Sleep>>);

impl Memory {
    /// Connects this node to the network.
    fn listen<T>(&self, ports: &Ports<T>) -> UnboundedReceiver<(T, SocketAddr)> {
        let (port, received) = unbounded_channel();
        ports.lock().unwrap().insert(self.own, port);
        received
    }

    fn send<T>(&self, ports: &Ports<T>, it: T, to: SocketAddr) -> io::Result<()> {
        let ports = ports.lock().unwrap();
        // A disconnected node cannot send either.
        let port = ports.get(&to).filter(|_| ports.contains_key(&self.own));
        let sent = port.map(|port| port.send((it, self.own)));
        sent.and_then(Result::ok)
            .ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
    }
}

impl adapter::Runtime for Memory {
    type Datagrams = Inbox;
    type Listener = Door;
    type Stream = Pipe;
    type Timer = Timer;

    fn datagrams(&self, _: UdpSocket) -> io::Result<Inbox> {
        Ok(Inbox {
            network: self.clone(),
            received: self.listen(&self.datagrams),
            next: None,
        })
    }

    fn listener(&self, _: TcpListener) -> io::Result<Door> {
        Ok(Door(self.listen(&self.streams)))
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Pipe> {
        let (own, theirs) = duplex(1 << 16);
        self.send(&self.streams, theirs, to)?;
        Ok(Pipe::from(own))
    }

    fn timer(&self) -> Timer {
        Timer(Box::pin(tokio::time::sleep(Duration::MAX)))
    }

    fn clock(&self) -> Clock {
        Clock::reading(|| tokio::time::Instant::now().into_std())
    }

    fn spawn(&self, task: Task<Self>) {
        tokio::spawn(task.run());
    }
}

impl adapter::Datagrams for Inbox {
    async fn readable(&mut self) -> io::Result<()> {
        if self.next.is_none() {
            self.next = self.received.recv().await;
        }
        if self.next.is_none() {
            // The node was disconnected.
            std::future::pending::<()>().await;
        }
        Ok(())
    }

    fn try_receive(&mut self, buf: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let next = self.next.take().or_else(|| self.received.try_recv().ok());
        let (bytes, from) = next.ok_or(io::ErrorKind::WouldBlock)?;
        let len = bytes.len().min(buf.len());
        buf[..len].copy_from_slice(&bytes[..len]);
        Ok((len, from))
    }

    fn try_send(&mut self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        let Memory { datagrams, .. } = &self.network;
        // A datagram to an unknown address is lost.
        let _ = self.network.send(datagrams, bytes.to_vec(), to);
        Ok(bytes.len())
    }
}

impl adapter::Listener for Door {
    type Stream = Pipe;

    async fn accept(&mut self) -> io::Result<(Pipe, SocketAddr)> {
        let (stream, from) = match self.0.recv().await {
            Some(come) => come,
            None => std::future::pending().await,
        };
        Ok((Pipe::from(stream), from))
    }
}

impl From<DuplexStream> for Pipe {
    fn from(stream: DuplexStream) -> Self {
        let (read, write) = split(stream);
        Self {
            read: read.into(),
            write: write.into(),
        }
    }
}

impl adapter::Stream for Pipe {
    async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.read.lock().await.read(buf).await
    }

    async fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.write.lock().await.write(bytes).await
    }

    async fn finish(&self) -> io::Result<()> {
        self.write.lock().await.shutdown().await
    }
}

impl adapter::Timer for Timer {
    fn set(&mut self, at: Instant) {
        self.0.as_mut().reset(at.into());
    }

    async fn fired(&mut self) {
        self.0.as_mut().await;
    }
}

/// `start` binds real sockets, which stay unused. Only 127.0.0.1 exists on every system.
fn options(n: u8, own: SocketAddr) -> Options {
    let options = Options::new(format!("web-{n}")).bind("127.0.0.1:0");
    options.advertise(own.to_string())
}

#[tokio::test(start_paused = true)]
async fn nodes_join_and_detect_failures_without_a_socket() {
    let (datagrams, streams) = (Ports::default(), Ports::default());
    let mut nodes: Vec<Handle> = Vec::new();
    for n in 1..=5 {
        let own: SocketAddr = format!("127.88.0.{n}:7946").parse().unwrap();
        let options = options(n, own);
        let network = Memory {
            own,
            datagrams: Arc::clone(&datagrams),
            streams: Arc::clone(&streams),
        };
        let started = start(network, options, Resolver::system()).await.unwrap();
        tokio::spawn(started.event_loop.run());
        if let Some(first) = nodes.first() {
            started
                .handle
                .join_addrs(&[first.advertise_addr()])
                .await
                .unwrap();
        }
        nodes.push(started.handle);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(nodes[4].stats().await.unwrap().alive, 5);

    // Disconnect the node.
    datagrams.lock().unwrap().remove(&nodes[0].advertise_addr());
    streams.lock().unwrap().remove(&nodes[0].advertise_addr());
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(nodes[4].stats().await.unwrap().alive, 4);
}

/// Starts four instances whose seed name resolves to `early(n)` for five seconds, then to all of them.
async fn islands_merge(subnet: u8, early: fn(u8) -> [u8; 2]) {
    let (datagrams, streams) = (Ports::default(), Ports::default());
    let address = move |n: u8| SocketAddr::from(([127, 88, subnet, n], 7946));
    let began = tokio::time::Instant::now();
    let mut nodes = Vec::new();
    for n in 2..=5 {
        let resolver = Resolver::new(move |_, _| {
            let found = match began.elapsed().as_secs() {
                ..5 => early(n).map(address).to_vec(),
                _ => (2..=5).map(address).collect(),
            };
            Box::pin(async { Ok(found) })
        });
        let network = Memory {
            own: address(n),
            datagrams: Arc::clone(&datagrams),
            streams: Arc::clone(&streams),
        };
        let options = options(n, address(n));
        let started = start(network, options, resolver).await.unwrap();
        let running = tokio::spawn(started.event_loop.run());
        let node = started.handle;
        node.join_retrying(&["web.test"], Duration::from_secs(1))
            .await
            .unwrap();
        nodes.push((node, running));
    }
    for (seconds, merged) in [(4, false), (6, true)] {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        for (node, _) in &nodes {
            assert_eq!(node.stats().await.unwrap().alive == 4, merged);
        }
    }
    // Following the name does not keep a node running.
    for (node, running) in nodes {
        drop(node);
        running.await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn instances_that_found_only_themselves_merge_when_their_name_catches_up() {
    islands_merge(1, |n| [n, 99]).await;
}

#[tokio::test(start_paused = true)]
async fn pairs_merge_when_their_name_catches_up() {
    islands_merge(2, |n| [n, n ^ 1]).await;
}
