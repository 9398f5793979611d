//! One host's turn: it drains itself, runs the step, waits for its checks, ends its drain and watches its checks.
//!
//! A host whose step may have done harm stays drained, with the cause as the drain's reason and a warning in
//! `/healthz`. The ledger has all of a turn's state, because requests change it while the turn waits.

mod preparation;

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{LamportTime, message};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::StepTimes;
use super::drains::{Change, Drains};
use super::examination::{Examination, Finding};
use super::ledger::{Ledger, Record};
use super::messages::{Stage, Status, Step, Terms};
use super::plan::MAX_DURATION;
use crate::agent::Agent;
use crate::discovery::service::Evidence;
use crate::handler::event::AgentEvent;
use crate::handler::{Reservation, StepRun};
use crate::system::sync::lock;
use crate::system::tasks;

/// How often a host looks at the catalogue or at its checks while it waits for them.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often checks are repeated meanwhile, whatever their intervals.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Takes the turn that the ledger has just allowed.
pub(super) fn take(agent: &Arc<Agent>, id: &str) {
    if let Some(turn) = Turn::new(agent, id) {
        tasks::spawn(turn.run());
    }
}

/// Goes on with a turn whose agent has restarted after the step.
pub(super) async fn continue_checks(agent: &Arc<Agent>, id: &str) {
    if let Some(turn) = Turn::new(agent, id) {
        turn.drain_again().await;
        tasks::spawn(async move { turn.examine().await });
    }
}

impl Agent {
    /// Settles or continues what the agent's last stop has interrupted, as a host and as a coordinator.
    pub(crate) async fn recover_rollout(self: &Arc<Self>) {
        tasks::spawn(Arc::clone(self).settle_own_rollouts());
        let interrupted = self.update_ledger(Ledger::recover);
        let Some(turn) = interrupted.and_then(|id| Turn::new(self, &id)) else {
            return;
        };
        let Status { stage, detail, .. } = turn.record().status;
        match stage {
            Stage::Skipped => turn.skip(detail).await,
            Stage::Checking => continue_checks(self, &turn.step.id).await,
            _ => {
                turn.drain_again().await;
                turn.fail(stage, detail).await;
            }
        }
    }
}

struct Turn {
    agent: Arc<Agent>,
    step: Step,
    terms: Terms,
    /// The record when the turn began, for a watch that outlasts its place in the ledger.
    initial: Record,
}

impl Turn {
    fn new(agent: &Arc<Agent>, id: &str) -> Option<Self> {
        let record = agent.rollouts.ledger.borrow().get(id)?.clone();
        Some(Self {
            agent: Arc::clone(agent),
            step: record.step.clone(),
            terms: record.terms(),
            initial: record,
        })
    }

    async fn run(self) {
        let ran = match self.unless_stopped(self.prepare()).await {
            Ok(reservation) => self.run_step(reservation).await,
            Err(why) => Err(why),
        };
        let run = match ran {
            Ok(run) => run,
            Err(why) => return self.skip(why).await,
        };
        // The step has gone down with the agent, whose next start records that.
        if run.is_signalled && self.agent.is_stopping() {
            return;
        }
        match run.failure {
            Some(failure) => self.fail(Stage::Failed, failure).await,
            None if self.terms.restart => self.await_restart().await,
            None => self.examine().await,
        }
    }

    /// Runs the step, and records how it has ended. Fails if it has not started.
    async fn run_step(&self, reservation: Reservation) -> Result<StepRun, String> {
        let event = self.event().await;
        let began = Instant::now();
        let polled = began;
        *lock(&self.agent.rollouts.step) = Some(StepTimes { began, polled });
        let has_timeout = self.record().options.timeout.is_some();
        let end = async {
            tokio::select! {
                why = self.stopped() => why,
                limit = self.timed_out(began) => format!("timed out after {limit:?}"),
            }
        };
        let handlers = &self.agent.handlers;
        let run = handlers.run_step(reservation, &self.step.id, &event, has_timeout, end);
        let run = run.await;
        *lock(&self.agent.rollouts.step) = None;
        let run = run?;
        self.update(|record| {
            let status = &mut record.status;
            status.exit_status = run.exit_status;
            status.output.clone_from(&run.output);
            status.millis = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        });
        Ok(run)
    }

    /// Returns the step as the user event that its handlers get.
    async fn event(&self) -> AgentEvent {
        let stats = self.agent.handle.stats().await;
        let event = message::UserEvent {
            ltime: stats.map_or(LamportTime::new(0), |stats| stats.event_time),
            name: &self.step.name,
            payload: self.step.payload.as_bytes(),
            coalesce: false,
        };
        AgentEvent::User((&event).into(), self.record().signed)
    }

    /// Returns the step's limit once it has passed. A resumed roll-out may change it.
    async fn timed_out(&self, began: Instant) -> Duration {
        let mut changes = self.agent.rollouts.ledger.subscribe();
        loop {
            let limit = self.record().options.timeout.unwrap_or(MAX_DURATION);
            if timeout_at(began + limit, changes.changed()).await.is_err() {
                return limit;
            }
        }
    }

    /// Waits until a member stops the roll-out, and returns that as a cause.
    async fn stopped(&self) -> String {
        let mut changes = self.agent.rollouts.ledger.subscribe();
        loop {
            if let Some(member) = self.record().stopped_by {
                return format!("stopped by {member}");
            }
            let _ = changes.changed().await;
        }
    }

    async fn unless_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        tokio::select! {
            biased;
            why = self.stopped() => Err(why),
            result = work => result,
        }
    }

    /// Returns only if the restart that the step has asked for does not come. The checks would pass until it does.
    async fn await_restart(&self) {
        // The next start needs the step's exit status. The store reports its own failures.
        let _ = self.agent.save_ledger().await;
        let wait = self.record().options.wait;
        tracing::info!(target: "agent", "Roll-out {}: waiting for the restart", self.step.id);
        let why = timeout(wait, self.stopped()).await;
        self.halt_if_stopping().await;
        let late = |_| format!("its agent has not restarted within {wait:?} after the step");
        self.fail(Stage::Failed, why.unwrap_or_else(late)).await;
    }

    /// Never returns in an agent that is stopping. Its checks prove nothing about the host that will come back.
    async fn halt_if_stopping(&self) {
        if self.agent.is_stopping() {
            pending::<()>().await;
        }
    }

    /// Does all that follows the step.
    async fn examine(&self) {
        self.enter(|record| record.status.stage = Stage::Checking)
            .await;
        let epoch = Instant::now();
        let mut examination = Examination::new(&self.record());
        let checks = async {
            let proved = self.decide(epoch, |evidence, now| examination.prove(evidence, now));
            proved.await?;
            self.await_cluster().await
        };
        if let Err(why) = self.unless_stopped(checks).await {
            return self.fail(Stage::Unhealthy, why).await;
        }
        let warning = self.return_to_service().await;
        self.halt_if_stopping().await;
        let evidence = self.evidence(epoch);
        if let Some(why) = examination.relapse(&evidence) {
            return self.fail(Stage::Unhealthy, why).await;
        }
        let proof = examination.proof(&evidence, &self.drains());
        self.enter(|record| {
            if let Some(warning) = warning {
                record.status.detail = warning;
            }
            record.pass(proof);
        })
        .await;
        self.watch(&examination, epoch).await;
    }

    /// Waits for an agent that has restarted to find its cluster again. It could not announce the end of its drain.
    async fn await_cluster(&self) -> Result<(), String> {
        let catch_up = self.agent.catch_up();
        let wait = self.record().options.wait;
        if catch_up.phase().is_behind() && timeout(wait, catch_up.finished()).await.is_err() {
            return Err(format!(
                "its agent has not joined the cluster within {wait:?}"
            ));
        }
        Ok(())
    }

    /// Ends the drains, and waits until balancers have the host back, because the next batch must not go before that.
    /// Returns a warning if they do not.
    async fn return_to_service(&self) -> Option<String> {
        let announcer = &self.agent.announcer;
        announcer
            .services()
            .reset_damping(|it| self.terms.covers(it));
        let drains = self.drains();
        self.change_drains(drains.restore()).await;
        announcer.sync_or_log().await;
        let Record {
            options, services, ..
        } = self.record();
        if !drains.has_own() && services.is_empty() {
            return None;
        }
        let applied = async {
            let applied = announcer.wait_until_applied(options.wait).await;
            applied.map_err(|error| error.to_string())
        };
        let why = self.unless_stopped(applied).await.err()?;
        Some(format!("Warning: it is back in service; {why}"))
    }

    /// Watches the checks of a host that is back in service.
    async fn watch(&self, examination: &Examination, epoch: Instant) {
        let began = epoch.elapsed();
        let watched = self.decide(epoch, |evidence, now| {
            let Record {
                status, options, ..
            } = self.record();
            match status.watching {
                true => examination.watch(evidence, began + options.watch, now),
                // There is no watch, or a verdict or another step has ended it.
                false => Finding::Healthy,
            }
        });
        match watched.await {
            Ok(()) => {
                let proof = examination.proof(&self.evidence(epoch), &self.drains());
                self.update(|record| record.complete_watch(&proof));
            }
            Err(why) => self.enter(|record| record.condemn(&why)).await,
        }
    }

    /// Repeats the checks until `judge` has a finding. Fails with the reason if the host is unhealthy.
    async fn decide(
        &self,
        epoch: Instant,
        mut judge: impl FnMut(&[Evidence], Duration) -> Finding,
    ) -> Result<(), String> {
        let mut next_recheck = Instant::now();
        loop {
            self.halt_if_stopping().await;
            match judge(&self.evidence(epoch), epoch.elapsed()) {
                Finding::Healthy => return Ok(()),
                Finding::Unhealthy(why) => return Err(why),
                Finding::Pending => {}
            }
            if Instant::now() >= next_recheck {
                let services = self.agent.announcer.services();
                services.recheck(|service| self.terms.covers(service));
                next_recheck = Instant::now() + RECHECK_INTERVAL;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn evidence(&self, epoch: Instant) -> Vec<Evidence> {
        self.agent.announcer.services().evidence(epoch)
    }

    /// Ends a turn in which the step has not run.
    async fn skip(&self, why: String) {
        self.change_drains(self.drains().skip()).await;
        self.enter(|record| record.status = Status::new(Stage::Skipped, why))
            .await;
    }

    async fn fail(&self, stage: Stage, detail: String) {
        self.change_drains(self.drains().keep(&detail)).await;
        self.enter(|record| record.status.fail(stage, detail)).await;
    }

    fn drains(&self) -> Drains {
        self.agent.drains_for(&self.step, &self.terms)
    }

    /// Drains what the terms cover.
    async fn drain(&self) {
        let instances = self.agent.announcer.offered().await;
        self.change_drains(self.drains().begin(&self.terms, &instances))
            .await;
    }

    /// Without a services file, a restart has ended the drain, also one of another roll-out on which this turn relies.
    async fn drain_again(&self) {
        let record = self.record();
        if record.status.drained || record.options.drain {
            self.drain().await;
        }
    }

    async fn change_drains(&self, changes: Vec<Change>) {
        let announcer = &self.agent.announcer;
        for Change {
            id,
            service,
            from,
            to,
        } in &changes
        {
            announcer.replace_drain((id, service), from.as_deref(), to.as_deref());
        }
        if !changes.is_empty() {
            announcer.sync_or_log().await;
        }
    }

    fn record(&self) -> Record {
        let ledger = self.agent.rollouts.ledger.borrow();
        ledger.get(&self.step.id).unwrap_or(&self.initial).clone()
    }

    fn update(&self, change: impl FnOnce(&mut Record)) {
        let drained = self.drains().has_own();
        self.agent.update_ledger(|ledger| {
            if let Some(record) = ledger.get_mut(&self.step.id) {
                change(record);
                record.status.drained = drained;
            }
        });
    }

    /// Records, logs and saves a change of the stage.
    async fn enter(&self, change: impl FnOnce(&mut Record)) {
        self.update(change);
        self.log_stage();
        // The store reports its own failures.
        let _ = self.agent.save_ledger().await;
    }

    fn log_stage(&self) {
        let Status { stage, detail, .. } = self.record().status;
        let Step { id, name, .. } = &self.step;
        let line = format!("Roll-out {id} of '{name}': {}", stage.as_str());
        match stage.is_failure() {
            true => tracing::error!(target: "agent", "{line}: {detail}"),
            false => tracing::info!(target: "agent", "{line}"),
        }
    }
}
