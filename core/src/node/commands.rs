//! The commands that change what a node holds: its tags, its members, key-value state and encryption keys.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::action::CommandId;
use crate::clock::LamportTime;
use crate::error::CommandError;
use crate::event::Cause;
use crate::gossip::Subject;
use crate::journal::{Input, KeyMark};
use crate::keyring::Keyring;
use crate::keyring::report::KeyOperation;
use crate::kv::data::{ClusterState, NodeState, StateScope, StateWrites};
use crate::member::Name;
use crate::membership::admission::{Decision, Waiting};
use crate::membership::suspicion::accuser::Accuser;
use crate::tags::Tags;
use crate::time::Instant;

impl Node {
    /// Replaces this node's tags and broadcasts the change. Completes with
    /// [`Outcome::Spread`](crate::Outcome::Spread).
    ///
    /// # Errors
    /// Fails if the encoded tags are too large, the node is leaving, or 256 commands are already
    /// waiting for their broadcast.
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// node.set_tags(&tags::of([("role", "web"), ("region", "eu")]), now)?;
    /// # Ok(()) }
    /// ```
    pub fn set_tags(&mut self, tags: &Tags, now: Instant) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::SetTags(Cow::Borrowed(tags)));
        self.cx.check_running()?;
        self.gossip.check_awaited()?;
        self.broadcast.check_awaited()?;
        let me = self.cx.me;
        let keeps_place = self.members.set_tags(tags, &mut self.cx)?;
        let id = self.cx.take_command();
        // A change that moves this node on the ring cannot travel down the tree.
        if keeps_place && self.sends_by_tree() && self.alive_count() > 1 {
            self.spreader().spread_own_tags(id);
        } else {
            self.gossip.broadcast(me, Accuser::member(me), &mut self.cx);
            self.await_sent(id, Subject::Update(me), self.broadcast_deadline());
        }
        Ok(id)
    }

    /// Marks a member as left throughout the cluster, which stops reconnection attempts. With
    /// `prune`, the member is also removed. Completes with [`Outcome::Spread`](crate::Outcome::Spread).
    ///
    /// A live member refutes this and stays. An unknown name is not an error.
    ///
    /// # Errors
    /// Fails if the node is leaving, the name is invalid, or 256 commands are already waiting for
    /// their broadcast.
    pub fn force_leave(
        &mut self,
        name: &str,
        prune: bool,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::ForceLeave { name, prune });
        self.cx.check_running()?;
        self.gossip.check_awaited()?;
        let name = self.announce_removal(name, prune)?;
        let id = self.cx.take_command();
        self.await_sent(id, Subject::Intent(name), self.broadcast_deadline());
        Ok(id)
    }

    /// Broadcasts a leave intent for a member. If that is this node, it refutes the intent.
    fn announce_removal(&mut self, name: &str, prune: bool) -> Result<Name, CommandError> {
        let name = Name::new(name).map_err(CommandError::InvalidName)?;
        let intent = self.members.forced_leave(&name, prune);
        match self.members.table().find((&name).into()) {
            Some(slot) => {
                let by = self.cx.name.clone();
                self.take_intent(slot, intent, Cause::ForceLeft { by });
            }
            None => drop(self.members.keep_intent((&name).into(), intent, &self.cx)),
        }
        if name != self.cx.name {
            self.spreader().gossip_intent(name.clone(), intent, prune);
            if prune {
                self.prune(&name);
            }
        }
        Ok(name)
    }

    fn broadcast_deadline(&self) -> Instant {
        self.cx.now + self.cx.params.broadcast_timeout
    }

    /// Sets a key in this node's state, and returns the version of the change.
    ///
    /// The change alone is replicated to all members, including those that join later. With `ttl`,
    /// the key expires on every node after that time, unless it is set again.
    ///
    /// The whole state is limited to [`state_size_limit`](crate::Config::state_size_limit) bytes.
    /// It reaches only members of this version or later that use the native wire format.
    ///
    /// # Errors
    /// Fails if the key is empty or longer than 256 bytes, a size limit would be exceeded, or the
    /// node is leaving.
    pub fn set_state(
        &mut self,
        key: &str,
        value: &str,
        ttl: Option<Duration>,
        now: Instant,
    ) -> Result<LamportTime, CommandError> {
        self.begin_input(now, || Input::SetState { key, value, ttl });
        self.spreader().commit_state(
            StateScope::Local,
            &StateWrites::new().set(key, value).ttl(ttl),
        )
    }

    /// Removes a key from this node's state. Returns `false` if the key was not set.
    ///
    /// # Errors
    /// Fails if the node is leaving.
    pub fn remove_state(&mut self, key: &str, now: Instant) -> Result<bool, CommandError> {
        self.begin_input(now, || Input::RemoveState { key });
        self.cx.check_running()?;
        let own = self.states.state_of(self.cx.me);
        if own.is_none_or(|own| own.value(key).is_none()) {
            return Ok(false);
        }
        self.spreader()
            .commit_state(StateScope::Local, &StateWrites::new().remove(key))
            .map(|_| true)
    }

    /// Writes to this node's keys, the cluster's, or both. Returns the new version.
    ///
    /// While the node [is congested](Self::is_congested), local writes are merged, and only the last
    /// value of each key is sent. Cluster keys need the [wall time](Self::set_wall_time).
    ///
    /// # Errors
    /// Fails, changing nothing, if a key is empty or longer than 256 bytes, a size limit would be
    /// exceeded, a cluster key has a TTL or finds the broadcast queue full, or the node is leaving.
    pub fn write_state(
        &mut self,
        scope: StateScope,
        writes: &StateWrites,
        now: Instant,
    ) -> Result<LamportTime, CommandError> {
        self.begin_input(now, || Input::WriteState(scope, Cow::Borrowed(writes)));
        if scope != StateScope::Local {
            self.broadcast.check_capacity(&self.cx)?;
        }
        self.spreader().commit_state(scope, writes)
    }

    /// Replaces this node's defaults: local keys that rank below every written value, on any member.
    /// A key that was set to another value on this node keeps it.
    ///
    /// # Errors
    /// See [`set_state`](Self::set_state).
    pub fn set_state_defaults(
        &mut self,
        defaults: &BTreeMap<String, String>,
        now: Instant,
    ) -> Result<(), CommandError> {
        self.begin_input(now, || Input::StateDefaults(Cow::Borrowed(defaults)));
        self.states
            .set_defaults(defaults, &self.members, &mut self.cx)?;
        self.spreader().flush_state();
        Ok(())
    }

    /// Supplies the time since 1970 at `now`. Call it at the start, and when the system clock jumps.
    ///
    /// It orders concurrent writes to cluster keys and coalesced events, dates batches of verdicts, and tells runs with
    /// the same seed apart. Without it, a write to a cluster key is only known to follow the writes that this node has seen.
    pub fn set_wall_time(&mut self, since_epoch: Duration, now: Instant) {
        self.begin_input(now, || Input::WallTime(since_epoch));
        if self.cx.wall.replace((since_epoch, now)).is_none() {
            self.direct.salt_ids(since_epoch.as_nanos() as u64);
        }
    }

    /// Merges the cluster's keys as they were saved before a restart. Later writes and deletions win.
    pub fn restore_cluster_state(&mut self, saved: &ClusterState, now: Instant) {
        self.begin_input(now, || Input::RestoreClusterState(Cow::Borrowed(saved)));
        self.states.restore_cluster(saved, &mut self.cx);
    }

    /// Replaces this node's state with the one that it saved before a restart. The values keep
    /// their versions, so one that was older than another member's value stays older.
    ///
    /// # Errors
    /// Fails if a key is invalid, a size limit would be exceeded, or the node is leaving.
    pub fn restore_state(&mut self, saved: &NodeState, now: Instant) -> Result<(), CommandError> {
        self.begin_input(now, || Input::RestoreState(Cow::Borrowed(saved)));
        self.states
            .restore_state(saved, &self.members, &mut self.cx)?;
        self.spreader().flush_state();
        Ok(())
    }

    /// Enables admission control. Each unknown node is then reported as
    /// [`Event::Newcomer`](crate::Event::Newcomer), and becomes a member only once it is
    /// [admitted](Self::admit).
    pub fn enable_admission(&mut self) {
        self.tape.input(None, || Input::AskOfNewcomers);
        self.members.enable_admission();
    }

    /// Admits or rejects a node reported as [`Event::Newcomer`](crate::Event::Newcomer). Does
    /// nothing if no decision is pending for it.
    ///
    /// The reason for a rejection is sent to the node if it joins through this one, and reported
    /// hourly as [`Event::Excluded`](crate::Event::Excluded). A rejected node is reported again
    /// after one minute, or when its announcement changes. A join that contains only rejected nodes
    /// is declined, provided that this is called before the next action is polled.
    pub fn admit(&mut self, member: &str, verdict: Result<(), &str>, now: Instant) {
        let refusal = verdict.err();
        self.begin_input(now, || Input::Admit { member, refusal });
        match self.members.decide(member, verdict, &mut self.cx) {
            Decision::Unasked => return,
            Decision::Dropped => {}
            Decision::Admitted(Waiting { record, source }) => {
                self.add_member(&record.profile.name, &record.alive(), source);
            }
        }
        if !self.members.awaits_decision() {
            self.states.apply_deferred(&self.members, &mut self.cx);
            self.spreader().flush_state();
        }
    }

    /// Replaces the names that this node bans. Its own name is ignored.
    ///
    /// A banned member is reported as left and then as reaped, with [`Cause::Banned`]. Its
    /// announcements, datagrams and joins are refused, and so are its events and queries if another
    /// node forwards them. Bans are neither broadcast nor stored: set them on every node.
    pub fn set_bans(&mut self, names: &[Name], now: Instant) {
        self.begin_input(now, || Input::SetBans(Cow::Borrowed(names)));
        self.ban(names, BTreeMap::new());
    }

    /// Replaces the bans like [`set_bans`](Self::set_bans), each with its time since 1970. A member's
    /// writes to cluster keys from that time on are void: this node drops those that it has, and refuses
    /// them from any peer. Give every node the same times.
    pub fn set_bans_since(&mut self, bans: &BTreeMap<Name, Duration>, now: Instant) {
        self.begin_input(now, || Input::SetBansSince(Cow::Borrowed(bans)));
        let names: Vec<Name> = bans.keys().cloned().collect();
        self.ban(&names, bans.clone());
    }

    fn ban(&mut self, names: &[Name], mut since: BTreeMap<Name, Duration>) {
        let banned = self.members.ban(names, &mut self.cx);
        self.forget(&banned, &Cause::Banned);
        since.remove(&self.cx.name);
        self.states.set_bans(since, &mut self.cx);
    }

    /// Encrypts everything from now on, and accepts nothing that is not encrypted with one of
    /// these keys (see [`verify_incoming`](crate::Config::verify_incoming)).
    #[must_use]
    pub fn with_keyring(mut self, keys: Keyring) -> Self {
        self.tape
            .input(None, || Input::WithKeyring(KeyMark::all(&keys)));
        self.encrypt(keys);
        self
    }

    pub(crate) fn encrypt(&mut self, keys: Keyring) {
        self.transport.envelope.set_keys(keys);
    }

    /// Replaces the local keyring without contacting the cluster.
    pub fn set_keyring(&mut self, keys: Keyring, now: Instant) {
        self.begin_input(now, || Input::SetKeyring(KeyMark::all(&keys)));
        self.transport.envelope.set_keys(keys);
        self.query_handler().keys_to_save();
    }

    /// Runs a key operation on every member, including this node. Completes with
    /// [`Outcome::Keys`](crate::Outcome::Keys) when all have responded, or at the timeout.
    ///
    /// To rotate keys, install the new key, use it, and remove the old one, waiting for each step
    /// to complete. A member that was down during the rotation needs the new key installed
    /// manually.
    ///
    /// # Errors
    /// Fails if the underlying [`query`](Self::query) is rejected.
    pub fn key_operation(
        &mut self,
        operation: &KeyOperation,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::key_operation(operation));
        let (id, to_gossip) = self.query_handler().key_operation(operation)?;
        self.spreader().spread_query(to_gossip);
        Ok(id)
    }

    /// Delays the response to each key operation until the keyring has been persisted.
    ///
    /// On each [`Event::KeyringChanged`](crate::Event::KeyringChanged), read
    /// [`keyring_changes`](Self::keyring_changes), save the [`keyring`](Self::keyring), and call
    /// [`keyring_saved`](Self::keyring_saved).
    #[must_use]
    pub fn with_saved_keyring(mut self) -> Self {
        self.tape.input(None, || Input::WithSavedKeyring);
        self.save_keyring();
        self
    }

    pub(crate) fn save_keyring(&mut self) {
        self.queries.await_saving();
    }

    /// Reports the result of saving the keyring as of `changes` changes. A `failure` is sent to the
    /// members that requested those changes.
    pub fn keyring_saved(&mut self, changes: u64, failure: Option<&str>, now: Instant) {
        self.begin_input(now, || Input::KeyringSaved { changes, failure });
        self.query_handler().keyring_saved(changes, failure);
    }
}
