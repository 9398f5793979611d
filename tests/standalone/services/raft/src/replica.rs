//! One server's Raft node, its copy of the values, and the requests that wait for either.

use std::collections::HashMap;

use raft::prelude::{Config, Entry, HardState, Message, RawNode};
use raft::storage::MemStorage;
use raft::{ReadState, StateRole};
use tokio::sync::oneshot;

use crate::client::Request;
use crate::records::Records;
use crate::{Bug, Result};

/// Takes the value of a key, or `None` for a refusal. If it is dropped, the outcome is unknown.
pub(crate) type Reply = oneshot::Sender<Option<u64>>;

struct Read {
    key: u8,
    /// The entry that must be applied first, once a majority has confirmed the leader.
    index: Option<u64>,
    reply: Reply,
}

pub(crate) struct Replica {
    node: RawNode<MemStorage>,
    bug: Option<Bug>,
    log: Records,
    votes: Records,
    /// The term and the vote in `votes`.
    saved_vote: (u64, u64),
    values: HashMap<u8, u64>,
    /// The index and the term of the last entry in `values`.
    applied: (u64, u64),
    /// By the index and the term of their entries.
    writes: HashMap<(u64, u64), Reply>,
    /// By a number that Raft returns with its confirmation.
    reads: HashMap<u64, Read>,
    next_read: u64,
}

impl Replica {
    /// Recovers server `id` of those from 1 to `servers`. Its values follow once a leader reports what is committed.
    pub(crate) async fn open(id: u64, servers: u64, bug: Option<Bug>) -> Result<Self> {
        let storage = MemStorage::new_with_conf_state((1..=servers, []));
        let (log, entries) = Records::open::<Entry>("log", true).await?;
        for entry in entries {
            // An entry replaces those from its index on.
            storage.wl().append(&[entry])?;
        }
        let syncs_votes = bug != Some(Bug::UnsyncedVote);
        let (votes, mut states) = Records::open::<HardState>("votes", syncs_votes).await?;
        let state = states.pop().unwrap_or_default();
        let saved_vote = (state.term, state.vote);
        storage.wl().set_hardstate(state);
        let config = Config {
            election_tick: 8,
            // A message must fit into a datagram.
            max_size_per_msg: 1_000,
            ..Config::new(id)
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Ok(Self {
            node: RawNode::new(&config, storage, &logger)?,
            bug,
            log,
            votes,
            saved_vote,
            values: HashMap::new(),
            applied: (0, 0),
            writes: HashMap::new(),
            reads: HashMap::new(),
            next_read: 0,
        })
    }

    /// Returns the term in which this server believes that it leads.
    pub(crate) fn leads_in(&self) -> Option<u64> {
        (self.node.raft.state == StateRole::Leader).then_some(self.node.raft.term)
    }

    pub(crate) fn tick(&mut self) {
        self.node.tick();
        if self.leads_in().is_none() {
            self.writes.clear();
            self.reads.clear();
        }
    }

    pub(crate) fn receive(&mut self, message: Message) {
        // Raft refuses only messages that no peer sends.
        let _ = self.node.step(message);
    }

    pub(crate) fn submit(&mut self, request: Request, reply: Reply) {
        // A new leader does not know what is committed until an entry of its own term is.
        let (_, applied_term) = self.applied;
        if self.leads_in() != Some(applied_term) {
            return answer(reply, None);
        }
        match request {
            Request::Get { key } if self.bug == Some(Bug::LocalReads) => {
                answer(reply, Some(self.value(key)));
            }
            Request::Get { key } => {
                self.next_read += 1;
                let index = None;
                self.reads
                    .insert(self.next_read, Read { key, index, reply });
                self.node.read_index(self.next_read.to_be_bytes().into());
            }
            Request::Put { .. } => match self.node.propose(Vec::new(), request.encode().into()) {
                Ok(()) => {
                    let index = self.node.raft.raft_log.last_index();
                    self.writes.insert((index, applied_term), reply);
                }
                Err(_) => answer(reply, None),
            },
        }
    }

    /// Saves and applies what Raft has decided. Returns the messages that may then be sent.
    pub(crate) async fn advance(&mut self) -> Result<Vec<Message>> {
        let mut messages = Vec::new();
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            self.save_vote().await?;
            if !ready.entries().is_empty() {
                self.log.append(ready.entries()).await?;
                self.node.store().wl().append(ready.entries())?;
            }
            messages.extend(ready.take_messages());
            messages.extend(ready.take_persisted_messages());
            self.confirm_reads(ready.take_read_states());
            self.apply(ready.take_committed_entries());

            let mut more = self.node.advance(ready);
            messages.extend(more.take_messages());
            self.apply(more.take_committed_entries());
            self.node.advance_apply();
        }
        self.answer_reads();
        Ok(messages)
    }

    async fn save_vote(&mut self) -> Result {
        let mut state = self.node.raft.hard_state();
        if self.saved_vote == (state.term, state.vote) {
            return Ok(());
        }
        self.saved_vote = (state.term, state.vote);
        // After a crash, the log may lack entries that were committed by then.
        state.commit = 0;
        self.votes.append(&[state]).await
    }

    fn apply(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            self.applied = (entry.index, entry.term);
            // The first entry of a leader is empty.
            if let Some(Request::Put { key, value }) = Request::decode(&entry.data) {
                self.values.insert(key, value);
                if let Some(reply) = self.writes.remove(&self.applied) {
                    answer(reply, Some(value));
                }
            }
        }
    }

    fn confirm_reads(&mut self, confirmed: Vec<ReadState>) {
        for ReadState { index, request_ctx } in confirmed {
            let number = request_ctx.try_into().ok().map(u64::from_be_bytes);
            if let Some(read) = number.and_then(|it| self.reads.get_mut(&it)) {
                read.index = Some(index);
            }
        }
    }

    fn answer_reads(&mut self) {
        let (applied, _) = self.applied;
        let is_due = |_: &u64, read: &mut Read| read.index.is_some_and(|index| index <= applied);
        for (_, read) in Vec::from_iter(self.reads.extract_if(is_due)) {
            answer(read.reply, Some(self.value(read.key)));
        }
    }

    fn value(&self, key: u8) -> u64 {
        self.values.get(&key).copied().unwrap_or(0)
    }
}

fn answer(reply: Reply, value: Option<u64>) {
    // The client may have gone.
    let _ = reply.send(value);
}
