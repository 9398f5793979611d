//! Records a node in a journal or a snapshot, and replays journals.

use alloc::vec::Vec;
use core::time::Duration;

use zeroize::Zeroizing;

use super::Node;
use crate::action::{StreamId, StreamInput};
use crate::config::{Identity, Params};
use crate::error::CommandError;
use crate::journal::{
    Checkpoint, CheckpointError, Input, KeyMark, MissingKey, Start, StartError, Tape, serialise,
};
use crate::keyring::report::KeyOperation;
use crate::keyring::{Key, Keyring};
use crate::member::Name;
use crate::snapshot::{EventCursors, Record, Recorder};
use crate::time::Instant;
use crate::wire::label::Label;
use crate::wire::seal::Sealer;

impl Node {
    /// Like [`start`](Self::start), for a node that [records a journal](Self::recorded).
    ///
    /// # Errors
    /// Fails for the same reasons as [`start`](Self::start).
    pub fn start_recorded(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        wall_time: Duration,
        now: Instant,
    ) -> Result<Self, CommandError> {
        Ok(Self::recorded(identity, params, seed, now)?.begin_run(&seed, wall_time, now))
    }

    /// Creates a node that records its inputs and outputs in a [journal](crate::journal). Call
    /// [`take_journal`](Self::take_journal) after each drain. Clones do not record.
    ///
    /// # Errors
    /// Fails for the same reasons as [`new`](Self::new).
    pub fn recorded(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, CommandError> {
        let start = Start::new(&identity, &params, seed, now);
        let mut node = Self::new(identity, params, seed, now)?;
        node.tape = Tape::begin(start);
        Ok(node)
    }

    /// Appends the journal data recorded since the last call to `out`.
    ///
    /// Returns `false` if the node is not [recording](Self::recorded). Recording stops once 64 MiB
    /// are pending.
    pub fn take_journal(&mut self, out: &mut Vec<u8>) -> bool {
        self.tape.take(out)
    }

    /// Starts a new journal from a checkpoint of the current state, for log rotation.
    ///
    /// Drain the node and call [`take_journal`](Self::take_journal) first; the next call then
    /// yields the start of the new journal. Returns `false` if the node is not recording or has
    /// pending actions.
    // Inline, so that only a program that records journals compiles the serialiser of a node.
    #[inline]
    pub fn restart_journal(&mut self) -> bool {
        if !self.cx.outbox.is_empty() || !self.tape.is_recording() {
            return false;
        }
        let node = self.save();
        self.tape
            .restart(self.cx.now, node, self.transport.envelope.keys());
        true
    }

    /// Stops recording.
    pub fn end_journal(&mut self) {
        self.tape = Tape::default();
    }

    /// Returns a close lower bound on the bytes that [`take_journal`](Self::take_journal) would
    /// append.
    #[must_use]
    pub fn journal_len(&self) -> usize {
        self.tape.waiting()
    }

    /// Serialises a drained node, except for its keys and its profile pool.
    #[inline]
    pub(crate) fn save(&self) -> Vec<u8> {
        serialise(self)
    }

    /// Deserialises a node. Returns `None` unless this build [saved](Self::save) the bytes.
    #[inline]
    pub(crate) fn resume(saved: &[u8], keys: Option<Keyring>) -> Option<Self> {
        let mut node: Self = postcard::from_bytes(saved).ok()?;
        node.members.reindex();
        node.coordinates.reindex();
        if let Some(keys) = keys {
            node.transport.envelope.set_keys(keys);
        }
        Some(node)
    }
}

impl Start {
    /// Recreates the node, with recording disabled.
    ///
    /// # Errors
    /// Fails if the recorded parameters are invalid.
    pub fn build(&self) -> Result<Node, StartError> {
        let identity = Identity {
            name: Name::new(&self.name).map_err(StartError::Name)?,
            addr: self.addr,
            tags: self.tags.clone(),
            versions: self.versions,
            label: Label::new(&self.label).map_err(StartError::Label)?,
        };
        let params = Params::new(self.config.clone()).map_err(StartError::Config)?;
        Node::new(identity, params, self.seed, self.at()).map_err(StartError::Refused)
    }
}

impl Checkpoint<'_> {
    /// Recreates the node, with recording disabled.
    ///
    /// # Errors
    /// See [`CheckpointError`].
    // Inline, so that only a program that replays journals compiles the deserialiser of a node.
    #[inline]
    pub fn build(&self, keys: &[Key]) -> Result<Node, CheckpointError> {
        if self.keys.is_empty() {
            return Node::resume(&self.node, None).ok_or(CheckpointError::Unknown);
        }
        let found: Result<Vec<Key>, _> = self.keys.iter().map(|mark| mark.find(keys)).collect();
        let found = found.map_err(CheckpointError::MissingKey)?;
        let ring = Keyring::from_keys(found).map_err(|_| CheckpointError::Unknown)?;
        let mut sealed = Zeroizing::new(self.node.to_vec());
        let opened = Sealer::new(&ring);
        let opened = opened.open_packet(&mut sealed, &Label::none());
        let node = opened
            .ok()
            .and_then(|node| Node::resume(node, Some(ring.clone())));
        node.ok_or(CheckpointError::Unknown)
    }
}

impl Input<'_> {
    /// Applies the input to a node, discarding the call's return value.
    ///
    /// # Errors
    /// Fails without effect if a required key is not in `keys`.
    pub fn apply(&self, node: &mut Node, now: Instant, keys: &[Key]) -> Result<(), MissingKey> {
        let ring = |marks: &[KeyMark]| -> Result<Option<Keyring>, MissingKey> {
            let found: Result<Vec<Key>, _> = marks.iter().map(|mark| mark.find(keys)).collect();
            // A node never records an empty or oversized keyring.
            Ok(Keyring::from_keys(found?).ok())
        };
        match self {
            Self::Datagram { from, bytes } => node.handle_datagram(*from, bytes, now),
            Self::Tick => node.handle_tick(now),
            Self::Accept { from } => {
                let _ = node.accept_stream(*from, now);
            }
            Self::Opened(id) => node.handle_stream(StreamId(*id), StreamInput::Opened, now),
            Self::Data(id, bytes) => {
                node.handle_stream(StreamId(*id), StreamInput::Data(bytes), now);
            }
            Self::Finished(id) => node.handle_stream(StreamId(*id), StreamInput::Finished, now),
            Self::Failed(id, why) => {
                node.handle_stream(StreamId(*id), StreamInput::Failed(*why), now);
            }
            Self::Join { seeds, replay } => {
                let _ = match replay {
                    true => node.join_replaying(seeds, now),
                    false => node.join(seeds, now),
                };
            }
            Self::JoinAny { seeds, replay } => drop(node.join_any(seeds, *replay, now)),
            Self::SetSeeds(seeds) => node.set_seeds(seeds.clone()),
            Self::DialSeeds(addrs) => node.dial_seeds(addrs, now),
            Self::Rejoin => drop(node.rejoin(now)),
            Self::Restore(state) => node.restore(state),
            Self::Leave => drop(node.leave(now)),
            Self::ForceLeave { name, prune } => drop(node.force_leave(name, *prune, now)),
            Self::SetTags(tags) => drop(node.set_tags(tags, now)),
            Self::SetState { key, value, ttl } => drop(node.set_state(key, value, *ttl, now)),
            Self::RemoveState { key } => drop(node.remove_state(key, now)),
            Self::RestoreEventCursors(cursors) => node.restore_event_cursors(cursors),
            Self::CancelSend(command) => node.cancel_send(*command, now),
            Self::PauseMessages(paused) => node.pause_messages(*paused),
            Self::MessageIntake(intake) => node.set_message_intake(*intake),
            Self::RefuseRequest(from, id) => node.refuse(from, *id, now),
            Self::WallTime(time) => node.set_wall_time(*time, now),
            Self::WriteState(scope, writes) => drop(node.write_state(*scope, writes, now)),
            Self::StateDefaults(defaults) => drop(node.set_state_defaults(defaults, now)),
            Self::RestoreClusterState(saved) => node.restore_cluster_state(saved, now),
            Self::RestoreState(saved) => drop(node.restore_state(saved, now)),
            Self::UserEvent {
                name,
                payload,
                coalesce,
            } => drop(node.user_event(name, payload, *coalesce, now)),
            Self::Query {
                name,
                payload,
                params,
            } => drop(node.query(name, payload, params, now)),
            Self::EndQuery(query) => node.end_query(*query, now),
            Self::Decline { query, why } => {
                let _ = node.decline(*query, *why, now);
            }
            Self::Respond { query, payload } => {
                let _ = node.respond(*query, payload, now);
            }
            Self::WithKeyring(marks) => {
                if let Some(ring) = ring(marks)? {
                    node.encrypt(ring);
                }
            }
            Self::SetKeyring(marks) => {
                if let Some(ring) = ring(marks)? {
                    node.set_keyring(ring, now);
                }
            }
            Self::InstallKey(mark) => {
                drop(node.key_operation(&KeyOperation::Install(mark.find(keys)?), now))
            }
            Self::UseKey(mark) => {
                drop(node.key_operation(&KeyOperation::Use(mark.find(keys)?), now))
            }
            Self::RemoveKey(mark) => {
                drop(node.key_operation(&KeyOperation::Remove(mark.find(keys)?), now))
            }
            Self::ListKeys => drop(node.key_operation(&KeyOperation::List, now)),
            Self::WithSavedKeyring => node.save_keyring(),
            Self::KeyringSaved { changes, failure } => {
                node.keyring_saved(*changes, *failure, now);
            }
            Self::AskOfNewcomers => node.enable_admission(),
            Self::SetBansSince(bans) => node.set_bans_since(bans, now),
            Self::SetBans(names) => node.set_bans(names, now),
            Self::Admit { member, refusal } => {
                let verdict = refusal.map_or(Ok(()), Err);
                node.admit(member, verdict, now);
            }
            Self::WithRunId(id) => node.set_run_id(*id),
            Self::WithRelease(release) => node.set_release(*release),
            Self::Call(member, payload, kind) => {
                drop(node.send_direct((*member, *payload, *kind), now))
            }
            Self::Send { member, payload } => drop(node.send(member, payload, now)),
        }
        Ok(())
    }
}

impl Recorder {
    /// Produces records for the clocks that have advanced.
    pub fn clocks(&mut self, node: &Node, out: &mut Vec<Record>) {
        let clock = node.member_time().before(1).get();
        if clock > self.clock {
            self.clock = clock;
            out.push(Record::Clock(clock));
        }
        let clock = node.query_time().before(1).get();
        if clock > self.query_clock {
            self.query_clock = clock;
            out.push(Record::QueryClock(clock));
        }
    }

    /// Returns the event cursors of a drained node; `None` if it has never been in a cluster and has
    /// seen no event.
    #[must_use]
    pub fn cursors(&self, node: &Node) -> Option<EventCursors> {
        node.events.save(self.event_clock)
    }
}
