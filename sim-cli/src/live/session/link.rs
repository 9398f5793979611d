//! The part of the page's address that repeats a run.
//!
//! ```text
//! scenario=calm&seed=3&nodes=200&until=12.5&trace=5f0c4e1d9a7b3c28/81234&do=2:crash:7&do=4.25:heal
//! ```
//!
//! Every key is optional. The trace precedes the actions, so that it exposes a link that was cut short.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::action::Action;

/// The maximum length of a link, in bytes.
pub(super) const MAX_LEN: usize = 30_000;

/// The longest run.
pub(super) const MAX_TIME: Millis = Millis(24 * 3_600_000);

/// How many characters of a link an error quotes.
const QUOTED: usize = 40;

/// The time since the start of a run. As text, it is in seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Millis(pub(super) u64);

impl Millis {
    pub(super) fn seconds(self) -> f64 {
        self.0 as f64 / 1_000.0
    }

    fn parse(text: &str) -> Result<Self, String> {
        let most = MAX_TIME.seconds();
        match text.parse::<f64>() {
            Ok(time) if (0.0..=most).contains(&time) => Ok(Self((time * 1_000.0).round() as u64)),
            _ => Err(format!("a time from 0 to {most} seconds")),
        }
    }
}

/// A scenario, a seed and the actions of a visitor.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    pub(super) scenario: String,
    pub(super) seed: Option<u64>,
    pub(super) nodes: Option<usize>,
    /// The gossip interval, in milliseconds.
    pub(super) interval: Option<u64>,
    pub(super) fanout: Option<u8>,
    /// How far the run had come when the link was made.
    pub(super) until: Option<Millis>,
    /// Its trace hash at that time.
    pub(super) trace: Option<String>,
    /// In the order of their times.
    pub(super) actions: Vec<(Millis, Action)>,
}

impl Link {
    /// The default scenario is an idle cluster, so that all faults come from the page.
    pub(crate) const IDLE: &str = "calm";

    /// Returns a link to the start of a scenario.
    pub(crate) fn new(scenario: Option<&str>, nodes: Option<usize>, seed: Option<u64>) -> Self {
        Self {
            scenario: scenario.unwrap_or(Self::IDLE).to_owned(),
            seed,
            nodes,
            interval: None,
            fanout: None,
            until: None,
            trace: None,
            actions: Vec::new(),
        }
    }

    /// Parses a whole address, or the part after its `#`.
    pub(crate) fn parse(address: &str) -> Result<Self, String> {
        let text = address.split_once('#').map_or(address, |it| it.1).trim();
        if text.len() > MAX_LEN {
            return Err(format!(
                "the link is too long: the limit is {MAX_LEN} bytes"
            ));
        }
        let mut link = Self::new(None, None, None);
        let mut seen = BTreeSet::new();
        for (key, value) in form_urlencoded::parse(text.as_bytes()) {
            let is_new = seen.insert(key.clone()) || key == "do";
            let set = match is_new {
                true => link.set(&key, &value),
                false => Err("this key only once".to_owned()),
            };
            set.map_err(|expected| {
                let found = quoted(&format!("{key}={value}"));
                format!("the link is damaged: it has {found}, expected {expected}")
            })?;
        }
        if link.trace.is_some() && link.until.is_none() {
            return Err("the link is damaged: it has a trace, but no `until`".to_owned());
        }
        Ok(link)
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "scenario" => self.scenario = value.to_owned(),
            "seed" => self.seed = Some(number(value)?),
            "nodes" => self.nodes = Some(number(value)?),
            "interval" => self.interval = Some(number(value)?),
            "fanout" => self.fanout = Some(number(value)?),
            "until" => self.until = Some(Millis::parse(value)?),
            "trace" if is_trace(value) => self.trace = Some(value.to_owned()),
            "trace" => return Err("a hash such as 5f0c4e1d9a7b3c28/81234".to_owned()),
            "do" => {
                let (at, action) = value.split_once(':').unwrap_or((value, ""));
                let at = Millis::parse(at)?;
                if self.actions.last().is_some_and(|last| last.0 > at) {
                    return Err("actions in the order of their times".to_owned());
                }
                self.actions.push((at, Action::parse(action)?));
            }
            _ => {
                let keys = "scenario, seed, nodes, interval, fanout, until, trace or do";
                return Err(keys.to_owned());
            }
        }
        Ok(())
    }

    /// Returns the keys of the scenario that the link overrides.
    pub(super) fn overrides(&self) -> Vec<(String, String)> {
        let interval = self.interval.map(|millis| format!("{millis}ms"));
        let all = [
            ("cluster.nodes", self.nodes.map(|it| it.to_string())),
            ("config.gossip_interval", interval),
            ("config.gossip_nodes", self.fanout.map(|it| it.to_string())),
        ];
        let given = all.into_iter();
        given
            .filter_map(|(key, value)| Some((key.to_owned(), value?)))
            .collect()
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("scenario=")?;
        form_urlencoded::byte_serialize(self.scenario.as_bytes())
            .try_for_each(|part| f.write_str(part))?;
        write_pair(f, "seed", self.seed)?;
        write_pair(f, "nodes", self.nodes)?;
        write_pair(f, "interval", self.interval)?;
        write_pair(f, "fanout", self.fanout)?;
        write_pair(f, "until", self.until.map(Millis::seconds))?;
        write_pair(f, "trace", self.trace.as_ref())?;
        for (at, action) in &self.actions {
            write!(f, "&do={}:{action}", at.seconds())?;
        }
        Ok(())
    }
}

fn write_pair(
    f: &mut fmt::Formatter<'_>,
    key: &str,
    value: Option<impl fmt::Display>,
) -> fmt::Result {
    value.map_or(Ok(()), |value| write!(f, "&{key}={value}"))
}

fn number<T: FromStr>(text: &str) -> Result<T, String> {
    let number = text.parse();
    number.map_err(|_| "a whole number that is neither negative nor too large".to_owned())
}

fn is_trace(text: &str) -> bool {
    text.split_once('/').is_some_and(|(hash, entries)| {
        let is_hash = hash.len() == 16 && hash.bytes().all(|it| it.is_ascii_hexdigit());
        is_hash && entries.len() <= 20 && entries.parse::<u64>().is_ok()
    })
}

/// Quotes the start of a stranger's text, with control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}
