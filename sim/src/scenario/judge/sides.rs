//! Judges the figures of each side of a network fault against the limits of `[[expect.sides]]`.

use crate::World;
use crate::check::WorkKind;
use crate::scenario::format::tables::sides::SideBounds;
use crate::scenario::format::values::units::{Share, Span};
use crate::scenario::report::impact::culprit::{Culprit, Subject};
use crate::scenario::report::impact::{Figures, Impact, Side};

/// A limit on one figure.
pub(in crate::scenario) struct Bound<'a> {
    entry: &'a SideBounds,
    pub(super) key: &'static str,
    /// What it requires of a side.
    what: String,
    limit: Limit,
    subject: Subject,
    /// Reads the figure, given the quantile for latencies.
    figure: fn(&Figures, f64) -> Option<f64>,
}

#[derive(Clone, Copy)]
enum Limit {
    MostCount(f64),
    MostTime(Span),
    /// A time that counts from the start of the period.
    MostTimeToNotice(Span),
    LeastShare(Share),
}

/// The side that came closest to a limit, or exceeded it the most.
pub(in crate::scenario) struct Worst {
    pub(in crate::scenario) is_within: bool,
    pub(in crate::scenario) found: String,
    pub(in crate::scenario) culprit: Option<Culprit>,
}

impl SideBounds {
    pub(in crate::scenario) fn bounds(&self) -> Vec<Bound<'_>> {
        let mut bounds = Vec::new();
        let mut add = |key,
                       what: &str,
                       subject,
                       limit: Option<Limit>,
                       figure: fn(&Figures, f64) -> Option<f64>| {
            bounds.extend(limit.map(|limit| Bound {
                entry: self,
                key,
                what: format!("{what} {}", limit.describe()),
                limit,
                subject,
                figure,
            }));
        };
        let part = self
            .quantile
            .map_or(String::new(), |share| format!("{} of ", percent(share.0)));
        add(
            "flaps",
            "flaps per node and minute are",
            Subject::FalseFailures,
            self.flaps.map(Limit::MostCount),
            |side, _| Some(side.flaps),
        );
        add(
            "failures",
            "failures of reachable members per node are",
            Subject::FalseFailures,
            self.failures.map(Limit::MostCount),
            |side, _| Some(side.failures),
        );
        add(
            "noticed_within",
            "the partition is noticed",
            Subject::Other,
            self.noticed_within.map(Limit::MostTimeToNotice),
            |side, _| {
                side.noticed
                    .map(|_| side.noticed_after.unwrap_or(f64::INFINITY))
            },
        );
        add(
            "asked",
            "queries reach",
            Subject::Work(WorkKind::Query),
            self.asked.map(Limit::LeastShare),
            |side, _| side.asked,
        );
        add(
            "replied",
            "responses come from",
            Subject::Work(WorkKind::Response),
            self.replied.map(Limit::LeastShare),
            |side, _| side.replied,
        );
        add(
            "events_within",
            &format!("{part}events arrive"),
            Subject::Work(WorkKind::Event),
            self.events_within.map(Limit::MostTime),
            |side, share| side.events.quantile(share),
        );
        add(
            "writes_within",
            &format!("{part}writes arrive"),
            Subject::Work(WorkKind::Write),
            self.writes_within.map(Limit::MostTime),
            |side, share| side.writes.quantile(share),
        );
        add(
            "messages_within",
            &format!("{part}messages are acknowledged"),
            Subject::Work(WorkKind::Message),
            self.messages_within.map(Limit::MostTime),
            |side, share| side.messages.quantile(share),
        );
        bounds
    }
}

impl Bound<'_> {
    /// Returns the requirement as a sentence.
    pub(in crate::scenario) fn requirement(&self) -> String {
        let place = match &self.entry.nodes {
            Some(nodes) => format!("for the nodes {nodes}"),
            None => "on each side".to_owned(),
        };
        format!("{} a fault, {} {place}", self.entry.when, self.what)
    }

    /// Returns `false` if the period ended before the deadline for noticing its partition.
    fn is_decided_by(&self, figures: &Figures) -> bool {
        match self.limit {
            Limit::MostTimeToNotice(most) => {
                figures.noticed_after.is_some() || figures.seconds >= most.0.as_secs_f64()
            }
            _ => true,
        }
    }

    /// Returns a side that had yet to notice its partition when the run ended, before the deadline.
    pub(in crate::scenario) fn open_side(&self, world: &World, count: usize) -> Option<String> {
        let sides = Impact::sides_among(world, &|node| self.selects(node, count));
        // The last row is of the period in which the run ended.
        let last = sides.last().filter(|last| last.when == self.entry.when)?;
        let is_open = |side: &&Side| {
            (side.fault_at, side.when) == (last.fault_at, last.when)
                && side.figures.noticed.is_some()
                && !self.is_decided_by(&side.figures)
        };
        sides.iter().find(is_open).map(|open| open.side.clone())
    }

    fn selects(&self, node: usize, count: usize) -> bool {
        let nodes = self.entry.nodes.as_ref();
        nodes.is_none_or(|nodes| nodes.may_include(node, count))
    }

    /// Returns the worst side in a scenario of `count` nodes, or `None` if no side has the figure.
    pub(in crate::scenario) fn worst(&self, world: &World, count: usize) -> Option<Worst> {
        let SideBounds { when, quantile, .. } = self.entry;
        let is_selected = |node| self.selects(node, count);
        let sides = Impact::sides_among(world, &is_selected);
        let quantile = quantile.map_or(1.0, |share| share.0);
        let (value, worst) = sides
            .iter()
            .filter(|side| side.when == *when && self.is_decided_by(&side.figures))
            .filter_map(|side| Some(((self.figure)(&side.figures, quantile)?, side)))
            .max_by(|one, other| {
                self.limit
                    .excess(one.0)
                    .total_cmp(&self.limit.excess(other.0))
            })?;
        let shown = self.limit.format(value);
        let Side { side, fault_at, .. } = worst;
        let deadline = match self.limit {
            Limit::MostTime(most) | Limit::MostTimeToNotice(most) => Some(most.0),
            Limit::MostCount(_) | Limit::LeastShare(_) => None,
        };
        Some(Worst {
            is_within: self.limit.excess(value) <= 0.0,
            found: format!("{shown} at worst, for {side} {when} the fault at {fault_at} s"),
            culprit: Impact::culprit(world, worst, &is_selected, self.subject, deadline),
        })
    }
}

impl Limit {
    fn excess(self, value: f64) -> f64 {
        match self {
            Self::MostCount(most) => value - most,
            Self::MostTime(most) | Self::MostTimeToNotice(most) => value - most.0.as_secs_f64(),
            Self::LeastShare(least) => least.0 - value,
        }
    }

    fn describe(self) -> String {
        match self {
            Self::MostCount(most) => format!("at most {most}"),
            Self::MostTime(most) | Self::MostTimeToNotice(most) => format!("within {most}"),
            Self::LeastShare(least) => format!("{} of the nodes", percent(least.0)),
        }
    }

    fn format(self, value: f64) -> String {
        match self {
            Self::MostCount(_) => format!("{value:.3}"),
            _ if value.is_infinite() => "never".to_owned(),
            Self::MostTime(_) | Self::MostTimeToNotice(_) => format!("{value:.3} s"),
            Self::LeastShare(_) => percent(value),
        }
    }
}

fn percent(share: f64) -> String {
    format!("{} %", (share * 1e5).round() / 1e3)
}
