//! The filters of a query (wire-protocol reference, section 7.6).

use super::error::MessageError;
use super::field::read_str;
use crate::wire::message::{self, Filter, Filters, RawName};
use crate::wire::msgpack::{
    Fault, List, Reader, Sink, append_array_len, append_nil, append_record, append_text,
    append_text_len, record,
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
pub(super) fn append_filters(out: &mut impl Sink, filters: Filters<'_>) {
    let filters = filters.iter();
    let count = filters.clone().count();
    if count == 0 {
        append_nil(out);
        return;
    }
    append_array_len(out, count);
    for filter in filters {
        let mut len = 0;
        append_filter(&mut len, filter.clone());
        append_text_len(out, len);
        append_filter(out, filter);
    }
}

/// Never writes an empty filter, which older peers cannot handle.
pub(super) fn append_filter(out: &mut impl Sink, filter: Option<Filter<'_>>) {
    match filter {
        Some(Filter::Nodes(names)) => {
            out.put(&[kind::NODES]);
            append_array_len(out, names.clone().count());
            for name in names {
                append_text(out, name.as_bytes());
            }
        }
        Some(Filter::Tag { key, pattern }) => {
            out.put(&[kind::TAG]);
            append_record!(out, {
                b"Expr" => append_text(pattern.as_bytes()),
                b"Tag" => append_text(key.as_bytes()),
            });
        }
        None => out.put(&[kind::MATCH_NONE]),
    }
}

/// An iterator over a query's filters.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct FilterEntries<'a> {
    list: List<'a>,
}

impl<'a> FilterEntries<'a> {
    /// Creates an iterator over the memberlist encoding of [`Filters`]. Empty input has no filters.
    #[must_use]
    pub fn new(filters: &'a [u8]) -> Self {
        // A broken list yields its error as the only item.
        let broken = List::new(Reader::new(&[]), u64::from(!filters.is_empty()));
        let list = List::array(filters).unwrap_or(broken);
        Self { list }
    }
}

impl<'a> Iterator for FilterEntries<'a> {
    type Item = Result<Filter<'a>, MessageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let filter = self.list.next(Reader::bytes)?;
        Some(filter.map_err(MessageError::from).and_then(read_filter))
    }
}

impl core::iter::FusedIterator for FilterEntries<'_> {}

fn read_filter(filter: &[u8]) -> Result<Filter<'_>, MessageError> {
    let (&kind, body) = filter.split_first().ok_or(MessageError::Empty)?;
    match kind {
        kind::NODES => {
            let names = Names(List::array(body)?);
            Ok(Filter::Nodes(message::Names::Memberlist(names)))
        }
        kind::TAG => {
            let mut key = "";
            let mut pattern = "";
            let reader = &mut Reader::new(body);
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
pub struct Names<'a>(List<'a>);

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
        self.0.next(Reader::text)?.ok().map(RawName::new)
    }
}

impl core::iter::FusedIterator for Names<'_> {}
