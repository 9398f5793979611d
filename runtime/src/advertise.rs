//! Selects the address that a node advertises (wire-protocol reference, section 6.15).

use std::net::{IpAddr, SocketAddr};

use crate::error::BindError;

/// Returns the explicit address if there is one. For a wildcard bind, returns the host's first
/// private address, or else a public or local one. Otherwise returns `bound`.
///
/// `both` is true for a dual-stack socket, for which a routable address of the other family beats
/// an unroutable one.
pub(crate) fn choose(
    explicit: Option<SocketAddr>,
    bound: SocketAddr,
    both: bool,
    interfaces: impl FnOnce() -> std::io::Result<Vec<IpAddr>>,
) -> Result<SocketAddr, BindError> {
    if let Some(explicit) = explicit {
        return Ok(explicit);
    }
    if !bound.ip().is_unspecified() {
        return Ok(bound);
    }
    let found = interfaces().map_err(|source| BindError::Interfaces { bound, source })?;
    let reachable = found
        .iter()
        .filter(|ip| both || ip.is_ipv4() == bound.is_ipv4())
        .min_by_key(|&&ip| {
            let rank = rank(ip);
            let other = ip.is_ipv6() != bound.is_ipv6();
            // Binding to `0.0.0.0` implies IPv4.
            (rank > PUBLIC, bound.is_ipv4() && other, rank, other)
        });
    reachable
        .map(|&ip| SocketAddr::new(ip, bound.port()))
        .ok_or(BindError::NoAddress { bound })
}

/// The worst rank of a routable address. Higher ranks are local to the machine or its link.
const PUBLIC: u8 = 1;

/// Ranks an address for advertising; lower is better, and the first wins a tie.
///
/// HashiCorp's Serf accepts only private addresses and refuses to start without one. A host with
/// only a public address is not necessarily misconfigured, so this accepts it.
fn rank(ip: IpAddr) -> u8 {
    match ip {
        _ if is_private(ip) => 0,
        _ if ip.is_loopback() => 2,
        IpAddr::V4(ip) if ip.is_link_local() => 3,
        IpAddr::V6(ip) if ip.is_unicast_link_local() => 3,
        _ => PUBLIC,
    }
}

/// Returns the addresses of the interfaces that are up, in the system's order.
pub(crate) fn interfaces() -> std::io::Result<Vec<IpAddr>> {
    let mut found = if_addrs::get_if_addrs()?;
    found.sort_by_key(|interface| interface.index);
    let up = found.into_iter().filter(|i| i.is_oper_up());
    Ok(up.map(|interface| interface.ip()).collect())
}

/// Returns `true` for the blocks of RFC 6890 that are forwardable but not globally reachable.
fn is_private(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => {
            let [a, b, ..] = ip.octets();
            // 100.64.0.0/10 is shared address space, 198.18.0.0/15 for benchmarks.
            ip.is_private() || (a == 100 && b & 0xc0 == 64) || (a == 198 && b & 0xfe == 18)
        }
        IpAddr::V6(ip) => ip.is_unique_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    fn chosen(explicit: Option<&str>, bound: &str, interfaces: &[&str]) -> Option<SocketAddr> {
        let interfaces = interfaces.iter().map(|ip| ip.parse().unwrap()).collect();
        choose(explicit.map(addr), addr(bound), true, || Ok(interfaces)).ok()
    }

    #[test]
    fn an_explicit_address_wins() {
        let got = chosen(Some("192.0.2.1:80"), "0.0.0.0:7946", &["10.0.0.1"]);
        assert_eq!(got, Some(addr("192.0.2.1:80")));
    }

    #[test]
    fn a_bound_address_is_advertised_as_it_is() {
        let got = chosen(None, "203.0.113.7:7946", &["10.0.0.1"]);
        assert_eq!(got, Some(addr("203.0.113.7:7946")));
    }

    #[test]
    fn a_wildcard_bind_advertises_the_first_private_address() {
        let machine = [
            "127.0.0.1",
            "203.0.113.7",
            "fd00::1",
            "100.64.1.1",
            "10.0.0.1",
        ];
        assert_eq!(
            chosen(None, "0.0.0.0:7946", &machine),
            Some(addr("100.64.1.1:7946"))
        );
        assert_eq!(
            chosen(None, "[::]:7946", &machine),
            Some(addr("[fd00::1]:7946"))
        );
        assert_eq!(
            chosen(None, "[::]:7946", &["::1", "172.31.0.1"]),
            Some(addr("172.31.0.1:7946"))
        );
    }

    #[test]
    fn the_fallbacks_are_a_public_address_and_then_loopback() {
        let machine = ["127.0.0.1", "169.254.3.3", "203.0.113.7", "fd00::1"];
        assert_eq!(
            chosen(None, "0.0.0.0:7946", &machine),
            Some(addr("203.0.113.7:7946"))
        );
        assert_eq!(
            chosen(None, "0.0.0.0:7946", &["127.0.0.1", "::1", "fe80::1"]),
            Some(addr("127.0.0.1:7946"))
        );
    }

    #[test]
    fn a_machine_without_ipv4_is_reached_at_its_ipv6_address() {
        let machine = [
            "127.0.0.1",
            "169.254.3.3",
            "fe80::1",
            "2001:db8::1",
            "fd00::1",
        ];
        let v6 = Some(addr("[fd00::1]:7946"));
        assert_eq!(chosen(None, "0.0.0.0:7946", &machine), v6);
        assert_eq!(chosen(None, "[::]:7946", &machine), v6);
        let machine = || Ok(machine.map(|ip| ip.parse().unwrap()).into());
        let of_ipv4_only = choose(None, addr("0.0.0.0:7946"), false, machine);
        assert_eq!(of_ipv4_only.ok(), Some(addr("127.0.0.1:7946")));
    }

    #[test]
    fn without_any_address_the_error_names_the_bound_one() {
        let error = choose(None, addr("0.0.0.0:7946"), true, || Ok(vec![])).unwrap_err();
        assert!(error.to_string().contains("0.0.0.0:7946"), "{error}");
    }

    #[test]
    fn the_machines_interfaces_can_be_read() {
        assert!(interfaces().unwrap().iter().any(IpAddr::is_loopback));
    }
}
