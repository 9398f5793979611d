//! The filters that select the targets of a query, in either wire format.

use crate::name::RawName;
use crate::wire::{memberlist, native};

/// The encoded filters of a query. A member must match all of them.
///
/// Filters keep the format in which they were received; both encoders accept either.
/// [`append_node_filter`](crate::wire::native::append_node_filter) and
/// [`append_tag_filter`](crate::wire::native::append_tag_filter) build the native form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filters<'a> {
    /// The native encoding.
    Native(&'a [u8]),
    /// The memberlist encoding: a MessagePack list of byte strings.
    Memberlist(&'a [u8]),
}

impl Default for Filters<'_> {
    fn default() -> Self {
        Self::Native(&[])
    }
}

impl<'a> Filters<'a> {
    /// Returns an iterator over the filters, with at most one item per byte. A malformed or unknown
    /// filter yields `None` and matches no member.
    pub fn iter(self) -> impl Iterator<Item = Option<Filter<'a>>> + Clone {
        let (native, memberlist) = match self {
            Self::Native(bytes) => (bytes, &[][..]),
            Self::Memberlist(list) => (&[][..], list),
        };
        let memberlist = memberlist::FilterEntries::new(memberlist);
        native::FilterEntries::new(native)
            .map(Result::ok)
            .chain(memberlist.map(Result::ok))
    }
}

/// A condition that a query's targets must meet.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Filter<'a> {
    /// Matches the members with these names.
    Nodes(Names<'a>),
    /// Matches the members whose tag value matches a regular expression.
    Tag {
        /// The tag's key. A missing tag counts as empty.
        key: &'a str,
        /// A regular expression; it need not match the whole value.
        pattern: &'a str,
    },
}

/// An iterator over the names in a filter. It stops at the first invalid one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Names<'a> {
    /// The native encoding.
    Native(native::Names<'a>),
    /// The memberlist encoding.
    Memberlist(memberlist::Names<'a>),
}

impl<'a> Iterator for Names<'a> {
    type Item = RawName<'a>;

    fn next(&mut self) -> Option<RawName<'a>> {
        match self {
            Self::Native(names) => names.next(),
            Self::Memberlist(names) => names.next(),
        }
    }
}

impl core::iter::FusedIterator for Names<'_> {}
