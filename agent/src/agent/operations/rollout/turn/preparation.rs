//! The part of a turn that precedes the step. If it fails, the host is skipped.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{POLL_INTERVAL, Turn};
use crate::agent::operations::rollout::host;
use crate::agent::operations::rollout::messages::{Minimums, TurnOptions};
use crate::agent::operations::rollout::view::{self, Sight, View};
use crate::handler::Reservation;
use crate::text;

impl Turn {
    /// Does all that precedes the step, and saves that the step runs.
    pub(super) async fn prepare(&self) -> Result<Reservation, String> {
        let options = self.record().options;
        let deadline = Instant::now() + options.wait;
        // A service that gets no traffic here loses nothing.
        let own = self.look().await?.0;
        let mut minimums = options.minimums.clone();
        minimums.retain(|service, _| own.serving.contains_key(service));
        while let Err(why) = self.check_minimums(&minimums).await {
            if Instant::now() >= deadline {
                return Err(why);
            }
            sleep(POLL_INTERVAL * 5).await;
        }
        let mut notes = Vec::new();
        if options.drain && own.offered.keys().any(|it| self.terms.covers(it)) {
            notes = self.leave_service(&options).await?;
        }
        let handlers = &self.agent.handlers;
        let reservation = handlers.reserve_step(&self.step.name, options.wait).await?;
        let mut baseline = self.agent.baseline(&self.step, &self.terms).await;
        // Other instances may have failed meanwhile.
        self.check_minimums(&minimums).await?;
        self.verify_again()?;

        // A service that is only a tag has no check here, but the coordinator would see that it is down.
        let registered = self.agent.announcer.instances();
        for down in own.down {
            if registered.iter().all(|it| it.id != down.id) {
                baseline
                    .ignored
                    .insert(down.id, "its tag says so".to_owned());
            }
        }
        baseline.owed.clear();
        notes.extend(Some(baseline.describe()).filter(|it| !it.is_empty()));
        self.agent
            .update_ledger(|ledger| ledger.begin_step(&self.step.id, &baseline));
        self.update(|record| record.status.detail = notes.join(" "));
        self.log_stage();
        self.agent.save_ledger().await?;
        Ok(reservation)
    }

    /// Drains the host, and waits until no new requests come and those in flight have ended. Returns warnings.
    async fn leave_service(&self, options: &TurnOptions) -> Result<Vec<String>, String> {
        self.drain().await;
        let applied = self.agent.announcer.wait_until_applied(options.wait).await;
        let applied = applied.map_err(|error| format!("its drain is not applied: {error}"))?;
        let ttl = applied.dns_ttl;
        if ttl > Duration::ZERO {
            let detail = format!("waiting {ttl:?} for cached DNS answers to expire (dns_ttl)");
            self.update(|record| record.status.detail = detail);
        }
        sleep(ttl + options.grace).await;
        Ok(applied.response.warnings)
    }

    /// Fails if the signer's key has been revoked since the enrolment.
    fn verify_again(&self) -> Result<(), String> {
        let Some(policy) = self.agent.verifier.policy() else {
            return Ok(());
        };
        let scope = self.step.scope();
        let checked = policy.check_again(
            &host::message(&self.step, &scope),
            self.record().signed.as_ref(),
        );
        checked.map_err(|refusal| format!("it refuses the roll-out: {refusal}"))
    }

    /// Returns this host and the others, as the catalogue has them.
    async fn look(&self) -> Result<(Sight, View), String> {
        let snapshot = self.agent.catalogue().fresh().await;
        let snapshot = snapshot.map_err(|stopped| stopped.to_string())?;
        let mut others = view::of(&snapshot.directory);
        let own = others.remove(self.agent.handle.name().as_str());
        Ok((own.unwrap_or_default(), others))
    }

    /// Checks that the other members have enough instances. The coordinator has done so too, but its view is
    /// older, and it does not know of drains that begin at the same time.
    async fn check_minimums(&self, minimums: &Minimums) -> Result<(), String> {
        let (_, view) = self.look().await?;
        for (service, &minimum) in minimums {
            let reliable = view.values().filter(|sight| sight.is_reliable);
            let others: usize = reliable.filter_map(|it| it.serving.get(service)).sum();
            if others < minimum {
                return Err(format!(
                    "'{service}' has {} elsewhere and must keep {minimum}",
                    text::count(others, "usable instance")
                ));
            }
        }
        Ok(())
    }
}
