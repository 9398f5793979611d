//! The file calls of each node that can explain a failure: its last ones, and those around each incident.
//!
//! A file is usually damaged long before a check notices, so the last calls alone would not show that.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use serf_runtime::Name;

use super::timeline::Line;

/// The calls that a failure shows before and after an incident, and at the end.
const CONTEXT: usize = 5;

/// The incidents of a node that are kept, and the lines of one.
const MOST_INCIDENTS: usize = 4;
const LONGEST_INCIDENT: usize = 24;

/// The nodes whose calls a failure shows.
const MOST_NODES: usize = 3;

/// How much a line can tell about a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
#[cfg_attr(
    not(feature = "tokio"),
    allow(dead_code, reason = "only tokio services have files")
)]
pub(crate) enum Weight {
    #[default]
    Routine,
    /// A fault has struck a call, or has ended the process.
    Fault,
    /// A write or a sync has failed, or the disk has lost something.
    Damage,
}

/// A line, with its place among those of its node.
type Entry = (u64, Rc<Line>);

/// Consecutive lines, of which some are more than routine.
#[derive(Debug)]
struct Incident {
    weight: Weight,
    entries: Vec<Entry>,
}

#[derive(Debug, Default)]
struct Record {
    count: u64,
    recent: VecDeque<Entry>,
    incidents: Vec<Incident>,
    /// How many further lines belong to the last incident.
    aftermath: usize,
}

impl Record {
    fn add(&mut self, line: Rc<Line>, weight: Weight) {
        self.count += 1;
        let entry = (self.count, line);
        if weight > Weight::Routine {
            if self.aftermath == 0 {
                self.begin_incident();
            }
            self.aftermath = CONTEXT + 1;
        }
        if self.aftermath > 0
            && let Some(incident) = self.incidents.last_mut()
        {
            self.aftermath -= 1;
            incident.weight = incident.weight.max(weight);
            // Of a long one, such as a full disk, the beginning and the end remain.
            if incident.entries.len() == LONGEST_INCIDENT {
                incident.entries.remove(LONGEST_INCIDENT / 2);
            }
            incident.entries.push(entry.clone());
        }
        if self.recent.len() == CONTEXT {
            self.recent.pop_front();
        }
        self.recent.push_back(entry);
    }

    /// Begins an incident with the recent lines. It may replace the oldest of those that weigh least.
    fn begin_incident(&mut self) {
        let indices = 0..self.incidents.len();
        let least = indices.min_by_key(|&index| self.incidents[index].weight);
        if let Some(index) = least.filter(|_| self.incidents.len() == MOST_INCIDENTS) {
            self.incidents.remove(index);
        }
        self.incidents.push(Incident {
            weight: Weight::Routine,
            entries: self.recent.iter().cloned().collect(),
        });
    }

    fn weight(&self) -> Weight {
        let weights = self.incidents.iter().map(|incident| incident.weight);
        weights.max().unwrap_or_default()
    }

    fn lines(&self) -> Vec<String> {
        let of_incidents = self.incidents.iter().flat_map(|it| &it.entries);
        let mut lines = Vec::new();
        let mut last = 0;
        for (number, line) in of_incidents.chain(&self.recent) {
            if *number > last + 1 {
                lines.push(format!("{:>11} {} more", "...", number - last - 1));
            }
            if *number > last {
                lines.push(line.to_string());
                last = *number;
            }
        }
        lines
    }
}

/// The records of the nodes that have used their files, or have been struck at a call.
#[derive(Debug, Default)]
pub(crate) struct FileCalls(BTreeMap<Name, Record>);

impl FileCalls {
    #[cfg_attr(
        not(feature = "tokio"),
        allow(dead_code, reason = "only a service on tokio has files")
    )]
    pub(super) fn add(&mut self, line: Rc<Line>, weight: Weight) {
        if let Some(node) = line.place.node.clone() {
            self.0.entry(node).or_default().add(line, weight);
        }
    }

    /// Adds the end of a process, if its node has a record.
    pub(super) fn add_end(&mut self, line: Rc<Line>) {
        let node = line.place.node.as_ref();
        if let Some(record) = node.and_then(|node| self.0.get_mut(node)) {
            record.add(line, Weight::Fault);
        }
    }

    /// Returns the titles and lines for the first of the nodes that a failure `names`, and for the nodes whose files
    /// were damaged. If there are none of either, it takes those that a fault has struck.
    pub(crate) fn behind(&self, names: &[Name]) -> Vec<(String, Vec<String>)> {
        let named = names.iter().find_map(|name| self.0.get_key_value(name));
        let weighing = |weight| self.0.iter().filter(move |(_, it)| it.weight() == weight);
        let damaged =
            weighing(Weight::Damage).filter(|(name, _)| Some(*name) != named.map(|it| it.0));
        let mut shown = Vec::from_iter(named.into_iter().chain(damaged));
        if shown.is_empty() {
            shown.extend(weighing(Weight::Fault));
        }
        let shown = shown.into_iter().take(MOST_NODES);
        shown
            .map(|(name, record)| (format!("File calls of {name}"), record.lines()))
            .collect()
    }
}
