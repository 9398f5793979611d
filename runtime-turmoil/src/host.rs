//! The services that a node needs from its host: the address, name resolution, the wall time and a
//! seed.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use serf_runtime::Name;
use serf_runtime::adapter::Resolver;
use turmoil::net::UdpSocket;

const GROUP_V4: Ipv4Addr = Ipv4Addr::new(239, 255, 79, 46);
const GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff01, 0, 0, 0, 0, 0, 0, 0x7946);

/// Returns the wildcard address of the same IP version.
pub(crate) fn wildcard(like: IpAddr) -> IpAddr {
    match like {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

/// Returns the current host's address, after one tick.
///
/// turmoil has no call for this, but reports it as the sender of a multicast datagram. No other host
/// receives that, because none runs between joining the group and leaving it.
pub(crate) async fn address(like: IpAddr) -> io::Result<IpAddr> {
    let socket = UdpSocket::bind((wildcard(like), 0)).await?;
    let port = socket.local_addr()?.port();
    if like.is_ipv4() {
        socket.join_multicast_v4(GROUP_V4, Ipv4Addr::UNSPECIFIED)?;
        socket.try_send_to(&[], (GROUP_V4, port))?;
        socket.leave_multicast_v4(GROUP_V4, Ipv4Addr::UNSPECIFIED)?;
    } else {
        socket.join_multicast_v6(&GROUP_V6, 0)?;
        socket.try_send_to(&[], (GROUP_V6, port))?;
        socket.leave_multicast_v6(&GROUP_V6, 0)?;
    }
    let (_, sender) = socket.recv_from(&mut []).await?;
    Ok(sender.ip())
}

/// Returns the name of a host, or else its address, for messages.
pub(crate) fn name(host: IpAddr) -> Name {
    let name = turmoil::reverse_lookup(host).and_then(|name| Name::new(&name).ok());
    name.unwrap_or_else(|| Name::new(&host.to_string()).expect("an address is a valid name"))
}

/// Resolves the names of the simulation's hosts.
pub(crate) fn resolver() -> Resolver {
    Resolver::new(|name, port| {
        Box::pin(async move {
            // `lookup` would assign an address to an unknown name. Binding to a name fails without
            // side effects, and the error tells whether it is known.
            match UdpSocket::bind((name.as_str(), port)).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Err(error),
                _ => Ok(vec![SocketAddr::new(turmoil::lookup(name), port)]),
            }
        })
    })
}

/// Returns the virtual time since 1970.
pub(crate) fn wall_time() -> Duration {
    turmoil::since_epoch().expect("nodes run only on hosts")
}

/// Returns the wall time at which the simulation began, which distinguishes it from others.
pub(crate) fn epoch() -> Duration {
    wall_time() - turmoil::sim_elapsed().expect("nodes run only on hosts")
}

/// Returns the seed of a node that starts now.
///
/// The wall time differs between simulation seeds, and between restarts because binding takes a tick.
/// The seed is a ChaCha key, so it needs no hashing.
pub(crate) fn node_seed(host: IpAddr, port: u16) -> [u8; 32] {
    let host = match host {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    let mut seed = [0; 32];
    seed[..16].copy_from_slice(&host.octets());
    seed[16..].copy_from_slice(&(wall_time().as_nanos() << 16 | u128::from(port)).to_le_bytes());
    seed
}
