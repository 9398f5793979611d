//! Guesses the detour to a peer that this node has not tried yet.
//!
//! Faults follow zones and subnets, so a peer usually needs the same path as the known one with the most similar
//! address. In a large cluster most datagrams go to such peers. A search for each would delay them, and overload a
//! rare relay with challenges.

use alloc::collections::BTreeMap;
use core::net::{IpAddr, SocketAddr};

/// How much two addresses differ. The longer their common prefix, the less.
pub(super) type Distance = (u128, u16);

pub(super) fn distance(one: SocketAddr, other: SocketAddr) -> Distance {
    let bits = |addr: SocketAddr| match addr.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().to_bits(),
        IpAddr::V6(ip) => ip.to_bits(),
    };
    (bits(one) ^ bits(other), one.port() ^ other.port())
}

/// Returns the entries on both sides of an address. The first may be that of the address itself.
pub(super) fn adjacent<T>(
    known: &BTreeMap<SocketAddr, T>,
    addr: SocketAddr,
) -> impl Iterator<Item = (SocketAddr, &T)> {
    let above = known.range(addr..).next();
    let below = known.range(..addr).next_back();
    let both = above.into_iter().chain(below);
    both.map(|(&other, value)| (other, value))
}

/// Returns the detour whose address is nearest to `addr`, unless this node or a peer with a direct path is nearer.
pub(super) fn nearest_detour<'a, T, U>(
    addr: SocketAddr,
    own: SocketAddr,
    detours: &'a BTreeMap<SocketAddr, T>,
    direct: &BTreeMap<SocketAddr, U>,
) -> Option<(SocketAddr, &'a T)> {
    let detour = adjacent(detours, addr).min_by_key(|(other, _)| distance(addr, *other))?;
    let to_direct = adjacent(direct, addr).map(|(other, _)| distance(addr, other));
    let to_nearest = to_direct.fold(distance(addr, own), Distance::min);
    (distance(addr, detour.0) < to_nearest).then_some(detour)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(subnet: u8, host: u8) -> SocketAddr {
        SocketAddr::from(([10, 0, subnet, host], 7946))
    }

    #[test]
    fn a_peer_is_judged_by_its_subnet_and_not_by_the_next_address() {
        let detours = BTreeMap::from_iter([(host(2, 1), "relay")]);
        let direct = BTreeMap::from_iter([(host(3, 200), ())]);
        let guess = |addr| nearest_detour(addr, host(1, 1), &detours, &direct);
        assert_eq!(guess(host(2, 250)), Some((host(2, 1), &"relay")));
        assert_eq!(guess(host(1, 255)), None);
        assert_eq!(guess(host(3, 1)), None);
    }
}
