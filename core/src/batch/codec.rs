//! The encoding of a batch: a list of updates, each with the name of its member.
//!
//! Each name is written without the prefix that it shares with the previous one, after a varint: the
//! length of that rest, and from bit 9 on the XOR of both names' lengths. Names in a cluster are similar,
//! so a sorted batch takes about seven bytes per verdict.
//!
//! The leads of the verdicts are a second list, of two bytes each, because older versions cannot skip a field of an update.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::intent::Intent;
use crate::member::Profile;
use crate::membership::suspicion::tolerance::Lead;
use crate::wire::message::{Alive, RawName};
use crate::wire::native::take_alive;

const LENGTH_BITS: u32 = 9;

/// An update about one member. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Update<'a> {
    /// An announcement, without its name.
    Alive(#[serde(borrow)] Alive<'a>),
    /// An announcement that changes only the incarnation. It has the [`fingerprint`] of the profile.
    Refutation(u32, [u8; 2]),
    /// A suspicion with its accuser, whose name is relative to the member's.
    Suspect(u32, Suffix<'a>),
    /// A verdict. Only version 0.1.3 reads the [`fingerprint`], because it may not ping the member itself.
    Dead(u32, [u8; 2]),
    Left(u32),
    /// A peer lists the member as dead. Only the member reacts, with a refutation.
    Notice(u32),
    Intent(Intent),
    /// One of very many suspicions. The root counts as the accuser, which halves the size.
    SuspectOfRoot(u32),
}

/// A name, relative to another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Suffix<'a> {
    shared: u8,
    #[serde(borrow)]
    rest: RawName<'a>,
}

impl<'a> Suffix<'a> {
    pub(crate) fn new(name: &'a [u8], base: &[u8]) -> Self {
        let shared = name.iter().zip(base).take(u8::MAX.into());
        let shared = shared.take_while(|(one, other)| one == other).count();
        Self {
            shared: shared as u8,
            rest: RawName::new(&name[shared..]),
        }
    }

    /// Turns `base` into the name.
    pub(crate) fn apply_to(self, base: &mut Vec<u8>) {
        base.truncate(self.shared.into());
        base.extend_from_slice(self.rest.as_bytes());
    }
}

/// Returns a hash of a member's address and metadata. A node with another profile has missed an
/// update, or knows another run of the member. The update's incarnation seeds the hash, so that a
/// collision cannot keep a former address alive for good.
pub(crate) fn fingerprint(profile: &Profile, incarnation: u32) -> [u8; 2] {
    let key = (profile.position ^ u64::from(profile.meta_hash)).to_le_bytes();
    (xxhash_rust::xxh3::xxh3_64_with_seed(&key, incarnation.into()) as u16).to_le_bytes()
}

#[derive(Debug, Default)]
pub(crate) struct Encoder<'a> {
    pub(crate) bytes: Vec<u8>,
    leads: Vec<Lead>,
    previous: &'a [u8],
}

impl<'a> Encoder<'a> {
    pub(crate) fn push(&mut self, name: &'a [u8], update: Update<'_>) {
        let rest = Suffix::new(name, self.previous).rest.as_bytes();
        self.append(&((name.len() ^ self.previous.len()) << LENGTH_BITS | rest.len()));
        self.bytes.extend_from_slice(rest);
        self.append(&update);
        self.previous = name;
    }

    /// States the lead of the verdict that is pushed next.
    pub(crate) fn push_lead(&mut self, lead: Lead) {
        self.leads.push(lead);
    }

    /// Returns the list of leads, unless it is empty.
    pub(crate) fn leads(&self) -> Option<Vec<u8>> {
        let bytes = self.leads.iter().flat_map(|lead| lead.0.to_le_bytes());
        (!self.leads.is_empty()).then(|| bytes.collect())
    }

    fn append(&mut self, value: &impl Serialize) {
        postcard::to_extend(value, &mut self.bytes).expect("writing to a vector cannot fail");
    }
}

/// Reads the next update from `bytes`, and its member into `name`, which must hold the previous one.
/// Returns `None` at the end, and leaves malformed input in `bytes`.
#[inline]
pub(crate) fn decode<'a>(bytes: &mut &'a [u8], name: &mut Vec<u8>) -> Option<Update<'a>> {
    let (header, input) = match **bytes {
        [header @ 0..0x80, ref input @ ..] => (header.into(), input),
        _ => postcard::take_from_bytes::<usize>(bytes).ok()?,
    };
    let (rest, input) = input.split_at_checked(header % (1 << LENGTH_BITS))?;
    let shared = (name.len() ^ header >> LENGTH_BITS).checked_sub(rest.len())?;
    let shared = u8::try_from(shared).ok()?;
    let rest = RawName::new(rest);
    let (update, input) = take_update(input)?;
    *bytes = input;
    Suffix { shared, rest }.apply_to(name);
    Some(update)
}

/// Reads the lead of the next verdict.
pub(crate) const fn take_lead(leads: &mut &[u8]) -> Lead {
    let Some((lead, rest)) = leads.split_first_chunk() else {
        return Lead::UNSTATED;
    };
    *leads = rest;
    Lead(u16::from_le_bytes(*lead))
}

/// Reads an update. Those that come by the thousand are read by hand, without serde's layers.
#[inline]
fn take_update(input: &[u8]) -> Option<(Update<'_>, &[u8])> {
    Some(match *input {
        [0, ref rest @ ..] => take_alive(rest).map(|(it, rest)| (Update::Alive(it), rest))?,
        [1, nth @ 0..0x80, a, b, ref rest @ ..] => (Update::Refutation(nth.into(), [a, b]), rest),
        [3, nth @ 0..0x80, a, b, ref rest @ ..] => (Update::Dead(nth.into(), [a, b]), rest),
        [5, nth @ 0..0x80, ref rest @ ..] => (Update::Notice(nth.into()), rest),
        [7, nth @ 0..0x80, ref rest @ ..] => (Update::SuspectOfRoot(nth.into()), rest),
        _ => postcard::take_from_bytes(input).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use core::net::{IpAddr, SocketAddr};

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_bytes_of_a_batch_are_fixed() {
        let mut encoder = Encoder::default();
        encoder.push(b"web-10", Update::Left(3));
        encoder.push(
            b"web-12",
            Update::Suspect(1, Suffix::new(b"web-7", b"web-12")),
        );
        encoder.push(b"web-12", Update::Refutation(2, [8, 9]));
        let expected = b"\x86\x18web-10\x04\x03\x012\x02\x01\x04\x017\0\x01\x02\x08\x09";
        assert_eq!(encoder.bytes, expected);
    }

    proptest! {
        #[test]
        fn an_update_is_read_as_serde_reads_it(kind in 0..9_u8, fields: Vec<u8>) {
            let input = [&[kind], &fields[..]].concat();
            prop_assert_eq!(take_update(&input), postcard::take_from_bytes(&input).ok());
        }

        #[test]
        fn an_announcement_ends_where_the_next_update_begins(ip: IpAddr, meta in prop::collection::vec(any::<u8>(), 0..300)) {
            let alive = Update::Alive(Alive {
                incarnation: 1,
                name: RawName::new(&[]),
                addr: SocketAddr::new(ip, 7946),
                versions: crate::Versions::CURRENT,
                meta: &meta,
            });
            let mut encoder = Encoder::default();
            encoder.push(b"web-1", alive);
            encoder.push(b"web-2", Update::Notice(1));
            let mut bytes = &encoder.bytes[..];
            let mut name = Vec::new();
            prop_assert_eq!(decode(&mut bytes, &mut name), Some(alive));
            prop_assert_eq!(decode(&mut bytes, &mut name), Some(Update::Notice(1)));
        }

        #[test]
        fn names_and_updates_are_read_back(list in prop::collection::vec(("[ab]{0,300}", 0..999_u32), 0..20)) {
            let mut encoder = Encoder::default();
            for (name, incarnation) in &list {
                encoder.push(name.as_bytes(), Update::Left(*incarnation));
            }
            let mut bytes = &encoder.bytes[..];
            let mut read = Vec::new();
            for (name, incarnation) in &list {
                prop_assert_eq!(decode(&mut bytes, &mut read), Some(Update::Left(*incarnation)));
                prop_assert_eq!(&read, name.as_bytes());
            }
            prop_assert!(bytes.is_empty());
        }
    }
}
