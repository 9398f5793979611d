//! A decoder that accepts every encoding that any release accepts.

use serde::{Deserialize, Serialize};

use super::marker::Marker;

/// The reason why a value cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The input is truncated.
    Short {
        /// A lower bound on the number of missing bytes.
        missing: u64,
    },
    /// The value has the wrong type, or is out of range for its field.
    Malformed,
}

/// A cursor over encoded input.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) const fn new(input: &'a [u8]) -> Self {
        Self { rest: input }
    }

    /// Returns the unread input.
    pub(crate) const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Consumes and returns the next `len` raw bytes.
    #[inline]
    pub(crate) fn take(&mut self, len: u64) -> Result<&'a [u8], Fault> {
        let split = usize::try_from(len)
            .ok()
            .and_then(|len| self.rest.split_at_checked(len));
        let Some((taken, rest)) = split else {
            let missing = len - self.rest.len() as u64;
            return Err(Fault::Short { missing });
        };
        self.rest = rest;
        Ok(taken)
    }

    #[inline]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        let Some((taken, rest)) = self.rest.split_first_chunk() else {
            let missing = (N - self.rest.len()) as u64;
            return Err(Fault::Short { missing });
        };
        self.rest = rest;
        Ok(*taken)
    }

    /// Consumes `bytes` if the input starts with them.
    #[inline]
    pub(crate) fn literal(&mut self, bytes: &[u8]) -> Option<()> {
        self.rest = self.rest.strip_prefix(bytes)?;
        Some(())
    }

    /// Consumes and returns the next raw byte.
    pub(crate) fn byte(&mut self) -> Result<u8, Fault> {
        self.fixed().map(|[byte]| byte)
    }

    /// Returns `true` if the next value is nil.
    pub(crate) const fn is_nil(&self) -> bool {
        matches!(self.rest.first(), Some(0xc0))
    }

    #[inline]
    fn marker(&mut self) -> Result<Marker, Fault> {
        self.fixed().map(|[byte]| Marker::from_u8(byte))
    }

    fn be8(&mut self) -> Result<u64, Fault> {
        self.fixed().map(u8::from_be_bytes).map(u64::from)
    }

    fn be16(&mut self) -> Result<u64, Fault> {
        self.fixed().map(u16::from_be_bytes).map(u64::from)
    }

    fn be32(&mut self) -> Result<u64, Fault> {
        self.fixed().map(u32::from_be_bytes).map(u64::from)
    }

    fn be64(&mut self) -> Result<u64, Fault> {
        self.fixed().map(u64::from_be_bytes)
    }

    /// Reads a non-negative integer. No message has a field that can be negative.
    #[inline]
    pub(crate) fn u64(&mut self) -> Result<u64, Fault> {
        match self.marker()? {
            Marker::FixPos(value) => Ok(value.into()),
            other => self.uint(other),
        }
    }

    fn uint(&mut self, marker: Marker) -> Result<u64, Fault> {
        // A signed encoding is accepted if its sign bit is clear.
        let (value, highest) = match marker {
            Marker::FixPos(value) => return Ok(value.into()),
            Marker::Null => return Ok(0),
            Marker::U8 => return self.be8(),
            Marker::U16 => return self.be16(),
            Marker::U32 => return self.be32(),
            Marker::U64 => return self.be64(),
            Marker::I8 => (self.be8()?, 7),
            Marker::I16 => (self.be16()?, 15),
            Marker::I32 => (self.be32()?, 31),
            Marker::I64 => (self.be64()?, 63),
            _ => return Err(Fault::Malformed),
        };
        match value >> highest {
            0 => Ok(value),
            _ => Err(Fault::Malformed),
        }
    }

    #[inline]
    pub(crate) fn u32(&mut self) -> Result<u32, Fault> {
        self.u64()?.try_into().map_err(|_| Fault::Malformed)
    }

    #[inline]
    pub(crate) fn u16(&mut self) -> Result<u16, Fault> {
        self.u64()?.try_into().map_err(|_| Fault::Malformed)
    }

    #[inline]
    pub(crate) fn u8(&mut self) -> Result<u8, Fault> {
        self.u64()?.try_into().map_err(|_| Fault::Malformed)
    }

    pub(crate) fn bool(&mut self) -> Result<bool, Fault> {
        match self.marker()? {
            Marker::Null | Marker::False | Marker::FixPos(0) => Ok(false),
            Marker::True | Marker::FixPos(1) => Ok(true),
            _ => Err(Fault::Malformed),
        }
    }

    /// Reads any numeric encoding as a float.
    pub(crate) fn f64(&mut self) -> Result<f64, Fault> {
        match self.marker()? {
            Marker::F64 => self.fixed().map(f64::from_be_bytes),
            Marker::F32 => self.fixed().map(f32::from_be_bytes).map(f64::from),
            Marker::FixNeg(value) => Ok(value.into()),
            marker => self.uint(marker).map(|value| value as f64),
        }
    }

    /// Reads a string without validating UTF-8.
    #[inline]
    pub(crate) fn text(&mut self) -> Result<&'a [u8], Fault> {
        let marker = self.marker()?;
        match self.text_len(marker)? {
            Some(len) => self.take(len),
            None => Err(Fault::Malformed),
        }
    }

    #[inline]
    fn text_len(&mut self, marker: Marker) -> Result<Option<u64>, Fault> {
        Ok(Some(match marker {
            Marker::FixStr(len) => len.into(),
            Marker::Null => 0,
            Marker::Str8 | Marker::Bin8 => self.be8()?,
            Marker::Str16 | Marker::Bin16 => self.be16()?,
            Marker::Str32 | Marker::Bin32 => self.be32()?,
            _ => return Ok(None),
        }))
    }

    /// Reads a byte string. Nil is empty.
    ///
    /// Like some of HashiCorp's decoders, this also accepts an array of integers, but only if all
    /// are below 128. The array's contents are then the bytes, so no copy is needed.
    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], Fault> {
        let marker = self.marker()?;
        if let Some(len) = self.text_len(marker)? {
            return self.take(len);
        }
        let len = self.items(marker)?.ok_or(Fault::Malformed)?;
        let bytes = self.take(len)?;
        match bytes.is_ascii() {
            true => Ok(bytes),
            false => Err(Fault::Malformed),
        }
    }

    /// Reads an array header and returns its length. A map counts as an array of its keys and
    /// values.
    pub(crate) fn array_len(&mut self) -> Result<u64, Fault> {
        let marker = self.marker()?;
        let items = self.items(marker)?;
        items.map_or_else(|| Ok(2 * self.pairs(marker)?), Ok)
    }

    /// Reads the length of an array. Returns `None` for any other marker.
    #[inline]
    fn items(&mut self, marker: Marker) -> Result<Option<u64>, Fault> {
        Ok(Some(match marker {
            Marker::FixArray(len) => len.into(),
            Marker::Array16 => self.be16()?,
            Marker::Array32 => self.be32()?,
            _ => return Ok(None),
        }))
    }

    /// Reads a map header and returns the number of pairs.
    pub(crate) fn map_len(&mut self) -> Result<u64, Fault> {
        self.marker().and_then(|marker| self.pairs(marker))
    }

    fn pairs(&mut self, marker: Marker) -> Result<u64, Fault> {
        match marker {
            Marker::Null => Ok(0),
            Marker::FixMap(len) => Ok(len.into()),
            Marker::Map16 => self.be16(),
            Marker::Map32 => self.be32(),
            _ => Err(Fault::Malformed),
        }
    }

    /// Skips a value of any type and depth.
    pub(crate) fn skip(&mut self) -> Result<(), Fault> {
        Skip::new(1).advance(self)
    }

    /// Skips a value and returns its encoding.
    pub(crate) fn raw(&mut self) -> Result<&'a [u8], Fault> {
        let from = self.rest;
        self.skip()?;
        Ok(&from[..from.len() - self.rest.len()])
    }

    /// Reads a record; see the `record!` macro. `names` lists the fields in array order. `field` is
    /// called for each value, and must consume exactly that value.
    #[inline]
    pub(crate) fn record<E: From<Fault>>(
        &mut self,
        names: &[&[u8]],
        mut field: impl FnMut(&mut Self, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let marker = self.marker()?;
        if let Some(len) = self.items(marker)? {
            // A surplus value has no name, so `field` skips it.
            let names = names.iter().copied().chain(core::iter::repeat(&[][..]));
            return (0..len)
                .zip(names)
                .try_for_each(|(_, name)| field(self, name));
        }
        for _ in 0..self.pairs(marker)? {
            let name = self.text()?;
            field(self, name)?;
        }
        Ok(())
    }
}

/// The unread values of a list.
#[derive(Debug, Clone, Copy)]
pub(crate) struct List<'a> {
    pub(crate) reader: Reader<'a>,
    pub(crate) left: u64,
}

impl<'a> List<'a> {
    pub(crate) const EMPTY: Self = Self::new(Reader::new(&[]), 0);

    pub(crate) const fn new(reader: Reader<'a>, left: u64) -> Self {
        Self { reader, left }
    }

    /// Starts reading an encoded array.
    pub(crate) fn array(encoded: &'a [u8]) -> Result<Self, Fault> {
        let mut reader = Reader::new(encoded);
        reader.array_len().map(|left| Self::new(reader, left))
    }

    /// Reads the next value, if any. An error ends the list.
    #[inline]
    pub(crate) fn next<T, E>(
        &mut self,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, E>,
    ) -> Option<Result<T, E>> {
        self.left = self.left.checked_sub(1)?;
        let value = read(&mut self.reader);
        if value.is_err() {
            self.left = 0;
        }
        Some(value)
    }
}

/// A resumable skip over values of any type and depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Skip {
    /// The number of values left to skip, including the contents of containers seen so far. Each
    /// marker adds less than 2^33 and consumes a byte of input, so this cannot overflow.
    values: u64,
}

impl Skip {
    pub(crate) const fn new(values: u64) -> Self {
        Self { values }
    }

    /// Skips as far as possible. After [`Fault::Short`], the reader is where the skip must resume.
    pub(crate) fn advance(&mut self, reader: &mut Reader<'_>) -> Result<(), Fault> {
        while self.values > 0 {
            // Every value takes at least one byte.
            let rest = reader.rest.len() as u64;
            if self.values > rest {
                let missing = self.values - rest;
                return Err(Fault::Short { missing });
            }
            let mut ahead = *reader;
            let contained = ahead.skip_one()?;
            *reader = ahead;
            self.values += contained;
            self.values -= 1;
        }
        Ok(())
    }
}

impl Reader<'_> {
    /// Skips a scalar or a container's header, and returns the number of contained values.
    #[inline]
    fn skip_one(&mut self) -> Result<u64, Fault> {
        let (len, contained) = self.header()?;
        self.take(len).map(|_| contained)
    }

    /// Reads a marker and its length. Returns the bytes of data and the number of values that follow.
    #[inline]
    pub(super) fn header(&mut self) -> Result<(u64, u64), Fault> {
        let len = match self.marker()? {
            Marker::Null | Marker::True | Marker::False | Marker::Reserved => 0,
            Marker::FixPos(_) | Marker::FixNeg(_) => 0,
            Marker::U8 | Marker::I8 => 1,
            Marker::U16 | Marker::I16 => 2,
            Marker::U32 | Marker::I32 | Marker::F32 => 4,
            Marker::U64 | Marker::I64 | Marker::F64 => 8,
            Marker::FixStr(len) => len.into(),
            Marker::Str8 | Marker::Bin8 => self.be8()?,
            Marker::Str16 | Marker::Bin16 => self.be16()?,
            Marker::Str32 | Marker::Bin32 => self.be32()?,
            // An extension's length is followed by a type byte.
            Marker::FixExt1 => 2,
            Marker::FixExt2 => 3,
            Marker::FixExt4 => 5,
            Marker::FixExt8 => 9,
            Marker::FixExt16 => 17,
            Marker::Ext8 => 1 + self.be8()?,
            Marker::Ext16 => 1 + self.be16()?,
            Marker::Ext32 => 1 + self.be32()?,
            Marker::FixArray(len) => return Ok((0, len.into())),
            Marker::Array16 => return Ok((0, self.be16()?)),
            Marker::Array32 => return Ok((0, self.be32()?)),
            map => return Ok((0, 2 * self.pairs(map)?)),
        };
        Ok((len, 0))
    }
}
