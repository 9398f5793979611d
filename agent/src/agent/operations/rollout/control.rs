//! What any member can do about a roll-out that it does not coordinate: inspect it and stop it. An agent that has
//! restarted also ends the roll-outs that it has left running.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::coordinator::Coordinator;
use super::enrolment::Claim;
use super::ledger::Ledger;
use super::messages::{Call, Reply, Stage};
use super::plan::Plan;
use super::progress::{Outcome, Progress};
use super::registry::Header;
use super::schedule::Host;
use super::survey::obstacle;
use super::tally::{self, Tally, apply_verdicts};
use crate::agent::Agent;
use crate::rpc::protocol::rollout;
use crate::system::sync::lock;
use crate::text::list;

/// How long an agent without seeds waits to be joined, before it takes itself for the whole cluster.
const ALONE_TIME: Duration = Duration::from_secs(30);

impl Agent {
    /// Reports what is known about each host of a roll-out, and changes nothing.
    pub(super) async fn inspect(
        &self,
        id: &str,
        progress: &mut Progress,
    ) -> Result<Outcome, String> {
        let (mut header, plan) = self.find_rollout(id).await?;
        let hosts = self.statuses(&header, &plan).await?;
        progress.hosts(&hosts).await;
        self.settle(&mut header).await;
        let outcome = Outcome::new(&header.result, tally::summary(&hosts));
        Ok(self.with_missed(outcome, &plan, &hosts).await)
    }

    async fn statuses(&self, header: &Header, plan: &Plan) -> Result<Vec<Host>, String> {
        let id = header.id.clone();
        let mut hosts = self.survey_hosts(plan, Call::Status { id }).await?;
        apply_verdicts(&mut hosts, &header.verdicts());
        Ok(hosts)
    }

    /// Stops a roll-out. The hosts are told directly, because the coordinator may have gone.
    pub(super) async fn stop_rollout(
        &self,
        id: &str,
        progress: &mut Progress,
    ) -> Result<Outcome, String> {
        let (header, plan) = match self.find_rollout(id).await {
            Ok(found) => found,
            Err(unknown) => return self.stop_unlisted(id, progress).await.ok_or(unknown),
        };
        // An operator who has picked the wrong id must not believe that the right one has stopped.
        let deed = match &*header.result {
            result @ (rollout::SUCCEEDED | rollout::FAILED) => format!("it had already {result}"),
            _ => format!("{} has stopped it", self.handle.name()),
        };
        let stop = || Call::Stop { id: id.to_owned() };
        // The coordinator comes first, so that it does not take the end of a step for the release's failure.
        let was_coordinated = self.is_coordinated(&header).await;
        let coordinator = was_coordinated.then(|| header.coordinator.clone());
        let replies = self.ask_all(Vec::from_iter(coordinator), stop()).await;
        let coordinator_goes_on = replies.values().any(Result::is_err);
        self.survey_hosts(&plan, stop()).await?;

        let mut header = self.stored_header(id).await.unwrap_or(header);
        let hosts = self.statuses(&header, &plan).await?;
        progress.hosts(&hosts).await;
        let summary = format!("{deed}; {}", tally::summary(&hosts));
        if matches!(
            &*header.result,
            rollout::RUNNING | rollout::INTERRUPTED | rollout::BLOCKED
        ) {
            rollout::STOPPED.clone_into(&mut header.result);
            header.summary.clone_from(&summary);
            header.tally = Some(Tally::of(&hosts));
            self.publish_header(&header).await?;
        }
        Ok(stop_outcome(&hosts, summary, coordinator_goes_on))
    }

    /// Stops a roll-out whose keys have made way for later ones. A step can hang for that long.
    async fn stop_unlisted(&self, id: &str, progress: &mut Progress) -> Option<Outcome> {
        let members = self.handle.members().await.ok()?;
        let asked = members.iter().filter(|it| obstacle(Some(it)).is_none());
        let names = asked.map(|it| it.name().to_string()).collect();
        let replies = self.ask_all(names, Call::Stop { id: id.to_owned() }).await;
        let host = |(name, reply)| match reply {
            Ok(Reply::Status(status)) => Some(Host::new(name, String::new(), status, None)),
            _ => None,
        };
        let hosts = Vec::from_iter(replies.into_iter().filter_map(host));
        progress.hosts(&hosts).await;
        let summary = format!(
            "{} has stopped it; {}",
            self.handle.name(),
            tally::summary(&hosts)
        );
        (!hosts.is_empty()).then(|| stop_outcome(&hosts, summary, false))
    }

    /// Stores a result for the roll-outs that this agent coordinated when it last stopped.
    pub(super) async fn settle_own_rollouts(self: Arc<Self>) {
        // The stored keys may be out of date, and a write now would replace those of a later coordinator.
        let catch_up = self.catch_up();
        while timeout(ALONE_TIME, catch_up.finished()).await.is_err()
            && catch_up.phase().is_behind()
        {}
        let mut own = self.known_rollouts().await.unwrap_or_default();
        own.retain(|(header, _)| header.coordinator == self.handle.name().as_str());
        for (mut header, plan) in own {
            if lock(&self.rollouts.coordinated).contains_key(&header.id) {
                continue;
            }
            if header.result == rollout::RUNNING {
                rollout::INTERRUPTED.clone_into(&mut header.result);
                "its coordinator has restarted".clone_into(&mut header.summary);
                if let Err(why) = self.publish_header(&header).await {
                    tracing::warn!(target: "agent", "Roll-out {}: {why}", header.id);
                }
            }
            if plan.terms.restart && header.result == rollout::INTERRUPTED {
                self.conclude(&header, plan).await;
            }
        }
    }

    /// Ends a roll-out whose last step has restarted this agent. If that was a reboot, its client is gone.
    async fn conclude(self: &Arc<Self>, interrupted: &Header, plan: Plan) -> Option<()> {
        let id = &interrupted.id;
        let is_open = |ledger: &Ledger| ledger.get(id).is_some_and(|it| it.status.is_open());
        let mut changes = self.rollouts.ledger.subscribe();
        changes.wait_for(|ledger| !is_open(ledger)).await.ok()?;
        let header = self.stored_header(id).await?;
        // A client may have resumed or stopped it meanwhile.
        if header.time != interrupted.time || header.result != rollout::INTERRUPTED {
            return None;
        }
        let _claim = Claim::new(self, id).ok()?;
        let hosts = self.statuses(&header, &plan).await.ok()?;
        // No host is enrolled for this attempt, so it can only draw the conclusion.
        let has_had_turn =
            |host: &Host| host.status.stage != Stage::Waiting && !host.status.is_open();
        if hosts.iter().all(|it| has_had_turn(it) && !it.is_legacy) {
            let mut coordinator = Coordinator::new(Arc::clone(self), header, plan, hosts, 0);
            coordinator.run(&mut Progress::new(None)).await;
        }
        Some(())
    }
}

fn stop_outcome(hosts: &[Host], summary: String, coordinator_goes_on: bool) -> Outcome {
    // Version 0.1.6 does not know the call, so its hosts still obey a coordinator of that version.
    let is_unconfirmed = |host: &&Host| match host.status.stage {
        Stage::Waiting => host.is_legacy && coordinator_goes_on,
        stage => stage.is_active() || stage == Stage::Unreachable,
    };
    let unconfirmed = Vec::from_iter(hosts.iter().filter(is_unconfirmed).map(|it| &it.name));
    if unconfirmed.is_empty() {
        return Outcome::new(rollout::STOPPED, summary);
    }
    let names = list(&unconfirmed);
    let summary = format!("{summary}; these have not confirmed the stop: {names}");
    Outcome::new(rollout::INTERRUPTED, summary)
}
