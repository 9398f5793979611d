//! The peers that have a detour, and the schedule on which their direct paths are tried again.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{Route, guess};
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::Members;
use crate::reachability::{Detour, PeerPath};
use crate::time::Instant;

/// Detours at once. One that is evicted is found again when it is needed.
const MAX_DETOURS: usize = 1024;

/// Probe intervals for which a node remembers that a direct path has answered, and a detour that leads to no live member.
const MEMORY_PROBES: u32 = 120;

/// The tests of a new detour's direct path that follow each other quickly. It may only have lost packets.
const QUICK_TESTS: u8 = 3;

/// Probe intervals between the later tests of one direct path, at least.
const TEST_PROBES: u32 = 3;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Routes {
    detours: BTreeMap<SocketAddr, Entry>,
    /// The peers whose direct path was in doubt, and when it answered. They are kept only while there are detours.
    direct: BTreeMap<SocketAddr, Instant>,
    /// The peers that get datagrams directly but answer on a detour, and when they last confirmed that.
    one_way: BTreeMap<SocketAddr, Instant>,
    has_lasting: bool,
    next_turn: Instant,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry {
    peer: Slot,
    route: Route,
    since: Instant,
    /// When something last arrived on the detour.
    heard: Instant,
    /// When the direct path was last tested, and how often, up to [`QUICK_TESTS`].
    tested: Instant,
    tests: u8,
}

impl Entry {
    fn is_lasting(&self, cx: &Cx) -> bool {
        cx.now.since(self.since) >= cx.params.probe_interval
    }

    /// Returns the member through which the neighbours of this peer can probably be reached too.
    const fn first_hop(&self) -> Slot {
        match self.route {
            Route::Relay(relay) => relay,
            Route::Direct | Route::Stream => self.peer,
        }
    }

    fn is_test_overdue(&self, cx: &Cx) -> bool {
        cx.now.since(self.tested) >= cx.params.probe_interval * TEST_PROBES
    }

    /// Returns `true` if the direct path has been tested within a probe timeout. This limits the
    /// tests that peers can cause.
    fn was_just_tested(&self, cx: &Cx) -> bool {
        self.tests > 0 && cx.now.since(self.tested) < cx.params.probe_timeout
    }

    fn begin_test(&mut self, cx: &Cx) -> Slot {
        self.tested = cx.now;
        self.tests = QUICK_TESTS.min(self.tests + 1);
        self.peer
    }
}

/// How to send one datagram to a peer that has a detour.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    pub(super) peer: Slot,
    pub(super) route: Route,
    /// Whether the detour has worked within the last probe timeout.
    pub(super) is_fresh: bool,
    /// Whether the direct path is due for a test.
    pub(super) needs_test: bool,
}

impl Routes {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.detours.is_empty()
    }

    pub(super) const fn has_lasting(&self) -> bool {
        self.has_lasting
    }

    pub(super) fn get(&self, addr: SocketAddr) -> Route {
        self.detours
            .get(&addr)
            .map_or(Route::Direct, |entry| entry.route)
    }

    /// Returns the member at an address, if its detour has begun at this instant.
    pub(super) fn peer_of_new_detour(&self, addr: SocketAddr, cx: &Cx) -> Option<Slot> {
        let entry = self.detours.get(&addr)?;
        (entry.since == cx.now).then_some(entry.peer)
    }

    /// Returns the relay that a peer without a detour probably needs.
    pub(super) fn guess_relay(&self, addr: SocketAddr, cx: &Cx) -> Option<Slot> {
        // A guess is an extra copy, which a full link cannot afford.
        if !self.has_lasting || cx.has_full_link() || self.one_way.contains_key(&addr) {
            return None;
        }
        let (other, detour) = guess::nearest_detour(addr, cx.addr, &self.detours, &self.direct)?;
        // The detour to an ailing member says nothing about a healthy neighbour.
        (!cx.is_ailing(other) || cx.is_ailing(addr)).then(|| detour.first_hop())
    }

    pub(super) fn has_answered_directly(&self, addr: SocketAddr) -> bool {
        self.direct.contains_key(&addr)
    }

    /// Records that something has arrived on a detour, which becomes the route to its peer.
    pub(super) fn insert(&mut self, addr: SocketAddr, peer: Slot, route: Route, cx: &mut Cx) {
        if self.detours.len() >= MAX_DETOURS && !self.detours.contains_key(&addr) {
            let idlest = self.detours.iter().min_by_key(|(_, entry)| entry.heard);
            if let Some((&idlest, _)) = idlest {
                self.detours.remove(&idlest);
                cx.counters.evicted_detours += 1;
            }
        }
        self.direct.remove(&addr);
        self.one_way.remove(&addr);
        let entry = self.detours.entry(addr).or_insert(Entry {
            peer,
            route,
            since: cx.now,
            heard: cx.now,
            tested: cx.now,
            tests: 0,
        });
        entry.peer = peer;
        entry.route = route;
        entry.heard = cx.now;
        cx.timers
            .set_earlier(Timer::Path, self.next_turn.max(cx.now));
    }

    /// Adopts the detour on which a peer has sent, so that a reply takes the path of its request.
    pub(super) fn follow(&mut self, addr: SocketAddr, peer: Slot, route: Route, cx: &mut Cx) {
        // Ignore a detour just after the direct path has answered. Otherwise the datagrams in flight would keep
        // both ends on the detour forever.
        let is_stale = self
            .direct
            .get(&addr)
            .is_some_and(|answered| cx.now.since(*answered) < cx.params.probe_timeout);
        // Other detours may lead through that stream.
        let replaces_stream = self.get(addr) == Route::Stream && route != Route::Stream;
        if !is_stale && !replaces_stream && !self.one_way.contains_key(&addr) {
            self.insert(addr, peer, route, cx);
        }
    }

    pub(super) fn remove(&mut self, addr: SocketAddr) {
        self.detours.remove(&addr);
    }

    pub(super) fn forget(&mut self, slot: Slot) {
        if !self.is_empty() {
            self.detours
                .retain(|_, entry| entry.peer != slot && entry.route != Route::Relay(slot));
        }
    }

    /// Returns a peer to its direct path. Returns two more peers to test, because one repair usually ends
    /// many detours.
    pub(super) fn restore(&mut self, addr: SocketAddr, cx: &Cx) -> [Option<Slot>; 2] {
        self.one_way.remove(&addr);
        if self.is_empty() {
            return [None; 2];
        }
        if self.direct.len() >= MAX_DETOURS {
            let oldest = self.direct.iter().min_by_key(|(_, answered)| **answered);
            if let Some((&oldest, _)) = oldest {
                self.direct.remove(&oldest);
            }
        }
        self.direct.insert(addr, cx.now);
        if self.detours.remove(&addr).is_none() {
            return [None; 2];
        }
        core::array::from_fn(|_| {
            let untested = self
                .detours
                .values_mut()
                .filter(|entry| !entry.was_just_tested(cx));
            Some(untested.min_by_key(|entry| entry.tested)?.begin_test(cx))
        })
    }

    /// Returns a peer to its direct path, although its answers need a detour.
    ///
    /// This node then does not adopt the detours on which those answers arrive, because they may
    /// work in that direction only.
    pub(super) fn restore_one_way(&mut self, addr: SocketAddr, cx: &mut Cx) {
        if self.one_way.len() < MAX_DETOURS {
            self.detours.remove(&addr);
            self.one_way.insert(addr, cx.now);
            cx.timers
                .set_earlier(Timer::Path, self.next_turn.max(cx.now));
        }
    }

    /// Returns `true` if a peer has a detour, and its direct path may be tested out of turn now.
    pub(super) fn take_early_test(&mut self, addr: SocketAddr, cx: &Cx) -> bool {
        let entry = self
            .detours
            .get_mut(&addr)
            .filter(|entry| !entry.was_just_tested(cx));
        entry.map(|entry| entry.begin_test(cx)).is_some()
    }

    /// Returns how to send a datagram, or `None` if its path is direct.
    pub(super) fn usage(&mut self, addr: SocketAddr, cx: &Cx) -> Option<Usage> {
        let entry = self.detours.get_mut(&addr)?;
        // A new detour may stem from the peer's wrong guess.
        let needs_test = entry.tests == 0 || entry.is_test_overdue(cx);
        if needs_test {
            entry.begin_test(cx);
        }
        Some(Usage {
            peer: entry.peer,
            route: entry.route,
            is_fresh: cx.now.since(entry.heard) < cx.params.probe_timeout,
            needs_test,
        })
    }

    /// Returns the first hops of the two detours nearest to an address, including its own. Neighbouring
    /// addresses tend to be behind the same fault.
    pub(super) fn relays_near(&self, addr: SocketAddr) -> impl Iterator<Item = Slot> {
        guess::adjacent(&self.detours, addr).map(|(_, entry)| entry.first_hop())
    }

    pub(super) fn has_stream(&self) -> bool {
        self.detours
            .values()
            .any(|entry| entry.route == Route::Stream)
    }

    /// Expires old entries, and returns a peer whose direct path is to be tested.
    ///
    /// There are two turns per probe timeout, however many detours there are.
    pub(super) fn on_timer(&mut self, members: &Members, cx: &mut Cx) -> Option<Slot> {
        let mut tested = None;
        if self.next_turn <= cx.now {
            self.next_turn = cx.now + cx.params.probe_timeout / 2;
            let longest = cx.params.probe_interval * MEMORY_PROBES;
            // The detour to a live member does not expire: nothing arrives on one that is needed in
            // a single direction, however busy it is. The others lead to a failed member or to a
            // former address, so no test would end them.
            self.detours.retain(|addr, entry| {
                let peer = members.get(entry.peer);
                peer.is_some_and(|it| it.state().is_live() && it.profile.addr == *addr)
                    || cx.now.since(entry.heard) < longest
            });
            // Guesses need the direct paths only while there are detours. After that, an entry only
            // has to outlast the datagrams in flight, which `follow` must ignore.
            let memory = if self.is_empty() {
                cx.params.probe_timeout
            } else {
                longest
            };
            self.direct
                .retain(|_, answered| cx.now.since(*answered) < memory);
            self.one_way
                .retain(|_, confirmed| cx.now.since(*confirmed) < longest);
            self.has_lasting = self.detours.values().any(|entry| entry.is_lasting(cx));
            // New detours come first, because many stem from a few lost packets and can end at
            // once.
            tested = self
                .detours
                .values_mut()
                .filter(|entry| entry.tests < QUICK_TESTS || entry.is_test_overdue(cx))
                .min_by_key(|entry| (entry.tests, entry.tested))
                .map(|entry| entry.begin_test(cx));
        }
        if self.has_lasting
            || !self.detours.is_empty()
            || !self.direct.is_empty()
            || !self.one_way.is_empty()
        {
            cx.timers.set_earlier(Timer::Path, self.next_turn);
        }
        tested
    }

    pub(super) fn describe(&self, members: &Members, cx: &Cx) -> Vec<Detour> {
        let describe = |entry: &Entry| {
            let peer = members
                .get(entry.peer)
                .filter(|peer| peer.state().is_live())?;
            let path = match entry.route {
                Route::Direct => PeerPath::Direct,
                Route::Relay(relay) => PeerPath::Relay(members.get(relay)?.profile.name.clone()),
                Route::Stream => PeerPath::Stream,
            };
            Some(Detour {
                member: peer.profile.name.clone(),
                path,
                age: cx.now.since(entry.since),
            })
        };
        let lasting = self.detours.values().filter(|entry| entry.is_lasting(cx));
        let mut detours: Vec<_> = lasting.filter_map(describe).collect();
        detours.sort_unstable_by(|one, other| one.member.cmp(&other.member));
        detours
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_detour_to_an_ailing_member_is_no_guess_for_a_healthy_neighbour() {
        let mut cx = Cx::alone(crate::Config::lan());
        let [sick, neighbour] = [4, 5].map(|host| SocketAddr::from(([10, 9, 0, host], 7946)));
        let mut routes = Routes::default();
        routes.insert(sick, 4, Route::Relay(2), &mut cx);
        routes.has_lasting = true;
        assert_eq!(routes.guess_relay(neighbour, &cx), Some(2));
        cx.on_declaration(sick, cx.params.probe_timeout);
        assert_eq!(routes.guess_relay(neighbour, &cx), None);
        cx.on_declaration(neighbour, cx.params.probe_timeout);
        assert_eq!(routes.guess_relay(neighbour, &cx), Some(2));
    }

    #[test]
    fn a_detour_beyond_the_limit_evicts_another_and_is_counted() {
        let mut cx = Cx::alone(crate::Config::lan());
        let mut routes = Routes::default();
        for port in 0..=MAX_DETOURS as u16 {
            let addr = SocketAddr::from(([10, 0, 0, 2], port));
            routes.insert(addr, port.into(), Route::Stream, &mut cx);
        }
        assert_eq!(routes.detours.len(), MAX_DETOURS);
        assert_eq!(cx.counters.evicted_detours, 1);
    }
}
