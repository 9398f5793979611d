//! Configured seeds, including those that stand for a changing list: `srv=NAME` and `exec=COMMAND`.
//!
//! Only the configuration can name the latter. An RPC client must not be able to run a command as the agent.

mod client;
mod resolver;
mod srv;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;
use std::time::Duration;

use tokio::net::lookup_host;

use crate::system::shell;
use crate::system::sync::lock;
use crate::text;
use resolver::Resolver;
pub(crate) use resolver::means_no_address;
use srv::Lookup;

/// How long a command may take to print its addresses.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// How many addresses of one source are used. A cloud tag may select thousands, and a join dials all.
const MAX_ADDRESSES: usize = 32;

#[derive(Debug)]
enum Source {
    Srv(Lookup),
    Command(String),
}

impl Source {
    /// Returns `None` for an ordinary address.
    fn parse(seed: &str) -> Option<Result<Self, String>> {
        let source = match seed.split_once('=')? {
            ("srv", name) => Lookup::parse(name).map(Self::Srv),
            ("exec", command) if command.trim().is_empty() => Err("expected a command".to_owned()),
            ("exec", command) => Ok(Self::Command(command.to_owned())),
            _ => return None,
        };
        Some(source.map_err(|why| format!("Invalid seed '{seed}': {why}")))
    }

    async fn addresses(&self) -> Result<Vec<String>, String> {
        let mut found = match self {
            Self::Srv(lookup) => lookup.run().await?,
            Self::Command(line) => split(&shell::output(line, COMMAND_TIMEOUT).await?),
        };
        fastrand::shuffle(&mut found);
        found.truncate(MAX_ADDRESSES);
        Ok(found)
    }
}

/// Returns whether a seed stands for a changing list of addresses.
pub(crate) fn is_source(seed: &str) -> bool {
    Source::parse(seed).is_some()
}

/// Asks DNS itself whether the host of a seed has no address. The error says why that is not certain.
///
/// The system reports the verdict of the last module in nsswitch.conf, so with one after `dns`, a failure of
/// DNS looks like a name that does not exist.
pub(crate) async fn confirm_no_address(seed: &str) -> Result<(), String> {
    if !resolver::system_uses_dns() {
        return Ok(());
    }
    let address = without_node_name(seed);
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let resolver = Resolver::system();
    for name in resolver.candidates(host.trim_matches(['[', ']'])) {
        if !client::addresses(&resolver, &name).await?.is_empty() {
            return Err(format!("DNS has an address for {name}"));
        }
    }
    Ok(())
}

/// Splits a command's output: a JSON list, or words between commas and white space.
fn split(output: &str) -> Vec<String> {
    if let Ok(list) = serde_json::from_str(output) {
        return list;
    }
    let words = output.split(|c: char| c == ',' || c.is_whitespace());
    words.filter(|it| !it.is_empty()).map(Into::into).collect()
}

/// Seeds that are looked up together: all IP addresses of a list, one host name, or one source.
/// Groups are joined independently, so a slow lookup delays no other.
#[derive(Debug)]
pub(crate) struct SeedGroup {
    kind: Kind,
    /// For a source, what it last returned.
    addresses: Mutex<Vec<String>>,
}

#[derive(Debug)]
enum Kind {
    Literal,
    HostName,
    Source { written: String, source: Source },
}

impl SeedGroup {
    /// Parses seeds without looking any up. The error is a message for the operator.
    pub(crate) fn parse(seeds: &[String]) -> Result<Vec<Self>, String> {
        let mut groups = Vec::new();
        let mut literal = Vec::new();
        for seed in seeds {
            let written = seed.clone();
            match Source::parse(seed).transpose()? {
                Some(source) => {
                    groups.push(Self::new(Kind::Source { written, source }, Vec::new()))
                }
                None if needs_lookup(seed) => groups.push(Self::new(Kind::HostName, vec![written])),
                None => literal.push(written),
            }
        }
        if !literal.is_empty() {
            groups.push(Self::new(Kind::Literal, literal));
        }
        Ok(groups)
    }

    fn new(kind: Kind, addresses: Vec<String>) -> Self {
        let addresses = Mutex::new(addresses);
        Self { kind, addresses }
    }

    /// Returns whether the group always stands for the same addresses.
    pub(crate) fn is_literal(&self) -> bool {
        matches!(self.kind, Kind::Literal)
    }

    /// Returns whether [`refresh`](Self::refresh) can change the addresses.
    pub(crate) fn is_source(&self) -> bool {
        matches!(self.kind, Kind::Source { .. })
    }

    /// Returns whether its addresses come from SRV records, each of which stands for an agent.
    pub(crate) fn is_srv(&self) -> bool {
        matches!(
            self.kind,
            Kind::Source {
                source: Source::Srv(_),
                ..
            }
        )
    }

    /// Asks a source again. If that fails, it keeps its addresses, and the error is a message for the
    /// operator.
    pub(crate) async fn refresh(&self) -> Result<(), String> {
        if let Kind::Source { written, source } = &self.kind {
            let failed =
                |why: String| format!("Cannot get seeds from '{written}': {}", text::line(&why));
            let found = source.addresses().await.map_err(failed)?;
            *lock(&self.addresses) = found;
        }
        Ok(())
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        lock(&self.addresses).clone()
    }

    /// Resolves the addresses, and leaves out those whose lookup fails.
    pub(crate) async fn resolve(&self, default_port: u16) -> BTreeSet<SocketAddr> {
        let mut resolved = BTreeSet::new();
        for seed in self.addresses() {
            let address = without_node_name(&seed);
            let host = address.trim_matches(['[', ']']);
            let has_port = host.contains(':') && host.parse::<IpAddr>().is_err();
            if has_port {
                let found = lookup_host(text::without_brackets(address).to_string()).await;
                resolved.extend(found.into_iter().flatten());
            } else {
                let found = lookup_host((host, default_port)).await;
                resolved.extend(found.into_iter().flatten());
            }
        }
        resolved
    }
}

/// Returns the address of a seed that may be written as `NODE/ADDRESS`.
fn without_node_name(seed: &str) -> &str {
    seed.split_once('/')
        .map_or(seed, |(_node, address)| address)
}

/// Returns whether a seed is a well-formed host name.
fn needs_lookup(seed: &str) -> bool {
    let address = without_node_name(seed);
    let is_ip = text::without_brackets(address)
        .parse::<SocketAddr>()
        .is_ok()
        || address.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    !is_ip && serf_tokio::check_seed(seed).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_split_however_cloud_tools_format_it() {
        for output in [
            "a\n[::1]:1\n",
            "a\t[::1]:1\r\n",
            "a, [::1]:1",
            r#"["a", "[::1]:1"]"#,
        ] {
            assert_eq!(split(output), ["a", "[::1]:1"], "{output}");
        }
    }

    #[test]
    fn a_malformed_source_is_refused_by_name() {
        for seed in ["exec= ", "srv=", "srv=a b", "srv=a@dns.example"] {
            let error = SeedGroup::parse(&[seed.to_owned()]).unwrap_err();
            assert!(error.contains(seed), "{error}");
        }
    }

    #[tokio::test]
    async fn a_long_list_is_sampled_and_outlasts_a_failure_of_its_command() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines: Vec<_> = (0..5000).map(|n| format!("host-{n}")).collect();
        std::fs::write(&file, lines.join("\n")).unwrap();
        let seeds = [format!("exec=cat {}", file.path().display())];
        let group = SeedGroup::parse(&seeds).unwrap().remove(0);
        group.refresh().await.unwrap();
        let found = group.addresses();
        assert_eq!(found.len(), MAX_ADDRESSES);
        drop(file);
        assert!(group.refresh().await.is_err());
        assert_eq!(group.addresses(), found);
    }

    #[test]
    fn each_seed_that_needs_a_lookup_is_a_group_of_its_own() {
        let seeds = ["a", "10.0.0.1", "b:1", "n/[::1]:1", "[::2]"].map(String::from);
        let groups = SeedGroup::parse(&seeds).unwrap();
        let groups: Vec<_> = groups
            .iter()
            .map(|group| group.addresses().join(" "))
            .collect();
        assert_eq!(groups, ["a", "b:1", "10.0.0.1 n/[::1]:1 [::2]"]);
    }
}
