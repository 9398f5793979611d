//! Finds a path to a peer that does not answer.
//!
//! Each round challenges the peer directly and through a few `relays`. The last resorts are a stream and a chain of
//! relays. The first response decides.

mod relays;

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::load::Load;
use super::{Paths, Route, may_support_paths};
use crate::context::Cx;
use crate::context::delay::Place;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::order::Order;
use crate::membership::table::record::{Record, State};
use crate::time::Instant;
use crate::wire::message::PathBody;

/// The rounds of a search. Each waits twice as long as the one before.
const ROUNDS: u32 = 5;

/// The direct challenges that precede a search for a peer that lags, and so may only be slow.
const HEAD_START: u8 = 4;

/// The searches that get all rounds at once. When many peers are silent, these find any relay that there is.
const FULL_SEARCHES: usize = 2;

/// The rounds of the others, which only run while a partial partition is known.
const SHORT_ROUNDS: u32 = 2;

const MAX_SEARCHES: usize = 128;

/// The datagrams that a search keeps, to send them again on the path that it finds.
const MAX_HELD: usize = 4;

/// Two fruitless searches within this many probe intervals suggest a clean split, and not the crash of one member.
const FRUITLESS_PROBES: u32 = 30;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Search {
    peer: Slot,
    /// The challenges that the direct path still gets before the first round.
    head_start: u8,
    /// The rounds so far, and in total.
    round: u32,
    rounds: u32,
    /// When the next round begins, or the search ends.
    due: Instant,
    order: Order,
    tried: Vec<Slot>,
    held: Vec<Vec<u8>>,
}

impl Search {
    /// Returns `true` in and after the last round, in which a path may have several relays.
    const fn is_ending(&self) -> bool {
        self.round + 1 >= ROUNDS
    }

    fn challenge(&self, cx: &Cx) -> Load<'static> {
        let body = if self.is_ending() {
            PathBody::LastChallenge
        } else {
            PathBody::Challenge
        };
        Load::challenge(body, cx)
    }
}

impl Paths {
    /// Returns `true` if there is no search for a peer, and room for one. Behind a clean split hundreds of
    /// links time out, and searching for each would be in vain.
    pub(crate) fn has_room_to_search(&self, peer: SocketAddr, cx: &Cx) -> bool {
        let limit = if self.is_partitioned() {
            MAX_SEARCHES
        } else {
            FULL_SEARCHES
        };
        self.searches.len() < limit && !self.searches.contains_key(&peer) && self.is_hopeful(cx)
    }

    fn is_hopeful(&self, cx: &Cx) -> bool {
        self.has_detours() || !self.backoff.is_active(cx)
    }

    /// Returns how much longer the search for a peer waits. Without a sign of a partition, it allows for a recent queue at its site.
    fn lag(&self, peer: Slot, members: &Members, cx: &Cx) -> Duration {
        let lag = members.lag(peer, cx);
        match members.get(peer).filter(|_| !self.is_partitioned()) {
            Some(record) => lag.max(cx.queue_delay(record.profile.position)),
            None => lag,
        }
    }

    /// The searches for peers that lag last longer, and may load a full link, so they take turns.
    fn has_turn(&self, peer: Slot, members: &Members, cx: &Cx) -> bool {
        self.searches.is_empty() || self.lag(peer, members, cx).is_zero()
    }

    /// Looks for a path to a peer whose link has timed out.
    pub(crate) fn on_link_timeout(&mut self, peer: Slot, members: &Members, cx: &mut Cx) {
        let rounds = if self.searches.len() < FULL_SEARCHES {
            ROUNDS
        } else {
            SHORT_ROUNDS
        };
        if self.has_turn(peer, members, cx) {
            self.begin_search(peer, rounds, Duration::ZERO, members, cx);
        }
    }

    /// Looks for a path to a peer that has missed a ping. The rate of probes bounds these searches.
    pub(crate) fn on_silent(&mut self, peer: Slot, members: &Members, cx: &mut Cx) {
        if self.is_hopeful(cx) && self.has_turn(peer, members, cx) {
            self.begin_search(peer, ROUNDS, Duration::ZERO, members, cx);
        }
    }

    /// Looks for a path to a peer that has answered only through a helper or over a stream.
    pub(crate) fn on_indirect_answer(&mut self, peer: Slot, members: &Members, cx: &mut Cx) {
        self.begin_search(peer, ROUNDS, Duration::ZERO, members, cx);
    }

    /// Tests the way back to a peer whose challenges arrive, but which has not received the responses. They may only be in a
    /// queue, and each search would then cause another.
    pub(super) fn on_unheard(
        &mut self,
        peer: Slot,
        addr: SocketAddr,
        members: &Members,
        cx: &mut Cx,
    ) {
        if self.has_room_to_search(addr, cx) && self.has_turn(peer, members, cx) {
            self.test_direct_path(peer, members, cx);
        }
    }

    /// Tests the direct path to a peer, and looks for another if it does not answer within the probe timeout.
    pub(crate) fn test_direct_path(&mut self, peer: Slot, members: &Members, cx: &mut Cx) {
        if self.begin_search(peer, ROUNDS, cx.params.probe_timeout, members, cx) {
            self.challenge(peer, Route::Direct, members, cx);
        }
    }

    /// Tests the path of a datagram that its sender does not retransmit, and sends it again if there is a
    /// better one.
    pub(crate) fn watch(&mut self, peer: Slot, datagram: &[u8], members: &Members, cx: &mut Cx) {
        let Some(addr) = members.get(peer).map(|record| record.profile.addr) else {
            return;
        };
        let delay = if self.is_partitioned() {
            self.round_time(0, cx)
        } else {
            cx.params.probe_timeout
        };
        if self.has_room_to_search(addr, cx) && self.begin_search(peer, ROUNDS, delay, members, cx)
        {
            self.challenge(peer, self.routes.get(addr), members, cx);
        }
        if let Some(search) = self.searches.get_mut(&addr)
            && search.held.len() < MAX_HELD
        {
            search.held.push(datagram.to_vec());
        }
    }

    /// Returns `false` if no search is possible or worthwhile.
    fn begin_search(
        &mut self,
        peer: Slot,
        rounds: u32,
        delay: Duration,
        members: &Members,
        cx: &mut Cx,
    ) -> bool {
        let Some(record) = members.get(peer) else {
            return false;
        };
        let may_be_running = match record.state() {
            State::Alive => true,
            State::Suspect => self.has_detours() || suspects_all_peers(members),
            State::Dead | State::Left => false,
        };
        if peer == cx.me || !may_be_running || !may_support_paths(&record.profile, cx) {
            return false;
        }
        let earlier = self.searches.get(&record.profile.addr);
        if earlier.is_some_and(|earlier| earlier.rounds >= rounds && earlier.round < earlier.rounds)
        {
            return false;
        }
        let key = cx.id() ^ record.profile.id.rotate_left(32) ^ cx.now.as_nanos();
        let search = Search {
            peer,
            head_start: if self.lag(peer, members, cx).is_zero() {
                0
            } else {
                HEAD_START
            },
            round: 0,
            rounds,
            due: cx.now + delay,
            order: Order::new(key, members.table().slots()),
            tried: Vec::new(),
            held: self
                .searches
                .remove(&record.profile.addr)
                .map_or_else(Vec::new, |earlier| earlier.held),
        };
        cx.timers.set_earlier(Timer::Path, search.due);
        self.searches.insert(record.profile.addr, search);
        true
    }

    pub(super) fn advance_searches(&mut self, members: &Members, cx: &mut Cx) {
        let mut searches = core::mem::take(&mut self.searches);
        searches.retain(|&addr, search| {
            if search.due <= cx.now {
                if search.round == search.rounds {
                    self.routes.remove(addr);
                    self.on_fruitless_search(cx);
                    return false;
                }
                self.run_round(addr, search, members, cx);
            }
            cx.timers.set_earlier(Timer::Path, search.due);
            true
        });
        self.searches = searches;
    }

    /// Backs off after a search that found nothing. The first is free, because members do crash.
    fn on_fruitless_search(&mut self, cx: &Cx) {
        let memory = cx.params.probe_interval * FRUITLESS_PROBES;
        let earlier = self.last_fruitless_search.replace(cx.now);
        if earlier.is_some_and(|at| cx.now.since(at) <= memory) {
            self.backoff.on_failure(Duration::MAX, cx);
        } else {
            self.backoff.forget_failures();
        }
    }

    fn run_round(&self, addr: SocketAddr, search: &mut Search, members: &Members, cx: &mut Cx) {
        self.send(
            search.peer,
            Route::Direct,
            search.challenge(cx),
            members,
            cx,
        );
        if search.head_start > 0 {
            search.head_start -= 1;
            let round_trip = |record: &Record| {
                let place = Place::of_member(search.peer, &record.profile, cx);
                let delay = cx.delay(place).max(self.lag(search.peer, members, cx));
                cx.usual_round_trip(place).max(delay / 2)
            };
            let round_trip = members.get(search.peer).map(round_trip).unwrap_or_default();
            search.due = cx.now + round_trip.max(cx.params.probe_timeout / HEAD_START.into());
            return;
        }
        cx.counters.path_searches += u64::from(search.round == 0);

        let is_on_stream = self.routes.get(addr) == Route::Stream;
        let stream_round = if self.routes.has_stream() {
            SHORT_ROUNDS
        } else {
            ROUNDS
        } - 1;
        if cx.params.stream_ping && (is_on_stream || search.round == stream_round) {
            self.challenge(search.peer, Route::Stream, members, cx);
        }
        // A stream that is only being dialled again should not lose to a relay.
        if !is_on_stream || search.round >= SHORT_ROUNDS {
            self.try_relays(addr, search, members, cx);
        }

        let lag = self.lag(search.peer, members, cx);
        search.due = cx.now + self.round_time(search.round, cx) + lag;
        search.round += 1;
        if search.round == search.rounds {
            // This wait admits slow responses, and is the backoff before the next search.
            search.due = search.due + cx.params.probe_interval;
        }
    }

    /// Ends the search for a peer that has acknowledged a packet on the direct path after all. That packet was ahead of
    /// the challenges in some queue, which further rounds would keep full.
    #[inline]
    pub(crate) fn on_direct_ack(&mut self, peer: SocketAddr) {
        if !self.searches.is_empty() && !self.has_detour_to(peer) {
            self.searches.remove(&peer);
        }
    }

    /// Handles the response to a challenge. Returns `true` if it ends a search with a new path.
    pub(super) fn on_response(
        &mut self,
        peer: Slot,
        addr: SocketAddr,
        route: Route,
        members: &Members,
        cx: &mut Cx,
    ) -> bool {
        let before = self.routes.get(addr);
        if route == Route::Direct {
            for other in self.routes.restore(addr, cx).into_iter().flatten() {
                self.challenge(other, Route::Direct, members, cx);
            }
        }
        let Some(search) = self.searches.remove(&addr) else {
            return false;
        };
        match route {
            Route::Direct => return before != route,
            Route::Relay(relay) => self.prefer_relay(relay),
            // The far end of a stream reaches its own site, which saves a stream to each member there.
            Route::Stream => self.prefer_relay(peer),
        }
        self.routes.insert(addr, peer, route, cx);
        if before != route {
            for datagram in &search.held {
                self.send_datagram(peer, route, datagram, 0, members, cx);
            }
        }
        before != route
    }
}

/// Returns `true` if only a suspect could be reached, or be a relay.
fn suspects_all_peers(members: &Members) -> bool {
    members.table().count(State::Alive) <= 1
}
