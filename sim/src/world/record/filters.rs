//! The nodes that a query is for.

use regex::Regex;
use serf_core::QueryParams;

use crate::node_set::NodeSet;
use crate::world::World;

/// Returns those of `nodes` that pass the filters of a query now.
pub(super) fn addressed(
    world: &World,
    params: &QueryParams,
    nodes: impl Iterator<Item = usize>,
) -> NodeSet {
    let patterns = params.filter_tags.iter();
    let patterns = Vec::from_iter(patterns.map(|(key, pattern)| (key, Regex::new(pattern))));
    let passes = |&node: &usize| {
        let matches = |(key, pattern): &(&String, Result<Regex, _>)| {
            let value = world
                .node(node)
                .and_then(|own| own.local().tags().remove(*key));
            pattern
                .as_ref()
                .is_ok_and(|pattern| pattern.is_match(&value.unwrap_or_default()))
        };
        let names = &params.filter_nodes;
        (names.is_empty() || names.contains(world.name(node))) && patterns.iter().all(matches)
    };
    nodes.filter(passes).collect()
}
