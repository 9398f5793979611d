//! Ends a call as soon as its answer cannot come: the receiver refuses it, or has restarted and lost it.
//!
//! Refusals and inquiries are sent on the peer's link and then forgotten, so an overloaded node keeps no state for
//! them.

use super::outgoing::Stage;
use super::{Direct, fallback_delay};
use crate::action::StreamFailure;
use crate::broadcast::Broadcast;
use crate::context::peer::Peer;
use crate::context::timers::Timer;
use crate::context::{Cx, Phase};
use crate::event::MessageIntake;
use crate::member::Profile;
use crate::membership::Members;
use crate::wire::message::{DirectKind, Payload, RawName, Refusal};

impl Direct {
    /// Returns the refusal for a message that was not accepted, or `None` if its sender should try again.
    pub(super) fn refusal_for(&self, kind: DirectKind, failure: StreamFailure) -> Option<Refusal> {
        let may_retry = kind == DirectKind::Message && self.message_intake != MessageIntake::Closed;
        match failure {
            StreamFailure::QueueFull if !may_retry => Some(Refusal::Full),
            StreamFailure::MemberGone => Some(Refusal::Gone),
            _ => None,
        }
    }

    /// Refuses a request for which the application has no room.
    pub(crate) fn refuse_request(
        &mut self,
        from: &str,
        id: u64,
        members: &Members,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) {
        if cx.phase != Phase::Stopped
            && let Some(sender) = members.named(from.into())
        {
            cx.counters.refused_messages += 1;
            self.refuse(&sender.profile, id, Refusal::Full, links, cx);
        }
    }

    /// Refuses a member's message or request. The member may be this node.
    pub(super) fn refuse(
        &mut self,
        sender: &Profile,
        id: u64,
        why: Refusal,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) {
        let own = cx.name.clone();
        let from = (&own).into();
        if sender.name == own {
            self.on_refusal(from, id, why, cx);
        } else if sender.tree {
            let peer = Peer::member(sender, cx);
            links.send(&peer, &Payload::Refusal { from, id, why }, cx);
        }
    }

    /// Handles the receiver's refusal of a message or request.
    pub(crate) fn on_refusal(&mut self, from: RawName<'_>, id: u64, why: Refusal, cx: &mut Cx) {
        if self.in_flight.get(&id).is_some_and(|it| from == it.to) {
            let failure = match why {
                Refusal::Full => StreamFailure::QueueFull,
                Refusal::Gone => StreamFailure::MemberGone,
            };
            self.end(id, Err(failure), cx);
        }
    }

    /// Asks a restarted member about the requests that it has acknowledged. Its announcement can arrive after
    /// the new run has accepted some, so they cannot all be failed.
    pub(crate) fn on_restart(&mut self, member: &Profile, links: &mut Broadcast, cx: &mut Cx) {
        let own = cx.name.clone();
        let ids = self.ids(&member.name);
        let calls = self.in_flight.range_mut(ids);
        for (&id, outgoing) in calls.filter(|(_, it)| it.to == member.name) {
            outgoing.addr = member.addr;
            let Stage::AwaitingReply { confirmation_due } = &mut outgoing.stage else {
                continue;
            };
            *confirmation_due = cx.now + fallback_delay(cx);
            cx.timers.set_earlier(Timer::Direct, *confirmation_due);
            if member.tree {
                let from = (&own).into();
                let peer = Peer::member(member, cx);
                links.send(&peer, &Payload::Inquiry { from, id }, cx);
            }
        }
    }

    /// Tells a member whether this run has accepted its request.
    pub(crate) fn on_inquiry(
        &mut self,
        sender: &Profile,
        id: u64,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) {
        if !self.has_accepted(&sender.name, id) {
            self.refuse(sender, id, Refusal::Gone, links, cx);
        } else if sender.tree {
            let peer = Peer::member(sender, cx);
            links.send(&peer, &Payload::Receipt(id), cx);
        }
    }
}
