//! Asks the other agents what a rotation has to allow for. The one that rotates may have joined after a
//! member was last seen. No key travels in either direction.
//!
//! An ack without a response is ambiguous: the response was lost, or the member is an embedded node, which
//! sends none. Such members are asked again, and those that never respond are named to the operator.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serf_core::{Member, Name, NoAnswer, Query, QueryParams, Status};
use serf_tokio::{Answer, Handle};

use super::roster::Absence;
use crate::diagnostics::reachability::is_recent_release;
use crate::text::{self, refusal};

pub(crate) const QUERY_NAME: &str = "serf:rotation";

/// How often a member is asked again.
const REPEATS: usize = 2;

/// The members that relay a copy of each answer to a repeated query.
const RELAYS: u8 = 2;

/// The space for names in a repeated query. If they need more, it goes to all members.
const MAX_FILTER_BYTES: usize = 256;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Response {
    pub(super) absence: Absence,
    /// Whether the agent has a `keyring_file`.
    pub(super) saves_keys: bool,
}

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// Whom the other agents miss. A member whose response may have been lost counts as absent itself.
    pub(super) absence: Absence,
    /// The live members that have not responded.
    pub(super) unchecked: BTreeSet<Name>,
    /// The members that were heard in every round, so their lack of a response is not due to the network.
    reliable: BTreeSet<Name>,
    without_file: BTreeSet<Name>,
}

/// Asks all live members. Fails if one of them cannot keep a new key.
pub(super) async fn ask(node: &Handle) -> Result<Survey, String> {
    let mut members = node.members().await.map_err(|error| error.to_string())?;
    members.retain(|member| member.status() == Status::Alive);
    let names: BTreeSet<_> = members.iter().map(Member::name).cloned().collect();
    let mut survey = Survey {
        unchecked: names.clone(),
        reliable: names,
        ..Survey::default()
    };
    survey.round(node, QueryParams::default()).await?;
    for _ in 0..REPEATS {
        members.retain(|member| may_respond(member) && survey.unchecked.contains(member.name()));
        if !members.is_empty() {
            survey.round(node, addressed_to(&members)).await?;
        }
    }
    if !survey.without_file.is_empty() {
        return Err(format!(
            "these members have no keyring_file, so they would lose the new key at a restart: {}",
            text::list(&Vec::from_iter(&survey.without_file))
        ));
    }
    let unheard = survey.unchecked.difference(&survey.reliable);
    survey.absence.members.extend(unheard.map(Name::to_string));
    Ok(survey)
}

impl Survey {
    async fn round(&mut self, node: &Handle, mut params: QueryParams) -> Result<(), String> {
        params.request_ack = true;
        let mut unheard = if params.filter_nodes.is_empty() {
            self.unchecked.clone()
        } else {
            params.filter_nodes.iter().cloned().collect()
        };
        let answers = node.query(QUERY_NAME, &[], params).await;
        let mut answers = answers.map_err(|error| refusal::of_call(&error))?;
        while let Some(answer) = answers.next().await {
            match answer {
                Answer::Ack { from } => {
                    unheard.remove(&from);
                }
                Answer::Response { from, payload } => self.note_response(from, &payload),
                Answer::Declined {
                    from,
                    why: NoAnswer::TooLarge,
                } => {
                    self.reliable.remove(&from);
                }
                _ => {}
            }
        }
        self.reliable.retain(|name| !unheard.contains(name));
        Ok(())
    }

    fn note_response(&mut self, from: Name, payload: &[u8]) {
        // Anything else is from a program that answers every query.
        if let Ok(response) = serde_json::from_slice::<Response>(payload) {
            self.unchecked.remove(&from);
            self.absence.merge(response.absence);
            if !response.saves_keys {
                self.without_file.insert(from);
            }
        }
    }
}

/// Earlier releases and HashiCorp's agents do not know the query.
fn may_respond(member: &Member) -> bool {
    is_recent_release(member) || member.release() == "unknown"
}

fn addressed_to(members: &[Member]) -> QueryParams {
    let names = members.iter().map(Member::name);
    let mut params = QueryParams::default();
    if names.clone().map(|name| name.len() + 1).sum::<usize>() <= MAX_FILTER_BYTES {
        params.filter_nodes = names.cloned().collect();
        params.relay_factor = RELAYS;
    }
    params
}

pub(super) async fn respond(node: &Handle, query: &Query, mut response: Response) {
    // One name is enough to keep the old keys, and fits in a response of the default size.
    response.absence.members = response.absence.members.pop_first().into_iter().collect();
    let payload = serde_json::to_vec(&response).expect("plain data has a JSON form");
    if node.respond(query.key, &payload).await.is_err() {
        // Fails only if the requester has stopped waiting.
        let _ = node.decline(query.key, NoAnswer::TooLarge).await;
    }
}
