//! Resolves name conflicts by a vote (wire-protocol reference, section 8.8).
//!
//! Each claimant asks the cluster which address holds the name, and pings the other claimant. It
//! stops only if the other one answers and has a clear majority, so a node that has moved is not
//! stopped by stale views. Each member votes for one address, so both cannot lose. Without a
//! majority both keep running and reporting the conflict.

use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{Queries, QueryHandler};
use crate::context::dest::Dest;
use crate::context::query::QueuedQuery;
use crate::event::Event;
use crate::member::Status;
use crate::membership::{Members, same_endpoint};
use crate::query::{Answer, QueryParams};
use crate::wire::Wire;
use crate::wire::memberlist::{MemberRecord, read_conflict_response, write_conflict_response};
use crate::wire::message::{self, RawName};
use crate::wire::query::QueryKey;

/// A vote on this node's name.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Vote {
    query: QueryKey,
    /// The address of the other claimant.
    rival: SocketAddr,
    /// The sequence number of the ping to the other claimant.
    ping: u32,
    rival_answers: bool,
    /// The number of peers when the vote began.
    electorate: usize,
    votes: usize,
    for_me: usize,
    for_rival: usize,
}

impl Queries {
    /// Returns `true` during a vote on this node's name.
    pub(crate) const fn is_voting(&self) -> bool {
        self.vote.is_some()
    }

    /// Returns `true`, and records it, if an ack is from the other claimant.
    pub(crate) fn take_claimant_ack(&mut self, seq: u32) -> bool {
        let vote = self.vote.as_mut().filter(|vote| vote.ping == seq);
        vote.is_some_and(|vote| {
            vote.rival_answers = true;
            true
        })
    }
}

impl QueryHandler<'_> {
    /// Starts a vote against another claimant. Returns the query to broadcast.
    #[must_use]
    pub(crate) fn begin_vote(&mut self, rival: SocketAddr) -> Option<QueuedQuery> {
        if !self.cx.params.resolve_conflicts || self.state.vote.is_some() || !self.cx.is_running() {
            return None;
        }
        let payload = self.cx.name.clone();
        let electorate = others(self.members);
        let ping = self.cx.take_seq();
        let begin = |this: &mut Self, query| {
            this.state.vote = Some(Vote {
                query,
                rival,
                ping,
                rival_answers: false,
                electorate,
                votes: 0,
                for_me: 0,
                for_rival: 0,
            });
        };
        // If too many queries are in flight, the next conflict retries.
        let question = ("_serf_conflict", payload.as_bytes());
        let params = QueryParams::default();
        let (_, to_gossip) = self.begin_query(question, &params, begin).ok()?;
        // The claimant's wire formats are unknown.
        for wire in [Wire::Memberlist, Wire::Native] {
            if self.cx.params.wires.include(wire) {
                self.cx.ping(ping, &payload, Dest::unknown(rival, wire));
            }
        }
        to_gossip
    }

    /// Counts a vote. Returns the answer if it belongs to another query.
    pub(super) fn take_vote(&mut self, query: QueryKey, answer: Answer) -> Option<Answer> {
        let own = self.cx.addr;
        let Some(vote) = self.state.vote.as_mut().filter(|vote| vote.query == query) else {
            return Some(answer);
        };
        let Answer::Response { payload, .. } = answer else {
            return None;
        };
        vote.votes += 1;
        if let Ok(Some(member)) = read_conflict_response(&payload) {
            vote.for_me += usize::from(same_endpoint(member.addr, own));
            vote.for_rival += usize::from(same_endpoint(member.addr, vote.rival));
        }
        None
    }

    /// Ends the vote. Returns whether this node lost it, or `None` if the query was not a vote.
    pub(super) fn end_vote(&mut self, query: QueryKey) -> Option<bool> {
        let vote = self.state.vote.take_if(|vote| vote.query == query)?;
        let Vote {
            rival,
            rival_answers,
            electorate,
            votes,
            for_me,
            for_rival,
            ..
        } = vote;
        // Peers that have appeared since, for example after a partition, may have voted too.
        let electorate = electorate.max(others(self.members)).max(votes);
        let outvoted = rival_answers && for_rival > quorum(electorate);
        let lost = outvoted && self.cx.is_running();
        self.cx.event(Event::NameVote {
            rival,
            for_me,
            for_rival,
            lost,
        });
        Some(lost)
    }

    /// Responds with the local record of a name. The claimants do not vote.
    pub(super) fn answer_conflict_query(&self, query: &message::Query<'_>) -> Option<Vec<u8>> {
        let name = RawName::new(query.payload);
        if name == self.cx.name {
            return None;
        }
        let mut answer = Vec::new();
        let Some(record) = self.members.named(name) else {
            write_conflict_response(&mut answer, None);
            return Some(answer);
        };
        let member = record.to_member(self.cx.params.wires);
        let record = MemberRecord {
            name,
            addr: member.addr(),
            tags: member.tags(),
            status: match member.status() {
                Status::Alive => 1,
                Status::Leaving => 2,
                Status::Left => 3,
                Status::Failed => 4,
            },
            versions: member.versions(),
        };
        write_conflict_response(&mut answer, Some(&record));
        if !self.response_fits(&answer) {
            // The vote does not need the tags.
            answer.clear();
            let tags = crate::Tags::new();
            write_conflict_response(&mut answer, Some(&MemberRecord { tags, ..record }));
        }
        Some(answer)
    }
}

/// Returns the number of live peers. This node is not live once it leaves.
fn others(members: &Members) -> usize {
    members.table().live().saturating_sub(1)
}

/// Returns the number of votes that must be exceeded: 9/16 of the electorate, rounded down. The
/// margin keeps one side of a healing partition from becoming a majority.
const fn quorum(electorate: usize) -> usize {
    electorate / 2 + electorate / 16
}

#[cfg(test)]
mod tests {
    use super::quorum;

    #[test]
    fn one_of_two_halves_is_no_majority_although_a_tenth_is_out_of_view() {
        for others in (0..12_000).step_by(160) {
            let in_view = others - others / 10;
            assert!(others / 2 <= quorum(in_view), "{others} others");
        }
        // In a small cluster, a simple majority is enough.
        assert_eq!([1, 2, 3, 15].map(quorum), [0, 1, 1, 7]);
        assert_eq!([18, 9_998].map(quorum), [10, 5_623]);
    }
}
