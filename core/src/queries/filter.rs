//! Evaluates query filters (wire-protocol reference, section 7.6).
//!
//! Filters come from peers, so their number and their [expressions](pattern) are bounded.

use alloc::vec::Vec;

use super::pattern::{self, Regex};
use crate::member::{Name, Profile};
use crate::query::QueryParams;
use crate::tags::{self, Tags};
use crate::wire::message::{Filter, Filters};

/// The maximum number of filters. A query with more matches no node.
pub(crate) const MAX_FILTERS: usize = 16;

/// Returns `true` if a node with this name and these tags passes all filters.
///
/// A malformed, unknown or oversized filter matches no node.
pub(crate) fn passes(filters: Filters<'_>, name: &Name, tags: &Tags) -> bool {
    let mut filters = filters.iter();
    let count = filters.clone().take(MAX_FILTERS).count();
    let pass = filters
        .by_ref()
        .take(MAX_FILTERS)
        .all(|filter| match filter {
            Some(Filter::Nodes(mut names)) => names.any(|other| other == *name),
            Some(Filter::Tag { key, pattern }) => {
                let value = tags.get(key).map_or("", |value| value);
                let expression = pattern::compile(pattern, count);
                expression.is_some_and(|expression| expression.is_match(value))
            }
            None => false,
        });
    pass && filters.next().is_none()
}

/// The targets of a local query, whose expressions have been validated.
pub(crate) struct Asked<'a> {
    nodes: &'a [Name],
    tags: Vec<(&'a str, Regex)>,
}

impl<'a> Asked<'a> {
    pub(crate) fn new(params: &'a QueryParams) -> Self {
        let count = params.filter_tags.len() + usize::from(!params.filter_nodes.is_empty());
        let tags = params.filter_tags.iter();
        let compiled = tags.filter_map(|(key, it)| Some((&**key, pattern::compile(it, count)?)));
        Self {
            nodes: &params.filter_nodes,
            tags: compiled.collect(),
        }
    }

    /// Returns `true` if the member passes the filters.
    pub(crate) fn includes(&self, profile: &Profile) -> bool {
        let named = self.nodes.is_empty() || self.nodes.contains(&profile.name);
        named && (self.tags.is_empty() || self.passes_tags(&tags::decode(profile.meta())))
    }

    fn passes_tags(&self, tags: &Tags) -> bool {
        let value = |key| tags.get(key).map_or("", |value| value);
        let mut expected = self.tags.iter();
        expected.all(|(key, expression)| expression.is_match(value(*key)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::native::append_node_filter;
    use crate::wire::native::append_tag_filter;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn passes_me(filters: &[u8]) -> bool {
        let tags = [("role", "web-eu"), ("dc", "östlich")]
            .map(|(k, v)| (k.into(), v.into()))
            .into();
        passes(
            Filters::Native(filters),
            &Name::new("me").expect("a valid name"),
            &tags,
        )
    }

    fn nodes(names: &[&str]) -> Vec<u8> {
        let mut filters = Vec::new();
        append_node_filter(&mut filters, names.iter().copied());
        filters
    }

    fn tag(key: &str, pattern: &str) -> Vec<u8> {
        let mut filters = Vec::new();
        append_tag_filter(&mut filters, key, pattern);
        filters
    }

    #[test]
    fn a_query_without_filters_matches_every_node() {
        assert!(passes_me(&[]));
    }

    #[test]
    fn a_node_filter_passes_the_names_in_it() {
        assert!(passes_me(&nodes(&["other", "me"])));
        assert!(!passes_me(&nodes(&["other", "mee", "Me", ""])));
        assert!(!passes_me(&nodes(&[])));
    }

    #[test]
    fn a_tag_filter_searches_the_value_for_the_expression() {
        for (pattern, expected) in [
            ("web", true),
            ("b-e", true),
            ("^web-eu$", true),
            ("^eu", false),
            ("", true),
        ] {
            assert_eq!(passes_me(&tag("role", pattern)), expected, "{pattern}");
        }
        assert!(passes_me(&tag("dc", "^.stlich$")));
    }

    #[test]
    fn a_missing_tag_is_an_empty_one() {
        assert!(passes_me(&tag("none", "^$")));
        assert!(passes_me(&tag("none", ".*")));
        assert!(!passes_me(&tag("none", ".+")));
    }

    #[test]
    fn all_filters_must_pass() {
        assert!(passes_me(&[nodes(&["me"]), tag("role", "web")].concat()));
        assert!(!passes_me(&[nodes(&["me"]), tag("role", "db")].concat()));
        assert!(!passes_me(&[nodes(&["you"]), tag("role", "web")].concat()));
    }

    #[test]
    fn a_malformed_or_unknown_filter_matches_no_node() {
        // Empty, of an unknown kind, truncated, and not UTF-8.
        for filter in [
            &[0][..],
            &[1, 9],
            &[2, 1, 5],
            &[5, 0],
            &[5, 1, 1, b'k', 1, 0xff],
            &[0xff],
        ] {
            assert!(!passes_me(filter), "{filter:?}");
        }
        assert!(!passes_me(&tag("role", "(")));
        assert!(!passes_me(&[tag("role", "web"), [1, 9].to_vec()].concat()));
    }

    #[test]
    fn too_many_filters_match_no_node() {
        assert!(passes_me(&tag("role", "web").repeat(MAX_FILTERS)));
        assert!(!passes_me(&tag("role", "web").repeat(MAX_FILTERS + 1)));
    }

    proptest! {
        #[test]
        fn any_bytes_and_any_expression_are_decided(
            bytes in prop::collection::vec(any::<u8>(), 0..200),
            pattern in ".{0,40}",
        ) {
            passes_me(&bytes);
            passes_me(&tag("role", &pattern));
        }
    }
}
