//! The times of TCP keepalive, which tokio's sockets have no method for.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

use crate::net::TcpStream;

/// Makes a stream notice a peer that is gone. Use this instead of `socket2::SockRef::set_tcp_keepalive`.
///
/// Once the peer has been silent for `idle`, it is probed at each `interval`. If that many `probes` stay unanswered, the
/// stream fails with `TimedOut`. Linux sends no probe while written bytes are unacknowledged.
///
/// # Errors
/// The times are rounded down to seconds. On Linux they must then be from 1 to 32,767, and `probes` from 1 to 127.
pub fn set_keepalive(
    stream: &TcpStream,
    idle: Duration,
    interval: Duration,
    probes: u32,
) -> io::Result<()> {
    #[cfg(feature = "internal")]
    let stream = match &stream.0 {
        crate::either::Either::Real(stream) => stream,
        crate::either::Either::Simulated(stream) => {
            return stream.set_keepalive(idle, interval, probes);
        }
    };
    let times = TcpKeepalive::new().with_time(idle).with_interval(interval);
    SockRef::from(stream).set_tcp_keepalive(&times.with_retries(probes))
}
