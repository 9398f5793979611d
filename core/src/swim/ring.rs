//! The ring from which broadcast trees are computed.
//!
//! Members are ordered by `region` tag and then by address, so that neighbours on the ring are
//! usually close on the network. Ranges are expressed in positions rather than in members, so two
//! nodes need not agree on the membership to agree on a range.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};
use core::ops::Range;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::record::Record;
use super::table::{Slot, Table};
use crate::tags;

/// Children per node. A relay sends this many times the mean.
const FAN_OUT: usize = 4;

/// A range that covers at most this many regions gets one child per region.
const MAX_REGION_CHILDREN: usize = 8;

/// The bits of a position below those of the region.
const ADDRESS_BITS: u32 = 48;

/// Returns a member's position on the ring. This function is part of the wire format.
pub(crate) fn position(addr: SocketAddr, meta: &[u8]) -> u64 {
    let region = tags::find(meta, "region").map_or(0, xxh3_64);
    let port = u64::from(addr.port());
    let address = match addr.ip().to_canonical() {
        IpAddr::V4(ip) => u64::from(ip.to_bits()) << 16 | port,
        // 12 bits for the /48 prefix keep a site together.
        IpAddr::V6(ip) => {
            xxh3_64(&ip.octets()[..6]) >> 52 << 36 | xxh3_64_with_seed(&ip.octets(), port) >> 28
        }
    };
    region << ADDRESS_BITS | address
}

/// The positions after `after`, up to and including `after + span`, wrapping around.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sector {
    pub(crate) after: u64,
    pub(crate) span: u64,
}

/// The live members that support the tree, sorted by position. A cache of the member table.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ring {
    slots: Vec<Slot>,
    epoch: Option<u64>,
}

impl Ring {
    /// Returns the ring of `table`, sorting it again if the membership has changed.
    pub(crate) fn view<'a>(&'a mut self, table: &'a Table) -> RingView<'a> {
        if self.epoch.replace(table.epoch()) != Some(table.epoch()) {
            let mut members: Vec<_> = table
                .iter()
                .filter(|(_, record)| record.state().is_live() && record.profile.tree)
                .map(|(slot, record)| (record.profile.position, slot))
                .collect();
            members.sort_unstable();
            self.slots = members.iter().map(|(_, slot)| *slot).collect();
        }
        let slots = &self.slots;
        RingView { slots, table }
    }
}

/// An up-to-date [`Ring`]. Indexes wrap around.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RingView<'a> {
    slots: &'a [Slot],
    table: &'a Table,
}

impl<'a> RingView<'a> {
    /// Returns the member at an index that [`members`](Self::members) has returned.
    pub(crate) fn get(self, index: usize) -> &'a Record {
        self.record(self.slots[index % self.slots.len()])
    }

    /// Returns the indexes of the members in a sector.
    pub(crate) fn members(self, sector: Sector) -> Range<usize> {
        let (last, wraps) = sector.after.overflowing_add(sector.span);
        let lap = if wraps { self.slots.len() } else { 0 };
        self.first_after(sector.after)..self.first_after(last) + lap
    }

    /// Divides a sector among children. Returns the members of each part, of which the first is
    /// the child, and the last position of that part.
    pub(crate) fn split(self, sector: Sector) -> Vec<(Range<usize>, u64)> {
        let members = self.members(sector);
        if members.is_empty() {
            return Vec::new();
        }
        let mut starts = self.region_starts(members.clone());
        if !(2..=MAX_REGION_CHILDREN).contains(&starts.len()) {
            let children = members.len().min(FAN_OUT);
            starts.clear();
            starts.extend((0..children).map(|n| members.start + n * members.len() / children));
        }
        let child = |(n, &start): (usize, &usize)| match starts.get(n + 1) {
            // Two members share a position while an address is being reused.
            Some(&next) if self.position(next) == self.position(start) => {
                (start..next, self.position(start))
            }
            Some(&next) => (start..next, self.position(next).wrapping_sub(1)),
            None => (start..members.end, sector.after.wrapping_add(sector.span)),
        };
        starts.iter().enumerate().map(child).collect()
    }

    /// Returns the index at which each region starts, giving up above [`MAX_REGION_CHILDREN`].
    fn region_starts(self, members: Range<usize>) -> Vec<usize> {
        let len = self.slots.len();
        let region_end = |index| self.position(index) | ((1 << ADDRESS_BITS) - 1);
        if region_end(0) == region_end(len - 1) {
            return Vec::new();
        }
        let next = |&index: &usize| Some(index / len * len + self.first_after(region_end(index)));
        core::iter::successors(Some(members.start), next)
            .take_while(|index| *index < members.end)
            .take(MAX_REGION_CHILDREN + 1)
            .collect()
    }

    fn first_after(self, position: u64) -> usize {
        self.slots
            .partition_point(|slot| self.record(*slot).profile.position <= position)
    }

    fn position(self, index: usize) -> u64 {
        self.get(index).profile.position
    }

    fn record(self, slot: Slot) -> &'a Record {
        let record = self.table.get(slot);
        record.expect("removing a live member changes the table's epoch")
    }
}
