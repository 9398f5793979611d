//! Answers the requests of coordinators, and keeps the ledger in the store.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serf_core::Name;
use serf_tokio::files::{Store, Transaction};

use super::ledger::Ledger;
use super::messages::{Call, Purpose, Reply, Stage, Step};
use super::plan::validate;
use super::turn;
use crate::agent::Agent;
use crate::security::signing::{Kind, Message};
use crate::system::sync::lock;
use crate::system::{store, tasks};

/// Has the ledger under the node's name, so that a host from a machine image does not take over another's.
const TABLE: &str = "rollouts";

/// How long a reply waits for the next stage.
pub(super) const POLL_TIME: Duration = Duration::from_secs(2);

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
            status.drained = turn::own_drain(self).is_some();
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
            } => {
                let enrolled = self.enrol(&step, &signature, attempt, purpose).await;
                enrolled.unwrap_or_else(Reply::Refused)
            }
            Call::Start {
                id,
                attempt,
                options,
                seen,
            } => {
                let now = Timestamp::now().as_second();
                match self.update_ledger(|ledger| ledger.start(&id, attempt, &options, now)) {
                    Err(refusal) => return refusal,
                    Ok(false) => {}
                    Ok(true) => {
                        tracing::info!(target: "agent", "Audit: member {from} starts this host's turn in the roll-out {id}");
                        tasks::spawn(turn::take(Arc::clone(self), id.clone()));
                    }
                }
                self.next_status(&id, seen).await
            }
            Call::Release { id, attempt, seen } => {
                self.update_ledger(|ledger| ledger.release(&id, attempt));
                self.next_status(&id, seen).await
            }
            Call::Status { id } => self.rollouts.ledger.borrow().status(&id),
            Call::Coordinates { id } => {
                Reply::Coordinates(lock(&self.rollouts.coordinated).contains(&id))
            }
        }
    }

    async fn enrol(
        &self,
        step: &Step,
        signature: &str,
        attempt: u64,
        purpose: Purpose,
    ) -> Result<Reply, String> {
        validate(step)?;
        let _turn = self.rollouts.enrolling.lock().await;
        if purpose != Purpose::Resume {
            let own = self.handle.local().await.map_err(|it| it.to_string())?;
            if !step.selector()?(own.name().as_str(), &own.tags()) {
                return Err("its tags no longer match".to_owned());
            }
        }
        if !self.handlers.has_step(&step.name) {
            return Err(format!("it has no handler for user:{}", step.name));
        }
        let scope = step.scope();
        let message = message(step, &scope);
        let verified = self.verifier.verify_detached(&message, signature);
        let signed = verified.await.map_err(|refusal| {
            self.telemetry.count("agent.signature.refused");
            tracing::warn!(target: "agent", "Refused the roll-out {} of '{}': {refusal}", step.id, step.name);
            format!("it refuses the roll-out: {refusal}")
        })?;
        if signed.is_some() {
            self.telemetry.count("agent.signature.accepted");
        }
        let now = Timestamp::now().as_second();
        let reply = self.update_ledger(|ledger| ledger.enrol(step, signed, attempt, purpose, now));
        self.save_ledger().await?;
        Ok(reply)
    }

    /// Returns the status once a turn that is at the stage `seen` has moved on, or after [`POLL_TIME`].
    async fn next_status(&self, id: &str, seen: Stage) -> Reply {
        let mut changes = self.rollouts.ledger.subscribe();
        let has_moved = |ledger: &Ledger| {
            let stage = ledger.get(id).map(|record| record.status.stage);
            !seen.is_active() || stage != Some(seen)
        };
        drop(tokio::time::timeout(POLL_TIME, changes.wait_for(has_moved)).await);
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
