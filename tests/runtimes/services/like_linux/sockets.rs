//! Programs that use a few connections and datagram sockets, all of them their own.

use std::cell::RefCell;
use std::future::pending;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use serf_io::net::{TcpListener, TcpSocket, TcpStream, UdpSocket, set_keepalive};
use serf_sim_runtime::Handle;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::time::{sleep, timeout};

use super::{Choices, difference, on_tokio, seeds, shown};
use crate::{MILLISECOND, SECOND, lasting, results};

const STEPS: usize = 80;

struct Program {
    choices: Choices,
    /// The node that has the listeners and one datagram socket. Without it, all sockets are on the loopback.
    far: Option<Handle>,
    /// How long each step waits for its effects.
    patience: Duration,
    streams: Vec<TcpStream>,
    datagrams: Vec<UdpSocket>,
}

fn configured_socket() -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.set_keepalive(true)?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

async fn listen(ip: IpAddr, is_configured: bool) -> io::Result<TcpListener> {
    let any_port = SocketAddr::new(ip, 0);
    if !is_configured {
        return TcpListener::bind(any_port).await;
    }
    let socket = configured_socket()?;
    socket.bind(any_port)?;
    assert_eq!(shown(socket.bind(any_port)), "Err(InvalidInput)");
    socket.listen(8)
}

impl Program {
    async fn at_far_end<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        work: impl FnOnce(IpAddr) -> F,
    ) -> T {
        match &self.far {
            Some(node) => node.spawn(work(node.bind_addr().ip())).await.unwrap(),
            None => work(Ipv4Addr::LOCALHOST.into()).await,
        }
    }

    async fn connect(&mut self) -> io::Result<String> {
        let is_configured = self.choices.below(2) == 0;
        let listener = self.at_far_end(move |ip| listen(ip, is_configured)).await?;
        let addr = listener.local_addr()?;
        let again = self.at_far_end(move |_| TcpListener::bind(addr)).await;
        let client = if is_configured {
            configured_socket()?.connect(addr).await?
        } else {
            TcpStream::connect(addr).await?
        };
        // That port is ours, and nothing listens on it.
        let refused = TcpStream::connect(client.local_addr()?).await;
        let is_accepted = self.choices.below(4) > 0;
        if is_accepted {
            let (server, peer) = listener.accept().await?;
            assert_eq!((peer, server.local_addr()?), (client.local_addr()?, addr));
            assert_eq!(server.nodelay()?, is_configured);
            server.set_nodelay(true)?;
            self.streams.push(server);
        }
        assert_eq!(client.nodelay()?, is_configured);
        client.set_nodelay(true)?;
        self.streams.push(client);
        Ok(format!(
            "connect {is_accepted}: {} {}",
            shown(again.map(drop)),
            shown(refused.map(drop))
        ))
    }

    async fn on_stream(&mut self) -> String {
        let index = self.choices.below(self.streams.len());
        let stream = &mut self.streams[index];
        let mut buffer = vec![0; 1 + self.choices.below(30)];
        let patience = self.patience;
        let seen = match self.choices.below(19) {
            0..=3 => format!(
                "write: {}",
                shown(stream.write(&self.choices.bytes(20)).await)
            ),
            4..=6 => format!(
                "read: {:?}",
                timeout(patience, stream.read(&mut buffer)).await.map(shown)
            ),
            7 => format!(
                "peek: {:?}",
                timeout(patience, stream.peek(&mut buffer)).await.map(shown)
            ),
            8 => format!("try_read: {}", shown(stream.try_read(&mut buffer))),
            9 => format!("shutdown: {}", shown(stream.shutdown().await)),
            10 => format!("peer_addr: {}", shown(stream.peer_addr().map(drop))),
            11 => {
                let (mut read, _) = self.streams.remove(index).into_split();
                format!(
                    "split: {:?}",
                    timeout(patience, read.read(&mut buffer)).await.map(shown)
                )
            }
            12 => {
                let (read, write) = self.streams.remove(index).into_split();
                self.streams.insert(index, read.reunite(write).unwrap());
                "reunite".to_owned()
            }
            13 => format!("zero linger: {}", shown(stream.set_zero_linger())),
            14 => {
                let error = stream.take_error().unwrap();
                format!("take_error: {:?}", error.map(|it| it.kind()))
            }
            15 => {
                let read = stream.try_read_buf(&mut &mut buffer[..]);
                format!("try_read_buf: {}", shown(read))
            }
            16 => {
                let ready = timeout(patience, stream.ready(Interest::READABLE)).await;
                let has_ended = ready.is_ok_and(|it| it.unwrap().is_read_closed());
                format!("has ended: {has_ended}")
            }
            17 => {
                // No probe is due before the program ends.
                let [idle, interval] =
                    [(); 2].map(|()| self.choices.below(4) as u32 * 12_000 * SECOND);
                let set = set_keepalive(stream, idle, interval, self.choices.below(200) as u32);
                format!("keepalive: {}", shown(set))
            }
            _ => {
                self.streams.remove(index);
                "drop".to_owned()
            }
        };
        format!("stream {index} {seen} {}", buffer.escape_ascii())
    }

    async fn on_datagrams(&mut self) -> String {
        let (index, peer) = (self.choices.below(3), self.choices.below(3));
        let socket = &self.datagrams[index];
        let addrs = Vec::from_iter(self.datagrams.iter().map(|it| it.local_addr().unwrap()));
        let index_of = |addr| addrs.iter().position(|it| *it == addr);
        let payload = self.choices.bytes(10);
        let mut buffer = [0; 6];
        let seen = match self.choices.below(12) {
            0 => format!(
                "connect {peer}: {}",
                shown(socket.connect(addrs[peer]).await)
            ),
            1 => format!("peer_addr: {}", shown(socket.peer_addr().map(index_of))),
            2 => format!(
                "too long: {}",
                shown(socket.send_to(&vec![0; 70_000], addrs[peer]).await)
            ),
            3 | 4 => format!("send: {}", shown(socket.send(&payload).await)),
            5..=7 => format!(
                "send_to {peer}: {}",
                shown(socket.send_to(&payload, addrs[peer]).await)
            ),
            8 => {
                let peeked = timeout(self.patience, socket.peek_from(&mut buffer)).await;
                let peeked = peeked.map(|it| shown(it.map(|(len, from)| (len, index_of(from)))));
                format!("peek_from: {peeked:?}")
            }
            9 => {
                let received = timeout(self.patience, socket.recv_buf(&mut &mut buffer[..])).await;
                format!("recv_buf: {:?}", received.map(shown))
            }
            _ => {
                let received = timeout(self.patience, socket.recv_from(&mut buffer)).await;
                let received =
                    received.map(|it| shown(it.map(|(len, from)| (len, index_of(from)))));
                format!("recv_from: {received:?}")
            }
        };
        format!("datagrams {index} {seen} {}", buffer.escape_ascii())
    }
}

async fn program(
    seed: u64,
    near: IpAddr,
    far: Option<Handle>,
    patience: Duration,
) -> io::Result<Vec<String>> {
    let mut program = Program {
        choices: Choices::new(seed),
        far,
        patience,
        streams: Vec::new(),
        datagrams: vec![
            UdpSocket::bind((near, 0)).await?,
            UdpSocket::bind((near, 0)).await?,
        ],
    };
    let third = program.at_far_end(|ip| UdpSocket::bind((ip, 0))).await?;
    program.datagrams.push(third);
    let mut seen = Vec::new();
    for _ in 0..STEPS {
        seen.push(match program.choices.below(20) {
            0..=4 => program.on_datagrams().await,
            kind if kind == 5 || program.streams.is_empty() => program.connect().await?,
            _ => program.on_stream().await,
        });
        sleep(patience).await;
    }
    Ok(seen)
}

fn simulated(seed: u64, nodes: usize) -> Vec<String> {
    let far = Rc::new(RefCell::new(None));
    let main = async move |node: &Handle| {
        if node.name() == "node-1" {
            far.replace(Some(node.clone()));
            pending::<()>().await;
        }
        sleep(MILLISECOND).await;
        let far = far.take();
        let near = if far.is_some() {
            node.bind_addr().ip()
        } else {
            Ipv4Addr::LOCALHOST.into()
        };
        // The far node sends what this one has written to its sockets only at its next tick.
        Ok(program(seed, near, far, 60 * MILLISECOND).await?)
    };
    results(&lasting("15s", nodes, ""), seed, main).remove(0)
}

#[test]
fn programs_observe_the_same_of_sockets() {
    for seed in seeds(4) {
        let [on_one_node, on_two] = [1, 2].map(|nodes| simulated(seed, nodes));
        assert_eq!(difference(&on_one_node, &on_two), None, "seed {seed}");
        // A busy machine may be slow to deliver a packet. A true difference remains with more patience.
        let mut differences = [1, 10, 100].into_iter().map(|millis| {
            let real = program(seed, Ipv4Addr::LOCALHOST.into(), None, millis * MILLISECOND);
            difference(&on_tokio(real).unwrap(), &on_two)
        });
        if let Some(lines) = differences.try_fold(String::new(), |_, lines| lines) {
            panic!("seed {seed}:\n{lines}");
        }
    }
}
