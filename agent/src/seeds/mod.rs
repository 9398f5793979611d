//! Seeds that stand for a changing list of addresses: `srv=NAME` and `exec=COMMAND`.
//!
//! Only the configuration can name them. An RPC client must not be able to run a command as the agent.

mod srv;

use std::time::Duration;

use crate::{shell, text};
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

/// Splits a command's output: a JSON list, or words between commas and white space.
fn split(output: &str) -> Vec<String> {
    if let Ok(list) = serde_json::from_str(output) {
        return list;
    }
    let words = output.split(|c: char| c == ',' || c.is_whitespace());
    words.filter(|it| !it.is_empty()).map(Into::into).collect()
}

/// Configured seeds, with the addresses that each source last returned.
#[derive(Debug, Default)]
pub(crate) struct SeedList {
    fixed: Vec<String>,
    dynamic: Vec<DynamicSeed>,
}

#[derive(Debug)]
struct DynamicSeed {
    written: String,
    source: Source,
    addresses: Vec<String>,
}

impl SeedList {
    /// Parses the seeds without looking any up. The error is a message for the operator.
    pub(crate) fn new(seeds: &[String]) -> Result<Self, String> {
        let mut list = Self::default();
        for seed in seeds {
            match Source::parse(seed).transpose()? {
                None => list.fixed.push(seed.clone()),
                Some(source) => list.dynamic.push(DynamicSeed {
                    written: seed.clone(),
                    source,
                    addresses: Vec::new(),
                }),
            }
        }
        Ok(list)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fixed.is_empty() && self.dynamic.is_empty()
    }

    /// Returns whether the addresses can change.
    pub(crate) fn is_dynamic(&self) -> bool {
        !self.dynamic.is_empty()
    }

    /// Asks all sources again, and returns whether all have answered. One that fails is logged and
    /// keeps its addresses.
    pub(crate) async fn refresh(&mut self) -> bool {
        let mut complete = true;
        for seed in &mut self.dynamic {
            match seed.source.addresses().await {
                Ok(addresses) => seed.addresses = addresses,
                Err(why) => {
                    let written = &seed.written;
                    let why = text::line(&why);
                    tracing::warn!(target: "agent", "Cannot get seeds from '{written}': {why}");
                    complete = false;
                }
            }
        }
        complete
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        let found = self.dynamic.iter().flat_map(|it| &it.addresses);
        self.fixed.iter().chain(found).cloned().collect()
    }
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
            let error = SeedList::new(&[seed.to_owned()]).unwrap_err();
            assert!(error.contains(seed), "{error}");
        }
    }

    #[tokio::test]
    async fn a_long_list_is_sampled_and_outlasts_a_failure_of_its_command() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines: Vec<_> = (0..5000).map(|n| format!("host-{n}")).collect();
        std::fs::write(&file, lines.join("\n")).unwrap();
        let seeds = [
            "fixed".to_owned(),
            format!("exec=cat {}", file.path().display()),
        ];
        let mut list = SeedList::new(&seeds).unwrap();
        assert!(list.refresh().await);
        let found = list.addresses();
        assert_eq!((found.len(), &*found[0]), (MAX_ADDRESSES + 1, "fixed"));
        drop(file);
        assert!(!list.refresh().await);
        assert_eq!(list.addresses(), found);
    }
}
