//! Describes a cluster with the RPC commands that every agent has, including HashiCorp's.

use std::collections::BTreeMap;
use std::sync::Arc;

use serf_core::Wire;
use serf_tokio::DEFAULT_PORT;
use tokio::task::JoinSet;

use crate::cli::command::Failure;
use crate::cli::remote::{failed, lag};
use crate::diagnostics::scenario::{self, Cluster, HASHICORP, Observed, Setup};
use crate::rpc::protocol::{Coordinate, Member, ScenarioResponse, Stats};
use crate::rpc::{Client, ClientError};

/// How many requests for coordinates are in flight at once.
const PIPELINED: usize = 256;

/// Describes the agent's members, with the settings of `setup`. `gap` says where those come from.
pub(super) async fn describe(
    client: Client,
    mut setup: Setup,
    gap: &str,
) -> Result<ScenarioResponse, Failure> {
    let stats = client
        .stats()
        .await
        .map_err(failed("Error querying agent"))?;
    let members = client
        .members()
        .await
        .map_err(failed("Error retrieving members"))?;
    // An agent without coordinates has no such number, and may refuse to look one up.
    let mut coordinates = match stat(&stats, "serf", "coordinate_resets") {
        Some(_) => coordinates(client, &members)
            .await
            .map_err(failed("Error getting coordinates"))?,
        None => BTreeMap::new(),
    };
    setup.is_encrypted |= stat(&stats, "serf", "encrypted") == Some("true");
    let local = stat(&stats, "agent", "name").unwrap_or_default();
    let own = members.iter().find(|member| member.name == local);
    let port = own.map_or(DEFAULT_PORT, |member| member.port);
    let observe = |member: Member| Observed {
        release: release(&stats, &member.name).to_owned(),
        coordinate: coordinates.remove(&member.name),
        member,
    };
    let cluster = Cluster {
        local: local.to_owned(),
        local_is_hashicorp: stat(&stats, "runtime", "version")
            .is_some_and(|it| it.starts_with("go")),
        is_behind: lag(&stats).is_some(),
        members: members.into_iter().map(observe).collect(),
        seeds: scenario::resolve_seeds(&setup, Vec::new(), port).await,
    };
    Ok(scenario::of_cluster(&setup, cluster, vec![gap.to_owned()]))
}

fn stat<'a>(stats: &'a Stats, section: &str, key: &str) -> Option<&'a str> {
    stats.get(section)?.get(key).map(String::as_str)
}

/// Returns a member's release. Agents before 0.1.4 report only the wire format that they use for it.
fn release<'a>(stats: &'a Stats, member: &str) -> &'a str {
    match stat(stats, "versions", member) {
        Some(release) => release,
        None if stat(stats, "wire", member) == Some(Wire::Memberlist.as_str()) => HASHICORP,
        None => "unknown",
    }
}

async fn coordinates(
    client: Client,
    members: &[Member],
) -> Result<BTreeMap<String, Coordinate>, ClientError> {
    let client = Arc::new(client);
    let mut found = BTreeMap::new();
    for chunk in members.chunks(PIPELINED) {
        let requests = chunk.iter().map(|member| {
            let client = Arc::clone(&client);
            let name = member.name.clone();
            async move { (client.coordinate(&name).await, name) }
        });
        for (coordinate, name) in JoinSet::from_iter(requests).join_all().await {
            found.extend(coordinate?.map(|it| (name, it)));
        }
    }
    Ok(found)
}
