//! Decides whether a host's checks show a release to be good. Reads no clock, and performs no I/O.
//!
//! The checks must first pass for a whole period, and then go on passing while the host is watched. Each of the two
//! ends only with results that were obtained after its end, so a slow probe or a long TTL hides no failure.
//!
//! Times count from the end of the step, or from the restart that it has caused.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::drains::Drains;
use super::ledger::Record;
use super::messages::Terms;
use crate::discovery::service::{Evidence, WHOLE_HOST};

/// The limit of the period, which is the default interval of a check. Probes are repeated faster meanwhile.
const MAX_PERIOD: Duration = Duration::from_secs(5);

/// The state of a host before the step, which is not the doing of the release.
#[derive(Debug, Default)]
pub(super) struct Baseline {
    /// The services that have a check.
    pub(super) checked: BTreeSet<String>,
    /// The services that must still have an instance after the step.
    pub(super) expected: BTreeSet<String>,
    /// The instances that are down and will not be judged, with the cause.
    pub(super) ignored: BTreeMap<String, String>,
    /// Those that are down since an earlier roll-out of the handler has failed here. They must recover, or a second bad
    /// release would pass on the very host that the first has broken.
    pub(super) owed: BTreeMap<String, String>,
    /// Whether that roll-out has failed here, and the host gets traffic once it is repaired.
    pub(super) repairs: bool,
}

impl Baseline {
    /// `previous` is the last roll-out that has run the same handler here.
    pub(super) fn new(
        terms: &Terms,
        evidence: &[Evidence],
        previous: Option<&Record>,
        drains: &Drains,
    ) -> Self {
        let failed = previous.filter(|record| record.status.stage.is_verdict());
        let mut baseline = Self {
            repairs: failed.is_some() && !drains.keeps_out(WHOLE_HOST),
            ..Self::default()
        };
        for instance in evidence.iter().filter(|it| terms.covers(&it.service)) {
            let Evidence { id, service, .. } = instance;
            if instance.period.is_some() {
                baseline.checked.insert(service.clone());
            }
            if let Some(failure) = instance.failure.clone() {
                baseline.repairs &= !drains.keeps_out(id);
                let was_judged =
                    |it: &Record| it.terms().covers(service) && !it.status.ignored.contains(id);
                if !failed.is_some_and(was_judged) || drains.excuses(id) {
                    baseline.ignored.insert(id.clone(), failure);
                    continue;
                }
                baseline.owed.insert(id.clone(), failure);
            }
            baseline.expected.insert(service.clone());
        }
        baseline
    }

    /// Names the instances that are down, for the operator. It is empty if there are none.
    pub(super) fn describe(&self) -> String {
        const SHOWN: usize = 5;
        let ignored = self
            .ignored
            .iter()
            .map(|(id, why)| format!("'{id}' is down before the step, and is not judged ({why})"));
        let owed = self.owed.iter().map(|(id, why)| {
            format!("'{id}' is down after an earlier roll-out, and must recover ({why})")
        });
        let mut lines = Vec::from_iter(owed.chain(ignored));
        if let more @ 1.. = lines.len().saturating_sub(SHOWN) {
            lines.truncate(SHOWN);
            lines.push(format!("and {more} more"));
        }
        lines.join("; ")
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Finding {
    Pending,
    Healthy,
    Unhealthy(String),
}

/// In how far a healthy host is a canary.
#[derive(Debug)]
pub(super) struct Proof {
    /// The services that have a check, have stayed up, and get traffic.
    pub(super) services: BTreeSet<String>,
    /// Whether it proves nothing at all, not even that the step can succeed on a host in service.
    pub(super) is_void: bool,
}

#[derive(Debug)]
pub(super) struct Examination {
    terms: Terms,
    expected: Vec<String>,
    ignored: BTreeSet<String>,
    wait: Duration,
    /// Whether a fall is final even during the first period.
    is_watched: bool,
    /// When all checks had first passed, if that was the beginning of a period without a bad result.
    passing_since: Option<Duration>,
    /// When all checks had passed for the first time.
    first_passed: Option<Duration>,
}

impl Examination {
    pub(super) fn new(record: &Record) -> Self {
        Self {
            terms: record.terms(),
            expected: record.services.clone(),
            ignored: record.status.ignored.clone(),
            wait: record.options.wait,
            is_watched: !record.options.watch.is_zero(),
            passing_since: None,
            first_passed: None,
        }
    }

    /// Decides whether the checks have passed for a whole period.
    ///
    /// One result is not enough: the old process may still answer, or the new one may be about to crash.
    pub(super) fn prove(&mut self, evidence: &[Evidence], now: Duration) -> Finding {
        if self.is_watched
            && let Some(why) = self
                .first_passed
                .and_then(|since| self.fall(evidence, since))
        {
            return Finding::Unhealthy(format!("after it had passed its checks, {why}"));
        }
        let wait = self.wait;
        let overdue = |why: String| match now >= wait {
            true => Finding::Unhealthy(format!("{wait:?} after the step, {why}")),
            false => Finding::Pending,
        };
        let Some(since) = self.passing_since else {
            if let Some(why) = self.unproven(evidence, Duration::ZERO) {
                return overdue(why);
            }
            self.passing_since = Some(now);
            self.first_passed.get_or_insert(now);
            return Finding::Pending;
        };
        let stumbled = self.judged(evidence).find(|it| it.failed >= Some(since));
        let stumbled = stumbled.map(|it| format!("the check of '{}' does not keep passing", it.id));
        if let Some(why) = self.fall(evidence, since).or(stumbled) {
            self.passing_since = None;
            return overdue(why);
        }
        let covered = evidence.iter().filter(|it| self.terms.covers(&it.service));
        let period = covered.filter_map(|it| it.period).max().unwrap_or_default();
        self.outlast(evidence, since + period.min(MAX_PERIOD), now)
    }

    /// Decides whether a host that [`prove`](Self::prove) has found healthy stays so until `end`.
    pub(super) fn watch(&self, evidence: &[Evidence], end: Duration, now: Duration) -> Finding {
        match self.relapse(evidence) {
            Some(why) => Finding::Unhealthy(why),
            None => self.outlast(evidence, end, now),
        }
    }

    /// Returns what has gone down since the checks began to pass, even if it has returned.
    pub(super) fn relapse(&self, evidence: &[Evidence]) -> Option<String> {
        let why = self.fall(evidence, self.passing_since?)?;
        Some(format!("after it had passed its checks, {why}"))
    }

    /// Returns what a host that is healthy has shown.
    pub(super) fn proof(&self, evidence: &[Evidence], drains: &Drains) -> Proof {
        let is_checked = |it: &&Evidence| self.terms.covers(&it.service) && it.period.is_some();
        let checked = Vec::from_iter(evidence.iter().filter(is_checked));
        let proofs = checked.iter().filter(|it| {
            it.failure.is_none() && it.fell < self.passing_since && !drains.keeps_out(&it.id)
        });
        let services = BTreeSet::from_iter(proofs.map(|it| it.service.clone()));
        Proof {
            is_void: drains.keeps_out(WHOLE_HOST) || (services.is_empty() && !checked.is_empty()),
            services,
        }
    }

    fn outlast(&self, evidence: &[Evidence], end: Duration, now: Duration) -> Finding {
        match self.unproven(evidence, end) {
            None if now >= end => Finding::Healthy,
            Some(why) if now >= end + self.wait => {
                Finding::Unhealthy(format!("for {:?}, {why}", self.wait))
            }
            _ => Finding::Pending,
        }
    }

    fn judged<'e>(&self, evidence: &'e [Evidence]) -> impl Iterator<Item = &'e Evidence> {
        let is_judged =
            |it: &&Evidence| self.terms.covers(&it.service) && !self.ignored.contains(&it.id);
        evidence.iter().filter(is_judged)
    }

    /// Returns what is missing or down now.
    fn trouble(&self, evidence: &[Evidence]) -> Option<String> {
        let is_missing = |service: &&String| evidence.iter().all(|it| it.service != **service);
        if let Some(service) = self.expected.iter().find(is_missing) {
            return Some(format!("the service '{service}' is not registered"));
        }
        self.judged(evidence)
            .find_map(|it| Some(format!("'{}' is down: {}", it.id, it.failure.as_ref()?)))
    }

    /// Returns what is or has been down since `time`.
    fn fall(&self, evidence: &[Evidence], time: Duration) -> Option<String> {
        self.trouble(evidence).or_else(|| {
            let fallen = self.judged(evidence).find(|it| it.fell >= Some(time))?;
            Some(format!("'{}' went down", fallen.id))
        })
    }

    /// Returns what has not passed its checks since `time`.
    fn unproven(&self, evidence: &[Evidence], time: Duration) -> Option<String> {
        self.trouble(evidence).or_else(|| {
            let is_behind = |it: &&Evidence| it.period.is_some() && it.passed < Some(time);
            let behind = self.judged(evidence).find(is_behind)?;
            Some(format!("the check of '{}' has not passed", behind.id))
        })
    }
}
