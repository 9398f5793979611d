//! The mechanisms that only legacy members need: HashiCorp's agents, and releases without the tree.
//!
//! Legacy members send by gossip, which all nodes rebroadcast. They receive tree broadcasts from a
//! gateway, and repair by full push/pull. This module aims to be correct, not fast. Other parts
//! only ask whether a peer is legacy.
//!
//! - `gateway`: forwarding broadcasts to legacy members
//! - `push_pull`: the full state in memberlist's format
//! - `kv`: the stream protocol for key-value state of the second release
//! - this file: that release's digests and event offers, which start a push/pull

mod gateway;
mod kv;
pub(crate) mod push_pull;

use core::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::gateway::Gateway;
pub(crate) use self::kv::{answer_versions, write_versions};
use crate::context::Cx;
use crate::events::buffer::EventBuffer;
use crate::membership::Members;
use crate::time::Instant;
use crate::transport::streams::{Purpose, Streams};
use crate::wire::Wire;
use crate::wire::message::{Digest, EventOffer, RawName};

/// Probe intervals between two exchanges for a digest that differs, be it of the members or of the key-value state.
const DIGEST_PROBES: u32 = 4;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Legacy {
    /// The digest that precedes the ping in the packet being read.
    pub(crate) digest: Option<Digest>,
    pub(crate) gateway: Gateway,
    pub(crate) updates: Gateway<true>,
    last_sync: Option<Instant>,
    next_state_fetch: Instant,
}

impl Legacy {
    /// Starts a push/pull with a peer whose digest differs from this node's members or `events`.
    pub(crate) fn on_digest(
        &mut self,
        (peer, theirs): (RawName<'_>, Digest),
        events: &EventBuffer,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let own_members = (members.checksum() as u32).max(1);
        let comparable = theirs.covers_events() && events.floor() <= theirs.since;
        let spacing = if theirs.members != 0 && theirs.members != own_members {
            cx.params.probe_interval * DIGEST_PROBES
        } else if comparable && events.digest(theirs.since..events.end()) as u32 != theirs.events {
            // Under load the event digests always differ, so exchange no more often than periodic push/pull does.
            cx.params.push_pull_interval
        } else {
            return;
        };
        if !cx.params.push_pull_interval.is_zero() {
            self.sync(peer, spacing, members, streams, cx);
        }
    }

    /// Starts a push/pull with a peer that offers a large event, unless this node has it.
    pub(crate) fn on_event_offer(
        &mut self,
        offer: &EventOffer<'_>,
        events: &EventBuffer,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        if events.lacks(offer.event) {
            self.sync(offer.from, Duration::ZERO, members, streams, cx);
        } else {
            cx.counters.duplicate_events += 1;
        }
    }

    fn sync(
        &mut self,
        peer: RawName<'_>,
        spacing: Duration,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        if cx.is_running()
            && self.last_sync.is_none_or(|last| last + spacing <= cx.now)
            && streams.count(Purpose::Periodic) == 0
            && let Some(peer) = members.named(peer).filter(|it| it.state().is_live())
        {
            self.last_sync = Some(cx.now);
            cx.counters.differences += 1;
            streams.exchange(Purpose::Periodic, peer.profile.addr, Wire::Native, cx);
        }
    }
}
