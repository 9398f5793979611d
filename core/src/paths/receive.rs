//! Answers challenges, relays for peers, and unwraps what a relay has delivered.

use core::net::SocketAddr;
use core::time::Duration;

use super::load::{Load, is_stale, round_trip};
use super::{Arrival, MAX_NESTING, Paths, Route, endpoint, may_support_paths};
use crate::context::Cx;
use crate::context::delay::Place;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::wire::message::{Endpoint, Fragment, Leg, PathBody, PathMessage};

/// What relaying counts for. A node relays at most 10,000 datagrams or 4 MB per second.
const TIME_PER_DATAGRAM: Duration = Duration::from_micros(100);
const TIME_PER_BYTE: Duration = Duration::from_nanos(250);

/// How far a burst may run ahead of that rate.
const BURST: Duration = Duration::from_millis(200);

/// What a path message leaves for other parts to do.
#[derive(Debug)]
pub(crate) enum Received<'a> {
    /// A search has found a new path to this peer. What it has not acknowledged can be sent again.
    Path(Slot),
    /// A peer has sent something through a relay.
    Detoured {
        from: SocketAddr,
        arrival: Arrival,
        content: Content<'a>,
        /// That peer, if this relay is a new path to it.
        new_path: Option<Slot>,
    },
}

/// What a relay has passed on.
#[derive(Debug)]
pub(crate) enum Content<'a> {
    Datagram(&'a [u8]),
    /// A piece of a datagram that was too large.
    Fragment(Fragment<'a>),
}

impl Paths {
    /// Handles an encoded path message.
    pub(crate) fn on_message<'a>(
        &mut self,
        bytes: &'a [u8],
        members: &Members,
        cx: &mut Cx,
    ) -> Option<Received<'a>> {
        let is_in_bounds = self.arrival.wrappings <= MAX_NESTING;
        let Some(message) = PathMessage::decode(bytes).filter(|_| is_in_bounds) else {
            cx.counters.dropped_malformed += 1;
            return None;
        };
        // The hash covers this node's address. Without the check, a member that has moved would
        // look alive at its former one.
        if message.recipient != endpoint(&members.own(cx).profile).hash {
            cx.counters.dropped_misdirected += 1;
            return None;
        }
        let (sender_slot, sender) = member(message.sender, members, cx)?;
        let mut arrival = Arrival {
            wrappings: self.arrival.wrappings + 1,
            ..self.arrival
        };
        let ((peer, record), route) = match message.leg {
            // A message for the direct path that arrives through a relay would wrongly validate the direct path.
            Leg::Only if self.arrival.is_relayed() => {
                cx.counters.dropped_malformed += 1;
                return None;
            }
            Leg::Only if arrival.is_streamed => ((sender_slot, sender), Route::Stream),
            Leg::Only => ((sender_slot, sender), Route::Direct),
            Leg::First { target } => {
                let (_, target) = member(target, members, cx)?;
                if self.admit_forward(bytes.len(), cx) {
                    self.forward(sender, target, &message, members, cx);
                }
                return None;
            }
            Leg::Second { source, streamed } => {
                arrival.is_streamed |= streamed;
                (member(source, members, cx)?, Route::Relay(sender_slot))
            }
        };
        let addr = record.profile.addr;
        let content = match (message.body, route) {
            (PathBody::Challenge | PathBody::LastChallenge, _) => {
                self.on_challenge(peer, addr, route, &message, members, cx);
                return None;
            }
            (PathBody::Response | PathBody::Confirmation { .. }, _)
                if is_stale(&message, addr, cx) =>
            {
                // A delayed or replayed answer would install a path that no longer works.
                cx.counters.dropped_stale_acks += 1;
                return None;
            }
            (PathBody::Confirmation { relay: None }, _) => {
                // The peer has received a direct challenge, but only its detour leads back. A direct response would
                // already have ended the search and the detour.
                if self.searches.remove(&addr).is_some() || self.has_detour_to(addr) {
                    self.routes.restore_one_way(addr, cx);
                }
                return None;
            }
            (PathBody::Confirmation { relay: Some(relay) }, _) => {
                let relay = members.table().find(relay);
                let route = Route::Relay(relay.filter(|relay| ![peer, cx.me].contains(relay))?);
                let is_new = self.on_response(peer, addr, route, members, cx);
                return is_new.then_some(Received::Path(peer));
            }
            (PathBody::Response, _) => {
                // The wait at a relay says nothing about the peer's site.
                if route == Route::Direct
                    && let Some(round_trip) = round_trip(&message, cx)
                {
                    cx.on_queue(Place::of_member(&record.profile), round_trip);
                }
                let is_new = self.on_response(peer, addr, route, members, cx);
                return is_new.then_some(Received::Path(peer));
            }
            (PathBody::Hint { target, relay }, _) => {
                self.on_hint(target, members.table().find(relay)?, members, cx);
                return None;
            }
            (_, Route::Direct | Route::Stream) => {
                cx.counters.dropped_malformed += 1;
                return None;
            }
            (PathBody::Datagram(datagram), _) => Content::Datagram(datagram),
            (PathBody::Fragment(fragment), _) => Content::Fragment(fragment),
        };
        // The way back probably needs the same relay. Without this, the reply would be lost, and
        // both ends would have to search.
        let before = self.routes.get(addr);
        self.routes.follow(addr, peer, route, cx);
        let is_new = self.routes.get(addr) != before;
        Some(Received::Detoured {
            from: addr,
            arrival,
            content,
            new_path: is_new.then_some(peer),
        })
    }

    /// Answers a challenge on the `route` by which it came.
    ///
    /// That route may work in one direction only. If there is a sign of that, a confirmation also
    /// takes the other paths that this node has to the peer.
    fn on_challenge(
        &mut self,
        peer: Slot,
        addr: SocketAddr,
        route: Route,
        message: &PathMessage<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        let response = Load::answer(PathBody::Response, message);
        self.send(peer, route, response, members, cx);
        let is_last = message.body == PathBody::LastChallenge;
        let is_direct = route == Route::Direct;
        // The peer reaches this node directly, so the fault may have ended in both directions.
        if is_direct && self.routes.take_early_test(addr, cx) {
            self.challenge(peer, route, members, cx);
        }
        // The peer has come to its last round, so the responses to its earlier ones have not
        // arrived. The way back may be cut.
        if is_direct && is_last {
            self.on_unheard(peer, addr, members, cx);
        }
        let own_route = self.routes.get(addr);
        // Confirmations add packets to every challenge, so they need a sign of a one-way fault: a
        // lasting detour at this node, a search whose earlier rounds have all failed, or that each
        // of the two is searching for the other.
        let may_be_one_way = if is_direct {
            self.is_partitioned()
        } else {
            is_last || self.searches.contains_key(&addr)
        };
        let relay = (!is_direct).then_some(message.sender.name);
        let confirmation = Load::answer(PathBody::Confirmation { relay }, message);
        if may_be_one_way && !is_direct {
            self.send(peer, Route::Direct, confirmation, members, cx);
        }
        if may_be_one_way && ![route, Route::Direct].contains(&own_route) {
            self.send(peer, own_route, confirmation, members, cx);
        }
    }

    /// Records that datagrams have come over a stream. Returns the address of their sender, or `None` if that
    /// is not a member.
    pub(crate) fn on_tunnelled(
        &mut self,
        sender: &Profile,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<SocketAddr> {
        let (slot, record) = member(endpoint(sender), members, cx)?;
        let addr = record.profile.addr;
        // During a search, only a response sets the route, so that the new path is reported.
        if !self.searches.contains_key(&addr) {
            self.routes.follow(addr, slot, Route::Stream, cx);
        }
        Some(addr)
    }

    /// Applies the limit on relaying. Half of the outbox stays free for this node's own traffic.
    fn admit_forward(&mut self, bytes: usize, cx: &mut Cx) -> bool {
        if !self.relaying.allows(BURST, cx.now) || cx.outbox.is_half_full() {
            cx.counters.refused_forwards += 1;
            return false;
        }
        let cost = TIME_PER_DATAGRAM.max(TIME_PER_BYTE * bytes as u32);
        self.relaying.charge(cost, cx.now);
        true
    }

    fn forward(
        &self,
        source: &Record,
        target: &Record,
        message: &PathMessage<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        let leg = Leg::Second {
            source: endpoint(&source.profile),
            streamed: self.arrival.is_streamed,
        };
        self.send_leg(&target.profile, leg, Load::of(message), members, cx);
        match message.body {
            PathBody::Datagram(_) | PathBody::Fragment(_) => cx.counters.forwarded_datagrams += 1,
            PathBody::Challenge if !self.arrival.is_streamed => {
                // This node may need a relay for the target too. Naming it spreads a rare relay
                // within a few rounds, whereas random tries could take minutes to find it.
                let relay = self.routes.relays_near(target.profile.addr).next();
                if let Some(relay) = relay.and_then(|relay| members.get(relay)) {
                    let hint = PathBody::Hint {
                        target: target.profile.id as u32,
                        relay: (&relay.profile.name).into(),
                    };
                    self.send_leg(&source.profile, Leg::Only, Load::new(hint, 0), members, cx);
                }
            }
            _ => {}
        }
    }
}

/// Returns a peer that may be on a path. Banned and refused nodes are not in the table. A failed member may be
/// on one, because that is how it refutes.
fn member<'a>(
    wanted: Endpoint<'_>,
    members: &'a Members,
    cx: &mut Cx,
) -> Option<(Slot, &'a Record)> {
    let found = members
        .table()
        .find(wanted.name)
        .filter(|slot| *slot != cx.me)
        .and_then(|slot| Some((slot, members.get(slot)?)))
        .filter(|(_, record)| endpoint(&record.profile) == wanted)
        .filter(|(_, record)| {
            record.state() != State::Left && may_support_paths(&record.profile, cx)
        });
    cx.counters.dropped_unknown_member += u64::from(found.is_none());
    found
}
