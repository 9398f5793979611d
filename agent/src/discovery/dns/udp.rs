//! UDP replies that leave from the address that was queried (RFC 2181, section 4).
//!
//! On a wildcard socket the kernel picks the source address by route, and clients discard a reply
//! from any address but the one they asked. Linux reports and sets it with `IP_PKTINFO`.

use std::io;
use std::net::{IpAddr, SocketAddr};

use socket2::SockRef;
use tokio::net::UdpSocket;

pub(super) use platform::{receive, send};

/// The socket buffer size to ask for: load balancers resolve all their backends at once.
const SOCKET_BUFFER: usize = 1 << 20;

/// The two ends of a datagram.
#[derive(Clone, Copy)]
pub(super) struct Route {
    client: SocketAddr,
    server: Option<IpAddr>,
}

impl Route {
    /// Returns whether the client is on this machine.
    pub(super) fn is_local(self) -> bool {
        let client = self.client.ip();
        client.to_canonical().is_loopback() || Some(client) == self.server
    }
}

pub(super) fn bind(addr: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(addr)?;
    socket.set_nonblocking(true)?;
    let _ = SockRef::from(&socket).set_recv_buffer_size(SOCKET_BUFFER);
    let _ = SockRef::from(&socket).set_send_buffer_size(SOCKET_BUFFER);
    #[cfg(target_os = "linux")]
    {
        use nix::sys::socket::{setsockopt, sockopt};
        match addr {
            SocketAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            SocketAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
    }
    UdpSocket::from_std(socket)
}

#[cfg(target_os = "linux")]
mod platform {
    use std::io::{self, IoSlice, IoSliceMut};
    use std::net::{IpAddr, SocketAddr};
    use std::os::fd::AsRawFd as _;

    use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
    use nix::sys::socket::{
        ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg,
    };
    use tokio::io::Interest;
    use tokio::net::UdpSocket;

    use super::Route;

    pub(in crate::discovery::dns) async fn receive(
        socket: &UdpSocket,
        buffer: &mut [u8],
    ) -> io::Result<(usize, Route)> {
        let mut control = nix::cmsg_space!(in6_pktinfo);
        let receive = || {
            let fd = socket.as_raw_fd();
            let mut parts = [IoSliceMut::new(buffer)];
            let message =
                recvmsg::<SockaddrStorage>(fd, &mut parts, Some(&mut control), MsgFlags::empty())?;
            let client = message.address.and_then(|from| {
                let v4 = from.as_sockaddr_in().map(|it| SocketAddr::from(*it));
                v4.or_else(|| from.as_sockaddr_in6().map(|it| SocketAddr::from(*it)))
            });
            let client = client.ok_or(io::ErrorKind::InvalidData)?;
            let server = message.cmsgs()?.find_map(|control| match control {
                ControlMessageOwned::Ipv4PacketInfo(it) => {
                    Some(it.ipi_spec_dst.s_addr.to_ne_bytes().into())
                }
                ControlMessageOwned::Ipv6PacketInfo(it) => Some(it.ipi6_addr.s6_addr.into()),
                _ => None,
            });
            Ok((message.bytes, Route { client, server }))
        };
        socket.async_io(Interest::READABLE, receive).await
    }

    pub(in crate::discovery::dns) async fn send(
        socket: &UdpSocket,
        reply: &[u8],
        route: Route,
    ) -> io::Result<usize> {
        let client = SockaddrStorage::from(route.client);
        let send_with = |control: &[ControlMessage<'_>]| {
            let fd = socket.as_raw_fd();
            let parts = [IoSlice::new(reply)];
            Ok(sendmsg(
                fd,
                &parts,
                control,
                MsgFlags::empty(),
                Some(&client),
            )?)
        };
        let send = || match route.server {
            Some(IpAddr::V4(ip)) => send_with(&[ControlMessage::Ipv4PacketInfo(&in_pktinfo {
                ipi_ifindex: 0,
                ipi_spec_dst: in_addr {
                    s_addr: ip.to_bits().to_be(),
                },
                ipi_addr: in_addr { s_addr: 0 },
            })]),
            Some(IpAddr::V6(ip)) => send_with(&[ControlMessage::Ipv6PacketInfo(&in6_pktinfo {
                ipi6_ifindex: 0,
                ipi6_addr: in6_addr {
                    s6_addr: ip.octets(),
                },
            })]),
            None => send_with(&[]),
        };
        socket.async_io(Interest::WRITABLE, send).await
    }
}

#[cfg(not(target_os = "linux"))]
mod platform {
    use super::{Route, UdpSocket, io};

    pub(in crate::discovery::dns) async fn receive(
        socket: &UdpSocket,
        buffer: &mut [u8],
    ) -> io::Result<(usize, Route)> {
        let (size, client) = socket.recv_from(buffer).await?;
        let server = Some(socket.local_addr()?.ip());
        Ok((size, Route { client, server }))
    }

    pub(in crate::discovery::dns) async fn send(
        socket: &UdpSocket,
        reply: &[u8],
        route: Route,
    ) -> io::Result<usize> {
        socket.send_to(reply, route.client).await
    }
}
