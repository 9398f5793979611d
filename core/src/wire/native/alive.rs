//! A hand-written codec for alive messages.
//!
//! They dominate a node's traffic, with thousands in one push/pull. The encoding is identical to
//! postcard's, which a test verifies, but decoding in one place takes half the time of serde's
//! layers.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use super::field::addr;
use super::sized::{append, append_bytes, append_sized, split_sized, take, take_u32};
use crate::intent::Intent;
use crate::versions::Versions;
use crate::wire::message::{Alive, RawName, SyncEntry, SyncState};

/// An encoded [`Alive`] without its incarnation.
///
/// A node sends the same announcements repeatedly, in gossip and push/pull. Keeping them encoded
/// makes each send a single copy.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct Announcement {
    bytes: Box<[u8]>,
    /// The offset of the metadata, which extends to the end.
    meta: u16,
}

impl Announcement {
    pub(crate) fn new(
        name: RawName<'_>,
        addr: SocketAddr,
        versions: Versions,
        meta: &[u8],
    ) -> Self {
        // Exact in the common case of IPv4 and one-byte lengths.
        let mut bytes = Vec::with_capacity(15 + name.as_bytes().len() + meta.len());
        append_announced(&mut bytes, name, addr, versions, meta);
        Self {
            meta: u16::try_from(bytes.len() - meta.len())
                .expect("the offset is small, because a name has at most 255 bytes"),
            bytes: bytes.into_boxed_slice(),
        }
    }

    pub(crate) fn meta(&self) -> &[u8] {
        &self.bytes[usize::from(self.meta)..]
    }

    /// Appends `tag`, `numbers` and the announcement, with a length prefix: a message's kind and
    /// incarnation, or an entry's state, intent and incarnation. Returns `false` and leaves `out`
    /// unchanged if it would exceed `limit` bytes.
    #[inline]
    pub(super) fn append_sized<const N: usize>(
        &self,
        out: &mut Vec<u8>,
        limit: usize,
        tag: u8,
        numbers: [u64; N],
    ) -> bool {
        let len = 1 + N + self.bytes.len();
        // Fail fast: a nearly full packet is offered several messages that do not fit.
        if limit.saturating_sub(out.len()) <= len {
            return false;
        }
        // Fast path: every varint is one byte.
        if len < 0x80 && numbers.iter().all(|number| *number < 0x80) {
            out.extend_from_slice(&[len as u8, tag]);
            out.extend_from_slice(&numbers.map(|number| number as u8));
            out.extend_from_slice(&self.bytes);
            return true;
        }
        append_sized(out, limit, |out| {
            out.push(tag);
            numbers.iter().for_each(|number| append(out, number));
            out.extend_from_slice(&self.bytes);
        })
    }

    /// Returns the length of the first entry in `bytes` if it is redundant: the member is alive,
    /// with this announcement and no later incarnation or intent. May miss some redundant entries.
    #[inline]
    pub(super) fn known_entry(
        &self,
        bytes: &[u8],
        intent: Intent,
        incarnation: u32,
    ) -> Option<usize> {
        const ALIVE: u8 = SyncState::Alive as u8;
        let [len @ 0..0x80, ALIVE, its @ 0..0x80, nth @ 0..0x80, ..] = *bytes else {
            return None;
        };
        let end = 1 + usize::from(len);
        let known = u64::from(its) <= intent.to_bits() && u32::from(nth) <= incarnation;
        let same = end == 4 + self.bytes.len() && bytes.get(4..end)? == &*self.bytes;
        (known && same).then_some(end)
    }
}

pub(super) fn append_alive(out: &mut Vec<u8>, alive: &Alive<'_>) {
    append(out, &alive.incarnation);
    append_announced(out, alive.name, alive.addr, alive.versions, alive.meta);
}

fn append_announced(
    out: &mut Vec<u8>,
    name: RawName<'_>,
    addr: SocketAddr,
    versions: Versions,
    meta: &[u8],
) {
    append_bytes(out, name.as_bytes());
    addr::with_bytes(&addr, |bytes| append_bytes(out, bytes));
    append(out, &versions);
    append_bytes(out, meta);
}

#[inline(always)]
pub(super) fn read_alive(bytes: &[u8]) -> Option<Alive<'_>> {
    take_alive(bytes).map(|(alive, _)| alive)
}

/// Like [`read_alive`], and also returns the bytes that follow.
#[inline(always)]
pub(crate) fn take_alive(bytes: &[u8]) -> Option<(Alive<'_>, &[u8])> {
    let (incarnation, bytes) = take_u32(bytes)?;
    let (name, bytes) = split_sized(bytes)?;
    let name = RawName::new(name);
    // Fast path: one bounds check covers all fixed-size fields.
    if let [
        6,
        a,
        b,
        c,
        d,
        low,
        high,
        e,
        f,
        g,
        h,
        i,
        j,
        len @ 0..0x80,
        rest @ ..,
    ] = bytes
    {
        let ip = Ipv4Addr::new(*a, *b, *c, *d);
        let port = u16::from_le_bytes([*low, *high]);
        let (meta, rest) = rest.split_at_checked(usize::from(*len))?;
        let alive = Alive {
            incarnation,
            name,
            addr: SocketAddr::V4(SocketAddrV4::new(ip, port)),
            versions: Versions::from_bytes([*e, *f, *g, *h, *i, *j]),
            meta,
        };
        return Some((alive, rest));
    }
    let (addr, bytes) = split_sized(bytes)?;
    let (spoken, bytes) = bytes.split_first_chunk()?;
    let (meta, rest) = split_sized(bytes)?;
    let addr = addr::from_bytes(addr)?;
    let versions = Versions::from_bytes(*spoken);
    let alive = Alive {
        incarnation,
        name,
        addr,
        versions,
        meta,
    };
    Some((alive, rest))
}

#[inline(always)]
pub(super) fn read_entry(bytes: &[u8]) -> Option<SyncEntry<'_>> {
    let (state, rest) = take_u32(bytes)?;
    let state = SyncState::from_number(state.into())?;
    let (intent, alive) = match rest.split_first()? {
        (&0, rest) => (Intent::NONE, rest),
        _ => take(rest)?,
    };
    let alive = read_alive(alive)?;
    Some(SyncEntry {
        state,
        intent,
        alive,
    })
}

pub(super) fn append_entry(out: &mut Vec<u8>, entry: &SyncEntry<'_>) {
    append(out, &(entry.state, entry.intent));
    append_alive(out, &entry.alive);
}
