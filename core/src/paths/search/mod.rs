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
use crate::context::budget::{PACKET_COST, PACKETS_TO_DIAL, Priority, Site};
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::order::Order;
use crate::membership::table::record::State;
use crate::time::Instant;
use crate::wire::message::PathBody;

/// The rounds of a search. Each waits twice as long as the one before.
const ROUNDS: u32 = 5;

/// The searches that get all rounds at once. When many peers are silent, these find any relay that there is.
const FULL_SEARCHES: usize = 2;

/// The rounds of the others, which only run while a partial partition is known.
const SHORT_ROUNDS: u32 = 2;

const MAX_SEARCHES: usize = 128;

/// The datagrams that a search keeps, to send them again on the path that it finds.
const MAX_HELD: usize = 4;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Search {
    peer: Slot,
    site: Site,
    /// What its challenges have taken from the budget.
    paid: usize,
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

    /// Returns `true` in the first rounds towards a site that is silent as a whole. They try only what can help then, which is
    /// a relay in a third site and a stream. A much smaller site has to find that path itself, because these rounds would leave
    /// its budget in debt for many seconds.
    fn tests_site(&self, cx: &Cx) -> bool {
        self.round < SHORT_ROUNDS && cx.is_silent(self.site) && !cx.is_much_smaller(self.site)
    }

    /// Returns when it ends, or when its next round is due and the budget can afford that.
    fn next_step(&self, priority: Priority, cx: &Cx) -> Instant {
        match self.round == self.rounds {
            true => self.due,
            false => self.due.max(cx.affordable_at(self.site, priority)),
        }
    }

    /// Pays for a challenge that takes this many packets.
    fn pay(&mut self, packets: usize, cx: &mut Cx) {
        self.paid += packets * PACKET_COST;
        cx.spend(self.site, packets * PACKET_COST);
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
    pub(crate) fn has_room_to_search(&self, peer: SocketAddr) -> bool {
        let limit = if self.is_partitioned() {
            MAX_SEARCHES
        } else {
            FULL_SEARCHES
        };
        self.searches.len() < limit && !self.searches.contains_key(&peer)
    }

    /// Looks for a path to a peer whose link has timed out.
    pub(crate) fn on_link_timeout(&mut self, peer: Slot, members: &Members, cx: &mut Cx) {
        let rounds = if self.searches.len() < FULL_SEARCHES {
            ROUNDS
        } else {
            SHORT_ROUNDS
        };
        self.begin_search(peer, rounds, Duration::ZERO, members, cx);
    }

    /// Looks for a path to a peer that has missed a ping, or has answered only through a helper. The rate of probes bounds these searches.
    pub(crate) fn on_silent(&mut self, peer: Slot, members: &Members, cx: &mut Cx) {
        if !self.blames_loss(cx) {
            self.begin_search(peer, ROUNDS, Duration::ZERO, members, cx);
        }
    }

    /// Tests the way back to a peer whose challenges arrive, but which has not received the
    /// responses.
    ///
    /// A search begins only if that test fails. The responses may only be in a queue, and each
    /// search would then cause another.
    pub(super) fn on_unheard(
        &mut self,
        peer: Slot,
        addr: SocketAddr,
        members: &Members,
        cx: &mut Cx,
    ) {
        if self.has_room_to_search(addr) {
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
        if self.has_room_to_search(addr) && self.begin_search(peer, ROUNDS, delay, members, cx) {
            self.challenge(peer, self.routes.get(addr), members, cx);
        }
        if let Some(search) = self.searches.get_mut(&addr)
            && search.held.len() < MAX_HELD
        {
            search.held.push(datagram.to_vec());
        }
    }

    /// Begins a search whose first round follows after `delay`. Returns `false` if no search is
    /// possible or worthwhile.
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
        // A suspect has usually crashed, and every node would search for it in vain. That is
        // different if paths are known to fail, or if this node may be the one that is cut off.
        let may_be_running = match record.state() {
            State::Alive => true,
            State::Suspect => self.has_detours() || suspects_all_peers(members),
            State::Dead | State::Left => false,
        };
        if peer == cx.me || !may_be_running || !may_support_paths(&record.profile, cx) {
            return false;
        }
        let earlier = self.searches.get(&record.profile.addr);
        // Starting over on each timeout would keep a search from reaching its last round, which
        // tries a stream and chains of relays.
        if earlier.is_some_and(|earlier| earlier.rounds >= rounds && earlier.round < earlier.rounds)
        {
            return false;
        }
        let key = cx.id() ^ record.profile.id.rotate_left(32) ^ cx.now.as_nanos();
        let search = Search {
            peer,
            site: Site::at(record.profile.position),
            paid: 0,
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
            if search.due <= cx.now && search.round == search.rounds {
                // No path has answered, so the peer's old detour does not work either.
                self.routes.remove(addr);
                return false;
            }
            // A full link explains the silence, and the challenges would all cross it.
            if cx.drops_packets(search.site) && !self.has_detours() {
                return false;
            }
            let priority = self.priority(search, cx);
            if search.next_step(priority, cx) <= cx.now {
                search.pay(1, cx);
                self.run_round(addr, search, members, cx);
            }
            let next = search.next_step(self.priority(search, cx), cx);
            cx.timers.set_earlier(Timer::Path, next);
            true
        });
        self.searches = searches;
    }

    /// Returns the priority of a search's next round in the budget.
    fn priority(&self, search: &Search, cx: &Cx) -> Priority {
        if search.tests_site(cx) {
            return Priority::Retry;
        }
        match (self.has_detours(), search.round) {
            _ if cx.is_congested(search.site) => Priority::Speculative,
            // Unless a detour shows that paths do fail, a silent peer is more likely dead or behind a queue.
            (false, 0) => Priority::Speculative,
            // The relays that work for others usually answer at once, so the search for a dead peer must not hold this up.
            (true, 0) => Priority::Evidence,
            // A search that has begun goes on, because only its last round tries a stream.
            _ => Priority::Search,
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
        cx.counters.path_searches += u64::from(search.round == 0);

        let is_on_stream = self.routes.get(addr) == Route::Stream;
        // A stream takes a connection, so it is the last resort. If another peer already needs one,
        // UDP is probably blocked, and it is tried in time for a short search too.
        let stream_round = if self.routes.has_stream() {
            SHORT_ROUNDS
        } else {
            ROUNDS
        } - 1;
        // If each round has to wait for the budget, the last one is ten seconds away. A stream
        // costs less than one round of relays, so it is then tried at once.
        let is_starved = self.has_detours() && !cx.can_afford(search.site, Priority::Search);
        let tries_stream = search.round == stream_round
            || is_starved && search.round == 0
            || search.tests_site(cx) && search.round > 0;
        if cx.params.stream_ping && (is_on_stream || tries_stream) {
            search.pay(PACKETS_TO_DIAL, cx);
            self.challenge(search.peer, Route::Stream, members, cx);
        }
        if search.tests_site(cx) {
            self.try_third_site(search, members, cx);
        }
        // A brief cut makes a peer of every node time out at once, and their relayed challenges would fill the link when it
        // returns. Until a detour shows that paths do fail, the direct challenge is therefore awaited first.
        let awaits_direct = search.round == 0 && !self.has_detours();
        // A stream that is only being dialled again should not lose to a relay.
        if !awaits_direct && (!is_on_stream || search.round >= SHORT_ROUNDS) {
            self.try_relays(addr, search, members, cx);
        }

        // Without the lag, all rounds would enter a slow path before the first could be answered.
        let lag = members.lag(search.peer, cx);
        let time = match awaits_direct {
            true => cx.params.probe_interval,
            false => self.round_time(search.round, cx),
        };
        search.due = cx.now + time + lag;
        search.round += 1;
        if search.round == search.rounds {
            // This wait admits slow responses.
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

    /// Refunds the search for a peer that has accepted its tunnel, but has closed it to make room
    /// for others.
    ///
    /// That peer is running and out of reach, so the guess was right. Without the refund, the next
    /// search would have to wait until the budget has refilled.
    pub(crate) fn on_evicted_tunnel(&mut self, peer: SocketAddr, cx: &mut Cx) {
        if let Some(search) = self.searches.get_mut(&peer) {
            cx.refund(search.site, core::mem::take(&mut search.paid));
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
        // A direct response may have waited in a queue, and shows that the search was not needed.
        if route != Route::Direct {
            cx.refund(search.site, search.paid);
            cx.on_answer_from(search.site);
        }
        match route {
            Route::Direct => return before != route,
            Route::Relay(relay) => self.prefer_relay(relay),
            // The far end of a stream reaches its own site, which saves a stream to each member there.
            Route::Stream => self.prefer_relay(peer),
        }
        self.routes.insert(addr, peer, route, cx);
        if before != route {
            // The path that these took has not answered, and their senders do not repeat them.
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
