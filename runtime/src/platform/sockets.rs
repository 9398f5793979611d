//! The two sockets of a node: UDP and TCP on one address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};

use serf_core::StreamFailure;
use socket2::{Domain, Protocol, Socket, Type};

use crate::api::error::BindError;

/// Log filters name this target, so it does not follow the module's path.
const TARGET: &str = "serf_runtime::sockets";

/// The requested size of each buffer of the UDP socket.
///
/// The receive buffer absorbs input while the driver is not running. The send buffer holds the datagrams to dead
/// hosts of the same subnet for the 3 s in which Linux waits for ARP, and must have room for live peers meanwhile.
const BUFFER: usize = 2 * 1024 * 1024;

/// Attempts to find a port that is free for both protocols.
const PORT_TRIES: usize = 10;

/// The length of the accept queue.
const BACKLOG: i32 = 1024;

/// A UDP socket and a TCP listener on the same address, both non-blocking.
#[derive(Debug)]
pub struct Sockets {
    /// The socket for datagrams.
    pub udp: UdpSocket,
    /// The listener for streams.
    pub tcp: TcpListener,
    /// The requested address of both sockets. For `0.0.0.0` they may be dual-stack IPv6 sockets.
    pub addr: SocketAddr,
}

impl Sockets {
    /// Binds both sockets. Port 0 selects a port that is free for both.
    ///
    /// # Errors
    /// Returns the I/O error together with the protocol and address.
    pub fn bind(addr: SocketAddr) -> Result<Self, BindError> {
        let mut tries = if addr.port() == 0 { PORT_TRIES } else { 1 };
        loop {
            tries -= 1;
            match Self::bind_once(addr) {
                Err(error) if tries > 0 && is_in_use(&error) => {}
                result => return result,
            }
        }
    }

    fn bind_once(wanted: SocketAddr) -> Result<Self, BindError> {
        if wanted.ip() == Ipv4Addr::UNSPECIFIED {
            // The wildcard includes IPv6 if the system supports it.
            let every = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), wanted.port());
            match Self::bind_at(every) {
                Ok(sockets) => {
                    let addr = SocketAddr::new(wanted.ip(), sockets.addr.port());
                    return Ok(Self { addr, ..sockets });
                }
                // Another port may be free in both families.
                Err(error) if wanted.port() == 0 && is_in_use(&error) => return Err(error),
                Err(_) => {}
            }
        }
        Self::bind_at(wanted)
    }

    fn bind_at(wanted: SocketAddr) -> Result<Self, BindError> {
        let failed = |protocol, addr| {
            move |source| BindError::Socket {
                protocol,
                addr,
                source,
            }
        };
        // Bind UDP first, because it detects whether the address is in use; see `bind_exclusive`.
        let udp = bind_udp(wanted).map_err(failed("UDP", wanted))?;
        let addr = udp.local_addr().map_err(failed("UDP", wanted))?;
        let tcp = bind_tcp(addr).map_err(failed("TCP", addr))?;
        Ok(Self { udp, tcp, addr })
    }
}

fn is_in_use(error: &BindError) -> bool {
    matches!(error, BindError::Socket { source, .. } if source.kind() == io::ErrorKind::AddrInUse)
}

fn bind_tcp(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = open(addr, Type::STREAM, Protocol::TCP)?;
    // Lets a restarted node bind while old connections linger. On other systems the option would
    // let two processes share the port.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    bind_exclusive(&socket, addr, |socket| socket.listen(BACKLOG))?;
    Ok(socket.into())
}

fn bind_udp(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = open(addr, Type::DGRAM, Protocol::UDP)?;
    enlarge(|size| socket.set_recv_buffer_size(size));
    let got = socket.recv_buffer_size().unwrap_or(0);
    tracing::debug!(target: TARGET, asked = BUFFER, got, "UDP receive buffer");
    enlarge(|size| socket.set_send_buffer_size(size));
    let got = socket.send_buffer_size().unwrap_or(0);
    tracing::debug!(target: TARGET, asked = BUFFER, got, "UDP send buffer");
    bind_exclusive(&socket, addr, |_| Ok(()))?;
    Ok(socket.into())
}

/// Sets a buffer to the largest size up to [`BUFFER`] that is accepted. Some systems reject an excessive size, and
/// others clamp it.
fn enlarge(set_size: impl Fn(usize) -> io::Result<()>) {
    let mut size = BUFFER;
    while size > 0 && set_size(size).is_err() {
        size /= 2;
    }
}

/// Binds the socket, unless another has exactly this address.
///
/// One node may bind the wildcard while others bind single addresses on the same port. Linux allows
/// that only with `SO_REUSEPORT` on both sockets. The wildcard socket sets it after binding. The
/// others set it only while they bind, so a second bind of the same address still fails.
fn bind_exclusive(
    socket: &Socket,
    addr: SocketAddr,
    open: impl Fn(&Socket) -> io::Result<()>,
) -> io::Result<()> {
    let bind = || socket.bind(&addr.into()).and_then(|()| open(socket));
    #[cfg(target_os = "linux")]
    {
        let bound = bind();
        if addr.ip().is_unspecified() {
            bound?;
            return socket.set_reuse_port(true);
        }
        match bound {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            bound => return bound,
        }
        socket.set_reuse_port(true)?;
        bind()?;
        socket.set_reuse_port(false)
    }
    #[cfg(not(target_os = "linux"))]
    bind()
}

fn open(addr: SocketAddr, kind: Type, protocol: Protocol) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(addr), kind, Some(protocol))?;
    if addr.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) {
        // `[::]` means every address of the machine, whatever the system's default.
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Converts `to` to the address family of a socket bound to `bound`, using IPv4-mapped addresses
/// for an IPv6 socket.
#[must_use]
pub fn sendable(to: SocketAddr, bound: SocketAddr) -> SocketAddr {
    match canonical(to) {
        SocketAddr::V4(v4) if bound.is_ipv6() => {
            SocketAddr::new(v4.ip().to_ipv6_mapped().into(), v4.port())
        }
        to => to,
    }
}

/// Converts an IPv4-mapped address to plain IPv4.
#[must_use]
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        // Keeps the zone.
        IpAddr::V6(_) => addr,
        ip => SocketAddr::new(ip, addr.port()),
    }
}

/// Converts an I/O error to the core's stream failure.
#[must_use]
pub fn stream_failure(error: &io::Error) -> StreamFailure {
    error.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_specific_address_can_be_bound_beside_a_wildcard_but_only_once() {
        // Only the wildcard finds a port that is free on every address.
        let every = Sockets::bind(([0, 0, 0, 0], 0).into()).unwrap();
        let at = |ip: [u8; 4]| SocketAddr::from((ip, every.addr.port()));
        let single = Sockets::bind(at([127, 0, 91, 2])).unwrap();
        let other = Sockets::bind(at([127, 0, 91, 3])).unwrap();
        for taken in [at([127, 0, 91, 2]), at([127, 0, 91, 3]), at([0, 0, 0, 0])] {
            let error = Sockets::bind(taken).unwrap_err();
            assert!(error.to_string().contains(&taken.to_string()), "{error}");
        }

        // A datagram goes to the socket that is bound to its address, or else to the wildcard socket.
        let sender = UdpSocket::bind("127.0.91.9:0").unwrap();
        for (to, sockets) in [(2, &single), (3, &other), (4, &every)] {
            sender.send_to(&[to], at([127, 0, 91, to])).unwrap();
            sockets.udp.set_nonblocking(false).unwrap();
            let mut got = [0; 1];
            sockets.udp.recv(&mut got).unwrap();
            assert_eq!(got, [to]);
            let stream = std::net::TcpStream::connect(at([127, 0, 91, to])).unwrap();
            sockets.tcp.set_nonblocking(false).unwrap();
            let (_, from) = sockets.tcp.accept().unwrap();
            assert_eq!(canonical(from), stream.local_addr().unwrap());
        }
    }

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn port_zero_gives_one_port_for_both_protocols() {
        let sockets = Sockets::bind(addr("127.0.0.1:0")).unwrap();
        assert_ne!(sockets.addr.port(), 0);
        assert_eq!(sockets.udp.local_addr().unwrap(), sockets.addr);
        assert_eq!(sockets.tcp.local_addr().unwrap(), sockets.addr);
    }

    /// With 128 ports taken, the chance that none of 3,000 binds collides is below 1 in 100,000.
    #[test]
    #[cfg(target_os = "linux")]
    fn a_wildcard_includes_ipv6_even_if_the_first_port_is_in_use_there() {
        let _taken: Vec<_> = (0..128)
            .map(|_| TcpListener::bind("[::1]:0").unwrap())
            .collect();
        for _ in 0..3000 {
            let every = Sockets::bind(addr("0.0.0.0:0")).unwrap();
            assert!(every.udp.local_addr().unwrap().is_ipv6());
        }
    }

    #[test]
    fn a_port_in_use_is_named_with_its_protocol() {
        let taken = UdpSocket::bind("127.0.0.1:0").unwrap();
        let taken = taken.local_addr().unwrap();
        let first = Sockets::bind(addr("127.0.0.1:0")).unwrap();
        let error = Sockets::bind(taken).unwrap_err().to_string();
        assert!(error.contains(&taken.to_string()) && error.contains("address"));
        let error = Sockets::bind(first.addr).unwrap_err().to_string();
        assert!(error.contains("UDP") && error.contains(&first.addr.to_string()));
    }

    #[test]
    fn sockets_are_closed_when_dropped() {
        // Another test may take the port in between, but not every time.
        assert!((0..10).any(|_| {
            let first = Sockets::bind(addr("127.0.0.1:0")).unwrap().addr;
            Sockets::bind(first).is_ok()
        }));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_send_buffer_is_as_large_as_the_system_allows() {
        let largest = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
        largest.set_send_buffer_size(2 << 20).unwrap();
        let sockets = Sockets::bind(addr("127.0.0.1:0")).unwrap();
        let size = Socket::from(sockets.udp).send_buffer_size().unwrap();
        assert_eq!(size, largest.send_buffer_size().unwrap());
    }

    #[test]
    fn a_datagram_of_the_largest_size_is_sent() {
        let sockets = Sockets::bind(addr("127.0.0.1:0")).unwrap();
        let sent = sockets.udp.send_to(&[0; 65_507], sockets.addr);
        assert_eq!(sent.unwrap(), 65_507);
    }

    #[test]
    fn addresses_take_the_form_that_the_socket_understands() {
        let (v4, v6) = (addr("0.0.0.0:1"), addr("[::]:1"));
        for (to, over_v4, over_v6) in [
            ("10.0.0.1:2", "10.0.0.1:2", "[::ffff:10.0.0.1]:2"),
            ("[::ffff:10.0.0.1]:2", "10.0.0.1:2", "[::ffff:10.0.0.1]:2"),
            ("[fd00::1]:2", "[fd00::1]:2", "[fd00::1]:2"),
        ] {
            assert_eq!(sendable(addr(to), v4), addr(over_v4));
            assert_eq!(sendable(addr(to), v6), addr(over_v6));
        }
        assert_eq!(canonical(addr("[::ffff:10.0.0.1]:2")), addr("10.0.0.1:2"));
    }

    #[test]
    fn a_socket_bound_to_everything_reaches_ipv4_and_reports_it_plainly() {
        let everything = Sockets::bind(addr("[::]:0")).unwrap();
        let peer = UdpSocket::bind("127.0.0.1:0").unwrap();
        peer.set_read_timeout(Some(std::time::Duration::from_secs(10)))
            .unwrap();
        let to = sendable(peer.local_addr().unwrap(), everything.addr);
        everything.udp.send_to(b"hello", to).unwrap();
        let (len, from) = peer.recv_from(&mut [0; 16]).unwrap();
        assert_eq!(len, 5);
        peer.send_to(b"you", from).unwrap();
        everything.udp.set_nonblocking(false).unwrap();
        let (_, from) = everything.udp.recv_from(&mut [0; 16]).unwrap();
        assert_eq!(canonical(from), peer.local_addr().unwrap());
    }
}
