//! The names of reverse lookups (RFC 1035, section 3.5; RFC 3596, section 2.5).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Returns the address that a name in lower case stands for, if it is a whole one.
pub(super) fn address(name: &str) -> Option<IpAddr> {
    if let Some(reversed) = name.strip_suffix(".in-addr.arpa") {
        let reversed: Ipv4Addr = reversed.parse().ok()?;
        return Some(Ipv4Addr::from_bits(reversed.to_bits().swap_bytes()).into());
    }
    let nibbles: Vec<_> = name.strip_suffix(".ip6.arpa")?.rsplit('.').collect();
    let is_nibble = |label: &&str| matches!(label.as_bytes(), [digit] if digit.is_ascii_hexdigit());
    if nibbles.len() != 32 || !nibbles.iter().all(is_nibble) {
        return None;
    }
    let bits = u128::from_str_radix(&nibbles.concat(), 16).ok()?;
    Some(Ipv6Addr::from_bits(bits).into())
}
