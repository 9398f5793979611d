//! Length-prefixed values, which let a decoder skip unknown data.

use alloc::vec::Vec;
use core::convert::Infallible;

use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};

use crate::secret;

/// A postcard output that appends to a buffer.
struct Tail<'a>(&'a mut Vec<u8>);

impl Flavor for Tail<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_extend(&mut self, data: &[u8]) -> Result<(), Infallible> {
        match data {
            // Most integers and lengths are one byte, and a push is much faster than a copy.
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(data),
        }
        Ok(())
    }

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline]
    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Appends a value, without a length.
#[inline]
pub(super) fn append<T: Serialize>(out: &mut Vec<u8>, value: &T) {
    postcard::serialize_with_flavor(value, Tail(out))
        .expect("the flavor never fails, and messages have no sequence of unknown length");
}

/// Like [`append`] for a `u32`, but with a single store.
#[inline(always)]
pub(super) fn append_u32(out: &mut Vec<u8>, value: u32) {
    let digits = (0..5).fold(0, |word, nth| {
        word | ((u64::from(value) >> (7 * nth)) & 0x7f) << (8 * nth)
    });
    let more = (u32::BITS - 1 - (value | 1).leading_zeros()) / 7;
    let marks = 0x80_8080_8080 & ((1 << (8 * more)) - 1);
    out.extend_from_slice(&(digits | marks).to_le_bytes());
    out.truncate(out.len() - 7 + more as usize);
}

/// Appends a length-prefixed byte string.
#[inline(always)]
pub(super) fn append_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    match u8::try_from(bytes.len()) {
        Ok(len @ 0..0x80) => out.push(len),
        _ => append(out, &bytes.len()),
    }
    out.extend_from_slice(bytes);
}

/// Appends the output of `write` with a length prefix. Returns `false` and leaves `out` unchanged
/// if it would exceed `limit` bytes.
#[inline]
pub(super) fn append_sized(
    out: &mut Vec<u8>,
    limit: usize,
    write: impl FnOnce(&mut Vec<u8>),
) -> bool {
    let start = begin_sized(out);
    write(out);
    end_sized(out, limit, start)
}

/// Reserves space for a length prefix and returns its offset.
#[inline(always)]
pub(super) fn begin_sized(out: &mut Vec<u8>) -> usize {
    // One byte suffices for nearly all values, which are shorter than 128 bytes.
    out.push(0);
    out.len() - 1
}

/// Fills in the length prefix at `start`. Enforces `limit` like [`append_sized`].
#[inline(always)]
pub(super) fn end_sized(out: &mut Vec<u8>, limit: usize, start: usize) -> bool {
    match u8::try_from(out.len() - start - 1) {
        Ok(len @ 0..0x80) => out[start] = len,
        _ => lengthen(out, start),
    }
    let fits = out.len() <= limit;
    if !fits {
        secret::truncate(out, start);
    }
    fits
}

/// Replaces the one-byte placeholder at `start` with the length of the following bytes.
#[cold]
fn lengthen(out: &mut Vec<u8>, start: usize) {
    let len = out.len() - start - 1;
    let mut prefix = [0; 10];
    let prefix = postcard::to_slice(&len, &mut prefix).expect("a length has at most ten bytes");
    out.splice(start..=start, prefix.iter().copied());
}

/// Decodes a value from the start of `bytes`, and returns it with the remainder.
#[inline]
pub(super) fn take<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<(T, &'a [u8])> {
    postcard::take_from_bytes(bytes).ok()
}

/// Like [`take`] for a `u32`, optimised for one-byte values.
#[inline(always)]
pub(super) fn take_u32(bytes: &[u8]) -> Option<(u32, &[u8])> {
    match bytes.split_first()? {
        (&byte @ 0..0x80, rest) => Some((byte.into(), rest)),
        _ => take_rare_u32(bytes),
    }
}

#[cold]
fn take_rare_u32(bytes: &[u8]) -> Option<(u32, &[u8])> {
    take_long_u32(bytes)
}

/// Like [`take`] for a `u32`, with a single load if enough input remains.
#[inline(always)]
pub(super) fn take_long_u32(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let mut longest = [0x80; 8];
    match bytes.first_chunk::<5>() {
        Some(&[a, b, c, d, e]) => longest[..5].copy_from_slice(&[a, b, c, d, e]),
        None => longest[..bytes.len()].copy_from_slice(bytes),
    }
    let word = u64::from_le_bytes(longest);
    let ends = !word & 0x80_8080_8080;
    if ends == 0 {
        return None;
    }
    let last = ends.trailing_zeros() / 8;
    let digits = word & ((1 << (8 * last + 7)) - 1);
    // Pack the 7-bit groups: adjacent pairs first, then both pairs and the fifth group.
    let pairs = (digits & 0x7f_007f_007f) | (digits & 0x7f00_7f00) >> 1;
    let value = (pairs & 0x3fff) | (pairs & 0x3fff_0000) >> 2 | (pairs & 0x7f_0000_0000) >> 4;
    Some((u32::try_from(value).ok()?, &bytes[last as usize + 1..]))
}

/// Splits off a length-prefixed value. Returns `None` if the length is invalid or exceeds the
/// input.
#[inline(always)]
pub(super) fn split_sized(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = take_u32(bytes)?;
    rest.split_at_checked(usize::try_from(len).ok()?)
}

/// Takes the next value off a list. Yields `Some(None)` and empties the list if the framing is broken.
#[inline(always)]
pub(super) fn next_sized<'a>(list: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let item = (!list.is_empty()).then(|| split_sized(list))?;
    *list = item.map_or(&[], |(_, rest)| rest);
    Some(item.map(|(item, _)| item))
}

/// Encodes a value, without a length.
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    append(&mut out, value);
    out
}
