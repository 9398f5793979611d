//! Real nodes under tokio's paused clock converge after a partition.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serf_tokio::{Handle, Options, Transport};
use tokio::net::TcpStream;

/// A node's transport, which drops traffic to the other side during a partition.
#[derive(Clone)]
struct Network {
    /// The third byte of its address.
    side: u8,
    cut: Arc<AtomicBool>,
}

impl Network {
    fn loses(&self, to: SocketAddr) -> bool {
        let side = |addr: SocketAddr| matches!(addr, SocketAddr::V4(it) if it.ip().octets()[2] == self.side);
        self.cut.load(Ordering::Relaxed) && !side(to)
    }
}

impl Transport for Network {
    type Stream = TcpStream;

    async fn connect(&self, tcp: TcpStream) -> io::Result<TcpStream> {
        match self.loses(tcp.peer_addr()?) {
            true => Err(io::ErrorKind::HostUnreachable.into()),
            false => Ok(tcp),
        }
    }

    async fn accept(&self, tcp: TcpStream) -> io::Result<TcpStream> {
        Ok(tcp)
    }

    fn send(&self, udp: &UdpSocket, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        match self.loses(to) {
            true => Ok(bytes.len()),
            false => udp.send_to(bytes, to),
        }
    }
}

async fn alive(nodes: &[Handle]) -> Vec<usize> {
    let mut alive = Vec::new();
    for node in nodes {
        alive.push(node.stats().await.unwrap().alive);
    }
    alive
}

#[tokio::test(start_paused = true)]
async fn a_partition_is_detected_and_heals() {
    let cut = Arc::new(AtomicBool::new(false));
    let mut nodes: Vec<Handle> = Vec::new();
    for n in 0..6 {
        let side = n % 2;
        let options = Options::new(format!("web-{n}")).bind(format!("127.87.{side}.2:0"));
        let cut = Arc::clone(&cut);
        let (node, _) = serf_tokio::bind_over(options, Network { side, cut })
            .await
            .unwrap();
        if let Some(first) = nodes.first() {
            node.join_addrs(&[first.bind_addr()]).await.unwrap();
        }
        nodes.push(node);
    }

    cut.store(true, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(alive(&nodes).await, [3; 6]);

    cut.store(false, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(alive(&nodes).await, [6; 6]);
}
