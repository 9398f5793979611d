//! The chain of messages behind a late event, a missing response or a false failure.
//!
//! A run repeats exactly, so a second run records the messages that concern the symptom of the first.
//!
//! - `dissect`: what a packet contains
//! - `relevance`: whether that concerns the symptom
//! - `obstacle`: what dropped or delayed it
//! - `recording`: the check that collects such packets
//! - `select`: the few of them that explain the symptom
//! - `waits`: why a node kept a message
//! - `volumes`: the bytes of all packets, by kind
//! - `moment`: all packets of a short time, whatever they concern

mod dissect;
#[cfg(feature = "internal")]
mod moment;
mod obstacle;
mod recording;
mod relevance;
mod select;
#[cfg(feature = "internal")]
mod volumes;
mod waits;

use std::collections::BTreeMap;

#[cfg(feature = "internal")]
pub(crate) use moment::Moment;
pub(crate) use obstacle::Obstacle;
pub(crate) use recording::Recording;
#[cfg(feature = "internal")]
pub use volumes::{KindVolume, Volume, Volumes};
use waits::Trigger;

/// The most steps of a chain. Those in the middle give way.
const MAX_STEPS: usize = 40;

/// The least seconds in a node or a queue for which a message counts as waiting there.
const LEAST_WAIT: f64 = 0.005;

/// What follows the name of a message that its sender repeats.
const AGAIN: &str = " again";

/// The messages that led to a failure, and those that ended it.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Chain {
    /// What the chain follows, such as `the event "deploy" from web-1 to db-2`.
    pub title: String,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// The number of messages that were left out for brevity.
    pub omitted: usize,
    /// The names of the nodes, by index.
    pub names: BTreeMap<usize, String>,
    /// The indices of the scenario's faults that touched a step.
    pub faults: Vec<usize>,
}

/// A message, or something that happened at one node. Times are seconds since the world began.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Step {
    /// When it happened, or the message was sent.
    pub at: f64,
    /// The node, or the sender.
    pub node: usize,
    /// The receiver of a message.
    pub to: Option<usize>,
    /// What happened, or what the message is.
    pub what: String,
    /// Whether the message was dropped.
    pub is_lost: bool,
    /// When the message reached the receiver's host, if that is known.
    pub(crate) arrived: Option<f64>,
    pub(crate) is_stream: bool,
    pub(crate) obstacle: Option<Obstacle>,
    trigger: Trigger,
    /// For how many seconds its sender had kept it, and what that had been waiting for.
    held: Option<(f64, &'static str)>,
    /// The seconds that it spends in the queue that is its obstacle.
    queued: Option<f64>,
    /// Whether it had to wait for the receiver to read it.
    is_queued_at_receiver: bool,
    /// When the faults began that hindered it. It is empty unless the chain has several.
    pub(crate) faults_at: Vec<f64>,
    /// How many more such messages met the same obstacle, and when the last was sent.
    repeats: Option<(usize, f64)>,
}

impl Step {
    pub(crate) fn note(at: f64, node: usize, what: impl Into<String>) -> Self {
        Self {
            at,
            node,
            what: what.into(),
            ..Self::default()
        }
    }

    /// Returns `true` if something dropped or delayed the message.
    #[must_use]
    pub fn is_hindered(&self) -> bool {
        self.obstacle.is_some()
    }

    /// Describes what became of a message, with times that count from `origin`.
    #[must_use]
    pub fn fate(&self, origin: f64) -> String {
        let mut fate = match (self.obstacle, self.arrived) {
            (Some(obstacle), _) if self.is_lost => format!("dropped: {obstacle}"),
            (Some(obstacle), _) => match self.queued.filter(|_| obstacle.is_queue()) {
                Some(wait) if self.repeats.is_some() => {
                    format!("delayed: up to {:.0} ms in {obstacle}", wait * 1e3)
                }
                Some(wait) => format!("delayed: {:.0} ms in {obstacle}", wait * 1e3),
                None => format!("delayed: {obstacle}"),
            },
            (None, Some(at)) => format!("arrives after {:.1} ms", (at - self.at) * 1e3),
            (None, None) => "sent".to_owned(),
        };
        if !self.faults_at.is_empty() {
            let times = Vec::from_iter(
                self.faults_at
                    .iter()
                    .map(|at| format!("{:.3} s", at - origin)),
            );
            fate += &format!(" (the fault at {})", times.join(" or "));
        }
        if let Some((wait, reason)) = self.held {
            fate = format!("waited {:.0} ms for {reason}, {fate}", wait * 1e3);
        }
        match self.repeats {
            Some((count, until)) => format!("{fate}; {count} more until {:.3} s", until - origin),
            None => fate,
        }
    }

    fn is_repeat_of(&self, other: &Self) -> bool {
        let key = |step: &Self| (step.node, step.to, step.obstacle, step.is_lost);
        self.is_hindered()
            && key(self) == key(other)
            && self.faults_at == other.faults_at
            && self.what.trim_end_matches(AGAIN) == other.what.trim_end_matches(AGAIN)
    }
}

impl Chain {
    /// Returns `true` if a message waited for bandwidth, or was dropped for lack of it.
    #[must_use]
    pub fn has_congestion(&self) -> bool {
        let mut obstacles = self.steps.iter().filter_map(|step| step.obstacle);
        obstacles.any(Obstacle::is_queue)
    }

    /// Sorts the steps, merges repeated attempts, and bounds the length.
    pub(crate) fn condense(&mut self) {
        self.steps.sort_by(|one, other| one.at.total_cmp(&other.at));
        for step in std::mem::take(&mut self.steps) {
            match self.steps.iter_mut().find(|first| step.is_repeat_of(first)) {
                Some(first) => {
                    let count = first.repeats.map_or(0, |(count, _)| count);
                    first.repeats = Some((count + 1, step.at));
                    first.queued = first.queued.into_iter().chain(step.queued).reduce(f64::max);
                }
                None => self.steps.push(step),
            }
        }
        if self.steps.len() > MAX_STEPS {
            let middle = MAX_STEPS / 2..self.steps.len() - MAX_STEPS / 2;
            self.omitted += self
                .steps
                .extract_if(middle, |step| step.to.is_some())
                .count();
        }
    }

    /// Returns the chain as lines for a terminal.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!("{}:", self.title)];
        for step in &self.steps {
            let Step { at, what, .. } = step;
            let node = &self.names[&step.node];
            lines.push(match step.to {
                Some(to) => {
                    let arrow = if step.is_lost { "-x" } else { "->" };
                    format!(
                        "{at:>9.3} s  {node} {arrow} {}  {what}, {}",
                        self.names[&to],
                        step.fate(0.0)
                    )
                }
                None => format!("{at:>9.3} s  {node} {what}"),
            });
        }
        if self.omitted > 0 {
            lines.push(format!("further messages left out: {}", self.omitted));
        }
        // The names of an exported cluster are remote input.
        lines
            .iter()
            .map(|line| line.replace(char::is_control, "?"))
            .collect()
    }
}
