//! Operations of the context that need a member's record.

use core::net::SocketAddr;
use core::time::Duration;

use super::Members;
use super::order::Order;
use super::scaling::SMALL_CLUSTER;
use super::table::record::Record;
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::delay::Place;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::event::{Cause, MemberEvent, MemberEventKind};
use crate::member::{Profile, Slot};
use crate::wire::message::{RawName, Sync, SyncEntry};
use crate::wire::{Wire, memberlist, native};

impl Cx {
    pub(crate) fn member_event(&mut self, record: &Record, kind: MemberEventKind, cause: Cause) {
        let member = record.to_member(self.params.wires);
        self.push(Output::Member(MemberEvent {
            kind,
            member,
            cause,
        }));
    }

    /// Returns the destination for a reply, in the wire format of the request.
    pub(crate) fn answer_to(
        &self,
        members: &Members,
        name: RawName<'_>,
        addr: SocketAddr,
        wire: Wire,
    ) -> Dest {
        match wire {
            Wire::Native => Dest::unknown(addr, wire),
            Wire::Memberlist => match known_at(members, name, addr) {
                Some(record) => Dest {
                    wire,
                    extended: false,
                    tree: false,
                    ..self.dest(&record.profile)
                },
                None => Dest::unknown(addr, wire),
            },
        }
    }

    /// Returns the destination of a peer that may be a member. An unknown peer gets memberlist's
    /// format unless `native` is set.
    pub(crate) fn dest_named(
        &self,
        members: &Members,
        name: RawName<'_>,
        addr: SocketAddr,
        native: bool,
    ) -> Dest {
        match known_at(members, name, addr) {
            Some(record) => self.dest(&record.profile),
            None => Dest::unknown(addr, self.params.wires.best(native)),
        }
    }

    /// Returns the wire format for dialling a member. One that is known only from the snapshot is
    /// treated as an unknown peer.
    pub(crate) fn dial_wire(&self, record: &Record) -> Wire {
        match record.incarnation {
            0 => self.unknown_peer_wire(),
            _ => self.wire_to(&record.profile),
        }
    }
}

impl Members {
    /// Returns how much longer than usual a ping waits for a member.
    #[inline]
    pub(crate) fn lag(&self, slot: Slot, cx: &Cx) -> Duration {
        let lag = |record: &Record| cx.lag(Place::of_member(&record.profile));
        self.get(slot).map_or(Duration::ZERO, lag)
    }

    /// Pings the members of a small cluster that may not be behind the link which makes others late.
    #[inline]
    pub(crate) fn test_members(&self, cx: &mut Cx) {
        if !cx.has_lagging_part() || self.table.live() > SMALL_CLUSTER {
            return;
        }
        // The budget may not last for all, and each node should test others first.
        for slot in Order::new(cx.id(), self.table.slots()) {
            if let Some(member) = self.get(slot).filter(|it| it.state().is_live())
                && slot != cx.me
                && cx.try_to_test_member(Place::of_member(&member.profile))
            {
                cx.test_delay(&member.profile);
            }
        }
    }

    /// Returns `true` if a member's `region` tag differs from this node's.
    pub(crate) fn is_in_other_region(&self, slot: Slot, cx: &Cx) -> bool {
        let own = &self.own(cx).profile;
        self.get(slot)
            .is_some_and(|record| !record.profile.shares_region(own))
    }

    /// Counts the live members in the region of `member`.
    pub(crate) fn size_of_region(&self, member: &Profile) -> usize {
        let is_counted =
            |record: &Record| record.state().is_live() && record.profile.shares_region(member);
        self.table
            .iter()
            .filter(|(_, record)| is_counted(record))
            .count()
    }

    /// Tells the budget of another site how large that is, beside this node's own. Call it before the first guess.
    pub(crate) fn weigh_budget(&self, site: Site, cx: &mut Cx) {
        if site == cx.site || cx.is_weighed(site) {
            return;
        }
        let size_of = |site| {
            let live = self.table.iter().filter(|(_, it)| it.state().is_live());
            live.filter(|(_, it)| Site::at(it.profile.position) == site)
                .count()
        };
        cx.weigh(site, size_of(cx.site), size_of(site));
    }

    /// Returns the live member of the tree that a destination stands for, in linear time.
    pub(crate) fn slot_at(&self, to: Dest) -> Option<Slot> {
        if !to.tree {
            return None;
        }
        self.live_at(to.addr).map(|(slot, _)| slot)
    }

    /// Returns the live member at an address, in linear time.
    pub(crate) fn live_at(&self, addr: SocketAddr) -> Option<(Slot, &Record)> {
        let mut members = self.table.iter();
        members.find(|(_, record)| record.state().is_live() && record.profile.addr == addr)
    }
}

fn known_at<'a>(members: &'a Members, name: RawName<'_>, addr: SocketAddr) -> Option<&'a Record> {
    members.named(name).filter(|it| it.profile.addr == addr)
}

/// Returns the readable entries of a push/pull from `peer`.
pub(crate) fn sync_entries<'a>(
    sync: &Sync<'a>,
    peer: SocketAddr,
    wire: Wire,
    cx: &Cx,
) -> impl Iterator<Item = SyncEntry<'a>> + use<'a> {
    let (native, memberlist) = match wire {
        Wire::Native => (Some(native::SyncEntries::new(sync).flatten()), None),
        Wire::Memberlist => {
            let entries = memberlist::SyncEntries::new(sync, cx.origin(peer));
            (None, Some(entries.flatten()))
        }
    };
    let memberlist = memberlist.into_iter().flatten();
    native.into_iter().flatten().chain(memberlist)
}
