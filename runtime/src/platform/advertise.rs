//! Selects the address that a node advertises (wire-protocol reference, section 6.15).

use std::fs;
use std::net::{IpAddr, SocketAddr};

use if_addrs::IfAddr;

use crate::api::error::BindError;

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

/// Name prefixes of the bridges that container and VM runtimes create. Every host has the same address
/// on them.
const LOCAL_BRIDGES: [&str; 7] = ["docker", "br-", "podman", "cni", "virbr", "lxcbr", "lxdbr"];

/// One address of an interface.
struct Candidate {
    interface: String,
    index: Option<u32>,
    ip: IpAddr,
    prefix_len: u8,
}

impl Candidate {
    /// An address can have a label, as in `eth0:1`.
    fn interface_name(&self) -> &str {
        self.interface.split(':').next().unwrap_or_default()
    }

    /// Returns whether other hosts cannot reach its interface. They can reach a bridge that has the
    /// default route.
    fn is_host_local(&self, default: Option<&str>) -> bool {
        let name = self.interface_name();
        let is_bridge = LOCAL_BRIDGES.iter().any(|prefix| name.starts_with(prefix));
        matches!(name, "lo" | "lo0") || (is_bridge && default != Some(name))
    }
}

/// Returns the addresses of the interfaces that are up.
pub(crate) fn interfaces() -> std::io::Result<Vec<IpAddr>> {
    Ok(candidates()?.iter().map(|candidate| candidate.ip).collect())
}

/// Returns the addresses that a node may advertise, in order of preference.
pub(crate) fn advertisable() -> std::io::Result<Vec<IpAddr>> {
    Ok(by_preference(candidates()?, default_interface().as_deref()))
}

fn candidates() -> std::io::Result<Vec<Candidate>> {
    let up = if_addrs::get_if_addrs()?
        .into_iter()
        .filter(if_addrs::Interface::is_oper_up);
    let candidates = up.map(|interface| Candidate {
        ip: interface.ip(),
        prefix_len: match &interface.addr {
            IfAddr::V4(addr) => addr.prefixlen,
            IfAddr::V6(addr) => addr.prefixlen,
        },
        index: interface.index,
        interface: interface.name,
    });
    Ok(candidates.collect())
}

/// Orders addresses as HashiCorp's Serf does: those on the default route's interface come first, and
/// then those of larger networks, which puts a virtual /32 address last. Unlike there, an interface that
/// other hosts cannot reach is left out, unless no other has a routable address.
fn by_preference(mut candidates: Vec<Candidate>, default: Option<&str>) -> Vec<IpAddr> {
    let is_reachable =
        |candidate: &Candidate| !candidate.is_host_local(default) && rank(candidate.ip) <= PUBLIC;
    if candidates.iter().any(is_reachable) {
        // Loopback stays as the last resort of a socket that lacks the family of the routable address.
        candidates
            .retain(|candidate| !candidate.is_host_local(default) || candidate.ip.is_loopback());
    }
    candidates.sort_by_key(|candidate| {
        let is_default = default == Some(candidate.interface_name());
        (
            candidate.is_host_local(default),
            !is_default,
            candidate.prefix_len,
            candidate.index,
        )
    });
    candidates.iter().map(|candidate| candidate.ip).collect()
}

/// Returns the interface of the IPv4 default route, or else of the IPv6 one. Only Linux has these files.
fn default_interface() -> Option<String> {
    let read =
        |name| fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default();
    default_route(&read("route"), &read("ipv6_route"))
}

/// Returns the interface of the default route with the lowest metric in the kernel's tables.
fn default_route(ipv4: &str, ipv6: &str) -> Option<String> {
    let of_ipv4 = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        // An unreachable route has `*` for its interface.
        [interface, "00000000", _, _, _, _, metric, "00000000", ..] if interface != "*" => {
            Some((metric.parse::<u32>().ok()?, interface.to_owned()))
        }
        _ => None,
    };
    let of_ipv6 = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [_, "00", _, _, _, metric, _, _, _, interface] if interface != "lo" => {
            Some((u32::from_str_radix(metric, 16).ok()?, interface.to_owned()))
        }
        _ => None,
    };
    let ipv4 = ipv4.lines().filter_map(of_ipv4);
    let ipv6 = ipv6.lines().filter_map(of_ipv6);
    let best = ipv4.min_by_key(|(metric, _)| *metric);
    let best = best.or_else(|| ipv6.min_by_key(|(metric, _)| *metric));
    best.map(|(_, interface)| interface)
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
    fn the_default_route_beats_bridges_management_links_and_virtual_addresses() {
        let first = |default| {
            let host = [
                ("lo", "10.200.0.1", 8),
                ("docker0", "172.17.0.1", 16),
                ("eth0", "192.168.100.2", 30),
                ("eth1:vip", "10.1.0.99", 32),
                ("eth1", "10.1.0.2", 24),
            ];
            let candidates = (0..)
                .zip(host)
                .map(|(index, (name, ip, prefix_len))| Candidate {
                    interface: name.to_owned(),
                    index: Some(index),
                    ip: ip.parse().unwrap(),
                    prefix_len,
                });
            by_preference(candidates.collect(), default)[0].to_string()
        };
        assert_eq!(first(Some("eth0")), "192.168.100.2");
        assert_eq!(first(Some("eth1")), "10.1.0.2");
        assert_eq!(first(None), "10.1.0.2");
    }

    #[test]
    fn a_container_bridge_is_advertised_only_without_another_routable_address() {
        for (own, expected) in [
            ("203.0.113.5", "203.0.113.5"),
            ("fd00::5", "fd00::5"),
            ("fe80::5", "172.17.0.1"),
        ] {
            let host = [
                ("lo", "127.0.0.1"),
                ("docker0", "172.17.0.1"),
                ("eth0", own),
            ];
            let candidates = host.map(|(name, ip)| Candidate {
                interface: name.to_owned(),
                index: None,
                ip: ip.parse().unwrap(),
                prefix_len: 16,
            });
            let found = || Ok(by_preference(candidates.into(), Some("eth0")));
            let chosen = choose(None, addr("0.0.0.0:7946"), true, found).unwrap();
            assert_eq!(chosen.ip().to_string(), expected);
        }
    }

    #[test]
    fn the_default_route_with_the_lowest_metric_counts_and_ipv4_comes_first() {
        let ipv4 = "Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT\n\
                    tun0 00000000 0100080A 0003 0 0 0 00000080 0 0 0\n\
                    wlan0 00000000 0101A8C0 0003 0 0 600 00000000 0 0 0\n\
                    eth0 00000000 FE00010A 0003 0 0 100 00000000 0 0 0\n";
        let any = "0".repeat(32);
        let ipv6 = format!(
            "{any} 00 {any} 00 {any} 00000400 00000001 00000000 00000003 eth6\n\
             {any} 00 {any} 00 {any} 00000000 00000001 00000000 00200200 lo\n"
        );
        assert_eq!(default_route(ipv4, &ipv6).as_deref(), Some("eth0"));
        assert_eq!(default_route("", &ipv6).as_deref(), Some("eth6"));
        assert_eq!(default_route("", ""), None);
    }

    #[test]
    fn the_machines_interfaces_can_be_read() {
        assert!(interfaces().unwrap().iter().any(IpAddr::is_loopback));
    }
}
