//! A host's records of roll-outs, and which requests they allow. Reads no clock, and performs no I/O.
//!
//! Times are seconds since 1970.

use serde::{Deserialize, Serialize};

use super::messages::{Purpose, Reply, Stage, Status, Step, TurnOptions};
use super::plan::MAX_DURATION;
use crate::security::signing::Signed;

/// The records that are kept. A roll-out whose record is gone cannot run here.
const MAX_RECORDS: usize = 16;

/// How long an enrolment lets a coordinator start the step, and so how long a signature has an effect.
const ENROLMENT_SECONDS: i64 = 24 * 3600;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) step: Step,
    pub(super) signed: Option<Signed>,
    pub(super) options: TurnOptions,
    pub(super) status: Status,
    /// The services that the host had before its turn.
    pub(super) services: Vec<String>,
    /// The only attempt that may start the step, and until when.
    attempt: u64,
    enrolled_until: i64,
}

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

    pub(super) fn status(&self, id: &str) -> Reply {
        match self.get(id) {
            Some(record) => Reply::Status(record.status.clone()),
            None => Reply::Forgotten,
        }
    }

    pub(super) fn enrol(
        &mut self,
        step: &Step,
        signed: Option<Signed>,
        attempt: u64,
        purpose: Purpose,
        now: i64,
    ) -> Reply {
        if let Some(other) = self.active().filter(|it| it.step.id != step.id) {
            return Reply::Refused(busy(other));
        }
        let enrolled_until = now + ENROLMENT_SECONDS;
        match (purpose, self.get_mut(&step.id)) {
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
                if self.0.len() >= MAX_RECORDS {
                    self.0.remove(0);
                }
                self.0.push(Record {
                    step: step.clone(),
                    signed,
                    options: TurnOptions::default(),
                    status: Status::default(),
                    services: Vec::new(),
                    attempt,
                    enrolled_until,
                });
            }
        }
        self.status(&step.id)
    }

    /// Returns whether the host's turn begins now, or else the refusal of the request.
    pub(super) fn start(
        &mut self,
        id: &str,
        attempt: u64,
        options: &TurnOptions,
        now: i64,
    ) -> Result<bool, Reply> {
        let other = self.active().map(busy);
        let record = self.get_mut(id).ok_or(Reply::Forgotten)?;
        if record.attempt != attempt {
            return Err(Reply::Superseded);
        }
        if record.status.stage != Stage::Waiting {
            return Ok(false);
        }
        // These come from another member, and are added to instants.
        record.options = TurnOptions {
            grace: options.grace.min(MAX_DURATION),
            timeout: options.timeout.map(|it| it.min(MAX_DURATION)),
            wait: options.wait.min(MAX_DURATION),
            ..options.clone()
        };
        record.status = match other {
            _ if now >= record.enrolled_until => {
                Status::new(Stage::Skipped, "its enrolment has ended")
            }
            Some(why) => Status::new(Stage::Skipped, why),
            None => Status::new(Stage::Preparing, ""),
        };
        Ok(record.status.stage == Stage::Preparing)
    }

    /// Ends an attempt's enrolment. A turn that has begun continues.
    pub(super) fn release(&mut self, id: &str, attempt: u64) {
        if let Some(record) = self.get_mut(id).filter(|it| it.attempt == attempt) {
            record.enrolled_until = i64::MIN;
        }
    }

    /// Settles the turn that a stop of the agent has interrupted, and returns its record. One that has run
    /// the step still waits for its checks.
    pub(super) fn recover(&mut self) -> Option<Record> {
        let record = self.0.iter_mut().find(|it| it.status.stage.is_active())?;
        let (stage, detail) = match record.status.stage {
            Stage::Preparing => (Stage::Skipped, "its agent restarted before the step"),
            Stage::Running => (
                Stage::Restarted,
                "its agent restarted during the step, which may not have finished",
            ),
            _ => return Some(record.clone()),
        };
        record.status.stage = stage;
        detail.clone_into(&mut record.status.detail);
        Some(record.clone())
    }
}

fn busy(record: &Record) -> String {
    format!("it is busy with the roll-out {}", record.step.id)
}
