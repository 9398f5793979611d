//! Asks all hosts of a roll-out at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serf_core::Member;
use tokio::task::JoinSet;

use super::messages::{Call, Reply, Stage, Status};
use super::plan::Plan;
use super::progress::Outcome;
use super::schedule::Host;
use super::view::{self, View};
use crate::agent::Agent;
use crate::agent::operations::requests::takes_requests;
use crate::text;
use crate::text::list;

/// How long a host has for its reply, which may wait for its disk, its checks or the end of its step.
const ANSWER_TIME: Duration = Duration::from_secs(12);

/// The requests in flight.
const MAX_IN_FLIGHT: usize = 128;

type Replies = BTreeMap<String, Result<Reply, String>>;

impl Agent {
    /// Returns the cluster as it is now.
    pub(super) async fn fresh_view(&self) -> Result<View, String> {
        let snapshot = self.catalogue().fresh().await;
        Ok(view::of(&snapshot.map_err(|it| it.to_string())?.directory))
    }

    /// Sends a request to all hosts of a plan, and returns them with their statuses.
    pub(super) async fn survey_hosts(&self, plan: &Plan, call: Call) -> Result<Vec<Host>, String> {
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
        let view = self.fresh_view().await?;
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
            let mut host = Host::new(name.clone(), zone.clone(), status, view.get(name));
            if let Some(purpose) = enrolment {
                match has_status {
                    // It has run a newer roll-out since.
                    true => host.is_unable = host.status.stage == Stage::Excluded,
                    false => host.set_aside(purpose),
                }
            }
            host
        };
        Ok(plan.hosts.iter().map(host).collect())
    }

    pub(super) async fn ask_all(&self, members: Vec<String>, call: Call) -> Replies {
        let call = Arc::new(call);
        let calls = members.into_iter().map(|it| (it, Arc::clone(&call)));
        self.ask_each(calls.collect()).await
    }

    pub(super) async fn ask_each(&self, calls: Vec<(String, Arc<Call>)>) -> Replies {
        let mut replies = Replies::new();
        let mut in_flight = JoinSet::new();
        for (member, call) in calls {
            if in_flight.len() >= MAX_IN_FLIGHT {
                replies.extend(in_flight.join_next().await.and_then(Result::ok));
            }
            let node = self.handle.clone();
            in_flight.spawn(async move {
                let reply = call.send(&node, &member, ANSWER_TIME).await;
                (member, reply)
            });
        }
        replies.extend(in_flight.join_all().await);
        replies
    }

    /// Adds the members that match the filters now and are not among the `hosts`, because they were away when the
    /// roll-out started, or have joined or changed their tags since.
    pub(super) async fn with_missed(
        &self,
        mut outcome: Outcome,
        plan: &Plan,
        hosts: &[Host],
    ) -> Outcome {
        let members = self.handle.members().await.unwrap_or_default();
        let hosts = BTreeSet::from_iter(hosts.iter().map(|host| host.name.as_str()));
        let missed = plan.missed(&members, |name| hosts.contains(name));
        let label = |member: &&Member| match member.status() {
            serf_core::Status::Left => format!("{} (left)", member.name()),
            _ => member.name().to_string(),
        };
        if !missed.is_empty() {
            let count = text::count(missed.len(), "matching member");
            let names = list(&Vec::from_iter(missed.iter().map(label)));
            outcome.summary += &format!("; {count} not included: {names}");
        }
        outcome.missed = missed.iter().map(|it| it.name().to_string()).collect();
        outcome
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
