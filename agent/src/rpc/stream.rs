//! The two transports to an agent: TCP, and a Unix socket.

use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};

/// The idle time before a TCP keepalive, and the time between two. It is Go's, and far below the time after
/// which firewalls and NAT forget a connection.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// The receiving half of a connection.
pub(crate) type Source = Box<dyn Receive>;

/// The sending half of a connection.
pub(crate) type Sink = Box<dyn Transmit>;

pub(crate) trait Receive: AsyncRead + Debug + Send + Sync + Unpin {}
impl<T: AsyncRead + Debug + Send + Sync + Unpin> Receive for T {}

pub(crate) trait Transmit: AsyncWrite + Debug + Send + Sync + Unpin {}
impl<T: AsyncWrite + Debug + Send + Sync + Unpin> Transmit for T {}

/// A connection.
#[derive(Debug)]
pub(crate) enum Stream {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl Stream {
    /// Splits the connection. It is closed when both halves are dropped.
    pub(crate) fn split(self) -> (Source, Sink) {
        match self {
            Self::Tcp(stream) => {
                // Messages are small and waited for.
                let _ = stream.set_nodelay(true);
                // A stream may be quiet for days, and must still notice a peer that has vanished.
                let keepalive = TcpKeepalive::new()
                    .with_time(KEEPALIVE)
                    .with_interval(KEEPALIVE);
                let _ = SockRef::from(&stream).set_tcp_keepalive(&keepalive);
                let (source, sink) = stream.into_split();
                (Box::new(source), Box::new(sink))
            }
            Self::Unix(stream) => {
                let (source, sink) = stream.into_split();
                (Box::new(source), Box::new(sink))
            }
        }
    }
}

/// The path of the socket that an address stands for, if it is not `host:port`: `/path`, also
/// written `unix:/path` and `unix:///path`.
pub(crate) fn socket_path(addr: &str) -> Option<&Path> {
    let path = match addr.strip_prefix("unix:") {
        Some(path) => path.strip_prefix("//").unwrap_or(path),
        None => addr,
    };
    path.starts_with('/').then(|| Path::new(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_tcp_connection_sends_keepalives() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let socket = SockRef::from(&stream).try_clone().unwrap();
        let _halves = Stream::Tcp(stream).split();
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), KEEPALIVE);
    }

    #[test]
    fn an_address_with_a_slash_in_front_is_the_path_of_a_socket() {
        for addr in ["/run/a", "unix:/run/a", "unix:///run/a"] {
            assert_eq!(socket_path(addr), Some(Path::new("/run/a")), "{addr}");
        }
        for addr in ["127.0.0.1:7373", ":7373", "", "unix:7373", "run/a"] {
            assert_eq!(socket_path(addr), None, "{addr}");
        }
    }
}
