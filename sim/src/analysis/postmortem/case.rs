//! Builds a timeline for each period in which a member was marked as failed.

use std::collections::{BTreeMap, BTreeSet};

use serf_core::{Cause, Event, MemberEvent, MemberEventKind, Name};

use super::clocks::Clocks;
use super::witness::{Log, Nanos, Witness};

/// A suspicion expires after this long without a follow-up.
const FORGOTTEN: Nanos = 60_000_000_000;

/// HashiCorp's agents mark a leaving member as failed first, for at most this long.
const LEAVING: Nanos = 2_000_000_000;

/// How far before a suspicion to look for its cause.
const BEFORE: Nanos = 30_000_000_000;

/// A period during which a witness listed a member as failed.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Case {
    /// The member.
    pub member: Name,
    /// The member's condition, according to its own journal or log.
    pub condition: Condition,
    /// When it was first suspected.
    pub accused_at: f64,
    /// When it was first marked as failed.
    pub failed_at: f64,
    /// When the last witness stopped listing it as failed, if that was recorded.
    pub over_at: Option<f64>,
    /// The peak number of witnesses that listed it as failed.
    pub believers: usize,
    /// All witnesses that did so at any time.
    pub by: BTreeSet<Name>,
    /// A readable timeline.
    pub steps: Vec<(f64, String)>,
}

/// A member's condition while it was unresponsive. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Condition {
    /// It has no journal or log.
    Unknown,
    /// Its log is silent from the first time until the second, or until it restarts.
    Silent(f64, Option<f64>),
    /// Its journal ends at this time, so the process or its host stopped.
    Ended(f64),
    /// It was stalled during this interval.
    StoodStill(f64, f64),
    /// It was running but received no datagrams during this interval.
    HeardNobody(f64, f64),
    /// It was partitioned from the nodes that marked it as failed during this interval.
    CutOff(f64, f64),
    /// It was running and receiving traffic.
    Well,
}

/// Finds the cases in the merged events of all witnesses.
pub(super) fn all(witnesses: &[Witness], clocks: &Clocks) -> Vec<Case> {
    let mut about = BTreeMap::<&Name, Vec<Entry<'_>>>::new();
    for (witness, it) in witnesses.iter().enumerate() {
        for (at, ticked, event) in &it.events {
            let member = match event {
                Event::Member(change) => change.member.name(),
                Event::Suspected { member, .. } => member.name(),
                Event::Refuted { .. } => &it.name,
                _ => continue,
            };
            about.entry(member).or_default().push(Entry {
                at: clocks.common(witness, *at),
                witness,
                ticked: *ticked,
                event,
            });
        }
    }
    let mut cases = Vec::new();
    for (member, mut entries) in about {
        entries.sort_by_key(|it| (it.at, it.witness));
        let mut builder = CaseBuilder {
            witnesses,
            clocks,
            member,
            open: None,
            cases: &mut cases,
        };
        entries.iter().for_each(|it| builder.add(it));
        builder.close(None);
    }
    cases.sort_by(|one, other| one.accused_at.total_cmp(&other.accused_at));
    cases
}

/// One witness's event about a member.
struct Entry<'a> {
    at: Nanos,
    witness: usize,
    ticked: bool,
    event: &'a Event,
}

/// Builds one member's cases from its events, in order.
struct CaseBuilder<'a> {
    witnesses: &'a [Witness],
    clocks: &'a Clocks,
    member: &'a Name,
    open: Option<Open>,
    cases: &'a mut Vec<Case>,
}

/// A suspicion that may become a case.
#[derive(Default)]
struct Open {
    accused_at: Nanos,
    last: Nanos,
    failed_at: Option<Nanos>,
    accusers: BTreeSet<Name>,
    holders: BTreeSet<Name>,
    by: BTreeSet<Name>,
    most: usize,
    most_at: Nanos,
    returned: bool,
    /// Whether any witness saw the member leave.
    left: bool,
    steps: Vec<(Nanos, String)>,
}

impl CaseBuilder<'_> {
    fn add(&mut self, entry: &Entry<'_>) {
        let idle = |open: &Open| open.failed_at.is_none() && entry.at - open.last > FORGOTTEN;
        self.open.take_if(|open| idle(open));
        let by = self.witnesses[entry.witness].name.clone();
        match entry.event {
            Event::Suspected { by: accuser, .. } => self.accused(entry, by, accuser),
            Event::Refuted { .. } => {
                if let Some(open) = &mut self.open {
                    let text = format!("{by} refutes the suspicion");
                    open.steps.push((entry.at, text));
                }
            }
            Event::Member(change) if change.kind == MemberEventKind::Failed => {
                self.failed(entry, by, change);
            }
            Event::Member(change) if change.kind != MemberEventKind::Update => {
                if let Some(open) = &mut self.open {
                    open.left |= change.kind == MemberEventKind::Leave;
                }
                self.cleared(entry, &by);
            }
            _ => {}
        }
    }

    fn open(&mut self, at: Nanos) -> &mut Open {
        let open = self.open.get_or_insert_with(|| Open {
            accused_at: at,
            ..Open::default()
        });
        open.last = at;
        open
    }

    fn accused(&mut self, entry: &Entry<'_>, by: Name, accuser: &Name) {
        let own = by == *accuser;
        let recorded = self.witnesses.iter().any(|it| it.name == *accuser);
        let open = self.open(entry.at);
        // A witness's own suspicions come from its own record.
        if (own || !recorded) && open.accusers.insert(accuser.clone()) {
            let text = match (own, entry.ticked) {
                (true, true) => {
                    format!("{by} suspects it after direct and indirect probes timed out")
                }
                (true, false) => format!("{by} suspects it after a push/pull"),
                (false, _) => format!("{by} learns that {accuser} suspects it"),
            };
            open.steps.push((entry.at, text));
        }
    }

    fn failed(&mut self, entry: &Entry<'_>, by: Name, change: &MemberEvent) {
        let open = self.open(entry.at);
        let text = match &change.cause {
            Cause::SuspicionExpired { accusers } => {
                let accusers: Vec<&str> = accusers.iter().map(Name::as_str).collect();
                match accusers.join(", ").as_str() {
                    "" => format!("{by} declares it failed after the suspicion timed out"),
                    accusers => {
                        format!(
                            "{by} declares it failed after the suspicion by {accusers} timed out"
                        )
                    }
                }
            }
            Cause::Declared { by: other } => {
                format!("{by} learns from {other} that it has failed")
            }
            _ => format!("{by} marks it as failed"),
        };
        let declared = matches!(change.cause, Cause::SuspicionExpired { .. });
        if open.failed_at.is_none() || declared {
            open.steps.push((entry.at, text));
        }
        open.failed_at.get_or_insert(entry.at);
        open.by.insert(by.clone());
        open.holders.insert(by);
        if open.holders.len() > open.most {
            open.most = open.holders.len();
            open.most_at = entry.at;
        }
    }

    fn cleared(&mut self, entry: &Entry<'_>, by: &Name) {
        let Some(open) = &mut self.open else {
            return;
        };
        if !open.holders.remove(by) {
            return;
        }
        if !open.returned {
            open.returned = true;
            let text = format!("{by} is the first to stop listing it as failed");
            open.steps.push((entry.at, text));
        }
        if open.holders.is_empty() {
            self.close(Some(entry.at));
        }
    }

    fn close(&mut self, over: Option<Nanos>) {
        let Some(mut open) = self.open.take() else {
            return;
        };
        let Some(failed) = open.failed_at else {
            return;
        };
        let soon = over.is_some_and(|over| over - failed <= LEAVING);
        if open.left && soon && open.accusers.is_empty() {
            return;
        }
        if open.most > 1 {
            let text = format!("{} of the recorded nodes list it as failed", open.most);
            open.steps.push((open.most_at, text));
        }
        if let Some(at) = over {
            let text = "no recorded node lists it as failed any more".to_owned();
            open.steps.push((at, text));
        }
        open.steps.sort_by_key(|step| step.0);
        let seconds = |at| self.clocks.seconds_of(at);
        let steps = open.steps.into_iter();
        self.cases.push(Case {
            member: self.member.clone(),
            condition: self.condition(open.accused_at, (failed, over), &open.by),
            accused_at: seconds(open.accused_at),
            failed_at: seconds(failed),
            over_at: over.map(seconds),
            believers: open.most,
            by: open.by,
            steps: steps.map(|(at, text)| (seconds(at), text)).collect(),
        });
    }

    /// Returns the member's condition before the failure, from its own journals or else its logs.
    /// Partitions need all journals, so `Postmortem::of` adds them later.
    fn condition(
        &self,
        accused: Nanos,
        (failed, over): (Nanos, Option<Nanos>),
        by: &BTreeSet<Name>,
    ) -> Condition {
        let mut recorded = false;
        let mut ended = Nanos::MIN;
        let mut logged = Condition::Unknown;
        let mut isolated = None;
        for (nth, it) in self.witnesses.iter().enumerate() {
            if it.name != *self.member || !self.clocks.is_aligned(nth) {
                continue;
            }
            let common = |at| self.clocks.common(nth, at);
            if common(it.began) > failed {
                continue;
            }
            if let Some(log) = &it.log {
                logged = self.by_log((nth, log), accused, (failed, over), by);
                continue;
            }
            let span = |(from, until): &(Nanos, Nanos)| (common(*from), common(*until));
            let relevant =
                |(from, until): &(Nanos, Nanos)| *from <= failed && *until >= accused - BEFORE;
            let seconds = |at| self.clocks.seconds_of(at);
            let stalls = it.stalls.iter().map(span).filter(relevant);
            let overlap = |(from, until): &(Nanos, Nanos)| failed.min(*until) - accused.max(*from);
            if let Some((from, until)) = stalls.max_by_key(overlap) {
                return Condition::StoodStill(seconds(from), seconds(until));
            }
            if let Some((from, until)) = it.silences.iter().map(span).rfind(relevant) {
                isolated = Some(Condition::HeardNobody(seconds(from), seconds(until)));
            }
            recorded = true;
            ended = ended.max(common(it.ended));
        }
        match (recorded, isolated) {
            (false, _) => logged,
            (true, _) if ended < failed => Condition::Ended(self.clocks.seconds_of(ended)),
            (true, Some(isolated)) => isolated,
            (true, None) => Condition::Well,
        }
    }

    fn by_log(
        &self,
        (nth, log): (usize, &Log),
        accused: Nanos,
        (failed, over): (Nanos, Option<Nanos>),
        by: &BTreeSet<Name>,
    ) -> Condition {
        let seconds = |at| self.clocks.seconds_of(at);
        let next_line = log.next_line(accused - self.clocks.common(nth, 0));
        let next_line = next_line.map(|at| self.clocks.common(nth, at));
        let until = over.unwrap_or(Nanos::MAX);
        let about_accusers = self.witnesses[nth]
            .events
            .iter()
            .filter_map(|(at, _, event)| match event {
                Event::Member(it) if by.contains(it.member.name()) => Some((
                    self.clocks.common(nth, *at),
                    it.kind == MemberEventKind::Failed,
                )),
                _ => None,
            });
        let marks_since = |since| {
            let mut changes = about_accusers.clone();
            changes.any(|(at, failed)| failed && (since..=until).contains(&at))
        };
        // A partitioned node logs nothing before it notices, or after it has marked the other side.
        let has_marked = about_accusers
            .clone()
            .rfind(|it| it.0 <= accused)
            .is_some_and(|it| it.1);
        let silent = next_line.is_none_or(|at| at > failed);
        if has_marked || marks_since(if silent { accused } else { accused - BEFORE }) {
            let until = over.unwrap_or(self.clocks.common(nth, self.witnesses[nth].ended));
            Condition::CutOff(seconds(accused), seconds(until.max(failed)))
        } else if silent {
            Condition::Silent(seconds(accused), next_line.map(seconds))
        } else {
            Condition::Well
        }
    }
}
