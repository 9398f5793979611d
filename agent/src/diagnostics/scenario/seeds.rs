//! Finds the addresses of an agent's seeds, by which they are matched to members.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Setup;
use crate::cluster::seeds::is_source;
use crate::text::without_brackets;

/// How long a host name may take to resolve. All are resolved at once.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// A seed and what it resolves to.
#[derive(Debug)]
pub(crate) struct Seed {
    pub(super) written: String,
    pub(super) addrs: Vec<SocketAddr>,
}

/// Resolves the configured addresses, and those that have been `found` through `srv=` and `exec=`.
/// `default_port` is the agent's own. A seed that does not resolve has no address.
pub(crate) async fn resolve_seeds(
    setup: &Setup,
    found: Vec<String>,
    default_port: u16,
) -> Vec<Seed> {
    let fixed = setup.seeds.iter().filter(|seed| !is_source(seed));
    let all: BTreeSet<String> = fixed.cloned().chain(found).collect();
    let lookups = all.into_iter().map(|written| async move {
        let addrs = resolve(&written, default_port).await.unwrap_or_default();
        Seed { written, addrs }
    });
    let mut seeds = JoinSet::from_iter(lookups).join_all().await;
    seeds.sort_by(|a, b| a.written.cmp(&b.written));
    seeds
}

async fn resolve(seed: &str, default_port: u16) -> Option<Vec<SocketAddr>> {
    let found = timeout(LOOKUP_TIMEOUT, lookup_host(with_port(seed, default_port))).await;
    let canonical = |addr: SocketAddr| SocketAddr::new(addr.ip().to_canonical(), addr.port());
    Some(found.ok()?.ok()?.map(canonical).collect())
}

/// Returns whether a seed is looked up, so that it follows a member that moves.
pub(super) fn is_name(seed: &str) -> bool {
    is_source(seed) || with_port(seed, 0).parse::<SocketAddr>().is_err()
}

/// Returns a seed as `host:port`, without its optional `name/` prefix.
fn with_port(seed: &str, default_port: u16) -> String {
    let address = without_brackets(seed.split_once('/').map_or(seed, |(_, address)| address));
    match address.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => SocketAddr::new(ip, default_port).to_string(),
        Err(_) if address.contains(':') => address.into_owned(),
        Err(_) => format!("{address}:{default_port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_seed_gets_a_port() {
        for (seed, expected) in [
            ("10.0.0.1", "10.0.0.1:9"),
            ("a/10.0.0.1:1", "10.0.0.1:1"),
            ("[10.0.0.1]:1", "10.0.0.1:1"),
            ("::1", "[::1]:9"),
            ("[::1]", "[::1]:9"),
            ("[::1]:1", "[::1]:1"),
            ("seed.example", "seed.example:9"),
            ("seed.example:1", "seed.example:1"),
        ] {
            assert_eq!(with_port(seed, 9), expected);
            assert_eq!(is_name(seed), seed.contains("example"), "{seed}");
        }
    }
}
