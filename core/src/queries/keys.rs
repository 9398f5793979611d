//! Key operations: internal queries that every member answers (wire-protocol reference, section
//! 8.7).

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use zeroize::{Zeroize as _, Zeroizing};

use super::{MAX_OPEN, Queries, QueryHandler};
use crate::action::{CommandId, Outcome};
use crate::context::query::{QueuedQuery, ReplyTo, Response};
use crate::error::CommandError;
use crate::event::Event;
use crate::keyring::report::{KeyOperation, KeyReport};
use crate::keyring::{Keyring, KeyringError};
use crate::limits::{MAX_REASON, shortened};
use crate::member::Name;
use crate::query::{Answer, QueryParams};
use crate::time::Instant;
use crate::wire::memberlist::{
    KeyRequest, read_key_request, read_key_response, write_key_request, write_key_response,
};
use crate::wire::message;
use crate::wire::query::QueryKey;

/// The message for a member that has missed a rotation.
const LACKS_KEY: &str = "does not have the key in use: install it again";

/// The maximum number of distinct keys in a report.
const MAX_KEYS: usize = 256;

/// An upper bound on a request or a response, in bytes.
const MAX_PAYLOAD: usize = MAX_REASON + (Keyring::MAX_KEYS + 1) * 48;

/// The relay factor of responses, so that one lost packet does not report a member as silent.
const RELAYS: u8 = 3;

/// A local key operation in flight.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct KeyTask {
    id: CommandId,
    /// The members that have not responded.
    silent: BTreeSet<Name>,
    report: KeyReport,
}

/// The local key operations, and the pending responses to those of peers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct KeyTasks {
    asked: BTreeMap<QueryKey, KeyTask>,
    /// `None` unless the application reports when the keyring is saved.
    saving: Option<Box<Saving>>,
}

/// The responses that wait for the keyring to be saved.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Saving {
    /// The number of keyring changes so far.
    changes: u64,
    /// In the order of the changes. Beyond [`MAX_OPEN`], an operation gets no response.
    waiting: Vec<Unsaved>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Unsaved {
    /// The number of the change that has to be saved.
    change: u64,
    query: QueryKey,
    reply_to: ReplyTo,
    /// The deadline of the query.
    deadline: Instant,
}

impl KeyTasks {
    /// Returns the members that have not responded to an operation.
    pub(super) fn silent(&self, query: QueryKey) -> impl Iterator<Item = &Name> {
        let task = self.asked.get(&query);
        task.into_iter().flat_map(|task| &task.silent)
    }

    pub(crate) fn has_asked(&self, query: QueryKey) -> bool {
        self.asked.contains_key(&query)
    }
}

impl Queries {
    /// Delays the answers to key operations until the keyring is saved.
    pub(crate) fn await_saving(&mut self) {
        self.key_tasks.saving = Some(Box::default());
    }

    pub(crate) fn keyring_changes(&self) -> u64 {
        let saving = self.key_tasks.saving.as_ref();
        saving.map_or(0, |saving| saving.changes)
    }
}

impl QueryHandler<'_> {
    /// Starts a key operation. Returns its id and the query to broadcast.
    pub(crate) fn key_operation(
        &mut self,
        operation: &KeyOperation,
    ) -> Result<(CommandId, Option<QueuedQuery>), CommandError> {
        let records = self.members.table().iter().map(|(_, record)| record);
        let live = records.filter(|record| record.state().is_live());
        let silent: BTreeSet<Name> = live.map(|record| record.profile.name.clone()).collect();
        let expected = silent.len();
        let mut payload = key_buffer();
        let key = operation.key();
        write_key_request(&mut payload, &KeyRequest { key });
        let name = operation.query_name();
        let id = self.cx.take_command();
        let mut report = KeyReport::default();
        report.expected = expected;
        let task = KeyTask { id, silent, report };
        // The local response arrives before `begin_query` returns.
        let params = QueryParams {
            relay_factor: RELAYS,
            ..QueryParams::default()
        };
        let begun = |this: &mut Self, key| {
            this.state.key_tasks.asked.insert(key, task);
        };
        let (_, to_gossip) = self.begin_query((name, &payload), &params, begun)?;
        Ok((id, to_gossip))
    }

    /// Records a response to a key operation. Returns the answer if it belongs to another query.
    pub(super) fn take_key_answer(&mut self, query: QueryKey, answer: Answer) -> Option<Answer> {
        let Some(task) = self.state.key_tasks.asked.get_mut(&query) else {
            return Some(answer);
        };
        if let Answer::Response { from, mut payload } = answer {
            task.silent.remove(&from);
            let primary = self.envelope.keys().map(|ring| ring.primary().to_base64());
            let primary = primary.as_ref().map(|key| key.as_str());
            task.report.take(from, &payload, primary);
            // The payload may list keys, and has no other owner.
            if let Some(payload) = Arc::get_mut(&mut payload) {
                payload.zeroize();
            }
            if task.report.responses >= task.report.expected {
                self.state.collectors.close(query);
                self.watch_queries();
                self.end_key_task(query);
            }
        }
        None
    }

    /// Completes a key operation. Returns `false` if the query is not one.
    pub(super) fn end_key_task(&mut self, query: QueryKey) -> bool {
        let Some(KeyTask {
            id,
            silent,
            mut report,
        }) = self.state.key_tasks.asked.remove(&query)
        else {
            return false;
        };
        report.silent = silent.into_iter().collect();
        self.cx.done(id, Outcome::Keys(report));
        true
    }

    /// Returns `true` if the current input may change the keyring. Plaintext is unauthenticated,
    /// and before the first join a replayed operation cannot be recognised.
    pub(super) fn may_operate_on_keys(&self, has_joined: bool) -> bool {
        self.envelope.keys().is_none() || (!self.envelope.is_exposed() && has_joined)
    }

    /// Performs a key operation and returns the response, or `None` if that waits for the save.
    pub(super) fn answer_key_query(
        &mut self,
        name: &str,
        query: &message::Query<'_>,
    ) -> Option<Zeroizing<Vec<u8>>> {
        if !self.state.key_tasks.has_asked(query.key()) {
            self.cx.event(Event::KeyOperation {
                operation: name.to_owned(),
                from: Name::try_from(query.source_name).ok(),
                addr: query.source,
            });
        }
        if name == "list-keys" {
            let mut answer = key_buffer();
            self.list_keys(&mut answer);
            return Some(answer);
        }
        let done = self.change_keys(name, query.payload);
        if done.is_ok()
            && let Some(saving) = &mut self.state.key_tasks.saving
        {
            if saving.waiting.len() < MAX_OPEN {
                saving.waiting.push(Unsaved {
                    change: saving.changes,
                    query: query.key(),
                    reply_to: ReplyTo::from(query),
                    deadline: self.cx.now + query.timeout,
                });
            }
            return None;
        }
        Some(key_answer(done.err().as_deref()))
    }

    fn change_keys(&mut self, name: &str, payload: &[u8]) -> Result<(), String> {
        let Ok(KeyRequest { key }) = read_key_request(payload) else {
            return Err("the key request cannot be read".to_owned());
        };
        let Some(ring) = self.envelope.keys() else {
            return Err("No keyring to modify (encryption not enabled)".to_owned());
        };
        let mut ring = ring.clone();
        let changed = match name {
            "install-key" => ring.install(key),
            "use-key" => ring.use_key(key),
            _ => ring.remove(key),
        };
        if changed.map_err(|error: KeyringError| error.to_string())? {
            self.envelope.set_keys(ring);
        }
        // An unchanged keyring is saved too, because the last save may have failed.
        self.keys_to_save();
        Ok(())
    }

    pub(crate) fn keys_to_save(&mut self) {
        if let Some(saving) = &mut self.state.key_tasks.saving {
            saving.changes += 1;
        }
        self.cx.event(Event::KeyringChanged);
    }

    /// Lists as many keys as fit in a response.
    fn list_keys(&self, answer: &mut Vec<u8>) {
        let Some(ring) = self.envelope.keys() else {
            let none = None::<core::iter::Empty<&str>>;
            let reason = "Keyring is empty (encryption not enabled)";
            return write_key_response(answer, false, reason, none, "");
        };
        let keys: Vec<_> = ring.keys().iter().map(|key| key.to_base64()).collect();
        let all = keys.len();
        for shown in (0..=all).rev() {
            let message = match shown == all {
                true => String::new(),
                false => {
                    format!("truncated key list response, showing first {shown} of {all} keys")
                }
            };
            answer.clear();
            let list = keys[..shown].iter().map(|key| key.as_str());
            write_key_response(answer, true, &message, Some(list), &keys[0]);
            if self.response_fits(answer) {
                return;
            }
        }
    }

    /// Answers the key operations that waited for the first `changes` changes to be saved.
    pub(crate) fn keyring_saved(&mut self, changes: u64, failure: Option<&str>) {
        let Some(saving) = &mut self.state.key_tasks.saving else {
            return;
        };
        let saved = saving.waiting.partition_point(|it| it.change <= changes);
        let saved: Vec<Unsaved> = saving.waiting.drain(..saved).collect();
        let now = self.cx.now;
        for it in saved.iter().filter(|it| now <= it.deadline) {
            let answer = key_answer(failure);
            self.send_response(Response::about_keys(it.query, &answer), &it.reply_to);
        }
    }
}

/// Returns a buffer that never has to grow, because a reallocation would leave a copy of its keys behind.
fn key_buffer() -> Zeroizing<Vec<u8>> {
    Zeroizing::new(Vec::with_capacity(MAX_PAYLOAD))
}

/// Encodes the response to a key operation.
fn key_answer(failure: Option<&str>) -> Zeroizing<Vec<u8>> {
    let mut answer = key_buffer();
    let reason = shortened(failure.unwrap_or(""));
    let none = None::<core::iter::Empty<&str>>;
    write_key_response(&mut answer, failure.is_none(), reason, none, "");
    answer
}

impl KeyReport {
    /// `primary` is the key that this node encrypts with.
    fn take(&mut self, from: Name, payload: &[u8], primary: Option<&str>) {
        self.responses += 1;
        let Ok(response) = read_key_response(payload) else {
            self.failed
                .insert(from, "the answer cannot be read".to_owned());
            return;
        };
        let message = shortened(response.message).to_owned();
        if !response.done {
            self.failed.insert(from, message);
            return;
        }
        let mut listed = response.keys;
        let lists = response.keys.count() > 0;
        let lacks = |primary| !listed.any(|key| key == primary);
        if lists && message.is_empty() && primary.is_some_and(lacks) {
            self.messages.insert(from, LACKS_KEY.to_owned());
        } else if !message.is_empty() {
            self.messages.insert(from, message);
        }
        for key in response.keys {
            count(&mut self.keys, key);
        }
        if !response.primary.is_empty() {
            count(&mut self.primary_keys, response.primary);
        }
    }
}

fn count(counts: &mut BTreeMap<String, usize>, key: &str) {
    // The key is copied only if it is stored.
    if let Some(count) = counts.get_mut(key) {
        *count += 1;
    } else if counts.len() < MAX_KEYS {
        counts.insert(key.to_owned(), 1);
    }
}
