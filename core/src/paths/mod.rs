//! Reaches a peer through another member, or over a stream, when datagrams do not get there directly.
//!
//! Paths lie below everything that sends datagrams, so probes, links and gossip need not know about them.
//! Only the exceptions are stored: in a healthy cluster this part is empty and sends nothing.
//!
//! - `routes`: the peers that have a detour, and their return to the direct path
//! - `guess`: the detour that a peer probably needs, judging by its address
//! - `search`: finding a path when a peer does not answer
//! - `load`: what a path carries, and the tokens of challenges
//! - `send`: putting datagrams and path messages on a route
//! - `receive`: answering challenges, and relaying for peers

mod guess;
mod load;
mod receive;
mod routes;
mod search;
mod send;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::receive::{Content, Received};
use self::routes::Routes;
use self::search::Search;
use crate::context::Cx;
use crate::context::bucket::TokenBucket;
use crate::context::budget::{Priority, Site};
use crate::member::release::{self, Release};
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::reachability::Detour;
use crate::wire::message::Endpoint;

/// The first release that understands path messages.
const PATHS_SINCE: Release = [0, 1, 5];

/// How deeply legs can be nested. That is enough for a chain of four relays, and ends a loop of stale routes.
const MAX_NESTING: u8 = 3;

/// The shortest round of a search, unless there are detours. With fast probes, searches would otherwise fill a queue
/// that has only delayed an ack.
const SHORTEST_ROUND: Duration = Duration::from_millis(25);

/// The timeouts of a link that start a search without a sign of a partition. Fewer usually mean lost packets or a busy peer.
const TIMEOUTS_BEFORE_SEARCH: u8 = 4;

/// A way to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Route {
    Direct,
    /// Through this member. Either leg may be a stream, or have a relay of its own.
    Relay(Slot),
    Stream,
}

/// How a datagram has reached this node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Arrival {
    /// The number of legs in which it was enclosed.
    pub(crate) wrappings: u8,
    /// Whether any leg was a stream.
    pub(crate) is_streamed: bool,
}

impl Arrival {
    pub(crate) const fn is_direct(self) -> bool {
        !self.is_relayed() && !self.is_streamed
    }

    pub(crate) const fn is_relayed(self) -> bool {
        self.wrappings > 0
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Paths {
    routes: Routes,
    /// How the datagram that is being read has arrived.
    #[serde(skip)]
    pub(crate) arrival: Arrival,
    searches: BTreeMap<SocketAddr, Search>,
    /// The members to try first as relays, the most promising at the front.
    relays: Vec<Slot>,
    /// Limits the traffic that this node relays.
    relaying: TokenBucket,
}

impl Paths {
    /// Returns `true` if any peer has a detour.
    #[inline]
    pub(crate) fn has_detours(&self) -> bool {
        !self.routes.is_empty()
    }

    #[inline]
    pub(crate) fn has_detour_to(&self, peer: SocketAddr) -> bool {
        self.has_detours() && self.routes.get(peer) != Route::Direct
    }

    /// Returns the member at an address, if its detour has begun at this instant.
    pub(crate) fn peer_of_new_detour(&self, addr: SocketAddr, cx: &Cx) -> Option<Slot> {
        self.routes.peer_of_new_detour(addr, cx)
    }

    /// Returns `true` if a detour has lasted. A silent peer is then more likely out of reach than slow, so
    /// searches begin sooner.
    pub(crate) const fn is_partitioned(&self) -> bool {
        self.routes.has_lasting()
    }

    pub(crate) fn is_relayed(&self, peer: SocketAddr) -> bool {
        matches!(self.routes.get(peer), Route::Relay(_))
    }

    /// Returns `true` if packet loss explains a few timeouts better than a cut path does.
    ///
    /// A relay would lose packets too, and searches would take the budget that retransmissions need.
    fn blames_loss(&self, cx: &Cx) -> bool {
        cx.sees_heavy_loss() && !self.is_partitioned()
    }

    /// Returns the consecutive timeouts of a link that start a search.
    fn timeouts_before_search(&self, peer: SocketAddr, site: Site, cx: &Cx) -> u8 {
        if self.blames_loss(cx) {
            return 2 * TIMEOUTS_BEFORE_SEARCH;
        }
        // A silent peer is usually busy, and a search adds to its load. One timeout is enough only
        // if other paths are known to be cut, this one has not just worked, and the budget has
        // room.
        match self.is_partitioned()
            && !self.routes.has_answered_directly(peer)
            && cx.can_afford(site, Priority::Speculative)
        {
            true => 1,
            false => TIMEOUTS_BEFORE_SEARCH,
        }
    }

    /// Handles a timeout of the link to `peer`, which has had this many in a row. Returns `true` if it calls for a search.
    pub(crate) fn on_missed_ack(
        &self,
        peer: SocketAddr,
        site: Site,
        timeouts: u8,
        members: &Members,
        cx: &mut Cx,
    ) -> bool {
        if self.is_partitioned() && self.is_relayed(peer) {
            cx.on_relay_timeout(peer, members.table().live());
            // Searches would cross the same overloaded relay. If that has stopped instead, probes
            // find another.
            if cx.spares_relays() {
                return false;
            }
        }
        self.on_timeout(peer, site, cx);
        // All members of a silent site need the same path, so one search is enough.
        if cx.is_silent(site) && !self.has_detours() {
            return self.searches.is_empty();
        }
        timeouts >= self.timeouts_before_search(peer, site, cx) && self.has_room_to_search(peer)
    }

    /// Counts a timeout towards the silence of a site, unless a detour already shows that paths do fail.
    pub(crate) fn on_timeout(&self, peer: SocketAddr, site: Site, cx: &mut Cx) {
        if !self.has_detours() {
            cx.on_timeout(site, peer);
        }
    }

    /// Returns how long a round of a search waits. While there are detours, all rounds begin within a probe timeout,
    /// so a search can save a probe.
    fn round_time(&self, round: u32, cx: &Cx) -> Duration {
        let mut first = cx.params.probe_timeout / 20;
        if !self.has_detours() {
            first = first.max(SHORTEST_ROUND);
        }
        first * (1 << round)
    }

    /// Returns the lasting detours to live members, sorted by name.
    pub(crate) fn detours(&self, members: &Members, cx: &Cx) -> Vec<Detour> {
        self.routes.describe(members, cx)
    }

    /// Handles [`Timer::Path`](crate::context::timers::Timer::Path). Returns `true` if a search has ended without a path.
    pub(crate) fn on_timer(&mut self, members: &Members, cx: &mut Cx) -> bool {
        let searches = self.searches.len();
        self.advance_searches(members, cx);
        if let Some(peer) = self.routes.on_timer(members, cx) {
            self.challenge(peer, Route::Direct, members, cx);
        }
        self.searches.len() < searches
    }

    /// Drops the paths to and through a member that is gone.
    pub(crate) fn forget(&mut self, slot: Slot, addr: SocketAddr) {
        self.searches.remove(&addr);
        self.relays.retain(|relay| *relay != slot);
        self.routes.forget(slot);
    }
}

fn endpoint(member: &Profile) -> Endpoint<'_> {
    Endpoint {
        name: (&member.name).into(),
        hash: member.view_share as u32,
    }
}

/// Returns `false` if a peer is known not to understand path messages.
///
/// A path is used only after both the relay and the peer have answered on it, so no capability is advertised.
/// Version 0.1.3 announces no number, and skips the challenges that it gets.
fn may_support_paths(peer: &Profile, cx: &Cx) -> bool {
    cx.batches
        && peer.batches
        && release::advertised(peer.meta()).is_none_or(|release| release >= PATHS_SINCE)
}
