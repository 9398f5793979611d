//! The demo's network, in which the zones `a` and `b` can lose each other's datagrams.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serf_tokio::Transport;
use tokio::net::TcpStream;

use crate::system::sync::lock;

#[derive(Debug, Default)]
pub(super) struct Network {
    is_partitioned: AtomicBool,
    zones: Mutex<BTreeMap<SocketAddr, &'static str>>,
}

impl Network {
    pub(super) fn link(self: &Arc<Self>, zone: &'static str) -> Link {
        Link {
            network: Arc::clone(self),
            zone,
        }
    }

    pub(super) fn place(&self, addr: SocketAddr, zone: &'static str) {
        lock(&self.zones).insert(addr, zone);
    }

    pub(super) fn set_partitioned(&self, is_partitioned: bool) {
        self.is_partitioned.store(is_partitioned, Ordering::Relaxed);
    }

    fn drops(&self, from: &str, to: SocketAddr) -> bool {
        let to = lock(&self.zones).get(&to).copied();
        self.is_partitioned.load(Ordering::Relaxed)
            && matches!((from, to), ("a", Some("b")) | ("b", Some("a")))
    }
}

/// The connection of one node to the network.
#[derive(Debug, Clone)]
pub(super) struct Link {
    network: Arc<Network>,
    zone: &'static str,
}

impl Transport for Link {
    type Stream = TcpStream;

    async fn connect(&self, tcp: TcpStream) -> io::Result<TcpStream> {
        Ok(tcp)
    }

    async fn accept(&self, tcp: TcpStream) -> io::Result<TcpStream> {
        Ok(tcp)
    }

    fn send(&self, udp: &UdpSocket, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        if self.network.drops(self.zone, to) {
            Ok(bytes.len())
        } else {
            udp.send_to(bytes, to)
        }
    }
}
