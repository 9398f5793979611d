//! The chain of messages behind a late event, a missing response or a false failure.
//!
//! A run repeats exactly, so a second run records the messages that concern the symptom of the first.
//!
//! - `dissect`: what a packet contains
//! - `relevance`: whether that concerns the symptom
//! - `obstacle`: what dropped or delayed it
//! - `recording`: the check that collects such packets
//! - `select`: the few of them that explain the symptom
//! - `moment`: all packets of a short time, whatever they concern

mod dissect;
#[cfg(feature = "internal")]
mod moment;
mod obstacle;
mod recording;
mod relevance;
mod select;

use std::collections::BTreeMap;

#[cfg(feature = "internal")]
pub(crate) use moment::Moment;
pub(crate) use obstacle::Obstacle;
pub(crate) use recording::Recording;

/// The most steps of a chain. Those in the middle give way.
const MAX_STEPS: usize = 40;

/// The least seconds in a node for which a message counts as waiting there.
const LEAST_WAIT: f64 = 0.01;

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
            (Some(obstacle), _) => format!("delayed: {obstacle}"),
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
    /// Adds a step for each node that had the message for a while before it passed it on or delivered it.
    pub(crate) fn note_waits(&mut self) {
        let origin = self.steps.first().map(|step| step.node);
        for &node in self.names.keys().filter(|&&node| Some(node) != origin) {
            let received = self.steps.iter();
            let received = received.filter(|step| step.to == Some(node) && !step.is_lost);
            let Some(since) = received.filter_map(|step| step.arrived).reduce(f64::min) else {
                continue;
            };
            let passes_on = |step: &Step| step.to.is_some() || step.what.starts_with("delivers");
            let own = self
                .steps
                .iter()
                .filter(|step| step.node == node && passes_on(step));
            let next = own.map(|step| step.at).filter(|at| *at >= since);
            if let Some(until) = next.reduce(f64::min).filter(|at| at - since >= LEAST_WAIT) {
                let what = format!("holds it for {:.0} ms", (until - since) * 1e3);
                self.steps.push(Step::note(since, node, what));
            }
        }
    }

    /// Sorts the steps, merges repeated attempts, and bounds the length.
    pub(crate) fn condense(&mut self) {
        self.steps.sort_by(|one, other| one.at.total_cmp(&other.at));
        for step in std::mem::take(&mut self.steps) {
            match self.steps.iter_mut().find(|first| step.is_repeat_of(first)) {
                Some(first) => {
                    let count = first.repeats.map_or(0, |(count, _)| count);
                    first.repeats = Some((count + 1, step.at));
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
