//! All that precedes the first batch: the plan, the checks, and the enrolment of every host.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serf_core::Member;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::coordinator::Coordinator;
use super::messages::{Call, Purpose, Reply, Stage, Status};
use super::plan::{Options, Plan};
use super::progress::{Progress, tally};
use super::registry::Header;
use super::schedule::Host;
use super::view;
use crate::agent::Agent;
use crate::agent::operations::requests::takes_requests;
use crate::rpc::protocol::{RolloutRecord, RolloutRequest, rollout};
use crate::system::sync::lock;
use crate::text;
use crate::text::list;

/// How long a host has for its reply, which may wait for its disk.
const ENROL_TIME: Duration = Duration::from_secs(10);

/// The requests in flight, when all hosts are asked.
const MAX_IN_FLIGHT: usize = 128;

impl Agent {
    /// Carries out a client's request, and reports to `records`. Closing that interrupts the roll-out.
    pub(crate) async fn roll_out(
        self: Arc<Self>,
        request: RolloutRequest,
        records: mpsc::Sender<RolloutRecord>,
    ) {
        let mut progress = Progress::new(records);
        let ended = match request.action.as_str() {
            rollout::START => self.attempt(&request, Purpose::Start, &mut progress).await,
            rollout::CHECK => self.attempt(&request, Purpose::Check, &mut progress).await,
            rollout::RESUME => self.attempt(&request, Purpose::Resume, &mut progress).await,
            rollout::STATUS => self.inspect(&request.id, &mut progress).await,
            other => Err(format!("unknown action '{other}'")),
        };
        match ended {
            Ok((result, summary)) => progress.end(&result, summary).await,
            Err(why) => progress.end(rollout::REFUSED, why).await,
        }
    }

    /// Returns the result and its summary, or why no step was started.
    async fn attempt(
        self: &Arc<Self>,
        request: &RolloutRequest,
        purpose: Purpose,
        progress: &mut Progress,
    ) -> Result<(String, String), String> {
        let (mut header, mut plan) = self.prepare(request, purpose).await?;
        let _claim = Claim::new(self, &header.id)?;
        let attempt = fastrand::u64(..);
        let call = Call::Enrol {
            step: plan.step.clone(),
            signature: request.signature.clone(),
            attempt,
            purpose,
        };
        let hosts = self.survey_hosts(&plan, call).await?;
        progress.hosts(&hosts).await;
        let is_able = |host: &&Host| !host.is_unable;
        let (able, unable): (Vec<_>, Vec<_>) = hosts.iter().partition(is_able);
        let mut ready = check_hosts(&able, &unable, request.skip_unable);
        if purpose == Purpose::Check {
            let summary = format!("{} can take part", text::count(able.len(), "member"));
            return ready.map(|()| (rollout::CHECKED.to_owned(), summary));
        }
        if ready.is_ok() && purpose == Purpose::Start {
            let able = BTreeSet::from_iter(able.iter().map(|host| &host.name));
            plan.hosts.retain(|(name, _)| able.contains(name));
            ready = self.publish_plan(&mut header, &plan).await;
        }
        if ready.is_ok() {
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
        let known = self.find_rollout(&request.id).await;
        let (plan, mut options, parts) = if purpose == Purpose::Resume {
            let (header, plan) = known?;
            if self.is_coordinated(&header).await {
                return Err(format!("{} is still coordinating it", header.coordinator));
            }
            (plan, header.options, header.parts)
        } else if known.is_ok() {
            return Err(format!("there is a roll-out '{}' already", request.id));
        } else {
            let members = self.handle.members().await.map_err(|it| it.to_string())?;
            let plan = Plan::new(request, &members, self.handle.name())?;
            (plan, Options::default(), 0)
        };
        let snapshot = self.catalogue().fresh().await;
        let view = view::of(&snapshot.map_err(|it| it.to_string())?.directory);
        let services = plan.services(&view);
        options.apply(request, &services)?;
        plan.check_minimums(&options.turn.minimums, &view)?;
        let header = Header {
            id: plan.step.id.clone(),
            options,
            services,
            coordinator: self.handle.name().to_string(),
            time: Timestamp::now().as_millisecond(),
            result: rollout::RUNNING.to_owned(),
            summary: String::new(),
            parts,
        };
        match self.rival_rollout((&header, &plan), |_| true).await? {
            Some(rival) => Err(rival.as_obstacle()),
            None => Ok((header, plan)),
        }
    }

    /// Reports what each host knows about a roll-out, and changes nothing.
    async fn inspect(&self, id: &str, progress: &mut Progress) -> Result<(String, String), String> {
        let (mut header, plan) = self.find_rollout(id).await?;
        let call = Call::Status { id: id.to_owned() };
        let hosts = self.survey_hosts(&plan, call).await?;
        progress.hosts(&hosts).await;
        self.settle(&mut header).await;
        // The result comes from the header, because a host does not know that it became unhealthy after its turn.
        Ok((header.result, tally(&hosts)))
    }

    /// Sends a request to all hosts of a plan, and returns them with their statuses.
    async fn survey_hosts(&self, plan: &Plan, call: Call) -> Result<Vec<Host>, String> {
        let members = self.handle.members().await.map_err(|it| it.to_string())?;
        let members = BTreeMap::from_iter(members.iter().map(|it| (it.name().as_str(), it)));
        let obstacle = |name: &str| obstacle(members.get(name).copied());
        let names = plan.hosts.iter().map(|(name, _)| name.clone());
        let asked = names.filter(|name| obstacle(name).is_none()).collect();
        let enrolment = match &call {
            Call::Enrol { purpose, .. } => Some(*purpose),
            _ => None,
        };
        let mut replies = self.ask_all(asked, call).await;
        let host = |(name, zone): &(String, String)| {
            let reply = replies.remove(name);
            let has_status = matches!(reply, Some(Ok(Reply::Status(_))));
            let status = match reply {
                Some(Ok(Reply::Status(status))) => status,
                Some(Ok(Reply::Forgotten)) => Status::forgotten(),
                Some(Ok(Reply::Refused(why))) => Status::new(Stage::Excluded, why),
                Some(Ok(_)) => Status::new(Stage::Excluded, "its reply makes no sense"),
                Some(Err(why)) => Status::new(Stage::Unreachable, why),
                None => Status::new(Stage::Unreachable, obstacle(name).unwrap_or_default()),
            };
            let mut host = Host::new(name.clone(), zone.clone(), status);
            if !has_status && let Some(purpose) = enrolment {
                host.set_aside(purpose);
            }
            host
        };
        Ok(plan.hosts.iter().map(host).collect())
    }

    pub(super) async fn ask_all(
        &self,
        members: Vec<String>,
        call: Call,
    ) -> BTreeMap<String, Result<Reply, String>> {
        let call = Arc::new(call);
        let mut replies = BTreeMap::new();
        let mut in_flight = JoinSet::new();
        for member in members {
            if in_flight.len() >= MAX_IN_FLIGHT {
                replies.extend(in_flight.join_next().await.and_then(Result::ok));
            }
            let node = self.handle.clone();
            let call = Arc::clone(&call);
            in_flight.spawn(async move {
                let reply = call.send(&node, &member, ENROL_TIME).await;
                (member, reply)
            });
        }
        replies.extend(in_flight.join_all().await);
        replies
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

/// Returns why a member is not asked.
pub(super) fn obstacle(member: Option<&Member>) -> Option<String> {
    let Some(member) = member else {
        return Some("it is not a member".to_owned());
    };
    match member.status() {
        serf_core::Status::Failed => Some("it has failed or is cut off".to_owned()),
        serf_core::Status::Leaving | serf_core::Status::Left => Some("it has left".to_owned()),
        serf_core::Status::Alive if takes_requests(member) => None,
        serf_core::Status::Alive => Some(format!(
            "its version ({}) has no roll-outs",
            member.release()
        )),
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
struct Claim<'a> {
    agent: &'a Agent,
    id: String,
}

impl<'a> Claim<'a> {
    fn new(agent: &'a Agent, id: &str) -> Result<Self, String> {
        let id = id.to_owned();
        match lock(&agent.rollouts.coordinated).insert(id.clone()) {
            true => Ok(Self { agent, id }),
            false => Err("this agent is still coordinating it".to_owned()),
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        lock(&self.agent.rollouts.coordinated).remove(&self.id);
    }
}
