//! Passes the direct requests of other agents to their procedures.

use std::sync::Arc;

use serf_core::{Event, Member, Request};
use serf_tokio::Handle;
use tokio::sync::Semaphore;

use super::rollout;
use crate::agent::Agent;
use crate::handler::failure;
use crate::system::tasks;

/// The requests that are answered at once. Further ones wait in the node's queue.
const MAX_IN_PROGRESS: usize = 64;

/// Returns whether a member's release knows these requests. An embedded node still refuses them.
pub(super) fn takes_requests(member: &Member) -> bool {
    failure::is_known_to(member)
}

/// Subscribes at once, and returns the task that answers requests until the node stops.
pub(crate) fn serve(agent: Arc<Agent>) -> impl Future<Output = ()> {
    let mut requests = agent.handle.agent_requests();
    let permits = Arc::new(Semaphore::new(MAX_IN_PROGRESS));
    async move {
        while let Some(event) = requests.next().await {
            if let Ok(Event::Request(request)) = event {
                let permit = Arc::clone(&permits).acquire_owned().await;
                let agent = Arc::clone(&agent);
                tasks::spawn(async move {
                    answer(&agent, &request).await;
                    drop(permit);
                });
            }
        }
    }
}

async fn answer(agent: &Arc<Agent>, request: &Request) {
    let payload = request.payload.strip_prefix(Handle::AGENT_REQUEST_PREFIX);
    let payload = payload.unwrap_or_default();
    let reply = if let Some(json) = payload.strip_prefix(rollout::REQUEST_PREFIX) {
        agent.answer_coordinator(&request.from, json).await
    } else if let Some(json) = payload.strip_prefix(failure::REQUEST_PREFIX) {
        agent.query_failures.record(&request.from, json);
        Some(Vec::new())
    } else {
        None
    };
    // A request that this release cannot read gets an empty reply. This fails only if the requester has gone.
    let _ = agent
        .handle
        .reply(request, &reply.unwrap_or_default())
        .await;
}
