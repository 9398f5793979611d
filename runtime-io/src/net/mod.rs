//! TCP and UDP sockets, and names. Each item behaves as the one of its name in [`tokio::net`].

mod listener;
mod names;
#[cfg(any(feature = "axum", feature = "tonic"))]
mod servers;
mod stream;
pub mod tcp;
mod udp;

pub use self::listener::TcpListener;
pub use self::names::{ToSocketAddrs, lookup_host};
pub use self::stream::TcpStream;
pub use self::udp::UdpSocket;
