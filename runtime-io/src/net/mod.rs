//! TCP and UDP sockets, and names. Each item but [`set_keepalive`] behaves as the one of its name in [`tokio::net`].

mod listener;
mod methods;
mod names;
#[cfg(any(feature = "axum", feature = "tonic"))]
mod servers;
mod socket;
mod stream;
pub mod tcp;
mod udp;

pub use self::listener::TcpListener;
pub use self::names::{ToSocketAddrs, lookup_host};
pub use self::socket::TcpSocket;
pub use self::stream::TcpStream;
pub use self::udp::UdpSocket;
pub use crate::keepalive::set_keepalive;
