//! Chooses the relays that a search tries: first those that have worked, then random ones.
//!
//! A member that is asked to relay also names the relay that it uses itself, so that a rare relay becomes known to all
//! within a few rounds.

use core::net::SocketAddr;

use super::{ROUNDS, Search, suspects_all_peers};
use crate::context::Cx;
use crate::context::budget::{Priority, Site};
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::order::Order;
use crate::membership::table::record::{Record, State};
use crate::paths::{Paths, Route, may_support_paths};

/// The relays that one search tries, including those from hints.
const MAX_TRIED: usize = 32;

/// The relays that a round tries. Fewer would take minutes to find a rare one, and more could fill a thin link.
const RELAYS_PER_ROUND: usize = 3;

/// The slots that a round examines for random relays. Most members may be suspects.
const MAX_DRAWS: usize = 64;

impl Paths {
    /// Challenges the peer through the relays of one round.
    pub(super) fn try_relays(
        &self,
        addr: SocketAddr,
        search: &mut Search,
        members: &Members,
        cx: &mut Cx,
    ) {
        if cx.params.indirect_checks == 0 {
            return;
        }
        let mut count = RELAYS_PER_ROUND;
        if search.round + 2 >= ROUNDS && self.has_detours() {
            // The best relays get further tries, because a busy one drops datagrams. They must not displace the
            // random ones.
            search.tried.clear();
            count *= 2;
        } else if search.is_ending() {
            // A small cluster has no other relays left for the last challenge.
            search.tried.clear();
        }
        if search.is_ending() {
            search.order = Order::new(cx.id() ^ cx.now.as_nanos(), members.table().slots());
        }
        let before = search.tried.len();
        let wanted = before + count;
        for relay in self
            .routes
            .relays_near(addr)
            .chain(self.relays.iter().copied())
        {
            if search.tried.len() < wanted {
                self.try_relay(relay, search, members, cx);
            }
        }
        // A relay that has worked before usually works again, so it gets a round to answer before
        // random ones are paid for.
        if search.round == 0 && search.tried.len() > before {
            return;
        }
        for _ in 0..MAX_DRAWS {
            if search.tried.len() < wanted
                && let Some(relay) = search.order.next()
                && members.get(relay).is_some_and(|record| {
                    record.state() == State::Alive || suspects_all_peers(members)
                })
            {
                self.try_relay(relay, search, members, cx);
            }
        }
    }

    /// Challenges the peer through a member, unless that has been tried or cannot relay.
    fn try_relay(&self, relay: Slot, search: &mut Search, members: &Members, cx: &mut Cx) {
        let is_untried = search.tried.len() < MAX_TRIED && !search.tried.contains(&relay);
        let is_last = search.is_ending();
        let is_third = relay != cx.me && relay != search.peer;
        // The first response wins, so a late member gets no try in the first round. A member that
        // needs a relay itself would form a chain, which only the last round may do.
        let can_relay = members.get(relay).is_some_and(|record| {
            record.state().is_live()
                && (search.round > 0 || cx.peer_delay(record.profile.addr).is_zero())
                && (is_last || !self.is_relayed(record.profile.addr))
                && may_support_paths(&record.profile, cx)
        });
        // Towards a small site, a whole round would cost more than the budget holds, and leave no poll for accepted work.
        let is_affordable = self.has_detours() || cx.can_afford(search.site, Priority::Search);
        if is_untried && is_third && can_relay && is_affordable {
            self.challenge_through(relay, search, members, cx);
        }
    }

    /// Challenges the peer through a member of neither its site nor this node's, if there is one.
    pub(super) fn try_third_site(&self, search: &mut Search, members: &Members, cx: &mut Cx) {
        let is_outside = |record: &Record| {
            record.state() == State::Alive
                && may_support_paths(&record.profile, cx)
                && ![cx.site, search.site].contains(&Site::at(record.profile.position))
        };
        let mut order = search.order;
        let relay = order.find(|slot| {
            !search.tried.contains(slot) && members.get(*slot).is_some_and(is_outside)
        });
        if let Some(relay) = relay.filter(|_| cx.params.indirect_checks > 0) {
            self.challenge_through(relay, search, members, cx);
        }
    }

    fn challenge_through(&self, relay: Slot, search: &mut Search, members: &Members, cx: &mut Cx) {
        search.tried.push(relay);
        search.pay(2, cx);
        let challenge = search.challenge(cx);
        self.send(search.peer, Route::Relay(relay), challenge, members, cx);
    }

    /// Tries a relay that a peer suggests for the member whose name hash ends in `target`.
    pub(in crate::paths) fn on_hint(
        &mut self,
        target: u32,
        relay: Slot,
        members: &Members,
        cx: &mut Cx,
    ) {
        let mut searches = core::mem::take(&mut self.searches);
        for search in searches.values_mut() {
            if members
                .get(search.peer)
                .is_some_and(|peer| peer.profile.id as u32 == target)
                && cx.can_afford(search.site, Priority::Search)
            {
                self.try_relay(relay, search, members, cx);
            }
        }
        self.searches = searches;
    }

    /// Makes the search for a peer try other relays before its current one.
    ///
    /// That relay passes challenges but loses large datagrams, so it would win the search again. A
    /// short search is left alone: only the last rounds return to the relay, so it would end a
    /// detour for which there is no other.
    pub(crate) fn pass_over_relay(&mut self, peer: SocketAddr) {
        if let Route::Relay(relay) = self.routes.get(peer)
            && let Some(search) = self.searches.get_mut(&peer)
            && search.rounds == ROUNDS
        {
            search.tried.push(relay);
            // The other known relays have only passed challenges too. Two of them could otherwise take turns for ever.
            self.relays.clear();
        }
    }

    /// Makes a member the first relay that later searches try. As many are remembered as one round tries.
    pub(crate) fn prefer_relay(&mut self, relay: Slot) {
        self.relays.retain(|known| *known != relay);
        self.relays.truncate(RELAYS_PER_ROUND - 1);
        self.relays.insert(0, relay);
    }
}
