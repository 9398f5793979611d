//! The filters of a query.

use alloc::vec::Vec;

use super::MessageError;
use super::sized::{append_bytes, append_sized, next_sized, split_sized};
use crate::wire::message::{self, Filter, Filters, RawName};

/// The kinds of filters.
mod kind {
    pub(super) const NODES: u8 = 0;
    pub(super) const TAG: u8 = 1;
    /// An unassigned kind, which matches no member. It replaces filters that cannot be decoded.
    pub(super) const MATCH_NONE: u8 = 0xff;
}

/// Appends a filter that matches members by name.
pub fn append_node_filter<'n>(out: &mut Vec<u8>, names: impl IntoIterator<Item = &'n str>) {
    append_names(out, names.into_iter().map(RawName::from));
}

fn append_names<'n>(out: &mut Vec<u8>, names: impl Iterator<Item = RawName<'n>>) {
    append_sized(out, usize::MAX, |out| {
        out.push(kind::NODES);
        for name in names {
            append_bytes(out, name.as_bytes());
        }
    });
}

/// Appends filters, transcoding them if necessary.
fn append_filters(out: &mut Vec<u8>, filters: Filters<'_>) {
    for filter in filters.iter() {
        match filter {
            Some(Filter::Nodes(names)) => append_names(out, names),
            Some(Filter::Tag { key, pattern }) => append_tag_filter(out, key, pattern),
            None => {
                append_sized(out, usize::MAX, |out| out.push(kind::MATCH_NONE));
            }
        }
    }
}

/// Appends a filter that matches a tag's value against a regular expression.
pub fn append_tag_filter(out: &mut Vec<u8>, key: &str, pattern: &str) {
    append_sized(out, usize::MAX, |out| {
        out.push(kind::TAG);
        append_bytes(out, key.as_bytes());
        append_bytes(out, pattern.as_bytes());
    });
}

/// An iterator over a query's filters.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct FilterEntries<'a> {
    rest: &'a [u8],
}

impl<'a> FilterEntries<'a> {
    /// Creates an iterator over the native encoding of [`Filters`](crate::message::Filters).
    #[must_use]
    pub const fn new(filters: &'a [u8]) -> Self {
        Self { rest: filters }
    }
}

impl<'a> Iterator for FilterEntries<'a> {
    type Item = Result<Filter<'a>, MessageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let filter = next_sized(&mut self.rest)?;
        Some(filter.map_or(Err(MessageError::Malformed), read_filter))
    }
}

impl core::iter::FusedIterator for FilterEntries<'_> {}

fn read_filter(filter: &[u8]) -> Result<Filter<'_>, MessageError> {
    let (&kind, fields) = filter.split_first().ok_or(MessageError::Malformed)?;
    match kind {
        kind::NODES => Some(Filter::Nodes(message::Names::Native(Names {
            rest: fields,
        }))),
        kind::TAG => read_tag(fields),
        _ => return Err(MessageError::Unknown { kind }),
    }
    .ok_or(MessageError::Malformed)
}

fn read_tag(fields: &[u8]) -> Option<Filter<'_>> {
    let (key, rest) = split_sized(fields)?;
    let (pattern, _) = split_sized(rest)?;
    Some(Filter::Tag {
        key: str::from_utf8(key).ok()?,
        pattern: str::from_utf8(pattern).ok()?,
    })
}

/// An iterator over the names in a node filter. It stops at a length that exceeds the input.
///
/// The names extend to the end of the filter, so this is the only structure to which later versions
/// cannot append a field. They would need a new kind of filter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Names<'a> {
    type Item = RawName<'a>;

    fn next(&mut self) -> Option<RawName<'a>> {
        let (name, rest) = split_sized(self.rest)?;
        self.rest = rest;
        Some(RawName::new(name))
    }
}

impl core::iter::FusedIterator for Names<'_> {}

/// A query's filters, transcoded to the native encoding if necessary.
pub(crate) mod field {
    use alloc::vec::Vec;

    use serde::de::{Deserialize, Deserializer};
    use serde::ser::Serializer;

    use super::{Filters, append_filters};

    pub(crate) fn serialize<S: Serializer>(
        filters: &Filters<'_>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match filters {
            Filters::Native(bytes) => serializer.serialize_bytes(bytes),
            Filters::Memberlist(_) => {
                let mut bytes = Vec::new();
                append_filters(&mut bytes, *filters);
                serializer.serialize_bytes(&bytes)
            }
        }
    }

    #[inline]
    pub(crate) fn deserialize<'de: 'a, 'a, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Filters<'a>, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Filters::Native)
    }
}
