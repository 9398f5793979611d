//! A host's records of roll-outs, and the stages through which they go. Reads no clock, and performs no I/O.
//!
//! Times are seconds since 1970. Which of two roll-outs is the newer does not depend on them: every host is enrolled
//! when a roll-out starts, so that is the order of the records.

use serde::{Deserialize, Serialize};

use super::examination::{Baseline, Proof};
use super::messages::{Purpose, Reply, Stage, Status, Step, Terms, TurnOptions};
use super::plan::MAX_DURATION;
use crate::security::signing::Signed;

/// The records that are kept. A roll-out whose record is gone cannot run here.
const MAX_RECORDS: usize = 16;

/// How long an enrolment lets a coordinator start the step, and so how long a signature has an effect.
const ENROLMENT_SECONDS: i64 = 24 * 3600;

/// In place of the end of an enrolment that has been released.
const RELEASED: i64 = i64::MIN;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) step: Step,
    pub(super) signed: Option<Signed>,
    pub(super) options: TurnOptions,
    pub(super) status: Status,
    /// The services that must still have an instance after the step.
    pub(super) services: Vec<String>,
    /// The only attempt that may start the step, and until when.
    attempt: u64,
    enrolled_until: i64,
    /// `None` in a record of version 0.1.6.
    #[serde(default)]
    terms: Option<Terms>,
    /// Whether the agent has restarted since the step began.
    #[serde(default)]
    pub(super) has_restarted: bool,
    /// The member that has asked for the turn in progress to end.
    #[serde(default)]
    pub(super) stopped_by: Option<String>,
}

impl Record {
    pub(super) fn terms(&self) -> Terms {
        self.terms.clone().unwrap_or_default()
    }

    /// Returns whether its latest coordinator has said that it is done.
    pub(super) const fn is_released(&self) -> bool {
        self.enrolled_until == RELEASED
    }

    /// Records that the checks have passed. The watch begins, if there is one.
    pub(super) fn pass(&mut self, proof: Proof) {
        let status = &mut self.status;
        // Only an upgrade from version 0.1.6 gets here without an exit status. It has at least replaced the agent.
        let is_unfinished = status.exit_status.is_none();
        if is_unfinished {
            let note = " It restarted before the step had ended, so it is no canary.";
            status.detail = (status.detail.clone() + note).trim().to_owned();
        }
        status.stage = Stage::Succeeded;
        status.proven = proof.services;
        status.proven.retain(|_| !is_unfinished);
        status.excused = proof.is_void || is_unfinished;
        status.watching = !self.options.watch.is_zero();
    }

    /// Records that the host has stayed healthy for its watch, unless that has ended otherwise.
    pub(super) fn complete_watch(&mut self, proof: &Proof) {
        let status = &mut self.status;
        if std::mem::take(&mut status.watching) {
            status.watched = self.options.watch;
            status
                .proven
                .retain(|service| proof.services.contains(service));
            status.excused |= proof.is_void;
        }
    }

    /// Records that a host which has succeeded has not stayed healthy.
    pub(super) fn condemn(&mut self, detail: &str) {
        if self.status.stage == Stage::Succeeded {
            self.status.fail(Stage::Unhealthy, detail);
        }
    }

    /// Decides what a restart of the agent means for the turn that it has interrupted.
    fn recover(&mut self) {
        let is_first = !std::mem::replace(&mut self.has_restarted, true);
        let is_expected = self.terms().restart;
        let status = &mut self.status;
        match status.stage {
            Stage::Preparing => status.fail(Stage::Skipped, "its agent restarted before the step"),
            Stage::Running if is_expected && status.exit_status == Some(0) => {
                status.stage = Stage::Checking;
            }
            // A crash looks the same as a restart for which the step has waited, and the old release would pass the checks.
            Stage::Running if is_expected => status.fail(
                Stage::Restarted,
                "its agent went down before the step had ended; a step must ask for the restart and exit with 0, without waiting for it",
            ),
            Stage::Running => status.fail(
                Stage::Restarted,
                "its agent restarted during the step, which may not have finished",
            ),
            // A step may have asked for one restart in the background. A watched host gets no such benefit.
            Stage::Checking if is_first && self.options.watch.is_zero() => {}
            _ => status.fail(Stage::Unhealthy, "its agent went down after the step"),
        }
    }
}

/// A coordinator's request to enrol a host.
#[derive(Debug, Clone, Copy)]
pub(super) struct Enrolment<'a> {
    pub(super) step: &'a Step,
    pub(super) terms: &'a Terms,
    pub(super) attempt: u64,
    pub(super) purpose: Purpose,
}

/// A later attempt has enrolled the host.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Superseded;

/// The records, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Ledger(Vec<Record>);

impl Ledger {
    pub(super) fn get(&self, id: &str) -> Option<&Record> {
        self.0.iter().find(|record| record.step.id == id)
    }

    pub(super) fn get_mut(&mut self, id: &str) -> Option<&mut Record> {
        self.0.iter_mut().find(|record| record.step.id == id)
    }

    /// Returns the roll-out whose turn is in progress. There is at most one.
    pub(super) fn active(&self) -> Option<&Record> {
        self.0.iter().find(|record| record.status.stage.is_active())
    }

    /// Returns the last roll-out before `step` that has run the same handler here.
    pub(super) fn previous(&self, step: &Step) -> Option<&Record> {
        let older = self.0.iter().take_while(|it| it.step.id != step.id);
        older.filter(|it| has_run_as(it, step)).last()
    }

    /// Returns a roll-out after `step` that has run the same handler here.
    fn newer(&self, step: &Step) -> Option<&Record> {
        let mut newer = self.0.iter().skip_while(|it| it.step.id != step.id).skip(1);
        newer.find(|it| has_run_as(it, step))
    }

    pub(super) fn status(&self, id: &str) -> Reply {
        let Some(record) = self.get(id) else {
            return Reply::Forgotten;
        };
        Reply::Status(match self.newer(&record.step) {
            Some(newer) if !record.status.stage.has_run() => {
                let why = format!("it has since run the newer roll-out {}", newer.step.id);
                Status::new(Stage::Excluded, why)
            }
            _ => record.status.clone(),
        })
    }

    pub(super) fn enrol(
        &mut self,
        request: Enrolment<'_>,
        signed: Option<Signed>,
        now: i64,
    ) -> Reply {
        let Enrolment { step, attempt, .. } = request;
        if let Some(other) = self.active().filter(|it| it.step.id != step.id) {
            return Reply::Refused(busy(other));
        }
        let enrolled_until = now + ENROLMENT_SECONDS;
        match (request.purpose, self.get_mut(&step.id)) {
            (Purpose::Check, _) => return Reply::Status(Status::default()),
            (Purpose::Resume, None) => return Reply::Forgotten,
            (Purpose::Resume, Some(record)) if record.step == *step => {
                record.signed = signed;
                record.attempt = attempt;
                record.enrolled_until = enrolled_until;
                if record.status.stage == Stage::Skipped {
                    record.status = Status::default();
                }
            }
            (_, Some(_)) => {
                return Reply::Refused("it knows another roll-out by this id".to_owned());
            }
            (Purpose::Start, None) => {
                self.evict();
                self.0.push(Record {
                    step: step.clone(),
                    signed,
                    options: TurnOptions::default(),
                    status: Status::default(),
                    services: Vec::new(),
                    attempt,
                    enrolled_until,
                    terms: Some(request.terms.clone()),
                    has_restarted: false,
                    stopped_by: None,
                });
            }
        }
        self.status(&step.id)
    }

    /// Frees a slot. A failure that no roll-out has repaired goes last, because only its record says whose drain it is.
    fn evict(&mut self) {
        if self.0.len() >= MAX_RECORDS {
            let is_needed =
                |it: &Record| it.status.stage.is_verdict() && self.newer(&it.step).is_none();
            let oldest = self.0.iter().position(|it| !is_needed(it));
            self.0.remove(oldest.unwrap_or(0));
        }
    }

    /// Adds the terms to a record of version 0.1.6. Returns whether its checks begin again: that version ran the
    /// step and this one reads the record, so the restart that the terms expect has happened.
    pub(super) fn adopt(&mut self, id: &str, attempt: u64, terms: &Terms) -> bool {
        let is_free = self.active().is_none()
            && self
                .get(id)
                .is_some_and(|it| self.newer(&it.step).is_none());
        let record = self.get_mut(id);
        let Some(record) = record.filter(|it| it.attempt == attempt && it.terms.is_none()) else {
            return false;
        };
        record.terms = Some(terms.clone());
        let has_ended = matches!(record.status.stage, Stage::Succeeded | Stage::Restarted);
        let begins_again = terms.restart && has_ended && is_free;
        if begins_again {
            record.status.stage = Stage::Checking;
            record.status.detail.clear();
            record.has_restarted = true;
        }
        begins_again
    }

    /// Returns whether the host's turn begins now.
    pub(super) fn start(
        &mut self,
        id: &str,
        attempt: u64,
        options: &TurnOptions,
        now: i64,
    ) -> Result<bool, Superseded> {
        // These come from another member, and are added to instants.
        let options = TurnOptions {
            grace: options.grace.min(MAX_DURATION),
            timeout: options.timeout.map(|it| it.min(MAX_DURATION)),
            wait: options.wait.min(MAX_DURATION),
            watch: options.watch.min(MAX_DURATION),
            ..options.clone()
        };
        let other = self.active().map(busy);
        let is_outdated = self
            .get(id)
            .is_some_and(|it| self.newer(&it.step).is_some());
        let Some(record) = self.get_mut(id) else {
            return Ok(false);
        };
        if record.attempt != attempt {
            return Err(Superseded);
        }
        if record.status.is_open() {
            // A resumed roll-out may have changed them.
            record.options.timeout = options.timeout;
            record.options.watch = options.watch;
        }
        if record.status.stage != Stage::Waiting || is_outdated {
            return Ok(false);
        }
        record.options = options;
        record.has_restarted = false;
        record.stopped_by = None;
        record.status = match other {
            _ if now >= record.enrolled_until => {
                Status::new(Stage::Skipped, "its enrolment has ended")
            }
            Some(why) => Status::new(Stage::Skipped, why),
            None => Status::new(Stage::Preparing, ""),
        };
        Ok(record.status.stage == Stage::Preparing)
    }

    /// Records that the step starts. That ends the watch of any other roll-out without a proof, because from now on
    /// the checks show the effect of this step.
    pub(super) fn begin_step(&mut self, id: &str, baseline: &Baseline) {
        for record in &mut self.0 {
            let status = &mut record.status;
            if record.step.id == id {
                status.stage = Stage::Running;
                status.ignored = baseline.ignored.keys().cloned().collect();
                record.services = baseline.expected.iter().cloned().collect();
            } else if std::mem::take(&mut status.watching) {
                status.proven.clear();
                status.excused = true;
            }
        }
    }

    /// Ends an attempt's enrolment. A turn that has begun continues.
    pub(super) fn release(&mut self, id: &str, attempt: u64) {
        if let Some(record) = self.get_mut(id).filter(|it| it.attempt == attempt) {
            record.enrolled_until = RELEASED;
        }
    }

    /// Ends the enrolment of any attempt, and asks a turn that has begun to end.
    pub(super) fn stop(&mut self, id: &str, member: &str) {
        if let Some(record) = self.get_mut(id) {
            record.enrolled_until = RELEASED;
            if record.status.stage.is_active() {
                record.stopped_by = Some(member.to_owned());
            }
        }
    }

    /// Settles what a stop of the agent has interrupted, and returns the id of the turn that was in progress. One
    /// that is at [`Stage::Checking`] afterwards goes on.
    pub(super) fn recover(&mut self) -> Option<String> {
        let active = self.active().map(|record| record.step.id.clone());
        let open = self.0.iter_mut().filter(|record| record.status.is_open());
        open.for_each(Record::recover);
        active
    }
}

fn has_run_as(record: &Record, step: &Step) -> bool {
    record.step.name == step.name && record.status.stage.has_run()
}

fn busy(record: &Record) -> String {
    let id = &record.step.id;
    format!("it is busy with the roll-out {id}, which `serf rollout -stop {id}` ends")
}
