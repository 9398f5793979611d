//! The filters of a query (wire-protocol reference, section 7.6).

use alloc::vec::Vec;

use super::error::MessageError;
use super::field::read_str;
use crate::message::{self, Filter, Filters, RawName};
use crate::wire::msgpack::{
    Fault, Reader, append_array_len, append_bytes, append_map_len, append_nil, append_text, record,
};

/// The kinds of filters.
mod kind {
    pub(super) const NODES: u8 = 0;
    pub(super) const TAG: u8 = 1;
    /// An unassigned kind, which matches no member. It replaces filters that cannot be decoded.
    pub(super) const MATCH_NONE: u8 = 0xff;
}

pub(super) fn read_filters<'a>(reader: &mut Reader<'a>) -> Result<Filters<'a>, Fault> {
    let list = reader.raw()?;
    Ok(match Reader::new(list).array_len() {
        Ok(0) => Filters::default(),
        _ => Filters::Memberlist(list),
    })
}

/// Appends a list of filters, transcoding it if necessary.
pub(super) fn append_filters(out: &mut Vec<u8>, filters: Filters<'_>) {
    let filters = filters.iter();
    let count = filters.clone().count();
    if count == 0 {
        append_nil(out);
        return;
    }
    append_array_len(out, count);
    let mut encoded = Vec::new();
    for filter in filters {
        encoded.clear();
        append_filter(&mut encoded, filter);
        append_bytes(out, &encoded);
    }
}

/// Never writes an empty filter, which older peers cannot handle.
pub(super) fn append_filter(out: &mut Vec<u8>, filter: Option<Filter<'_>>) {
    match filter {
        Some(Filter::Nodes(names)) => {
            out.push(kind::NODES);
            append_array_len(out, names.clone().count());
            for name in names {
                append_text(out, name.as_bytes());
            }
        }
        Some(Filter::Tag { key, pattern }) => {
            out.push(kind::TAG);
            append_map_len(out, 2);
            append_text(out, b"Expr");
            append_text(out, pattern.as_bytes());
            append_text(out, b"Tag");
            append_text(out, key.as_bytes());
        }
        None => out.push(kind::MATCH_NONE),
    }
}

/// An iterator over a query's filters.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct FilterEntries<'a> {
    list: Reader<'a>,
    left: u64,
}

impl<'a> FilterEntries<'a> {
    /// Creates an iterator over the memberlist encoding of [`Filters`]. Empty input has no filters.
    #[must_use]
    pub fn new(filters: &'a [u8]) -> Self {
        let mut list = Reader::new(filters);
        let left = match list.array_len() {
            Ok(len) => len,
            Err(_) if filters.is_empty() => 0,
            // Yield the error as the only item.
            Err(_) => {
                list = Reader::new(&[]);
                1
            }
        };
        Self { list, left }
    }
}

impl<'a> Iterator for FilterEntries<'a> {
    type Item = Result<Filter<'a>, MessageError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        match self.list.bytes() {
            Ok(filter) => Some(read_filter(filter)),
            Err(fault) => {
                self.left = 0;
                Some(Err(fault.into()))
            }
        }
    }
}

impl core::iter::FusedIterator for FilterEntries<'_> {}

fn read_filter(filter: &[u8]) -> Result<Filter<'_>, MessageError> {
    let (&kind, body) = filter.split_first().ok_or(MessageError::Empty)?;
    let mut reader = Reader::new(body);
    match kind {
        kind::NODES => {
            let left = reader.array_len()?;
            let names = Names { reader, left };
            Ok(Filter::Nodes(message::Names::Memberlist(names)))
        }
        kind::TAG => {
            let (mut key, mut pattern) = ("", "");
            let reader = &mut reader;
            record!(reader: MessageError, {
                b"Tag" => key = read_str(reader)?,
                b"Expr" => pattern = read_str(reader)?,
            })
            .map(|()| Filter::Tag { key, pattern })
        }
        _ => Err(MessageError::Unknown { kind }),
    }
}

/// An iterator over the names in a node filter. It stops at the first invalid one.
#[derive(Debug, Clone)]
pub struct Names<'a> {
    reader: Reader<'a>,
    left: u64,
}

/// Compares the remaining names, regardless of their encoding.
impl PartialEq for Names<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.clone().eq(other.clone())
    }
}

impl Eq for Names<'_> {}

impl<'a> Iterator for Names<'a> {
    type Item = RawName<'a>;

    fn next(&mut self) -> Option<RawName<'a>> {
        self.left = self.left.checked_sub(1)?;
        match self.reader.text() {
            Ok(name) => Some(RawName::new(name)),
            Err(_) => {
                self.left = 0;
                None
            }
        }
    }
}

impl core::iter::FusedIterator for Names<'_> {}
