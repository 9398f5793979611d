//! A turn of the model's agent, in the order in which the product carries one out.

use std::time::Duration;

use super::{Defect, Machine, OPERATOR, Release, Task};
use crate::agent::operations::rollout::drains::{Change, Drains};
use crate::agent::operations::rollout::examination::{Baseline, Examination, Finding};
use crate::agent::operations::rollout::ledger::Record;
use crate::agent::operations::rollout::messages::{Stage, Status};
use crate::discovery::service::{Drained, WHOLE_HOST};

impl Machine {
    pub(super) fn record(&self, id: &str) -> Record {
        self.ledger.get(id).unwrap().clone()
    }

    fn update(&mut self, id: &str, change: impl FnOnce(&mut Record)) {
        change(self.ledger.get_mut(id).unwrap());
    }

    fn drains(&self, record: &Record) -> Drains {
        let drained = |(id, reason): (&String, &String)| Drained {
            id: id.clone(),
            service: id.clone(),
            reason: reason.clone(),
        };
        let all = self.drains.iter().map(drained).collect();
        Drains::new(all, &self.ledger, &record.step, &record.terms())
    }

    pub(super) fn baseline(&self, record: &Record) -> Baseline {
        let previous = self.ledger.previous(&record.step);
        Baseline::new(
            &record.terms(),
            &self.evidence(0),
            previous,
            &self.drains(record),
        )
    }

    /// Applies changes, and checks that the roll-out may make them.
    fn change_drains(&mut self, record: &Record, changes: impl FnOnce(Drains) -> Vec<Change>) {
        let handler = &record.step.name;
        for Change { id, to, .. } in changes(self.drains(record)) {
            match self.drains.remove(&id) {
                Some(reason) => {
                    let is_alone = || self.drained_for[&id].iter().all(|it| it == handler);
                    assert!(reason != OPERATOR && (to.is_some() || is_alone()));
                }
                None => {
                    assert!(record.terms().covers(&id), "{id} is not named");
                    let handlers = [handler.clone()].into();
                    self.drained_for.insert(id.clone(), handlers);
                }
            }
            self.drains.extend(to.map(|reason| (id, reason)));
        }
    }

    fn fail(&mut self, record: &Record, stage: Stage, why: &str) -> Option<Task> {
        self.change_drains(record, |drains| drains.keep(why));
        let named = record.terms().services;
        for (id, handlers) in &mut self.drained_for {
            let is_asked_for = named.contains(id) || (named.is_empty() && id == WHOLE_HOST);
            if record.options.drain && is_asked_for {
                handlers.insert(record.step.name.clone());
            }
        }
        self.update(&record.step.id, |it| it.status.fail(stage, why));
        None
    }

    pub(super) fn recover(&mut self) {
        let Some(id) = self.ledger.recover() else {
            return;
        };
        let record = self.record(&id);
        match record.status.stage {
            Stage::Skipped => self.change_drains(&record, |drains| drains.skip()),
            Stage::Checking => {
                let task = self.examine(&id);
                self.tasks.insert(id, task);
            }
            stage => drop(self.fail(&record, stage, "restarted")),
        }
    }

    fn examine(&mut self, id: &str) -> Task {
        self.update(id, |it| it.status.stage = Stage::Checking);
        Task::Prove {
            epoch: self.now,
            examination: Examination::new(&self.record(id)),
        }
    }

    /// Takes a task one step further.
    pub(super) fn work(&mut self, id: &str, task: Task, release: Release) -> Option<Task> {
        let record = self.record(id);
        let now = self.now;
        let since = |time: u64| Duration::from_secs(now - time);
        let is_stopped = record.stopped_by.is_some();
        match task {
            Task::Prepare if is_stopped => {
                self.update(id, |it| it.status = Status::new(Stage::Skipped, ""));
                None
            }
            Task::Prepare => Some(self.begin_step(&record, release)),
            Task::Step { since: began } => {
                let hangs = release.defect == Some(Defect::StepHangs);
                let is_late = record.options.timeout.is_some_and(|it| since(began) >= it);
                if is_stopped || (hangs && is_late) || release.defect == Some(Defect::StepFails) {
                    return self.fail(&record, Stage::Failed, "the step");
                }
                if hangs {
                    return Some(task);
                }
                Some(self.end_step(&record, release))
            }
            Task::AwaitRestart { since: began }
                if is_stopped || since(began) >= record.options.wait =>
            {
                self.fail(&record, Stage::Failed, "no restart")
            }
            Task::AwaitRestart { .. } => Some(task),
            Task::Prove { .. } if is_stopped => self.fail(&record, Stage::Unhealthy, "stopped"),
            Task::Prove {
                epoch,
                mut examination,
            } => {
                let evidence = self.evidence(epoch);
                match examination.prove(&evidence, since(epoch)) {
                    Finding::Pending => Some(Task::Prove { epoch, examination }),
                    Finding::Unhealthy(why) => self.fail(&record, Stage::Unhealthy, &why),
                    Finding::Healthy => {
                        self.change_drains(&record, |drains| drains.restore());
                        for handlers in self.drained_for.values_mut() {
                            handlers.remove(&record.step.name);
                        }
                        let drains = self.drains(&record);
                        self.update(id, |it| it.pass(examination.proof(&evidence, &drains)));
                        Some(Task::Watch {
                            epoch,
                            began: now - epoch,
                            examination,
                        })
                    }
                }
            }
            Task::Watch { .. } if !record.status.watching => None,
            Task::Watch {
                epoch,
                began,
                ref examination,
            } => {
                let evidence = self.evidence(epoch);
                let end = Duration::from_secs(began) + record.options.watch;
                let proof = examination.proof(&evidence, &self.drains(&record));
                match examination.watch(&evidence, end, since(epoch)) {
                    Finding::Pending => return Some(task),
                    Finding::Unhealthy(why) => self.update(id, |it| it.condemn(&why)),
                    Finding::Healthy => self.update(id, |it| it.complete_watch(&proof)),
                }
                None
            }
        }
    }

    fn begin_step(&mut self, record: &Record, release: Release) -> Task {
        if record.options.drain {
            let instance = |(name, _): (&str, _)| (name.to_owned(), name.to_owned());
            let instances = Vec::from_iter(self.registered().map(instance));
            self.change_drains(record, |drains| drains.begin(&record.terms(), &instances));
        }
        let baseline = self.baseline(record);
        self.ledger.begin_step(&record.step.id, &baseline);
        self.runs.push((record.step.name.clone(), release));
        Task::Step { since: self.now }
    }

    fn end_step(&mut self, record: &Record, release: Release) -> Task {
        let id = &record.step.id;
        self.update(id, |it| it.status.exit_status = Some(0));
        if record.terms().restart {
            // The old processes go on serving until the host goes down.
            self.installed = Some((release, 0));
            self.reboot_at = Some(self.now + 3);
            return Task::AwaitRestart { since: self.now };
        }
        self.installed = Some((release, self.now + release.startup));
        self.run_checks();
        self.examine(id)
    }
}
