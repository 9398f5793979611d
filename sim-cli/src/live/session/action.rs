//! What a visitor can do to a cluster, and how a link spells it.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use serf_sim::scenario::Live;

use super::MAX_NODES;

/// The highest latency, in milliseconds.
const MAX_LATENCY: f64 = 60_000.0;

/// One intervention. Lists of nodes are ascending and not empty.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "kind", content = "value", rename_all = "lowercase")]
pub(crate) enum Action {
    Crash(Vec<usize>),
    Start(Vec<usize>),
    Cut(Vec<usize>),
    Heal,
    Event(usize),
    /// In milliseconds.
    Latency(f64),
    /// The share of packets.
    Loss(f64),
}

impl Action {
    /// Parses text such as `heal`, `loss:0.1` or `crash:3,7-9`. An error states what was expected.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (kind, value) = text.split_once(':').unwrap_or((text, ""));
        let up_to = |most: f64| {
            let number = value
                .parse::<f64>()
                .ok()
                .filter(|it| (0.0..=most).contains(it));
            number.ok_or_else(|| format!("a {kind} from 0 to {most}"))
        };
        let nodes = || {
            parse_nodes(value)
                .ok_or_else(|| format!("ascending nodes below {MAX_NODES}, such as 3,7-9"))
        };
        match kind {
            "crash" => nodes().map(Self::Crash),
            "start" => nodes().map(Self::Start),
            "cut" => nodes().map(Self::Cut),
            "heal" if value.is_empty() => Ok(Self::Heal),
            "event" => (value.parse().map(Self::Event)).map_err(|_| "one node".to_owned()),
            "latency" => up_to(MAX_LATENCY).map(Self::Latency),
            "loss" => up_to(1.0).map(Self::Loss),
            _ => Err("crash, start, cut, heal, event, latency or loss".to_owned()),
        }
    }

    /// Schedules the action.
    ///
    /// # Errors
    /// Fails if it names a node that does not exist.
    pub(super) fn perform(&self, live: &mut Live) -> Result<(), String> {
        let highest = match self {
            Self::Crash(nodes) | Self::Start(nodes) | Self::Cut(nodes) => nodes.last(),
            Self::Event(node) => Some(node),
            Self::Heal | Self::Latency(_) | Self::Loss(_) => None,
        };
        let count = live.world().len();
        if let Some(node) = highest.filter(|node| **node >= count) {
            return Err(format!("there is no node {node} in a cluster of {count}"));
        }
        match self {
            Self::Crash(nodes) => live.crash(nodes),
            Self::Start(nodes) => live.start_again(nodes),
            Self::Cut(side) => live.cut(side),
            Self::Heal => live.heal(),
            Self::Event(node) => live.event(*node),
            Self::Latency(millis) => {
                live.set_network(Some(Duration::from_secs_f64(millis / 1_000.0)), None);
            }
            Self::Loss(share) => live.set_network(None, Some(*share)),
        }
        Ok(())
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(nodes) => write!(f, "crash:{}", ranges(nodes)),
            Self::Start(nodes) => write!(f, "start:{}", ranges(nodes)),
            Self::Cut(nodes) => write!(f, "cut:{}", ranges(nodes)),
            Self::Heal => f.write_str("heal"),
            Self::Event(node) => write!(f, "event:{node}"),
            Self::Latency(millis) => write!(f, "latency:{millis}"),
            Self::Loss(share) => write!(f, "loss:{share}"),
        }
    }
}

/// The order bounds the length of the list.
fn parse_nodes(text: &str) -> Option<Vec<usize>> {
    let mut nodes = Vec::<usize>::new();
    for range in text.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let range = first.parse::<usize>().ok()?..=last.parse().ok()?;
        if nodes.last() >= Some(range.start()) || range.is_empty() || *range.end() >= MAX_NODES {
            return None;
        }
        nodes.extend(range);
    }
    Some(nodes)
}

fn ranges(nodes: &[usize]) -> String {
    let runs = nodes.chunk_by(|node, next| node.checked_add(1) == Some(*next));
    let ranges = runs.map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    ranges.collect::<Vec<_>>().join(",")
}
