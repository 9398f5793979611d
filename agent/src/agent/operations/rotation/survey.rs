//! Asks the other agents what a rotation has to allow for. The one that rotates may have joined after a
//! member was last seen. No key travels in either direction.
//!
//! An ack without a response is ambiguous: the response was lost, or the member is an embedded node, which
//! sends none. Such members are asked again, and those that never respond are named to the operator.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serf_core::{Name, NoAnswer, Query, QueryParams};
use serf_tokio::{Answer, Answers, Handle};

use super::roster::Absence;
use crate::agent::operations::audience::{self, Audience};
use crate::text::{self, refusal};

pub(crate) const QUERY_NAME: &str = "serf:rotation";

/// How often a member is asked again.
const REPEATS: usize = 2;

/// The members that relay a copy of each answer to a repeated query.
const RELAYS: u8 = 2;

/// The first release that knows the query.
const SINCE: [u32; 3] = [0, 1, 5];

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

/// Asks the live members that know the query. Fails if one of them cannot keep a new key.
pub(super) async fn ask(node: &Handle) -> Result<Survey, String> {
    let members = node.members().await.map_err(|error| error.to_string())?;
    let audience = Audience::of(&members, node.name(), SINCE);
    let names = audience.knowing().iter().chain(&audience.others);
    let names: BTreeSet<_> = names.cloned().collect();
    let mut survey = Survey {
        unchecked: names.clone(),
        reliable: names,
        ..Survey::default()
    };
    let mut targets = audience.knowing().to_vec();
    for round in 0..=REPEATS {
        let is_relayed = round > 0 && audience::fit_in_one(&targets);
        let params = QueryParams {
            request_ack: true,
            relay_factor: if is_relayed { RELAYS } else { 0 },
            ..QueryParams::default()
        };
        let parts = audience
            .ask(node, (QUERY_NAME, &[]), &targets, params)
            .await;
        let parts = parts.map_err(|error| refusal::of_call(&error))?;
        survey.collect(parts, &targets).await;
        targets.retain(|name| survey.unchecked.contains(name));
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
    async fn collect(&mut self, parts: Vec<Answers>, targets: &[Name]) {
        let mut unheard: BTreeSet<_> = targets.iter().collect();
        for mut answers in parts {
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
        }
        self.reliable.retain(|name| !unheard.contains(name));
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

pub(super) async fn respond(node: &Handle, query: &Query, mut response: Response) {
    // One name is enough to keep the old keys, and fits in a response of the default size.
    response.absence.members = response.absence.members.pop_first().into_iter().collect();
    let payload = serde_json::to_vec(&response).expect("plain data has a JSON form");
    if node.respond(query.key, &payload).await.is_err() {
        // Fails only if the requester has stopped waiting.
        let _ = node.decline(query.key, NoAnswer::TooLarge).await;
    }
}
