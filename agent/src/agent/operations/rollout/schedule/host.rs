//! What a coordinator knows about one host, and the verdicts that the host cannot reach by itself.
//!
//! A host judges its own checks during its turn and its watch. The coordinator adds what the catalogue shows: that the
//! host has gone, or has become unhealthy later in the roll-out. A *legacy* host runs version 0.1.6, which has no
//! watch and expects no restart, so the coordinator does those parts for it.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::agent::operations::rollout::messages::{Purpose, Stage, Status, Terms};
use crate::agent::operations::rollout::plan::{MAX_DURATION, Options};
use crate::agent::operations::rollout::view::Sight;

/// How long after its limit a step that has not ended is given up. Its host has tried to kill it by then.
const KILL_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, Clone)]
pub(in super::super) struct Host {
    pub(in super::super) name: String,
    /// Its value of the tag by which the roll-out proceeds.
    pub(in super::super) zone: String,
    pub(in super::super) status: Status,
    /// Its enrolment has failed.
    pub(in super::super) is_unable: bool,
    pub(in super::super) is_legacy: bool,
    /// The services on which it can show a failure.
    pub(super) checked: BTreeSet<String>,
    /// Whether an earlier roll-out has failed here.
    pub(super) repairs: bool,
    /// Since when it has not answered.
    silent_since: Option<Duration>,
    running_since: Option<Duration>,
    /// Since when a legacy host has been done with a step that is to restart it.
    restart_due_since: Option<Duration>,
    /// Since when the catalogue has shown it as well, after its turn. Until then a trouble may be old news.
    well_since: Option<Duration>,
    troubled_since: Option<Duration>,
}

impl Host {
    /// Creates a host from its reply to the enrolment, and from the catalogue.
    pub(in super::super) fn new(
        name: String,
        zone: String,
        status: Status,
        sight: Option<&Sight>,
    ) -> Self {
        let offered = || {
            sight
                .iter()
                .flat_map(|it| it.offered.keys().cloned())
                .collect()
        };
        let is_legacy = status.checked.is_none();
        Self {
            name,
            zone,
            is_unable: false,
            is_legacy,
            checked: status.checked.clone().unwrap_or_else(offered),
            repairs: status.repairs || (is_legacy && status.drained),
            status,
            silent_since: None,
            running_since: None,
            restart_due_since: None,
            well_since: None,
            troubled_since: None,
        }
    }

    /// Records that its enrolment has failed. In a resumed roll-out it may have run the step, so it is a failure.
    pub(in super::super) fn set_aside(&mut self, purpose: Purpose) {
        self.is_unable = true;
        self.status.stage = match (purpose, self.status.stage) {
            (Purpose::Resume, Stage::Restarted) => Stage::Restarted,
            (Purpose::Resume, _) => Stage::Unreachable,
            (Purpose::Start | Purpose::Check, _) => Stage::Excluded,
        };
    }

    /// Returns whether it answers each request at once, so that the next one should wait.
    pub(in super::super) const fn answers_at_once(&self) -> bool {
        self.is_legacy && self.restart_due_since.is_some()
    }

    /// Begins an attempt.
    pub(super) fn begin(&mut self, terms: &Terms) {
        // The catalogue has had time to catch up with a turn of an earlier attempt.
        self.well_since = (self.status.stage == Stage::Succeeded).then_some(Duration::ZERO);
        self.complete_legacy_status(terms, Duration::ZERO);
    }

    pub(super) fn on_status(&mut self, status: Status, terms: &Terms, now: Duration) {
        // A reply that was in flight does not undo a verdict.
        if self.status.is_open() {
            self.silent_since = None;
            self.is_legacy = status.checked.is_none();
            self.status = status;
            self.complete_legacy_status(terms, now);
        }
    }

    fn complete_legacy_status(&mut self, terms: &Terms, now: Duration) {
        let status = &mut self.status;
        if !self.is_legacy || !matches!(status.stage, Stage::Checking | Stage::Succeeded) {
            return;
        }
        if terms.restart {
            // The only evidence of its restart is a reply from a later version.
            status.stage = Stage::Running;
            "waiting for its agent to return with a later version".clone_into(&mut status.detail);
            self.restart_due_since.get_or_insert(now);
            self.well_since = None;
        } else if !status.excused {
            status.proven.clone_from(&self.checked);
        }
    }

    pub(super) fn on_silence(&mut self, why: &str, wait: Duration, now: Duration) {
        if !self.status.is_open() {
            return;
        }
        if now - *self.silent_since.get_or_insert(now) < wait {
            self.status.detail = format!("no answer: {why}");
            return;
        }
        let (stage, known) = match self.status.stage {
            Stage::Succeeded => (
                Stage::Unhealthy,
                "it has stopped answering while it was watched",
            ),
            Stage::Checking => (
                Stage::Unreachable,
                "the step has succeeded, but its health is not known",
            ),
            Stage::Running => (
                Stage::Unreachable,
                "the step has started, and its result is not known",
            ),
            _ => (
                Stage::Unreachable,
                "it is not known whether the step has started",
            ),
        };
        self.status.fail(stage, format!("{why}; {known}"));
    }

    /// Judges the host by the time and by the catalogue. Returns what the next batch has to wait for.
    pub(super) fn observe(
        &mut self,
        sight: Option<&Sight>,
        options: &Options,
        terms: &Terms,
        now: Duration,
    ) -> Option<String> {
        match self.status.stage {
            Stage::Running => {
                self.limit_step(options, now);
                None
            }
            Stage::Succeeded => self.watch(sight, options, terms, now),
            _ => None,
        }
    }

    fn limit_step(&mut self, options: &Options, now: Duration) {
        let wait = options.turn.wait;
        let limit = options.turn.timeout.unwrap_or(MAX_DURATION);
        let running_since = *self.running_since.get_or_insert(now);
        if self.silent_since.is_some() {
            return;
        }
        if self.is_legacy
            && self
                .restart_due_since
                .is_some_and(|since| now - since >= wait)
        {
            let detail = format!("{wait:?} after the step, its agent still runs version 0.1.6");
            self.status.fail(Stage::Failed, detail);
        } else if now - running_since >= limit + wait + KILL_TIME {
            let detail = format!("the step has not ended, although its limit is {limit:?}");
            self.status.fail(Stage::Unreachable, detail);
        }
    }

    fn watch(
        &mut self,
        sight: Option<&Sight>,
        options: &Options,
        terms: &Terms,
        now: Duration,
    ) -> Option<String> {
        let absence = match sight {
            Some(sight) => sight.absence.clone(),
            None => Some("it has left".to_owned()),
        };
        // Without a pause, a step may restart its agent in the background, so the host gets time to return.
        let may_return = absence.is_some() && options.pause.is_zero();
        if let Some(trouble) = absence.or_else(|| self.trouble(sight?, terms)) {
            let has_fallen = self.well_since.is_some() && !may_return;
            if has_fallen || now - *self.troubled_since.get_or_insert(now) >= options.turn.wait {
                let detail = format!("after its turn, {trouble}");
                self.status.fail(Stage::Unhealthy, detail);
                return None;
            }
            // The services of an agent that has just returned may not have had their first check.
            self.well_since = None;
            return Some(format!("{} to recover: {trouble}", self.name));
        }
        self.troubled_since = None;
        let well_since = *self.well_since.get_or_insert(now);
        let status = &mut self.status;
        let is_unwatched =
            !status.watching && status.watched < options.pause && now - well_since < options.pause;
        if is_unwatched && let Some(sight) = sight {
            // The catalogue does not show the checks of a drained instance.
            status
                .proven
                .retain(|service| sight.serving.contains_key(service));
        }
        (status.watching || is_unwatched)
            .then(|| "the pause to end, in which finished hosts must stay healthy".to_owned())
    }

    /// Returns what the catalogue shows to be wrong with the services that the roll-out judges.
    fn trouble(&self, sight: &Sight, terms: &Terms) -> Option<String> {
        let mut down = sight.down.iter();
        let down =
            down.find(|it| terms.covers(&it.service) && !self.status.ignored.contains(&it.id));
        down.map(|it| it.text.clone()).or_else(|| {
            let mut proven = self.status.proven.iter();
            let gone = proven.find(|service| !sight.offered.contains_key(*service))?;
            Some(format!("the service '{gone}' is not registered"))
        })
    }
}
