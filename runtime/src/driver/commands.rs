//! Passes the commands of handles to the node.

use serf_core::{CommandError, CommandId, Node, Outcome, StateScope, StateWrites, Status, Tags};

use super::backpressure::Held;
use super::dispatcher::Dispatcher;
use crate::api::error::CallError;
use crate::api::query::Answers;
use crate::api::stats::{SocketCounters, Stats};
use crate::command::owner::{Accepted, Owner};
use crate::command::{Call, Command, Kind, Query, Reply};

impl Dispatcher {
    pub(crate) fn command(
        &mut self,
        command: Command,
        owner: &mut dyn Owner,
        sockets: &SocketCounters,
    ) {
        let now = self.now;
        let node = owner.node();
        match command.0 {
            Kind::Call(call, reply) => self.call(call, reply, owner),
            Kind::UserEvent(event, reply) => {
                self.backpressure.push(Held::Event(event), reply);
                self.backpressure.release(owner, now);
            }
            Kind::Query(query, reply) => reply.send(self.query(&query, owner)),
            Kind::WithNode(call) => (call.0.0)(owner, now),
            Kind::SetSeeds(list, caller) => {
                self.seeds.set(list, caller, node);
                owner.accepted(Accepted::SetSeeds);
            }

            Kind::Stats(reply) => reply.send(self.stats(node, sockets)),
            Kind::View(reply) => reply.send(self.views.open(node)),
            Kind::WriteState(scope, writes, reply) => match node.write_state(scope, &writes, now) {
                Ok(version) => {
                    let writes = &writes;
                    owner.accepted(Accepted::WriteState { scope, writes });
                    // The reply follows the node's events, so the caller's views already show its write.
                    self.backpressure.push(Held::Written(version), reply);
                }
                Err(refusal) => reply.send(Err(refusal.into())),
            },
            Kind::StateDefaults(defaults, reply) => {
                let set = node.set_state_defaults(&defaults, now);
                self.states.publish_own(node);
                if set.is_ok() {
                    let bytes = size(&defaults);
                    owner.accepted(Accepted::StateDefaults { bytes });
                }
                reply.send(set.map_err(CallError::Refused));
            }
            Kind::RemoveState(key, reply) => {
                let removed = node.remove_state(&key, now);
                self.states.publish_own(node);
                if removed == Ok(true) {
                    let scope = StateScope::Local;
                    let writes = &StateWrites::new().remove(key);
                    owner.accepted(Accepted::WriteState { scope, writes });
                }
                reply.send(removed.map_err(CallError::Refused));
            }

            Kind::States(reply) => reply.send(self.states.open(node)),
            Kind::SaveState(reply) => {
                let store = self.persistence.save_keys(node);
                #[cfg(feature = "internal")]
                let store = store.or_else(|| owner.save_state());
                reply.send(store);
            }
            Kind::Refusal(peer, reply) => reply.send(self.refusals.remove(&peer)),
            Kind::Rejection(seed, reply) => reply.send(self.rejections.of_seed(seed, node)),
            Kind::Pause(pause, reply) => {
                #[cfg(feature = "internal")]
                let pause = owner.sleep_time(pause);
                self.sleepers.set(now, pause, reply);
            }

            Kind::KeyringSaved(changes, failure) => {
                node.keyring_saved(changes, failure.as_deref(), now);
            }
            Kind::StoredKeys(reply) => reply.send(self.persistence.stored_keys()),
            Kind::KeyringLoaded(keys) => {
                node.set_keyring(keys, now);
                self.persistence.keyring_loaded(node);
            }
            Kind::Wake => {}
            Kind::Shutdown => self.stopping = true,
        }
    }

    fn query(&mut self, query: &Query, owner: &mut dyn Owner) -> Result<Answers, CallError> {
        let Query {
            name,
            payload,
            params,
        } = query;
        let query = owner.node().query(name, payload, params, self.now)?;
        owner.accepted(Accepted::Query {
            query,
            name,
            payload,
            params,
        });
        Ok(self.queries.open(query))
    }

    fn call(
        &mut self,
        call: Call,
        reply: Reply<Result<Outcome, CallError>>,
        owner: &mut dyn Owner,
    ) {
        let now = self.now;
        let begun = match call {
            Call::Send(message) => return self.direct.start(message, reply, owner, now),
            Call::Join { seeds, .. } if owner.has_joined(&seeds) => {
                let contacted = seeds;
                let failed = Vec::new();
                return reply.send(Ok(Outcome::Join { contacted, failed }));
            }
            Call::Join { seeds, replay, any } => {
                let node = owner.node();
                let begun = match (any, replay) {
                    (true, _) => node.join_any(&seeds, replay, now),
                    (false, true) => node.join_replaying(&seeds, now),
                    (false, false) => node.join(&seeds, now),
                };
                begun.inspect(|_| owner.accepted(Accepted::Join { replay }))
            }
            Call::Leave => owner.node().leave(now).inspect(|_| {
                self.persistence.leaves(owner.node());
                owner.accepted(Accepted::Leave);
            }),
            Call::ForceLeave { name, prune } => {
                let begun = owner.node().force_leave(&name, prune, now);
                begun.inspect(|_| owner.accepted(Accepted::ForceLeave { member: &name }))
            }
            Call::SetTags(tags) => self.set_tags(&tags, owner),
            Call::ChangeTags(changes) => {
                let mut tags = owner.node().local().tags();
                for (key, value) in changes {
                    match value {
                        Some(value) => tags.insert(key, value),
                        None => tags.remove(&key),
                    };
                }
                self.set_tags(&tags, owner)
            }
            Call::Keys(operation) => {
                let begun = owner.node().key_operation(&operation, now);
                begun.inspect(|_| owner.accepted(Accepted::Keys(&operation)))
            }
        };
        match begun {
            Ok(id) => drop(self.calls.insert(id, reply)),
            Err(refusal) => reply.send(Err(refusal.into())),
        }
    }

    fn set_tags(&self, tags: &Tags, owner: &mut dyn Owner) -> Result<CommandId, CommandError> {
        let id = owner.node().set_tags(tags, self.now)?;
        owner.accepted(Accepted::SetTags { bytes: size(tags) });
        Ok(id)
    }

    pub(super) fn stats(&self, node: &Node, sockets: &SocketCounters) -> Stats {
        let mut failed = 0;
        let mut left = 0;
        for member in node.members() {
            match member.status() {
                Status::Alive => {}
                Status::Failed => failed += 1,
                Status::Leaving | Status::Left => left += 1,
            }
        }
        Stats {
            counters: *node.counters(),
            sockets: *sockets,
            health_score: node.health_score(),
            members: node.member_count(),
            alive: node.alive_count(),
            failed,
            left,
            dissemination: node.dissemination(),
            reachability: node.reachability(),
            queues: node.queues(),
            member_time: node.member_time(),
            event_time: node.event_time(),
            query_time: node.query_time(),
            coordinate_resets: node.coordinate_resets(),
            encrypted: node.keyring().is_some(),
            cannot_decrypt: node.cannot_decrypt(),
            members_without_primary_key: node.members_without_primary_key(),
            snapshot: self.persistence.snapshot_status(),
            store: self.persistence.store_status(),
            joins: self.joins,
            subscribers: self.publisher.subscribers(),
        }
    }
}

/// Returns the bytes of all keys and values.
fn size(pairs: &Tags) -> usize {
    pairs
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum()
}
