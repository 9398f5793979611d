//! An encoder for the older generation of the format.
//!
//! `rmp` is not used here, because it needs its own buffer type and writes `str8` headers, which
//! older peers reject.

use alloc::vec::Vec;

use super::marker::Marker;

/// Where an encoder writes: a buffer, or a count of the bytes.
pub(crate) trait Sink {
    fn put(&mut self, bytes: &[u8]);
}

impl Sink for Vec<u8> {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

impl Sink for usize {
    #[inline]
    fn put(&mut self, bytes: &[u8]) {
        *self += bytes.len();
    }
}

#[inline]
fn append<const N: usize>(out: &mut impl Sink, marker: Marker, be: [u8; N]) {
    out.put(&[marker.to_u8()]);
    out.put(&be);
}

pub(crate) fn append_nil(out: &mut impl Sink) {
    out.put(&[Marker::Null.to_u8()]);
}

pub(crate) fn append_bool(out: &mut impl Sink, value: bool) {
    out.put(&[if value { Marker::True } else { Marker::False }.to_u8()]);
}

#[inline]
pub(crate) fn append_uint(out: &mut impl Sink, value: impl Into<u64>) {
    let value = value.into();
    if let Ok(byte) = u8::try_from(value) {
        match byte {
            0..0x80 => out.put(&[byte]),
            _ => append(out, Marker::U8, [byte]),
        }
    } else if let Ok(value) = u16::try_from(value) {
        append(out, Marker::U16, value.to_be_bytes());
    } else if let Ok(value) = u32::try_from(value) {
        append(out, Marker::U32, value.to_be_bytes());
    } else {
        append(out, Marker::U64, value.to_be_bytes());
    }
}

pub(crate) fn append_f64(out: &mut impl Sink, value: f64) {
    append(out, Marker::F64, value.to_be_bytes());
}

/// Appends a string, which need not be UTF-8.
#[inline]
pub(crate) fn append_text(out: &mut impl Sink, text: &[u8]) {
    append_text_len(out, text.len());
    out.put(text);
}

/// Appends the header of a string. Never uses `str8`.
#[inline]
pub(crate) fn append_text_len(out: &mut impl Sink, len: usize) {
    match len {
        0..32 => out.put(&[Marker::FixStr(len as u8).to_u8()]),
        _ => append_long_len(out, Marker::Str16, Marker::Str32, len),
    }
}

/// Appends a byte string as a string, or as nil if it is empty.
#[inline]
pub(crate) fn append_bytes(out: &mut impl Sink, bytes: &[u8]) {
    match bytes {
        [] => append_nil(out),
        _ => append_text(out, bytes),
    }
}

#[inline]
pub(crate) fn append_array_len(out: &mut impl Sink, len: usize) {
    match len {
        0..16 => out.put(&[Marker::FixArray(len as u8).to_u8()]),
        _ => append_long_len(out, Marker::Array16, Marker::Array32, len),
    }
}

#[inline]
pub(crate) fn append_map_len(out: &mut impl Sink, len: usize) {
    match len {
        0..16 => out.put(&[Marker::FixMap(len as u8).to_u8()]),
        _ => append_long_len(out, Marker::Map16, Marker::Map32, len),
    }
}

/// Saturates, because a message of 4 GiB or more fails the size check anyway.
fn append_long_len(out: &mut impl Sink, short: Marker, long: Marker, len: usize) {
    match u16::try_from(len) {
        Ok(len) => append(out, short, len.to_be_bytes()),
        Err(_) => append(out, long, len.try_into().unwrap_or(u32::MAX).to_be_bytes()),
    }
}
