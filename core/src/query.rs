//! Queries as applications see them (wire-protocol reference, sections 7.5 and 8.5).

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;
use crate::name::Name;
use crate::wire::message;
use crate::wire::native::{append_node_filter, append_tag_filter};
use crate::wire::query::{QueryFlags, QueryKey};

/// Options for a query. By default it targets all members, without acks or relays.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryParams {
    /// The names of the target members. Empty means all members.
    pub filter_nodes: Vec<Name>,
    /// Regular expressions by tag key, all of which must match. They are not anchored, and a
    /// missing tag counts as empty.
    pub filter_tags: BTreeMap<String, String>,
    /// Whether matching members acknowledge receipt.
    pub request_ack: bool,
    /// The number of members that relay a copy of each ack and response. Higher values tolerate
    /// more packet loss but use more bandwidth.
    pub relay_factor: u8,
    /// How long to collect answers. `None` selects a timeout that scales with the cluster size.
    pub timeout: Option<Duration>,
}

impl QueryParams {
    /// Appends the filters in encoded form, for [`message::Filters`].
    pub(crate) fn append_filters(&self, out: &mut Vec<u8>) {
        if !self.filter_nodes.is_empty() {
            append_node_filter(out, self.filter_nodes.iter().map(Name::as_str));
        }
        for (key, pattern) in &self.filter_tags {
            append_tag_filter(out, key, pattern);
        }
    }

    pub(crate) const fn flags(&self) -> QueryFlags {
        if self.request_ack {
            QueryFlags::ACK
        } else {
            QueryFlags::from_bits(0)
        }
    }
}

/// A query received from a member. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Query {
    /// The key to pass to [`Node::respond`](crate::Node::respond).
    pub key: QueryKey,
    /// Its name.
    pub name: Arc<str>,
    /// The application's payload.
    pub payload: Arc<[u8]>,
    /// The address to which responses are sent.
    pub source: SocketAddr,
    /// The requester's name, or `None` if its release is too old to send it.
    pub source_name: Option<Name>,
    /// How long the requester accepts responses, counted from the query's arrival.
    pub timeout: Duration,
    /// The filters it was sent with, all of which this node passes. Not serialized.
    #[serde(skip)]
    pub filters: Arc<QueryFilters>,
}

/// The filters of a received [`Query`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryFilters {
    /// The requester's [`QueryParams::filter_nodes`].
    pub nodes: Vec<Name>,
    /// The requester's [`QueryParams::filter_tags`].
    pub tags: BTreeMap<String, String>,
}

impl QueryFilters {
    fn decode(encoded: message::Filters<'_>) -> Self {
        let mut filters = Self::default();
        for filter in encoded.iter().map_while(|filter| filter) {
            match filter {
                message::Filter::Nodes(names) => {
                    filters.nodes.extend(names.flat_map(Name::try_from))
                }
                message::Filter::Tag { key, pattern } => {
                    filters.tags.insert(key.into(), pattern.into());
                }
            }
        }
        filters
    }
}

impl Query {
    /// Creates a query for testing query handlers.
    #[must_use]
    pub fn new(name: &str, payload: &[u8]) -> Self {
        Self {
            key: QueryKey {
                ltime: LamportTime::ZERO,
                id: 0,
            },
            name: name.into(),
            payload: payload.into(),
            source: ([127, 0, 0, 1], 7946).into(),
            source_name: None,
            timeout: Duration::ZERO,
            filters: Arc::default(),
        }
    }
}

impl From<&message::Query<'_>> for Query {
    fn from(query: &message::Query<'_>) -> Self {
        Self {
            key: query.key(),
            name: Arc::from(query.name),
            payload: Arc::from(query.payload),
            source: query.source,
            source_name: Name::try_from(query.source_name).ok(),
            timeout: query.timeout,
            filters: Arc::new(QueryFilters::decode(query.filters)),
        }
    }
}

/// Why a member that received a query does not answer it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NoAnswer {
    /// The member has no response.
    Nothing,
    /// The response exceeded the size limit.
    TooLarge,
    /// It refuses the query, for example because a required signature is missing.
    Unauthorized,
}

impl NoAnswer {
    pub(crate) const fn to_byte(self) -> u8 {
        match self {
            Self::Nothing => 0,
            Self::TooLarge => 1,
            Self::Unauthorized => 2,
        }
    }

    /// Unknown reasons from later versions map to the general one.
    pub(crate) const fn from_byte(byte: Option<u8>) -> Self {
        match byte {
            Some(1) => Self::TooLarge,
            Some(2) => Self::Unauthorized,
            _ => Self::Nothing,
        }
    }
}

/// The prefix of internal queries, which applications cannot use.
pub(crate) const INTERNAL_PREFIX: &str = "_serf_";

/// The default query timeout, in gossip rounds per digit of the cluster size.
pub(crate) const TIMEOUT_MULT: u32 = 16;

/// Returns the default timeout: `gossip_interval * mult * ceil(log10(n + 1))` for n live `members`,
/// including the requester.
pub(crate) fn default_timeout(gossip_interval: Duration, mult: u32, members: usize) -> Duration {
    let digits = members.checked_ilog10().map_or(1, |log| log + 1);
    gossip_interval.saturating_mul(mult.saturating_mul(digits))
}

/// An answer to a query.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Answer {
    /// A matching member acknowledged the query.
    Ack {
        /// The member's name.
        from: Name,
    },
    /// A member responded.
    Response {
        /// The member's name.
        from: Name,
        /// The response payload.
        payload: Arc<[u8]>,
    },
    /// A member declined to respond.
    Declined {
        /// The member's name.
        from: Name,
        /// The reason.
        why: NoAnswer,
    },
    /// The query timed out before these targets answered. A packet was lost, or they are busy, or
    /// their version cannot decline.
    Silent {
        /// The members' names, sorted.
        members: Vec<Name>,
    },
}

/// The totals of a finished query.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QuerySummary {
    /// Members that acknowledged it.
    pub acks: usize,
    /// Members that answered it.
    pub responses: usize,
    /// Duplicate acks and responses, including relayed copies.
    pub duplicates: u64,
    /// Acks and responses dropped because their number or size exceeded the limit for this cluster
    /// size.
    pub dropped: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::message::Filter;
    use crate::wire::message::Filters;
    use crate::wire::message::RawName;

    #[test]
    fn the_default_timeout_matches_hashicorp_serf() {
        let interval = Duration::from_millis(200);
        for (members, millis) in [
            (0, 3200),
            (1, 3200),
            (9, 3200),
            (10, 6400),
            (99, 6400),
            (100, 9600),
            (1000, 12_800),
        ] {
            let expected = Duration::from_millis(millis);
            assert_eq!(default_timeout(interval, TIMEOUT_MULT, members), expected);
        }
        assert_eq!(default_timeout(Duration::MAX, u32::MAX, 10), Duration::MAX);
    }

    #[test]
    fn one_filter_of_names_and_one_for_each_tag() {
        let mut bytes = Vec::new();
        QueryParams::default().append_filters(&mut bytes);
        assert!(bytes.is_empty());
        let params = QueryParams {
            filter_nodes: ["a", "b"]
                .map(|name| Name::new(name).expect("a valid name"))
                .into(),
            filter_tags: [("k".into(), "v.*".into()), ("l".into(), String::new())].into(),
            ..QueryParams::default()
        };
        params.append_filters(&mut bytes);
        let mut filters = Filters::Native(&bytes)
            .iter()
            .map(|filter| filter.expect("a known filter"));
        let Some(Filter::Nodes(names)) = filters.next() else {
            panic!("the names come first");
        };
        assert!(names.eq([RawName::from("a"), "b".into()]));
        let tag = |key, pattern| Filter::Tag { key, pattern };
        assert!(filters.eq([tag("k", "v.*"), tag("l", "")]));
    }

    #[test]
    fn unknown_flags_are_preserved() {
        let params = QueryParams {
            request_ack: true,
            ..QueryParams::default()
        };
        assert_eq!(params.flags(), QueryFlags::ACK);
        assert_eq!(QueryParams::default().flags().bits(), 0);
        let flags = QueryFlags::ACK | QueryFlags::from_bits(0x10);
        assert!(flags.contains(QueryFlags::ACK));
        assert!(!flags.contains(QueryFlags::ACK | QueryFlags::NO_BROADCAST));
        assert_eq!(flags.bits(), 0x11);
    }
}
