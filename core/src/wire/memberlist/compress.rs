//! Compression: LZW, as in GIF (wire-protocol reference, section 2.6).

use alloc::vec::Vec;
use core::fmt;

use spin::Mutex;
use weezl::{BitOrder, LzwStatus, decode, encode};

use super::error::{InflateError, MessageError};
use super::kind;
use crate::secret;
use crate::wire::msgpack::{Reader, Sink, append_record, append_text, append_uint, record};

const LITERAL_BITS: u8 = 8;

/// The only compression algorithm that memberlist defines.
const LZW: u64 = 0;

/// The minimum growth of a buffer whose final size is unknown.
const STEP: usize = 4096;

/// A reusable decompressor for packets and frames.
///
/// It allocates tens of KiB on first use, plus a bounded buffer for the largest message so far.
#[derive(Default)]
pub struct Unpacker {
    /// Never locked. The mutex only makes `Unpacker` `Sync`, which the decoder is not.
    decoder: Option<Mutex<decode::Decoder>>,
    pub(super) inflated: Vec<u8>,
    /// The concatenated messages from nested containers, and the result for each.
    pub(super) flat: Vec<u8>,
    pub(super) parts: Vec<Result<core::ops::Range<usize>, MessageError>>,
}

impl Unpacker {
    /// Creates a decompressor without allocating.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Zeroises the last unpacked messages, which may have been encrypted. The decoder's internal
    /// state is not wiped.
    pub(crate) fn wipe(&mut self) {
        secret::truncate(&mut self.inflated, 0);
        secret::truncate(&mut self.flat, 0);
    }

    /// Decompresses the body of a compressed message to at most `cap` bytes.
    pub(super) fn inflate(&mut self, body: &[u8], cap: usize) -> Result<(), InflateError> {
        let mut inflated = core::mem::take(&mut self.inflated);
        let done = self.inflate_into(&mut inflated, body, cap);
        self.inflated = inflated;
        done
    }

    /// Like [`inflate`](Self::inflate), but clears and fills the given buffer.
    pub(super) fn inflate_into(
        &mut self,
        out: &mut Vec<u8>,
        body: &[u8],
        cap: usize,
    ) -> Result<(), InflateError> {
        let mut algorithm = LZW;
        let mut compressed = &[][..];
        let reader = &mut Reader::new(body);
        let read = record!(reader: MessageError, {
            b"Algo" => algorithm = reader.u64()?,
            b"Buf" => compressed = reader.bytes()?,
        });
        read.map_err(|_| InflateError::Malformed)?;
        if algorithm != LZW {
            return Err(InflateError::Algorithm(algorithm));
        }
        let decoder = self
            .decoder
            .get_or_insert_with(|| Mutex::new(decode::Decoder::new(BitOrder::Lsb, LITERAL_BITS)))
            .get_mut();
        decoder.reset();
        secret::truncate(out, 0);
        inflate(decoder, compressed, cap, out)?;
        match out.is_empty() {
            true => Err(InflateError::Empty),
            false => Ok(()),
        }
    }
}

fn inflate(
    decoder: &mut decode::Decoder,
    mut compressed: &[u8],
    cap: usize,
    out: &mut Vec<u8>,
) -> Result<(), InflateError> {
    let mut len = 0;
    loop {
        // Grow to at most `cap + 1` bytes; the extra byte detects an oversized message.
        if len == out.len() {
            let more = (2 * compressed.len()).max(len).max(STEP);
            let room = len.saturating_add(more).min(cap.saturating_add(1));
            secret::extend(out, room);
        }
        let result = decoder.decode_bytes(compressed, &mut out[len..]);
        compressed = &compressed[result.consumed_in..];
        len += result.consumed_out;
        if len > cap {
            secret::truncate(out, 0);
            return Err(InflateError::TooLarge { cap });
        }
        match result.status {
            Ok(LzwStatus::Done) => break,
            Ok(LzwStatus::Ok) if result.consumed_in + result.consumed_out > 0 => {}
            // A stream without an end code may be truncated.
            Ok(_) | Err(_) => {
                secret::truncate(out, 0);
                return Err(InflateError::Malformed);
            }
        }
    }
    out.truncate(len);
    Ok(())
}

impl Drop for Unpacker {
    fn drop(&mut self) {
        self.wipe();
    }
}

impl Clone for Unpacker {
    /// Returns an empty unpacker, because the buffers are only scratch space.
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for Unpacker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Unpacker").finish_non_exhaustive()
    }
}

/// A reusable compressor for packets and frames.
///
/// It allocates tens of KiB on first use, plus a buffer for the largest output so far.
#[derive(Default)]
pub struct Compressor {
    /// Never locked. The mutex only makes `Compressor` `Sync`.
    encoder: Option<Mutex<encode::Encoder>>,
    compressed: Vec<u8>,
}

impl Compressor {
    /// Creates a compressor without allocating.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Compresses the message in `buf[start..]` in place. Unless `always` is set, the message is
    /// left unchanged if compression would not shrink it.
    pub(super) fn compress(&mut self, buf: &mut Vec<u8>, start: usize, always: bool) {
        self.deflate(&buf[start..]);
        let mut len = 0;
        append_compressed(&mut len, &self.compressed);
        if always || len < buf.len() - start {
            secret::truncate(buf, start);
            append_compressed(buf, &self.compressed);
        }
        secret::truncate(&mut self.compressed, 0);
    }

    fn deflate(&mut self, mut plain: &[u8]) {
        let encoder = self
            .encoder
            .get_or_insert_with(|| Mutex::new(encode::Encoder::new(BitOrder::Lsb, LITERAL_BITS)))
            .get_mut();
        encoder.reset();
        encoder.finish();
        let out = &mut self.compressed;
        let mut len = 0;
        out.clear();
        loop {
            if len == out.len() {
                out.resize(len + plain.len().max(STEP), 0);
            }
            let result = encoder.encode_bytes(plain, &mut out[len..]);
            plain = &plain[result.consumed_in..];
            len += result.consumed_out;
            match result.status.expect("every byte has a code") {
                LzwStatus::Done => break,
                LzwStatus::Ok | LzwStatus::NoProgress => {}
            }
        }
        out.truncate(len);
    }
}

fn append_compressed(out: &mut impl Sink, compressed: &[u8]) {
    out.put(&[kind::COMPRESS]);
    append_record!(out, {
        b"Algo" => append_uint(LZW),
        b"Buf" => append_text(compressed),
    });
}

impl Clone for Compressor {
    /// Returns an empty compressor, because the buffers are only scratch space.
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for Compressor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Compressor").finish_non_exhaustive()
    }
}
