//! Puts datagrams and path messages on a route.

use alloc::boxed::Box;
use alloc::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::{Paths, Route, endpoint};
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::message::{Fragment, Leg, PathBody, PathMessage};
use crate::wire::Wire;

/// Bytes that a leg adds to a datagram or a fragment of one, at most, without its two names.
const LEG_OVERHEAD: usize = 48;

impl Paths {
    /// Sends a finished datagram on its peer's detour, if there is one. Returns `true` if that replaces the
    /// direct path.
    ///
    /// Unless the detour has just worked, the datagram takes both paths. A stale detour thus loses nothing that
    /// would have arrived without it.
    #[inline(never)]
    pub(crate) fn divert(
        &mut self,
        to: Dest,
        datagram: &[u8],
        members: &Members,
        cx: &mut Cx,
    ) -> bool {
        if to.wire != Wire::Native {
            return false;
        }
        let Some(usage) = self.routes.usage(to.addr, cx) else {
            return false;
        };
        if usage.needs_test {
            self.challenge(usage.peer, Route::Direct, members, cx);
        }
        self.send_datagram(usage.peer, usage.route, datagram, members, cx);
        usage.is_fresh
    }

    pub(super) fn send_datagram(
        &self,
        peer: Slot,
        route: Route,
        datagram: &[u8],
        members: &Members,
        cx: &mut Cx,
    ) {
        cx.counters.detoured_datagrams += 1;
        let Route::Relay(relay) = route else {
            if let Some(record) = members.get(peer) {
                let datagram = Box::from(datagram);
                cx.push(Output::Tunnel {
                    to: Arc::clone(&record.profile),
                    datagram,
                });
            }
            return;
        };
        // Both legs name this node. The first also names the peer, and the second the relay.
        let name_len = |slot| {
            members
                .get(slot)
                .map_or(0, |record| record.profile.name.len())
        };
        let overhead = LEG_OVERHEAD + cx.name.len() + name_len(peer).max(name_len(relay));
        let room = cx.packet_capacity.saturating_sub(overhead);
        if datagram.len() <= room {
            return self.send(peer, route, PathBody::Datagram(datagram), members, cx);
        }
        if room == 0 {
            cx.counters.refused_forwards += 1;
            return;
        }
        // Equal pieces also pass a relay whose packets are somewhat smaller.
        let pieces = datagram.chunks(datagram.len().div_ceil(datagram.len().div_ceil(room)));
        let count = pieces.len() as u32;
        let hash = xxh3_64(datagram);
        for (index, bytes) in (0..).zip(pieces) {
            let fragment = Fragment {
                hash,
                index,
                count,
                bytes,
            };
            self.send(peer, route, PathBody::Fragment(fragment), members, cx);
        }
    }

    pub(super) fn challenge(&self, peer: Slot, route: Route, members: &Members, cx: &mut Cx) {
        self.send(peer, route, PathBody::Challenge, members, cx);
    }

    pub(super) fn send(
        &self,
        peer: Slot,
        route: Route,
        body: PathBody<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        let Some(peer) = members.get(peer).map(|record| &record.profile) else {
            return;
        };
        match route {
            Route::Direct | Route::Stream => {
                queue(peer, route == Route::Stream, Leg::Only, body, members, cx)
            }
            Route::Relay(relay) => {
                if let Some(relay) = members.get(relay) {
                    let target = endpoint(peer);
                    self.send_leg(&relay.profile, Leg::First { target }, body, members, cx);
                }
            }
        }
    }

    /// Sends one leg of a path. It never takes another relay, so no message can loop.
    pub(super) fn send_leg(
        &self,
        to: &Arc<Profile>,
        leg: Leg<'_>,
        body: PathBody<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        let over_stream = match self.routes.get(to.addr) {
            Route::Direct => false,
            Route::Relay(_) => body == PathBody::LastChallenge && cx.params.stream_ping,
            Route::Stream => true,
        };
        queue(to, over_stream, leg, body, members, cx);
    }
}

fn queue(
    to: &Arc<Profile>,
    over_stream: bool,
    leg: Leg<'_>,
    body: PathBody<'_>,
    members: &Members,
    cx: &mut Cx,
) {
    let message = PathMessage {
        sender: endpoint(&members.own(cx).profile),
        recipient: endpoint(to).hash,
        leg,
        body,
    };
    let message = message.encode();
    cx.push(Output::Path {
        to: Arc::clone(to),
        over_stream,
        message,
    });
}
