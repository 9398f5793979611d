//! Forwards tree broadcasts to legacy members.
//!
//! With all members ordered by the hash of their names, a node is the gateway of the legacy members
//! that follow it, and the backup for those of the next gateway. It sends them ordinary gossip
//! messages over a link, with a ping for each packet to get an ack. Where legacy members are too many
//! for their gateways, their own gossip reaches the rest.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::broadcast::Broadcast;
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::context::peer::Peer;
use crate::context::timers::Timer;
use crate::limits::user_event_fits;
use crate::member::Profile;
use crate::membership::{Members, scaling};
use crate::time::Instant;
use crate::transport::streams::{Purpose, Streams};
use crate::wire::message::{Message, SerfMessage, StateChange, StateDelta};
use crate::wire::native::Items;

/// Bounds on how many legacy members one gateway serves.
const MIN_FOLLOWERS: usize = 4;
const MAX_FOLLOWERS: usize = 8;

/// A gateway with this many followers does not also act as a backup.
const MAX_WITH_BACKUP: usize = 3;

/// With `BATCHES`, it serves membership updates to the members that lack batches.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Gateway<const BATCHES: bool = false> {
    followers: Vec<Arc<Profile>>,
    /// The epoch of the member table from which they were taken.
    epoch: u64,
    looked_up_at: Option<Instant>,
}

impl Gateway {
    /// Arranges a push/pull with the followers, for an event that does not fit in a packet. Several
    /// such events in a row share one.
    pub(crate) fn schedule_sync(cx: &mut Cx) {
        cx.timers
            .set_earlier(Timer::LargeEvent, cx.now + cx.params.gossip_interval);
    }
}

impl<const BATCHES: bool> Gateway<BATCHES> {
    /// Sends a message to this node's followers.
    #[inline]
    pub(crate) fn forward(
        &mut self,
        message: &Message<'_>,
        broadcast: &mut Broadcast,
        members: &Members,
        cx: &mut Cx,
    ) {
        if !cx.tree || members.table().unbatched() == 0 || self.followers(members, cx).is_empty() {
            return;
        }
        let message = match *message {
            Message::Serf(SerfMessage::UserEvent(it))
                if !user_event_fits(&it, cx.packet_capacity) =>
            {
                return Gateway::schedule_sync(cx);
            }
            // The changes are too large for gossip. A delta without any makes its receiver fetch them.
            Message::State(it) if !can_gossip(&it, cx) => Message::State(StateDelta {
                since: it.upto,
                changes: &[],
                ..it
            }),
            other => other,
        };
        // Send fewer copies than gossip would, to offset the cost of the pings.
        let copies = scaling::retransmit_limit(cx.params.retransmit_mult, members.table().live());
        for follower in self
            .followers
            .iter()
            .take((copies as usize * 2 / 3).max(MIN_FOLLOWERS))
        {
            if follower.extended || !matches!(message, Message::State(_)) {
                broadcast.send_legacy(Peer::legacy(follower, cx), &message, cx);
            }
        }
    }

    /// Handles [`Timer::LargeEvent`].
    pub(crate) fn sync(&mut self, members: &Members, streams: &mut Streams, cx: &mut Cx) {
        if cx.is_running() {
            for follower in self.followers(members, cx) {
                streams.exchange(Purpose::LargeEvent, follower.addr, cx.wire_to(follower), cx);
            }
        }
    }

    fn followers(&mut self, members: &Members, cx: &Cx) -> &[Arc<Profile>] {
        let table = members.table();
        // Each update of a batch changes the table, and one lookup serves them all.
        let is_in_batch = BATCHES && self.looked_up_at == Some(cx.now);
        if self.epoch != table.epoch() && !is_in_batch {
            self.epoch = table.epoch();
            self.looked_up_at = Some(cx.now);
            self.followers = look_up(|it| if BATCHES { it.batches } else { it.tree }, members, cx);
        }
        &self.followers
    }
}

fn look_up(is_gateway: fn(&Profile) -> bool, members: &Members, cx: &Cx) -> Vec<Arc<Profile>> {
    let own = members.own(cx).profile.id;
    let live = members
        .table()
        .iter()
        .filter(|(slot, it)| *slot != cx.me && it.state().is_live());
    let mut next: Vec<_> = live
        .map(|(_, it)| (it.profile.id.wrapping_sub(own), &it.profile))
        .collect();
    if next.len() > MAX_FOLLOWERS {
        next.select_nth_unstable_by_key(MAX_FOLLOWERS, |(distance, _)| *distance);
        next.truncate(MAX_FOLLOWERS);
    }
    next.sort_by_key(|(distance, _)| *distance);
    let own_count = next.iter().take_while(|(_, it)| !is_gateway(it)).count();
    let mut next = next.into_iter().map(|(_, profile)| Arc::clone(profile));
    let mut followers: Vec<_> = next.by_ref().take(own_count).collect();
    let next_gateway = next.next();
    if cx.tree {
        let backups = MAX_WITH_BACKUP.saturating_sub(own_count);
        followers.extend(next.take_while(|it| !is_gateway(it)).take(backups));
    } else {
        // A node outside the tree hands its large events to one inside.
        followers.extend(next_gateway);
    }
    followers
}

/// Legacy members gossip one small change at a time, and never a new generation.
fn can_gossip(delta: &StateDelta<'_>, cx: &Cx) -> bool {
    delta.since != LamportTime::ZERO
        && delta.node.as_bytes().len() + delta.changes.len() <= cx.packet_capacity * 3 / 4
        && Items::<StateChange<'_>>::new(delta.changes).count() == 1
}
