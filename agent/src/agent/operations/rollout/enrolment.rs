//! All that precedes the first batch: the plan, the checks, and the enrolment of every host.

use std::collections::BTreeSet;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::mpsc;

use super::coordinator::Coordinator;
use super::messages::{Call, Purpose, Stage};
use super::plan::{Options, Plan};
use super::progress::{Outcome, Progress};
use super::registry::Header;
use super::schedule::Host;
use super::tally::{Tally, apply_verdicts};
use crate::agent::Agent;
use crate::rpc::protocol::{RolloutRecord, RolloutRequest, rollout};
use crate::system::sync::lock;
use crate::text;
use crate::text::list;

impl Agent {
    /// Carries out a client's request, and reports to `records`. Closing that interrupts the roll-out.
    pub(crate) async fn roll_out(
        self: Arc<Self>,
        request: RolloutRequest,
        records: mpsc::Sender<RolloutRecord>,
    ) {
        let mut progress = Progress::new(Some(records));
        let ended = match request.action.as_str() {
            rollout::START => self.attempt(&request, Purpose::Start, &mut progress).await,
            rollout::CHECK => self.attempt(&request, Purpose::Check, &mut progress).await,
            rollout::RESUME => self.attempt(&request, Purpose::Resume, &mut progress).await,
            rollout::STATUS => self.inspect(&request.id, &mut progress).await,
            rollout::STOP => self.stop_rollout(&request.id, &mut progress).await,
            other => Err(format!("unknown action '{other}'")),
        };
        let refused = |why| Outcome::new(rollout::REFUSED, why);
        progress.end(ended.unwrap_or_else(refused)).await;
    }

    /// Returns the outcome, or why no step was started.
    async fn attempt(
        self: &Arc<Self>,
        request: &RolloutRequest,
        purpose: Purpose,
        progress: &mut Progress,
    ) -> Result<Outcome, String> {
        let (mut header, mut plan) = self.prepare(request, purpose).await?;
        let _claim = Claim::new(self, &header.id)?;
        let attempt = fastrand::u64(..);
        let call = Call::Enrol {
            step: plan.step.clone(),
            signature: request.signature.clone(),
            attempt,
            purpose,
            terms: plan.terms.clone(),
        };
        let mut hosts = self.survey_hosts(&plan, call).await?;
        self.review_legacy_hosts(&mut hosts, &plan).await?;
        apply_verdicts(&mut hosts, &header.verdicts());
        progress.hosts(&hosts).await;
        let is_able = |host: &&Host| !host.is_unable;
        let (able, unable): (Vec<_>, Vec<_>) = hosts.iter().partition(is_able);
        let mut ready = check_hosts(&able, &unable, request.skip_unable);
        if purpose == Purpose::Check {
            ready?;
            let summary = format!("{} can take part", text::count(able.len(), "member"));
            let outcome = Outcome::new(rollout::CHECKED, summary);
            return Ok(self.with_missed(outcome, &plan, &hosts).await);
        }
        if ready.is_ok() && purpose == Purpose::Start {
            let able = BTreeSet::from_iter(able.iter().map(|host| &host.name));
            plan.hosts.retain(|(name, _)| able.contains(name));
            ready = self.publish_plan(&mut header, &plan).await;
        }
        if ready.is_ok() {
            header.tally = Some(Tally::of(&hosts));
            header.summary.clear();
            ready = self.publish_header(&header).await;
        }
        let mut coordinator = Coordinator::new(Arc::clone(self), header, plan, hosts, attempt);
        let ended = match ready {
            Ok(()) => Ok(coordinator.run(progress).await),
            Err(why) => Err(why),
        };
        coordinator.release();
        ended
    }

    /// Returns the roll-out that a request asks for, unless it cannot work or another is in its way.
    async fn prepare(
        &self,
        request: &RolloutRequest,
        purpose: Purpose,
    ) -> Result<(Header, Plan), String> {
        if self.catch_up().settled().await.is_behind() {
            return Err("this agent has not joined its cluster yet".to_owned());
        }
        if self.is_stopping() {
            return Err("this agent is stopping".to_owned());
        }
        let now = Timestamp::now().as_millisecond();
        let known = self.find_rollout(&request.id).await;
        let (mut header, mut plan) = if purpose == Purpose::Resume {
            let (header, plan) = known?;
            if self.is_coordinated(&header).await {
                return Err(format!("{} is still coordinating it", header.coordinator));
            }
            (header, plan)
        } else if known.is_ok() {
            return Err(format!("there is a roll-out '{}' already", request.id));
        } else {
            let members = self.handle.members().await.map_err(|it| it.to_string())?;
            let plan = Plan::new(request, &members, self.handle.name(), now)?;
            let header = Header {
                id: plan.step.id.clone(),
                options: Options::new(&plan.terms),
                ..Header::default()
            };
            (header, plan)
        };
        plan.started = Some(header.started(&plan));
        let view = self.fresh_view().await?;
        header.services = plan.services(&view);
        plan.check_terms(request, &header.services)?;
        header
            .options
            .apply(request, &header.services, &plan.terms)?;
        plan.check_minimums(&header.options.turn.minimums, &view)?;
        header.coordinator = self.handle.name().to_string();
        // An earlier coordinator recognises a later one by this time, whatever their clocks say.
        header.time = now.max(header.time.saturating_add(1));
        rollout::RUNNING.clone_into(&mut header.result);
        match self.rival_rollout((&header, &plan), |_| true).await? {
            Some(rival) => Err(rival.as_obstacle()),
            None => Ok((header, plan)),
        }
    }

    /// Does for the waiting hosts of version 0.1.6 what later ones do when they are enrolled: it excludes those that
    /// cannot take part, and names what is down.
    async fn review_legacy_hosts(&self, hosts: &mut [Host], plan: &Plan) -> Result<(), String> {
        let view = self.fresh_view().await?;
        let mut newer = self.known_rollouts().await?;
        newer.retain(|(header, other)| {
            other.step.name == plan.step.name && Some(header.started(other)) > plan.started
        });
        let is_reviewed = |host: &&mut Host| host.is_legacy && host.status.stage == Stage::Waiting;
        for host in hosts.iter_mut().filter(is_reviewed) {
            let has_host = |other: &Plan| other.hosts.iter().any(|(name, _)| *name == host.name);
            let obstacle = match newer.iter().find(|(_, other)| has_host(other)) {
                Some((header, _)) => {
                    Some(format!("it is part of the newer roll-out {}", header.id))
                }
                None if plan.terms.services.is_empty() => None,
                None => Some("its version (0.1.6) has no -service".to_owned()),
            };
            if let Some(why) = obstacle {
                host.is_unable = true;
                host.status.fail(Stage::Excluded, why);
                continue;
            }
            let down = view.get(&host.name).into_iter().flat_map(|it| &it.down);
            let mut notes = Vec::from_iter(down.map(|it| format!("{}, and must recover", it.text)));
            if plan.terms.restart {
                notes.push("its version (0.1.6) ends its drain before it restarts, and it must return with a later one".to_owned());
            }
            host.status.detail = notes.join("; ");
        }
        Ok(())
    }
}

impl Header {
    /// Returns why another roll-out cannot run beside this one.
    pub(super) fn as_obstacle(&self) -> String {
        format!(
            "the roll-out {}, which {} coordinates, has members or services in common with it",
            self.id, self.coordinator
        )
    }
}

fn check_hosts(able: &[&Host], unable: &[&Host], skips_unable: bool) -> Result<(), String> {
    let names = list(&Vec::from_iter(unable.iter().map(|host| &host.name)));
    if able.is_empty() {
        Err(format!("no member can take part: {names}"))
    } else if !unable.is_empty() && !skips_unable {
        Err(format!(
            "{} of {} members cannot take part (-skip-unable goes on without them): {names}",
            unable.len(),
            able.len() + unable.len()
        ))
    } else {
        Ok(())
    }
}

/// Marks a roll-out as coordinated by this agent, until it is dropped.
pub(super) struct Claim<'a> {
    agent: &'a Agent,
    id: String,
}

impl<'a> Claim<'a> {
    pub(super) fn new(agent: &'a Agent, id: &str) -> Result<Self, String> {
        let id = id.to_owned();
        match lock(&agent.rollouts.coordinated).entry(id.clone()) {
            Entry::Vacant(entry) => {
                entry.insert(None);
                Ok(Self { agent, id })
            }
            Entry::Occupied(_) => Err("this agent is still coordinating it".to_owned()),
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        lock(&self.agent.rollouts.coordinated).remove(&self.id);
    }
}
