//! The ways in which a valid scenario may test less than its author thinks.

use std::time::Duration;

use super::fault::{Fault, Traffic};
use super::model::Model;
use super::plan::draws;
use super::tables::network::Network;
use super::values::units::Span;
use super::work::Work;

/// The kinds of work that a fault can delay, with their names in a sentence.
const KINDS: [(&str, &str); 4] = [
    ("event", "event"),
    ("query", "query"),
    ("state", "write"),
    ("message", "direct message"),
];

impl Model {
    /// Returns a sentence for each way in which a run may differ from what its file seems to say.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut all = Vec::from_iter(self.overrun());
        all.extend(self.wording.warnings.iter().cloned());
        // An audit draws its faults and work independently.
        if !self.expect.audit {
            all.extend(self.unmet_faults());
            all.extend(self.hidden_fault());
        }
        all
    }

    /// Returns `true` if it has events, queries, writes or direct messages.
    pub(in crate::scenario) fn offers_work(&self) -> bool {
        KINDS
            .iter()
            .any(|(kind, _)| self.offers(kind, Duration::ZERO, Duration::MAX))
    }

    /// Describes the faults during which no work is offered. Each kind that has a deadline counts by itself.
    fn unmet_faults(&self) -> Vec<String> {
        let expect = &self.expect;
        let deadlines = [
            expect.delivered_to_all_within,
            expect.answered_by_all_within,
            expect.state_visible_within,
        ];
        let judged = KINDS
            .iter()
            .zip(deadlines)
            .filter(|(_, deadline)| deadline.is_some());
        let mut groups = Vec::from_iter(judged.map(|(&(kind, name), _)| (vec![kind], name)));
        if groups.is_empty() {
            groups.push((KINDS.map(|(kind, _)| kind).into(), "work"));
        }
        let unmet = groups
            .into_iter()
            .filter_map(|(kinds, name)| self.unmet_by(&kinds, name));
        unmet.collect()
    }

    fn unmet_by(&self, kinds: &[&str], name: &str) -> Option<String> {
        let offers = |from, until| kinds.iter().any(|kind| self.offers(kind, from, until));
        offers(Duration::ZERO, Duration::MAX).then_some(())?;
        let mut unmet = self.faults.iter().enumerate().filter(|(_, fault)| {
            let (from, until) = self.period(fault);
            fault.query.is_none() && !offers(from, until) && !self.is_negligible(fault)
        });
        let (nth, first) = unmet.next()?;
        let others = match unmet.count() {
            0 => String::new(),
            more => format!(", nor {more} more of the faults"),
        };
        let is_cut_short = |work: &Work| {
            kinds.contains(&work.kind())
                && work.until.is_none()
                && work.end(self.lasts.0) <= first.at.0
        };
        let remedy = if self.work.iter().any(is_cut_short) {
            ". Work ends 30 seconds before the run does, unless it has an `until`"
        } else {
            ""
        };
        Some(format!(
            "no {name} meets fault.{nth}, the {} at {}{others}{remedy}",
            first.kind().replace('_', " ") + " fault",
            first.at
        ))
    }

    /// Returns the time in which work meets a fault. For one that takes no time, that is the rest of the run.
    fn period(&self, fault: &Fault) -> (Duration, Duration) {
        let end = fault
            .end(self.cluster.nodes)
            .filter(|&end| end > fault.at.0);
        (fault.at.0, end.unwrap_or(Duration::MAX))
    }

    /// Returns `true` if work of this kind is scheduled at some time in `from..until`.
    fn offers(&self, kind: &str, from: Duration, until: Duration) -> bool {
        let is_due = |work: &Work| {
            let Span(every) = work.every;
            let turns = from
                .saturating_sub(work.from.0)
                .as_nanos()
                .div_ceil(every.as_nanos().max(1));
            let next = work.from.0.as_nanos() + turns * every.as_nanos();
            work.kind() == kind && next < until.min(work.end(self.lasts.0)).as_nanos()
        };
        let is_asked = |fault: &Fault| fault.query.is_some() && (from..until).contains(&fault.at.0);
        self.work.iter().any(is_due) || kind == "query" && self.faults.iter().any(is_asked)
    }

    /// Describes the first fault that undoes keys of another while both apply to a link. Their keys do not add up.
    fn hidden_fault(&self) -> Option<String> {
        let faults = self.faults.iter().enumerate();
        let changes = Vec::from_iter(
            faults.filter_map(|(nth, fault)| Some((nth, fault, self.changed_by(fault)?))),
        );
        for (upper_nth, upper, own) in &changes {
            for (lower_nth, lower, other) in &changes {
                // A `link` fault takes precedence over a `network` fault, and otherwise the later one does.
                let rank = |fault: &Fault, nth| (fault.link.is_some(), fault.at, nth);
                let hidden = Vec::from_iter(other.iter().copied().filter(|key| !own.contains(key)));
                if !hidden.is_empty()
                    && rank(upper, upper_nth) > rank(lower, lower_nth)
                    && self.coincide(upper, lower)
                {
                    return Some(format!(
                        "fault.{upper_nth} undoes the {} of fault.{lower_nth} where both apply: repeat the value in \
                         it to have both",
                        hidden.join(", ")
                    ));
                }
            }
        }
        None
    }

    /// Returns the keys of links that a fault changes, if any.
    fn changed_by(&self, fault: &Fault) -> Option<Vec<&'static str>> {
        let of_links = fault.link.as_ref().map(|links| links.within(&self.network));
        let changed: Network = of_links.or_else(|| fault.network.clone())?;
        Some(changed.differences(&self.network)).filter(|keys| !keys.is_empty())
    }

    /// Returns `true` if two faults apply to some traffic of one link at the same time.
    fn coincide(&self, one: &Fault, other: &Fault) -> bool {
        let ((from, until), (other_from, other_until)) = (self.period(one), self.period(other));
        if from.max(other_from) >= until.min(other_until) {
            return false;
        }
        let Some((links, other_links)) = one.link.as_ref().zip(other.link.as_ref()) else {
            return true;
        };
        let sides = |fault: &Fault| fault.sides(self.cluster.nodes, &mut draws(self.seed, fault));
        let (own, theirs) = (sides(one), sides(other));
        let meet = |a: usize, b: usize| {
            own[a]
                .iter()
                .any(|node| theirs[b].binary_search(node).is_ok())
        };
        let kinds = [links.traffic, other_links.traffic];
        let share_traffic = kinds.contains(&Traffic::All) || kinds[0] == kinds[1];
        let is_reversible = !links.one_way || !other_links.one_way;
        share_traffic && (meet(0, 0) && meet(1, 1) || is_reversible && meet(0, 1) && meet(1, 0))
    }
}
