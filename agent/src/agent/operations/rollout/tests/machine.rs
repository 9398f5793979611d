//! A model of one host: its services, what a release does to them, and an agent that takes turns with the product's
//! ledger, drains and examination. Time passes in seconds.

mod turn;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::super::examination::Examination;
use super::super::ledger::{Enrolment, Ledger, Superseded};
use super::super::messages::{Call, Reply};
use super::super::view::{Down, Rank, Sight};
use crate::discovery::service::{Evidence, WHOLE_HOST};

pub(super) const OPERATOR: &str = "maintenance";

/// What a release does to a host.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Defect {
    StepFails,
    StepHangs,
    /// The service goes down this long after it has come up, for this long.
    Crashes(&'static str, u64, u64),
    /// The service never comes up.
    Breaks(&'static str),
    Deregisters(&'static str),
    /// The host goes down this long after the step or its reboot, and returns.
    Panics(u64),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Release {
    /// Counts the roll-outs in the order of their first starts.
    pub(super) number: usize,
    pub(super) defect: Option<Defect>,
    /// How long its services are down after the step.
    pub(super) startup: u64,
}

#[derive(Debug, Default)]
pub(super) struct Service {
    /// It is down for a reason that has nothing to do with any release.
    pub(super) is_broken: bool,
    is_down: bool,
    failed: Option<u64>,
    fell: Option<u64>,
}

/// What the agent's process does, which a restart loses.
enum Task {
    Prepare,
    Step {
        since: u64,
    },
    AwaitRestart {
        since: u64,
    },
    Prove {
        epoch: u64,
        examination: Examination,
    },
    Watch {
        epoch: u64,
        began: u64,
        examination: Examination,
    },
}

#[derive(Default)]
pub(super) struct Machine {
    pub(super) services: BTreeMap<&'static str, Service>,
    pub(super) has_store: bool,
    /// The reason of each drain, by its id.
    pub(super) drains: BTreeMap<String, String>,
    /// Until when its agent does not run, and until when no other member reaches it.
    pub(super) off_until: u64,
    pub(super) cut_off_until: u64,
    /// The handler and the release of each step that has started.
    pub(super) runs: Vec<(String, Release)>,
    /// The handlers that have made each drain or have failed behind it, as an observer would note them.
    drained_for: BTreeMap<String, BTreeSet<String>>,
    /// The release whose step has ended, and when its services have come up.
    installed: Option<(Release, u64)>,
    reboot_at: Option<u64>,
    is_booting: bool,
    needs_recovery: bool,
    ledger: Ledger,
    tasks: BTreeMap<String, Task>,
    now: u64,
}

impl Machine {
    pub(super) fn is_reachable(&self) -> bool {
        self.now >= self.off_until.max(self.cut_off_until) && !self.needs_recovery
    }

    pub(super) fn is_idle(&self) -> bool {
        self.tasks.is_empty() && self.is_reachable()
    }

    /// Returns whether a service would answer a request that a balancer sends it.
    pub(super) fn serves(&self, service: &str) -> bool {
        self.is_reachable()
            && self
                .registered()
                .any(|(name, it)| name == service && !it.is_down)
            && !self.is_drained(service)
    }

    fn is_drained(&self, service: &str) -> bool {
        self.drains.contains_key(service) || self.drains.contains_key(WHOLE_HOST)
    }

    fn defect(&self) -> Option<Defect> {
        self.installed.and_then(|(release, _)| release.defect)
    }

    fn registered(&self) -> impl Iterator<Item = (&'static str, &Service)> {
        let services = self.services.iter().map(|(name, it)| (*name, it));
        services.filter(|(name, _)| self.defect() != Some(Defect::Deregisters(name)))
    }

    /// Ends the agent's process for some seconds.
    pub(super) fn crash(&mut self, seconds: u64) {
        self.off_until = self.off_until.max(self.now + seconds);
        self.needs_recovery = true;
        self.tasks.clear();
        let saved = serde_json::to_vec(&self.ledger).unwrap();
        self.ledger = serde_json::from_slice(&saved).unwrap();
        if !self.has_store {
            self.ledger = Ledger::default();
            self.drains.clear();
        }
    }

    pub(super) fn sight(&self) -> Sight {
        let mut sight = Sight {
            is_reliable: self.is_reachable(),
            absence: (!self.is_reachable()).then(|| "away".to_owned()),
            rank: Rank::Normal,
            ..Sight::default()
        };
        for (name, service) in self.registered() {
            sight.offered.insert(name.to_owned(), 1);
            // A drain hides the result of a check from other members.
            if self.is_drained(name) {
                sight.rank = Rank::Idle;
            } else if service.is_down {
                let (id, service, text) = (name.to_owned(), name.to_owned(), "down".to_owned());
                sight.down.push(Down { id, service, text });
                sight.rank = Rank::Broken;
            } else {
                sight.serving.insert(name.to_owned(), 1);
            }
        }
        sight
    }

    pub(super) fn answer(&mut self, call: &Call) -> Reply {
        let mut reply = match call {
            Call::Enrol {
                step,
                attempt,
                purpose,
                terms,
                ..
            } => {
                let (attempt, purpose) = (*attempt, *purpose);
                let request = Enrolment {
                    step,
                    terms,
                    attempt,
                    purpose,
                };
                let mut reply = self.ledger.enrol(request, None, 0);
                if let Reply::Status(status) = &mut reply {
                    let baseline = self.baseline(&self.record(&step.id));
                    status.repairs = baseline.repairs;
                    status.checked = Some(baseline.checked);
                }
                reply
            }
            Call::Start {
                id,
                attempt,
                options,
                ..
            } => match self.ledger.start(id, *attempt, options, 0) {
                Ok(begins) => {
                    self.tasks
                        .extend(begins.then(|| (id.clone(), Task::Prepare)));
                    self.ledger.status(id)
                }
                Err(Superseded) => Reply::Superseded,
            },
            Call::Release { id, attempt, .. } => {
                self.ledger.release(id, *attempt);
                self.ledger.status(id)
            }
            Call::Stop { id } => {
                self.ledger.stop(id, "operator");
                self.ledger.status(id)
            }
            other => unreachable!("{other:?}"),
        };
        if let Reply::Status(status) = &mut reply {
            status.checked.get_or_insert_default();
        }
        reply
    }

    /// Lets a second pass. `releases` has that of each roll-out, and the agent `is_slow` to leave a step or a drain.
    pub(super) fn tick(&mut self, now: u64, releases: &BTreeMap<String, Release>, is_slow: bool) {
        self.now = now;
        if self.reboot_at.take_if(|time| now >= *time).is_some() {
            self.crash(4);
            self.is_booting = true;
        }
        // Services come up with their host, however long it is down.
        self.is_booting &= self.needs_recovery;
        if self.is_booting
            && let Some((release, up)) = &mut self.installed
        {
            *up = self.off_until + release.startup;
        }
        if let Some((release, up)) = self.installed
            && matches!(release.defect, Some(Defect::Panics(delay)) if now + release.startup == up + delay)
        {
            self.crash(1);
        }
        self.run_checks();
        if now < self.off_until {
            return;
        }
        if std::mem::take(&mut self.needs_recovery) {
            self.recover();
        }
        for (id, task) in std::mem::take(&mut self.tasks) {
            let next = match task {
                Task::Prepare | Task::Step { .. } if is_slow => Some(task),
                task => self.work(&id, task, releases[&id]),
            };
            self.tasks.extend(next.map(|task| (id, task)));
        }
    }

    fn run_checks(&mut self) {
        let (now, installed) = (self.now, self.installed);
        for (name, service) in &mut self.services {
            let is_down = service.is_broken
                || installed.is_some_and(|(release, up)| match release.defect {
                    _ if now < up => true,
                    Some(Defect::Breaks(target)) => target == *name,
                    Some(Defect::Crashes(target, delay, length)) => {
                        target == *name && (up + delay..up + delay + length).contains(&now)
                    }
                    _ => false,
                });
            if is_down {
                service.failed = Some(now);
                service.fell = if service.is_down {
                    service.fell
                } else {
                    Some(now)
                };
            }
            service.is_down = is_down;
        }
    }

    fn evidence(&self, epoch: u64) -> Vec<Evidence> {
        let since = |time: Option<u64>| time?.checked_sub(epoch).map(Duration::from_secs);
        let evidence = |(name, service): (&str, &Service)| Evidence {
            id: name.to_owned(),
            service: name.to_owned(),
            period: Some(Duration::from_secs(2)),
            failure: service.is_down.then(|| "refused".to_owned()),
            passed: since(Some(self.now)).filter(|_| !service.is_down),
            failed: since(service.failed),
            fell: since(service.fell),
            is_current: true,
        };
        self.registered().map(evidence).collect()
    }
}
