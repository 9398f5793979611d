//! The commands that an application or operator gives to a node.

use std::net::SocketAddr;
use std::time::Duration;

use serf_core::keyring::Keyring;
use serf_core::{
    CommandError, CommandId, Instant, KeyOperation, LamportTime, Name, Node, QueryKey, QueryParams,
    RespondError, StateScope, StateWrites, Tags,
};

use super::World;
use super::{Operation, What};
use crate::engine::trace::Entry;
use crate::hosts::State;

impl World {
    /// Makes a node join through `seeds`. [`World::outcome`] reports the result.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// let new = world.add();
    /// world.start(new);
    /// world.join(new, &[0])?;
    /// world.run_until_converged(Duration::from_secs(60))?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::join`].
    pub fn join(&mut self, node: usize, seeds: &[usize]) -> Result<CommandId, CommandError> {
        let addresses: Vec<SocketAddr> = seeds.iter().map(|seed| self.address_of(*seed)).collect();
        self.command(node, Operation::Join, |it, now| it.join(&addresses, now))
    }

    /// Like [`World::join`], but also replays the user events that the cluster still has.
    ///
    /// # Errors
    /// See [`World::join`].
    pub fn join_replaying(
        &mut self,
        node: usize,
        seeds: &[usize],
    ) -> Result<CommandId, CommandError> {
        let addresses: Vec<SocketAddr> = seeds.iter().map(|seed| self.address_of(*seed)).collect();
        self.command(node, Operation::JoinReplaying, |it, now| {
            it.join_replaying(&addresses, now)
        })
    }

    /// Makes a node leave gracefully and then stop.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::leave`].
    pub fn leave(&mut self, node: usize) -> Result<CommandId, CommandError> {
        // Set first, because a node without peers stops while the command is drained.
        let before = std::mem::replace(&mut self.hosts[node].leaving, true);
        self.hosts[node].has_left = true;
        let accepted = self.command(node, Operation::Leave, Node::leave);
        if accepted.is_err() {
            self.hosts[node].leaving = before;
        }
        accepted
    }

    /// Makes a node mark a failed member as left or, with `prune`, remove it.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::force_leave`].
    pub fn force_leave(
        &mut self,
        node: usize,
        member: &str,
        prune: bool,
    ) -> Result<CommandId, CommandError> {
        if let Some(index) = Name::new(member).ok().and_then(|it| self.index_of(&it)) {
            self.hosts[index].has_left = true;
        }
        self.command(node, Operation::ForceLeave, |it, now| {
            it.force_leave(member, prune, now)
        })
    }

    /// Replaces a node's tags until it restarts.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::set_tags`].
    pub fn set_tags(&mut self, node: usize, tags: &Tags) -> Result<CommandId, CommandError> {
        let bytes = tags
            .iter()
            .map(|(key, value)| key.len() + value.len())
            .sum();
        self.observe(
            node,
            What::Submitted {
                bytes,
                stored: true,
            },
        );
        self.command(node, Operation::SetTags, |it, now| it.set_tags(tags, now))
    }

    /// Sets a key in a node's state, optionally with a TTL, and returns its version.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.set_state(0, "shard", "7", None)?;
    /// world.run_for(Duration::from_secs(1))?;
    /// let copy = world.node(2).and_then(|node| node.state("node-0"));
    /// assert_eq!(copy.unwrap().get("shard"), Some("7"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::set_state`].
    pub fn set_state(
        &mut self,
        node: usize,
        key: &str,
        value: &str,
        ttl: Option<Duration>,
    ) -> Result<LamportTime, CommandError> {
        self.write_state(
            node,
            StateScope::Local,
            &StateWrites::new().set(key, value).ttl(ttl),
        )
    }

    /// Writes to a node's keys or the cluster's, and returns the version of the write.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::write_state`].
    pub fn write_state(
        &mut self,
        node: usize,
        scope: StateScope,
        batch: &StateWrites,
    ) -> Result<LamportTime, CommandError> {
        let version = self.offer(node, Operation::SetState, None, |it, now| {
            it.write_state(scope, batch, now)
        })?;
        self.observe(node, What::Wrote { scope, batch });
        self.record_operation(node, Operation::SetState);
        self.drain(node, false);
        Ok(version)
    }

    /// Removes a key from a node's state. Returns `false` if it was not set.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::remove_state`].
    pub fn remove_state(&mut self, node: usize, key: &str) -> Result<bool, CommandError> {
        let removed = self.call(node, |it, now| it.remove_state(key, now))?;
        if removed {
            let scope = StateScope::Local;
            let batch = &StateWrites::new().remove(key);
            self.observe(node, What::Wrote { scope, batch });
        }
        self.record_operation(node, Operation::RemoveState);
        self.drain(node, false);
        Ok(removed)
    }

    /// Broadcasts a user event from a node, and returns its Lamport time.
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.log_events();
    /// world.user_event(0, "deploy", b"v2")?;
    /// world.run_for(Duration::from_secs(1))?;
    /// assert_eq!(world.events().len(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::user_event`].
    pub fn user_event(
        &mut self,
        node: usize,
        name: &str,
        payload: &[u8],
    ) -> Result<LamportTime, CommandError> {
        let ltime = self
            .offer(node, Operation::UserEvent, None, |it, now| {
                it.user_event(name, payload, false, now)
            })
            .inspect_err(|error| {
                if !matches!(error, CommandError::NotRunning | CommandError::TooLarge(_)) {
                    self.observe(node, What::Refused);
                }
            })?;
        let sent = What::Sent {
            ltime,
            name,
            payload,
        };
        self.observe(node, sent);
        let number = Operation::UserEvent as u64;
        self.engine.record(Entry::Op, node, number);
        self.drain(node, false);
        Ok(ltime)
    }

    /// Sends a direct message. It appears in [`World::events`] at the receiver, and
    /// [`World::outcome`] reports whether it arrived.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::send`].
    pub fn send(
        &mut self,
        node: usize,
        member: &str,
        payload: &[u8],
    ) -> Result<CommandId, CommandError> {
        self.note_message(node, payload.len());
        let receiver = Name::new(member).ok().and_then(|name| self.index_of(&name));
        let id = self.offer(node, Operation::Send, receiver, |it, now| {
            it.send(member, payload, now)
        })?;
        let to = member;
        self.observe(node, What::MessageSent { id, to, payload });
        self.record_operation(node, Operation::Send);
        self.drain(node, false);
        Ok(id)
    }

    /// Sends a request or a reply with `bytes` of payload.
    pub(crate) fn exchange(
        &mut self,
        node: usize,
        bytes: usize,
        send: impl FnOnce(&mut Node, Instant) -> Result<CommandId, CommandError>,
    ) -> Result<CommandId, CommandError> {
        self.note_message(node, bytes);
        self.command(node, Operation::Send, send)
    }

    /// Replaces a node's keyring, immediately if it is running. Keyrings survive crashes.
    pub fn set_keyring(&mut self, node: usize, keys: Keyring) {
        let now = self.local(node);
        self.hosts[node].keyring = Some(keys.clone());
        if let Some(running) = self.hosts[node].running() {
            running.set_keyring(keys, now);
            self.record_operation(node, Operation::SetKeyring);
            self.drain(node, false);
        }
    }

    /// Starts a cluster-wide key operation at a node.
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::key_operation`].
    pub fn key_operation(
        &mut self,
        node: usize,
        operation: &KeyOperation,
    ) -> Result<CommandId, CommandError> {
        let kind = match operation {
            KeyOperation::Install(_) => Operation::InstallKey,
            KeyOperation::Use(_) => Operation::UseKey,
            KeyOperation::Remove(_) => Operation::RemoveKey,
            KeyOperation::List => Operation::ListKeys,
        };
        self.command(node, kind, |it, now| it.key_operation(operation, now))
    }

    /// Sends a query from a node, and returns the key for [`World::answers`].
    ///
    /// ```
    /// # use std::time::Duration;
    /// let mut world = serf_sim::World::builder(1).nodes(3).joined().build();
    /// world.answer_queries();
    /// let query = world.query(0, "load", b"", &Default::default())?;
    /// world.run_for(Duration::from_secs(1))?;
    /// assert_eq!(world.answers(0, query).count(), 3);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`CommandError::NotRunning`] if the node is not running, or any error of
    /// [`Node::query`].
    pub fn query(
        &mut self,
        node: usize,
        name: &str,
        payload: &[u8],
        params: &QueryParams,
    ) -> Result<QueryKey, CommandError> {
        let query = self.offer(node, Operation::Query, None, |it, now| {
            it.query(name, payload, params, now)
        })?;
        self.note_message(node, name.len() + payload.len());
        self.record_operation(node, Operation::Query);
        // The node's own response is immediate.
        self.observe(node, What::Asked { query, name });
        self.observe(node, What::Addressed { query, params });
        self.drain(node, false);
        Ok(query)
    }

    /// Sends a node's response to a query.
    ///
    /// # Errors
    /// Returns [`RespondError::PastDeadline`] if the node is not running, or any error of
    /// [`Node::respond`].
    pub fn respond(
        &mut self,
        node: usize,
        query: QueryKey,
        payload: &[u8],
    ) -> Result<(), RespondError> {
        self.note_message(node, payload.len());
        let mut result = Err(RespondError::PastDeadline);
        let _ = self.command(node, Operation::Respond, |it, now| {
            result = it.respond(query, payload, now);
            Ok(())
        });
        result
    }

    pub(crate) fn command<T>(
        &mut self,
        node: usize,
        operation: Operation,
        run: impl FnOnce(&mut Node, Instant) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        let id = self.call(node, run)?;
        self.record_operation(node, operation);
        self.drain(node, false);
        Ok(id)
    }

    /// Calls a running node, and reports a rejection to the checks. The caller drains the node.
    fn call<T>(
        &mut self,
        node: usize,
        run: impl FnOnce(&mut Node, Instant) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        let now = self.local(node);
        let running = self.hosts[node].running().ok_or(CommandError::NotRunning)?;
        run(running, now).inspect_err(|error| self.observe(node, What::Rejected(error)))
    }

    /// Like [`call`](Self::call), for work whose refusal an expectation or a statistic counts.
    fn offer<T>(
        &mut self,
        node: usize,
        operation: Operation,
        to: Option<usize>,
        run: impl FnOnce(&mut Node, Instant) -> Result<T, CommandError>,
    ) -> Result<T, CommandError> {
        if self.state(node) == State::Paused {
            self.network.faults.work_dropped_in_pauses += 1;
            self.observe(node, What::Dropped(operation));
        }
        self.call(node, run).inspect_err(|error| {
            if !matches!(error, CommandError::NotRunning) {
                self.observe(
                    node,
                    What::Unsent {
                        operation,
                        to,
                        error,
                    },
                );
            }
        })
    }

    fn note_message(&mut self, node: usize, bytes: usize) {
        let stored = false;
        self.observe(node, What::Submitted { bytes, stored });
    }

    /// Returns the time on a node's clock.
    fn local(&self, node: usize) -> Instant {
        self.hosts[node].clock.local(self.now())
    }
}
