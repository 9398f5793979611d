//! The addresses that the sockets of a host can have.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;

use super::errno::Errno;
use super::host::Random;

/// The ports from which Linux chooses.
const EPHEMERAL: Range<u16> = 32_768..61_000;

#[derive(Debug)]
pub(super) struct Ports {
    /// The address of the host's node.
    node: SocketAddr,
    latest: u16,
}

impl Ports {
    pub(super) fn new(node: SocketAddr, random: &mut Random) -> Self {
        let latest = EPHEMERAL.start + random.below(EPHEMERAL.len()) as u16;
        Self { node, latest }
    }

    pub(super) fn is_own(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || ip.is_unspecified() || ip == self.node.ip()
    }

    pub(super) fn next_ephemeral(&mut self) -> u16 {
        let next = Some(self.latest + 1).filter(|port| EPHEMERAL.contains(port));
        self.latest = next.unwrap_or(EPHEMERAL.start);
        self.latest
    }

    /// Returns the address for a new socket. `bound` has those of the other sockets of its protocol.
    pub(super) fn bind(
        &mut self,
        addr: SocketAddr,
        bound: impl Iterator<Item = SocketAddr> + Clone,
    ) -> Result<SocketAddr, Errno> {
        if !self.is_own(addr.ip()) {
            return Err(Errno::NO_SUCH_ADDRESS);
        }
        let taken = bound.chain([self.node]);
        let is_free = |addr: &SocketAddr| {
            !taken
                .clone()
                .any(|other| covers(other, *addr) || covers(*addr, other))
        };
        let found = if addr.port() == 0 {
            let mut all = EPHEMERAL.map(|_| SocketAddr::new(addr.ip(), self.next_ephemeral()));
            all.find(is_free)
        } else {
            Some(addr).filter(is_free)
        };
        found.ok_or(Errno::ADDRESS_IN_USE)
    }

    /// Returns the address from which a socket sends to `to`. One on the loopback reaches no other host.
    pub(super) fn source(&self, bound: SocketAddr, to: IpAddr) -> Result<SocketAddr, Errno> {
        let ip = match (bound.ip(), to) {
            (ip, _) if ip.is_loopback() && !self.is_own(to) => return Err(Errno::INVALID),
            (ip, _) if !ip.is_unspecified() => ip,
            (_, IpAddr::V4(ip)) if ip.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            (_, IpAddr::V6(ip)) if ip.is_loopback() => to,
            _ => self.node.ip(),
        };
        Ok((ip, bound.port()).into())
    }
}

/// Returns `true` if a socket that is bound to `bound` gets the packets for `to`.
pub(super) fn covers(bound: SocketAddr, to: SocketAddr) -> bool {
    let is_wildcard = bound.ip().is_unspecified() && (bound.is_ipv6() || to.is_ipv4());
    bound.port() == to.port() && (is_wildcard || bound.ip() == to.ip())
}

/// Returns where a packet for this address goes. The wildcard stands for the host itself.
pub(super) fn destination(addr: SocketAddr) -> SocketAddr {
    let ip = match addr.ip().to_canonical() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, addr.port())
}

/// Returns an address as a socket that is bound to `bound` shows it. One of IPv6 shows those of IPv4 as mapped.
pub(super) fn as_seen_by(bound: SocketAddr, addr: SocketAddr) -> SocketAddr {
    match addr.ip() {
        IpAddr::V4(ip) if bound.is_ipv6() => (ip.to_ipv6_mapped(), addr.port()).into(),
        _ => addr,
    }
}
