//! Asks the other agents what a rotation has to allow for. The one that rotates may have joined after a
//! member was last seen. No key travels in either direction.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serf_core::{Query, QueryParams, Status};
use serf_tokio::{Answer, Handle};

use super::roster::Absence;
use crate::{refusal, text};

pub(crate) const QUERY_NAME: &str = "serf:rotation";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Response {
    pub(super) absence: Absence,
    /// Whether the agent has a `keyring_file`.
    pub(super) saves_keys: bool,
}

/// Returns whom the other agents miss. A member that does not acknowledge the query counts as absent
/// itself. Earlier releases and other programs only acknowledge it.
pub(super) async fn ask(node: &Handle) -> Result<Absence, String> {
    let members = node.members().await.map_err(|error| error.to_string())?;
    let alive = members
        .iter()
        .filter(|member| member.status() == Status::Alive);
    let mut silent: BTreeSet<_> = alive.map(|member| member.name().to_string()).collect();
    let params = QueryParams {
        request_ack: true,
        ..QueryParams::default()
    };
    let answers = node.query(QUERY_NAME, &[], params).await;
    let mut answers = answers.map_err(|error| refusal::of_call(&error))?;
    let mut absence = Absence::default();
    let mut without_file = Vec::new();
    while let Some(answer) = answers.next().await {
        if let Answer::Ack { from } = &answer {
            silent.remove(from.as_str());
        } else if let Answer::Response { from, payload } = answer
            && let Ok(response) = serde_json::from_slice::<Response>(&payload)
        {
            absence.merge(response.absence);
            if !response.saves_keys {
                without_file.push(from);
            }
        }
    }
    if !without_file.is_empty() {
        return Err(format!(
            "these members have no keyring_file, so they would lose the new key at a restart: {}",
            text::list(&without_file)
        ));
    }
    absence.members.extend(silent);
    Ok(absence)
}

pub(super) async fn respond(node: &Handle, query: &Query, mut response: Response) {
    // One name is enough to keep the old keys, and fits in a response.
    response.absence.members = response.absence.members.pop_first().into_iter().collect();
    let payload = serde_json::to_vec(&response).expect("plain data has a JSON form");
    // Fails only if the requester has stopped waiting.
    let _ = node.respond(query.key, &payload).await;
}
