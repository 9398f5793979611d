//! Key-value repair as the second release does it: on a stream, one side lists all its versions and
//! the other sends what is newer.

use alloc::vec::Vec;

use super::{DIGEST_PROBES, Legacy};
use crate::context::Cx;
use crate::kv::States;
use crate::member::name_hash;
use crate::membership::Members;
use crate::push_pull::write::STATE_BUDGET;
use crate::reconcile::{Delta, Entry, Request};
use crate::transport::streams::Streams;
use crate::wire::message::{RawName, StateDelta, StateDigest, StateVersion};
use crate::wire::native::Items;

impl Legacy {
    /// Fetches from a peer whose digest differs from `own`.
    pub(crate) fn on_state_digest(
        &mut self,
        theirs: &StateDigest<'_>,
        own: u32,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        if theirs.digest != own && self.next_state_fetch <= cx.now {
            self.next_state_fetch = cx.now + cx.params.probe_interval * DIGEST_PROBES;
            fetch(theirs.from, members, streams, cx);
        }
    }

    /// Fetches a change that was gossiped without its content, from its owner.
    pub(crate) fn on_state_offer(
        offer: &StateDelta<'_>,
        states: &States,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let known = members
            .table()
            .find(offer.node)
            .and_then(|slot| states.state_of(slot));
        if !known.is_some_and(|state| state.knows(offer.generation, offer.upto)) {
            fetch(offer.node, members, streams, cx);
        }
    }
}

fn fetch(from: RawName<'_>, members: &Members, streams: &mut Streams, cx: &mut Cx) {
    if cx.params.state_size_limit > 0
        && cx.is_running()
        && from != cx.name
        && !streams.fetches_state()
        && let Some(peer) = members.named(from)
    {
        streams.fetch_state(peer.profile.addr, cx);
    }
}

/// Lists this node's versions of all states.
pub(crate) fn write_versions(states: &States, members: &Members, cx: &Cx) -> Vec<u8> {
    let mut out = list(cx);
    for (slot, state) in states.iter() {
        if let Some(record) = members.get(*slot) {
            out.push(&StateVersion {
                node: (&record.profile.name).into(),
                generation: state.generation(),
                upto: state.upto(),
            });
        }
    }
    out.list
}

/// Lists the changes that a peer with these versions lacks.
pub(crate) fn answer_versions(
    versions: &[u8],
    states: &States,
    members: &Members,
    cx: &Cx,
) -> Vec<u8> {
    let known = Items::<StateVersion<'_>>::new(versions).flatten();
    let entries = known.take(cx.params.max_members as usize).map(|it| Entry {
        key: name_hash(it.node),
        version: (it.generation, it.upto.get()),
    });
    let mut out = list(cx);
    states.delta(
        &Request::everything(entries.collect()),
        members,
        cx.now,
        &mut out,
    );
    out.list
}

/// Returns an empty list. What does not fit follows with the next fetch.
///
/// The last item may exceed the budget by a whole state, which takes up to half of a message.
fn list(cx: &Cx) -> Delta {
    Delta::new(STATE_BUDGET.min(cx.params.max_stream_message / 4))
}
