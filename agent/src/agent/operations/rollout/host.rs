//! Answers the requests of coordinators, and keeps the ledger in the store.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serf_core::Name;
use serf_tokio::files::{Store, Transaction};
use tokio::time::{Instant, sleep, timeout};

use super::drains::Drains;
use super::examination::Baseline;
use super::ledger::{Enrolment, Ledger, Superseded};
use super::messages::{Call, Purpose, Reply, Stage, Step, Terms, TurnOptions};
use super::plan::validate;
use super::turn;
use crate::agent::Agent;
use crate::security::signing::{Kind, Message};
use crate::system::store;
use crate::system::sync::lock;

/// Has the ledger under the node's name, so that a host from a machine image does not take over another's.
const TABLE: &str = "rollouts";

/// How long a reply waits for the next stage.
pub(super) const POLL_TIME: Duration = Duration::from_secs(2);

/// How long the reply to a stop waits for the turn's end. A step has five seconds between SIGTERM and SIGKILL.
pub(super) const STOP_TIME: Duration = Duration::from_secs(8);

/// How long the checks have for new results before a step, and how often they are read. A slower one keeps its verdict.
const BASELINE_TIME: Duration = Duration::from_secs(3);
const BASELINE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The limit of a verdict's text, which comes from another member and is stored.
const MAX_DETAIL_CHARS: usize = 512;

pub(super) fn load(name: &str, store: Option<&Store>) -> Ledger {
    let saved = store.and_then(|store| store.load(TABLE).remove(name.as_bytes()));
    let saved = saved.and_then(|json| serde_json::from_slice(&json).ok());
    saved.unwrap_or_default()
}

impl Agent {
    /// Returns the reply to a request of the member `from`, or `None` if it cannot be read.
    pub(in crate::agent) async fn answer_coordinator(
        self: &Arc<Self>,
        from: &Name,
        json: &[u8],
    ) -> Option<Vec<u8>> {
        let call = serde_json::from_slice(json).ok()?;
        let mut reply = match self.bans.is_banned(from).await {
            true => Reply::Refused(format!("it has banned {from}")),
            false => self.carry_out(from, call).await,
        };
        if let Reply::Status(status) = &mut reply {
            status.drained = self.rollout_drain().is_some();
            status.stuck = status.stage == Stage::Running && self.rollout_stuck_warning().is_some();
            status.checked.get_or_insert_default();
        }
        serde_json::to_vec(&reply).ok()
    }

    async fn carry_out(self: &Arc<Self>, from: &Name, call: Call) -> Reply {
        match call {
            Call::Enrol {
                step,
                signature,
                attempt,
                purpose,
                terms,
            } => {
                let request = Enrolment {
                    step: &step,
                    terms: &terms,
                    attempt,
                    purpose,
                };
                let enrolled = self.enrol(request, &signature).await;
                enrolled.unwrap_or_else(Reply::Refused)
            }
            Call::Start {
                id,
                attempt,
                options,
                seen,
                terms,
            } => {
                self.adopt(&id, attempt, &terms).await;
                match self.start_turn(from, &id, attempt, &options) {
                    Ok(()) => self.next_status(&id, seen).await,
                    Err(Superseded) => Reply::Superseded,
                }
            }
            Call::Release { id, attempt, seen } => {
                self.update_ledger(|ledger| ledger.release(&id, attempt));
                self.next_status(&id, seen).await
            }
            Call::Status { id } => self.rollouts.ledger.borrow().status(&id),
            Call::Stop { id } => self.stop_here(from, &id).await,
            Call::Condemn { id, mut detail } => {
                detail = detail.chars().take(MAX_DETAIL_CHARS).collect();
                self.update_ledger(|ledger| ledger.get_mut(&id).map(|it| it.condemn(&detail)));
                // The store reports its own failures, and the cluster's keys have the verdict too.
                let _ = self.save_ledger().await;
                self.rollouts.ledger.borrow().status(&id)
            }
            Call::Coordinates { id } => {
                Reply::Coordinates(lock(&self.rollouts.coordinated).contains_key(&id))
            }
        }
    }

    fn start_turn(
        self: &Arc<Self>,
        from: &Name,
        id: &str,
        attempt: u64,
        options: &TurnOptions,
    ) -> Result<(), Superseded> {
        let now = Timestamp::now().as_second();
        if self.update_ledger(|ledger| ledger.start(id, attempt, options, now))? {
            let signed = self
                .rollouts
                .ledger
                .borrow()
                .get(id)
                .and_then(|it| it.signed.clone());
            let signer = signed.map(|it| format!(", signed by {:?}", it.signer));
            let signer = signer.unwrap_or_default();
            tracing::info!(target: "agent", "Audit: member {from} starts this host's turn in the roll-out {id}{signer}");
            turn::take(self, id);
        }
        if let Some(times) = &mut *lock(&self.rollouts.step) {
            times.polled = Instant::now();
        }
        Ok(())
    }

    async fn stop_here(&self, from: &Name, id: &str) -> Reply {
        if let Some(stopped_by) = lock(&self.rollouts.coordinated).get_mut(id) {
            *stopped_by = Some(from.to_string());
        }
        let is_active = |ledger: &Ledger| ledger.active().is_some_and(|it| it.step.id == id);
        if is_active(&self.rollouts.ledger.borrow()) {
            tracing::info!(target: "agent", "Audit: member {from} stops this host's turn in the roll-out {id}");
        }
        self.update_ledger(|ledger| ledger.stop(id, from.as_str()));
        let mut changes = self.rollouts.ledger.subscribe();
        drop(timeout(STOP_TIME, changes.wait_for(|ledger| !is_active(ledger))).await);
        self.rollouts.ledger.borrow().status(id)
    }

    /// Takes over a record that version 0.1.6 has written.
    async fn adopt(self: &Arc<Self>, id: &str, attempt: u64, terms: &Terms) {
        if self.update_ledger(|ledger| ledger.adopt(id, attempt, terms)) {
            turn::continue_checks(self, id).await;
        }
    }

    async fn enrol(
        self: &Arc<Self>,
        request: Enrolment<'_>,
        signature: &str,
    ) -> Result<Reply, String> {
        let Enrolment { step, terms, .. } = request;
        let mut reply = self.admit(request, signature).await?;
        if request.purpose == Purpose::Resume && matches!(reply, Reply::Status(_)) {
            self.adopt(&step.id, request.attempt, terms).await;
            reply = self.rollouts.ledger.borrow().status(&step.id);
        }
        if let Reply::Status(status) = &mut reply
            && status.stage == Stage::Waiting
        {
            let baseline = self.baseline(step, terms).await;
            status.detail = baseline.describe();
            status.repairs = baseline.repairs;
            status.checked = Some(baseline.checked);
        }
        Ok(reply)
    }

    /// Checks that the host can take part, verifies the signature, and saves the record.
    async fn admit(&self, request: Enrolment<'_>, signature: &str) -> Result<Reply, String> {
        let step = request.step;
        validate(step)?;
        let _turn = self.rollouts.enrolling.lock().await;
        if request.purpose != Purpose::Resume {
            let own = self.handle.local().await.map_err(|it| it.to_string())?;
            if !step.selector()?(own.name().as_str(), &own.tags()) {
                return Err("its tags no longer match".to_owned());
            }
        }
        if !self.handlers.has_step(&step.name) {
            return Err(format!("it has no handler for user:{}", step.name));
        }
        if request.terms.restart && self.store.is_none() {
            return Err(
                "it has no snapshot or services file, so a restart would lose its turn".to_owned(),
            );
        }
        if request.terms.restart
            && self.drains_for(step, request.terms).has_foreign()
            && !self.announcer.unsaved_services().is_empty()
        {
            return Err("it has no services file, so a restart would end its drain".to_owned());
        }
        let scope = step.scope();
        let message = message(step, &scope);
        let verified = self.verifier.verify_detached(&message, signature);
        let signed = verified.await.map_err(|refusal| {
            self.telemetry.count("agent.signature.refused");
            tracing::warn!(target: "agent", "Audit: Refused the roll-out {} of '{}': {refusal}", step.id, step.name);
            format!("it refuses the roll-out: {refusal}")
        })?;
        if signed.is_some() {
            self.telemetry.count("agent.signature.accepted");
        }
        let now = Timestamp::now().as_second();
        let reply = self.update_ledger(|ledger| ledger.enrol(request, signed, now));
        self.save_ledger().await?;
        Ok(reply)
    }

    /// Repeats the checks, and returns what they show before a step. Their last results may be an hour old.
    pub(super) async fn baseline(&self, step: &Step, terms: &Terms) -> Baseline {
        let services = self.announcer.services();
        let began = Instant::now();
        services.recheck(|service| terms.covers(service));
        let mut evidence = services.evidence(began);
        while began.elapsed() < BASELINE_TIME
            && evidence
                .iter()
                .any(|it| terms.covers(&it.service) && !it.is_current)
        {
            sleep(BASELINE_POLL_INTERVAL).await;
            evidence = services.evidence(began);
        }
        let drains = self.drains_for(step, terms);
        let ledger = self.rollouts.ledger.borrow();
        Baseline::new(terms, &evidence, ledger.previous(step), &drains)
    }

    pub(super) fn drains_for(&self, step: &Step, terms: &Terms) -> Drains {
        let all = self.announcer.services().drained();
        Drains::new(all, &self.rollouts.ledger.borrow(), step, terms)
    }

    /// Returns the status once a turn or watch that is at the stage `seen` has moved on, or after [`POLL_TIME`].
    async fn next_status(&self, id: &str, seen: Stage) -> Reply {
        let mut changes = self.rollouts.ledger.subscribe();
        let has_moved = |ledger: &Ledger| {
            let status = ledger.get(id).map(|record| &record.status);
            !status.is_some_and(|status| status.is_open() && status.stage == seen)
        };
        drop(timeout(POLL_TIME, changes.wait_for(has_moved)).await);
        self.rollouts.ledger.borrow().status(id)
    }

    /// Changes the ledger, and writes it to the store without waiting for the disk.
    pub(super) fn update_ledger<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut result = None;
        self.rollouts.ledger.send_if_modified(|ledger| {
            let before = ledger.clone();
            result = Some(change(ledger));
            let is_changed = *ledger != before;
            if is_changed && let Some(store) = &self.store {
                let json = serde_json::to_vec(ledger).expect("plain data has a JSON form");
                let mut transaction = Transaction::new();
                transaction.put(TABLE, self.handle.name().as_str(), json);
                store.write(transaction);
            }
            is_changed
        });
        result.expect("the closure has run")
    }

    /// Waits until the ledger is on disk, if the agent has a store.
    pub(super) async fn save_ledger(&self) -> Result<(), String> {
        match &self.store {
            Some(store) => store::flush(store).await,
            None => Ok(()),
        }
        .map_err(|why| format!("it cannot save its records: {why}"))
    }
}

/// Returns a step as it is signed. `scope` is [`Step::scope`].
pub(super) fn message<'a>(step: &'a Step, scope: &'a str) -> Message<'a> {
    Message {
        kind: Kind::Rollout { scope },
        name: &step.name,
        payload: step.payload.as_bytes(),
    }
}
