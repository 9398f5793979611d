//! Describes a running cluster, or a configuration, as a scenario file for `serf-sim`.
//!
//! - `setup`: what a scenario needs of the configuration; `settings`: the protocol's part, as `[config]`
//! - `cluster`, `seeds`: the members and seeds of a running agent
//! - `secrets`: tags that must not be copied
//! - `file`: the TOML

mod cluster;
mod file;
mod secrets;
mod seeds;
mod settings;
mod setup;
#[cfg(test)]
mod tests;

use serf_core::tags;

use crate::cluster::seeds::is_source;
use crate::rpc::protocol::ScenarioResponse;
use crate::text::count;
pub(crate) use cluster::{Cluster, HASHICORP, Observed, of_cluster};
use file::{File, Member, Seeds};
pub(crate) use seeds::resolve_seeds;
pub(crate) use setup::Setup;

/// How many names a line of the omissions lists.
const MAX_NAMED: usize = 5;

/// Describes a cluster of `nodes` agents that all have this configuration.
///
/// # Errors
/// Fails with a message for the operator if the tags are too large.
pub(crate) fn of_size(setup: &Setup, nodes: usize) -> Result<ScenarioResponse, String> {
    let mut tags = setup.tags.clone();
    tags::encode(&tags).map_err(|error| format!("Invalid tags: {error}"))?;
    let mut omitted = vec![
        "Latencies: a configuration has none, so links have the simulator's default. Set network.latency or network.regions".to_owned(),
        "The agents' flags, and differences between hosts: all members have these settings and tags".to_owned(),
    ];
    omitted.extend(secrets::omission(&secrets::mask(&mut tags)));
    if setup.seeds.iter().any(|seed| is_source(seed)) {
        omitted.push("The number of seeds behind srv= and exec=: each counts as one".to_owned());
    }
    omitted.extend(setup.omissions());
    let file = File {
        about: format!(
            "A cluster of {}, from its configuration",
            count(nodes, "member")
        ),
        setup,
        members: vec![Member {
            name: "node".to_owned(),
            count: Some(nodes),
            tags,
            ..Member::default()
        }],
        seeds: Seeds::First(setup.seeds.len().min(nodes)),
        seeds_are_names: setup.seeds.iter().all(|seed| seeds::is_name(seed)),
        omitted,
    };
    Ok(file.render())
}

/// Returns a line of the omissions that lists the first of `names`, or `None` if there are none.
fn naming(what: &str, names: impl IntoIterator<Item = impl AsRef<str>>) -> Option<String> {
    let mut names = names.into_iter();
    let first = names.by_ref().take(MAX_NAMED);
    let first: Vec<_> = first.map(|name| name.as_ref().to_owned()).collect();
    if first.is_empty() {
        return None;
    }
    let first = first.join(", ");
    Some(match names.count() {
        0 => format!("{what}: {first}"),
        more => format!("{what}: {first} and {more} more"),
    })
}
