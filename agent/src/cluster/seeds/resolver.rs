//! The system's resolver: its configuration, as in resolv.conf(5), and the meaning of its errors.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use resolv_conf::Config;

pub(super) const DNS_PORT: u16 = 53;

/// The limits that the system's resolver puts on `timeout`, in seconds, and on `attempts`.
const MAX_TIMEOUT: u32 = 30;
const MAX_ATTEMPTS: u32 = 5;

/// How the C libraries word `EAI_NONAME` and `EAI_NODATA`. Rust's error has only the text, which is not
/// translated because the agent sets no locale.
const NO_ADDRESS: &[&str] = &[
    "Name or service not known",
    "No address associated with",
    "Name does not resolve",
    "Name has no usable address",
    "nor servname provided, or not known",
];

/// Returns whether the error of a lookup says that the name has no address. Any other error, such as a
/// timeout or SERVFAIL, says nothing about the name.
pub(crate) fn means_no_address(error: &str) -> bool {
    NO_ADDRESS.iter().any(|text| error.contains(text))
}

/// Returns whether the system asks DNS for the addresses of hosts.
pub(super) fn system_uses_dns() -> bool {
    uses_dns(&std::fs::read_to_string("/etc/nsswitch.conf").unwrap_or_default())
}

/// Reads nsswitch.conf(5). Without a line for hosts, DNS is used.
fn uses_dns(nsswitch: &str) -> bool {
    let mut lines = nsswitch.lines().filter_map(|line| line.split('#').next());
    let hosts = lines.find_map(|line| line.trim_start().strip_prefix("hosts:"));
    hosts.is_none_or(|modules| {
        modules
            .split_whitespace()
            .any(|it| matches!(it, "dns" | "resolve"))
    })
}

/// Which servers to ask, and how.
#[derive(Debug)]
pub(super) struct Resolver {
    pub(super) servers: Vec<SocketAddr>,
    /// How long one server may take for one attempt.
    pub(super) timeout: Duration,
    /// How often each server is asked.
    pub(super) attempts: u32,
    pub(super) tcp_only: bool,
    search: Vec<String>,
    ndots: usize,
}

impl Resolver {
    /// Reads the system's configuration.
    pub(super) fn system() -> Self {
        // Later lines override earlier ones.
        let mut lines = Vec::new();
        if let Some((_, domain)) = gethostname::gethostname().to_string_lossy().split_once('.') {
            lines.push(format!("search {domain}"));
        }
        let file = std::fs::read("/etc/resolv.conf").unwrap_or_default();
        lines.push(String::from_utf8_lossy(&file).into_owned());
        for (variable, keyword) in [("LOCALDOMAIN", "search"), ("RES_OPTIONS", "options")] {
            if let Ok(value) = std::env::var(variable) {
                lines.push(format!("{keyword} {value}"));
            }
        }
        Self::parse(&lines.join("\n"))
    }

    /// Returns the default configuration with one server, and without search domains.
    pub(super) fn at(server: SocketAddr) -> Self {
        Self {
            servers: vec![server],
            ..Self::parse("")
        }
    }

    fn parse(text: &str) -> Self {
        let (config, _ignored_lines) = Config::parse_with_errors(text.as_bytes());
        let mut servers: Vec<_> = text.lines().filter_map(nameserver).collect();
        if servers.is_empty() {
            servers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
        }
        let search = config.get_last_search_or_domain();
        Self {
            servers,
            timeout: Duration::from_secs(config.timeout.clamp(1, MAX_TIMEOUT).into()),
            attempts: config.attempts.clamp(1, MAX_ATTEMPTS),
            tcp_only: config.use_vc,
            search: search.filter(|domain| *domain != ".").cloned().collect(),
            ndots: config.ndots as usize,
        }
    }

    /// Returns the names to try, in order.
    pub(super) fn candidates(&self, name: &str) -> Vec<String> {
        if name.ends_with('.') {
            return vec![name.to_owned()];
        }
        let domains = self.search.iter();
        let mut names: Vec<_> = domains.map(|domain| format!("{name}.{domain}")).collect();
        if name.matches('.').count() >= self.ndots {
            names.insert(0, name.to_owned());
        } else {
            names.push(name.to_owned());
        }
        names
    }
}

/// Reads a `nameserver` line. The zone of a link-local address may be any interface's name.
fn nameserver(line: &str) -> Option<SocketAddr> {
    let value = line.trim_start().strip_prefix("nameserver")?.trim_start();
    let address = value.split([' ', '\t', '#', ';']).next()?;
    let Some((ip, _zone)) = address.split_once('%') else {
        return Some(SocketAddr::new(address.parse().ok()?, DNS_PORT));
    };
    // With a numeric address, the system only looks up the interface.
    ip.parse::<Ipv6Addr>().ok()?;
    (address, DNS_PORT).to_socket_addrs().ok()?.next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_domains_apply_as_in_a_pod() {
        let resolver = Resolver::parse("search ns.svc svc .\noptions ndots:3\n");
        assert_eq!(resolver.candidates("a.b"), ["a.b.ns.svc", "a.b.svc", "a.b"]);
        assert_eq!(resolver.candidates("a.b.c.d")[0], "a.b.c.d");
        assert_eq!(resolver.candidates("a.b."), ["a.b."]);
    }

    #[test]
    fn dns_is_used_unless_the_line_for_hosts_omits_it() {
        for text in [
            "",
            "hosts: files dns myhostname",
            "hosts:\tresolve [!UNAVAIL=return]",
        ] {
            assert!(uses_dns(text), "{text}");
        }
        assert!(!uses_dns("#hosts: dns\nhosts: files myhostname # dns"));
    }

    #[test]
    fn options_and_the_zone_of_a_server_are_kept() {
        let resolver = Resolver::parse("nameserver fe80::53%1\noptions timeout:8 attempts:3\n");
        assert_eq!(resolver.servers, ["[fe80::53%1]:53".parse().unwrap()]);
        assert_eq!((resolver.timeout.as_secs(), resolver.attempts), (8, 3));
    }
}
