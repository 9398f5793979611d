//! Loads scenarios: built-in, from a file, or generated from a seed.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::path::Path;
use std::sync::Once;
use std::time::Duration;

use indicatif::HumanBytes;
use serf_sim::scenario::model::Preset;
use serf_sim::scenario::{Builtin, Cluster, Nodes, Span, Trial};

use crate::arguments::pair;
use crate::ready::{self, ReadyFault};
use crate::{BadInput, data, resources};

/// The cluster size from which joining takes seconds of real time.
const MANY: usize = 300;

/// How long a run goes on after its ready faults.
const AFTER_FAULTS: Duration = Duration::from_secs(90);

/// A scenario and its overrides.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Source {
    /// A built-in scenario (see `list`) or a TOML file (default: random, from the seed)
    pub(crate) scenario: Option<String>,
    /// Override the number of nodes
    #[arg(long)]
    pub(crate) nodes: Option<usize>,
    /// Override a scenario key, such as `config.probe_interval=2s` or `fault.0.for=10s`
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = pair)]
    pub(crate) set: Vec<(String, String)>,
    #[arg(long = "fault", value_name = "KIND:NODES", help = ready::help(), value_parser = ReadyFault::parse, requires = "scenario")]
    pub(crate) faults: Vec<ReadyFault>,
}

/// The scenario for each seed.
#[derive(Debug, Clone)]
pub(crate) enum Scenarios {
    /// One scenario for all seeds.
    One(Box<Trial>),
    /// A random scenario per seed, with an optional size and overrides.
    Drawn {
        nodes: Option<usize>,
        overrides: Vec<(String, String)>,
    },
}

impl Source {
    pub(crate) fn load(&self) -> Result<Scenarios, BadInput> {
        let mut overrides = self.set.clone();
        let Some(name) = &self.scenario else {
            return self.drawn(overrides);
        };
        if let Some(nodes) = self.nodes {
            overrides.push(("cluster.nodes".to_owned(), nodes.to_string()));
        }
        let directory = Path::new(name).parent().unwrap_or(Path::new(""));
        let scenario = data::inline(text(name)?, directory, overrides)
            .and_then(|(text, overrides)| self.parse_with_faults(&text, &overrides))
            .map_err(|BadInput(what)| BadInput(format!("{name}: {what}")))?;
        check_memory(&scenario)?;
        hint(&scenario.cluster);
        warn(&scenario);
        Ok(Scenarios::One(Box::new(scenario)))
    }

    /// Appends the ready faults to those of the file. Overrides of faults and of `lasts` can change them,
    /// so they apply last.
    fn parse_with_faults(&self, text: &str, all: &[(String, String)]) -> Result<Trial, BadInput> {
        if self.faults.is_empty() {
            return parse(text, all);
        }
        let is_late = |it: &(String, String)| it.0 == "lasts" || it.0.starts_with("fault.");
        let (late, mut early): (Vec<_>, Vec<_>) = all.iter().cloned().partition(is_late);
        let lasts = parse(text, &early)?.lasts.0;
        for fault in &self.faults {
            let trial = parse(text, &early)?;
            early.extend(fault.overrides(&trial));
            // The fault has to begin within the run.
            let longer = lasts.max(trial.calm_from() + AFTER_FAULTS);
            early.push(("lasts".to_owned(), Span(longer).to_string()));
        }
        let trial = parse(text, &[&early[..], &late].concat())?;
        let longer = lasts.max(ready::last_end(&trial) + AFTER_FAULTS);
        early.push(("lasts".to_owned(), Span(longer).to_string()));
        parse(text, &[early, late].concat())
    }

    fn drawn(&self, overrides: Vec<(String, String)>) -> Result<Scenarios, BadInput> {
        let most = Cluster::MOST;
        match self.nodes {
            Some(nodes) if !(2..=most).contains(&nodes) => Err(BadInput(format!(
                "--nodes is {nodes}, expected 2 to {most} for a random scenario"
            ))),
            nodes => Ok(Scenarios::Drawn { nodes, overrides }),
        }
    }

    /// Sets an override, replacing any earlier one for the same key.
    pub(crate) fn replace(&mut self, key: &str, value: String) {
        self.set.retain(|(other, _)| other != key);
        self.set.push((key.to_owned(), value));
    }

    /// Returns the command-line arguments that select this scenario.
    pub(crate) fn arguments(&self) -> String {
        let mut out = String::new();
        if let Some(name) = &self.scenario {
            out.push_str(&format!(" {}", quoted(name)));
        }
        if let Some(nodes) = self.nodes {
            out.push_str(&format!(" --nodes {nodes}"));
        }
        for fault in &self.faults {
            out.push_str(&format!(" --fault {}", quoted(&fault.to_string())));
        }
        out + &options("--set", &self.set)
    }
}

/// Returns an option for each pair, as a shell reads them, each after a space.
pub(crate) fn options(name: &str, pairs: &[(String, String)]) -> String {
    let mut out = String::new();
    for (key, value) in pairs {
        out.push_str(&format!(" {name} {}", quoted(&format!("{key}={value}"))));
    }
    out
}

impl Scenarios {
    /// Returns the scenario for a seed.
    pub(crate) fn of(&self, seed: u64) -> Result<Trial, BadInput> {
        match self {
            Self::One(scenario) => Ok((**scenario).clone()),
            Self::Drawn { nodes, overrides } => {
                let drawn = Trial::draw(seed, *nodes);
                match overrides.is_empty() {
                    true => Ok(drawn),
                    false => parse(&drawn.to_toml(), overrides),
                }
            }
        }
    }
}

/// Refuses the keys of `--beside` that do not take effect, because they would label the results.
pub(crate) fn check_effective(
    beside: &[(String, String)],
    scenario: &Trial,
) -> Result<(), BadInput> {
    match first_ineffective(beside, scenario) {
        Some((setting, why)) => Err(BadInput(format!(
            "--beside {setting} would have no effect: {why}"
        ))),
        None => Ok(()),
    }
}

/// Returns the first of a scenario's overrides that does not take effect, and the reason.
pub(crate) fn first_ineffective(
    overrides: &[(String, String)],
    scenario: &Trial,
) -> Option<(String, &'static str)> {
    let mut model = scenario.model();
    let has_own_presets = model.roster.is_all(Preset::Hashicorp);
    if has_own_presets {
        model.config.preset = Some(Preset::Hashicorp);
    }
    let mut overridden = model.config.overridden();
    for variant in model.variants.iter().filter(|it| it.nodes == Nodes::All) {
        let mut config = model.config.clone();
        config.preset = variant.preset.or(variant.config.preset).or(config.preset);
        config.detection_time = variant.detection_time.or(config.detection_time);
        overridden.extend(config.overridden());
    }
    for (key, value) in overrides {
        let setting = overridden
            .iter()
            .find(|(name, _)| key.strip_prefix("config.") == Some(name));
        let why = match (key.as_str(), setting) {
            (_, Some((_, why))) => *why,
            ("config.preset", _) if has_own_presets && value != "hashicorp" => {
                "each member has a preset of its own"
            }
            _ if key
                .strip_prefix("config.")
                .is_some_and(|setting| model.is_replaced_by_variants(setting)) =>
            {
                "the variants replace it on every node"
            }
            ("seed", _) => "the runs that are compared have the same seeds",
            ("cluster.nodes", _)
                if value
                    .parse()
                    .is_ok_and(|nodes: usize| nodes != scenario.cluster.nodes) =>
            {
                "--nodes replaces it"
            }
            _ => continue,
        };
        return Some((format!("{key}={value}"), why));
    }
    None
}

/// Suggests, once, how to skip the slow joins of a large cluster.
fn hint(cluster: &Cluster) {
    static SHOWN: Once = Once::new();
    let joins = !cluster.knows_itself() && !cluster.cold && cluster.joined.is_none();
    if joins && cluster.nodes >= MANY {
        SHOWN.call_once(|| {
            errln!(
                "hint: {} nodes join one by one, which is slow; --set cluster.joined=true \
                 skips the joins, and =false hides this hint",
                cluster.nodes
            );
        });
    }
}

fn check_memory(scenario: &Trial) -> Result<(), BadInput> {
    let needed = scenario.schedule_bytes();
    match resources::shortage(needed) {
        None => Ok(()),
        Some((free, limit)) => Err(BadInput(format!(
            "the faults and work need about {} to schedule, and {limit} leaves {}: repeat them less \
             often, or shorten the run. `--max-memory` overrides the limit",
            HumanBytes(needed),
            HumanBytes(free)
        ))),
    }
}

/// Says, once, how a run may differ from what its scenario seems to say.
fn warn(scenario: &Trial) {
    static SHOWN: Once = Once::new();
    let warnings = scenario.model().warnings();
    if !warnings.is_empty() {
        SHOWN.call_once(|| errln!("warning: {}", warnings.join("\nwarning: ")));
    }
}

pub(crate) fn parse(text: &str, overrides: &[(String, String)]) -> Result<Trial, BadInput> {
    let overrides: Vec<(&str, &str)> = overrides
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    Trial::parse_with(text, &overrides).map_err(|error| BadInput(error.to_string()))
}

fn text(name: &str) -> Result<String, BadInput> {
    if let Some(builtin) = Builtin::all().iter().find(|it| it.name == name) {
        return Ok(builtin.toml.to_owned());
    }
    if !Path::new(name).exists() {
        return Err(BadInput(format!(
            "there is no scenario {name:?}, expected a file or a name from `serf-sim list`"
        )));
    }
    read_scenario(name)
}

pub(crate) fn read_scenario(path: &str) -> Result<String, BadInput> {
    read(path, 16)
}

/// Reads a file of results, or a baseline.
pub(crate) fn read_results(path: &str) -> Result<String, BadInput> {
    read(path, 512)
}

/// Reads a text file of limited size, ignoring a byte order mark.
fn read(path: &str, max_mebibytes: u64) -> Result<String, BadInput> {
    let bytes = read_bytes(path, max_mebibytes)?;
    decoded(&bytes).map_err(|wrong| BadInput(format!("{path} {wrong}")))
}

/// Reads a file of limited size.
pub(crate) fn read_bytes(path: &str, max_mebibytes: u64) -> Result<Vec<u8>, BadInput> {
    let wrong = |error| BadInput(format!("{path}: {error}"));
    let file = File::open(path).map_err(wrong)?;
    let most = max_mebibytes << 20;
    let size = file.metadata().map_or(0, |it| it.len());
    // A pipe has no size.
    let mut bytes = Vec::new();
    if size > most || file.take(most + 1).read_to_end(&mut bytes).map_err(wrong)? as u64 > most {
        return Err(BadInput(format!(
            "{path} has more than {max_mebibytes} MiB, which is the limit for such a file"
        )));
    }
    Ok(bytes)
}

/// Decodes the contents of a text file.
pub(crate) fn decoded(bytes: &[u8]) -> Result<String, String> {
    let wide = matches!(
        bytes,
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, _, ..] | [_, 0, ..]
    );
    if wide {
        return Err("is UTF-16: save it as UTF-8".to_owned());
    }
    let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let (before, after) = bytes.split_at(error.valid_up_to());
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        let byte = after.first().copied().unwrap_or_default();
        format!(
            "has the byte {byte:#04x} at line {line}, which suggests a legacy code page: \
             save it as UTF-8"
        )
    })?;
    Ok(text.to_owned())
}

/// Checks that a file is writable before a long run starts, without changing its contents.
pub(crate) fn check_writable(path: &str) -> Result<(), BadInput> {
    let there = std::fs::symlink_metadata(path).is_ok();
    // Do not open special files: closing a FIFO would end its reader's input.
    if std::fs::metadata(path).is_ok_and(|it| !it.is_file() && !it.is_dir()) {
        return Ok(());
    }
    let opened = OpenOptions::new().append(true).create(true).open(path);
    let checked = opened.and_then(|_| match there {
        true => Ok(()),
        false => std::fs::remove_file(path),
    });
    checked.map_err(|error| BadInput(format!("{path}: {error}")))
}

pub(crate) fn write(path: &str, text: &str) -> Result<(), BadInput> {
    std::fs::write(path, text).map_err(|error| BadInput(format!("{path}: {error}")))
}

/// Writes a file that a later command reads. A crash or a full disk leaves its earlier contents.
pub(crate) fn replace(path: &Path, text: &str) -> Result<(), BadInput> {
    let partial = path.with_extension(format!("{}.partial", std::process::id()));
    let written = File::create(&partial).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(&partial, path)
    });
    written.map_err(|error| {
        let _absent = std::fs::remove_file(&partial);
        BadInput(format!("{}: {error}", path.display()))
    })
}

/// Quotes a word for the shell.
pub(crate) fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./=:%,+".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_as_editors_save_it_or_refused_with_the_cause() {
        assert_eq!(decoded("\u{feff}é".as_bytes()), Ok("é".to_owned()));
        for wide in [&b"\xff\xfea\0"[..], b"\xfe\xff\0a", b"a\0b\0", b"\0a\0b"] {
            let message = decoded(wide).expect_err("it is no UTF-8");
            assert!(message.starts_with("is UTF-16"), "{message}");
        }
        let message = decoded(b"a\nb\xe9").expect_err("it is no UTF-8");
        assert!(
            message.starts_with("has the byte 0xe9 at line 2"),
            "{message}"
        );
    }
}
