//! Routes that read the catalogue.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serde::Serialize;
use serde_json::{Map, Value, json};
use serf_core::{Status, Tags};
use serf_tokio::Handle;

use super::Backend;
use super::answer::{Refusal, Reply, json};
use super::params::Params;
use super::roster::{Entry, Roster, timestamp};
use crate::agent::health::conditions;
use crate::agent::operations::diagnosis::Observer;
use crate::agent::operations::rollout;
use crate::agent::publish::state::Wanted;
use crate::cluster::catalogue::{Host, Snapshot, Trust, Usage, verified};
use crate::cluster::distance::DistanceCache;
use crate::rpc::protocol::Happening;
use crate::security::bans::Bans;

/// The prefix of labels that Prometheus uses only for relabelling.
const META: &str = "__meta_serf_";

/// The possible statuses of a member, and states of an instance.
const STATUSES: &[&str] = &["alive", "leaving", "left", "failed"];
const STATES: &[&str] = &["up", "down", "out", "failed"];

#[derive(Serialize)]
struct Shown<'e> {
    #[serde(flatten)]
    entry: &'e Entry,
    /// The estimated round trip, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    round_trip_ms: Option<f64>,
}

#[derive(Serialize)]
struct Instance<'v> {
    service: &'v str,
    address: String,
    /// `up`, `down`, `out`, or `failed` if its member has failed.
    state: &'static str,
    node: &'v str,
    id: &'v str,
    tags: &'v [String],
    meta: &'v Tags,
    weight: u16,
    reason: &'v str,
}

pub(super) async fn members(
    roster: &Roster,
    distances: &DistanceCache,
    query: Option<&str>,
) -> Result<Reply, Refusal> {
    let params = Params::parse(query, &["name", "status", "tag", "service"]);
    let params = params?.only("status", STATUSES)?;
    trusted(roster).await?;
    let members = roster.current();
    let distances = distances.get(members.keys().map(String::as_str)).await;
    let offers = |entry: &Entry| {
        let wanted = params.all("service");
        let offers = |name: &String| entry.services.iter().any(|it| it.name == *name);
        wanted.is_empty() || wanted.iter().any(offers)
    };
    let found = members.values().filter(|entry| {
        params.takes("name", &entry.name)
            && (params.takes("status", entry.status)
                || entry.preserved && params.takes("status", "alive"))
            && has_tags(&entry.tags, &params)
            && offers(entry)
    });
    let found: Vec<_> = found
        .map(|entry| Shown {
            entry,
            round_trip_ms: distances.get(&entry.name).map(|it| milliseconds(*it)),
        })
        .collect();
    Ok(json(StatusCode::OK, &found))
}

/// Rounds to 10 µs, which is finer than the accuracy of an estimate.
pub(super) fn milliseconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 100_000.0).round() / 100.0
}

pub(super) async fn services(
    roster: &Roster,
    usage: &Usage,
    query: Option<&str>,
) -> Result<Reply, Refusal> {
    let params = Params::parse(
        query,
        &["name", "state", "node", "tag", "id", "service_tag"],
    );
    let params = params?.only("state", STATES)?;
    let mut view = trusted(roster).await?;
    // A client that names no service, and also wants unusable instances, only looks at the cluster.
    if !params.all("name").is_empty() || params.all("state") == ["up"] {
        let names = view.directory.services.keys();
        let names = names.filter(|name| params.takes("name", name));
        let names: Vec<_> = names.cloned().collect();
        usage.look_up(&names, Duration::ZERO);
        view = verified(&roster.snapshots, &names).await;
    }
    let mut found: Vec<_> = instances(&view, &params, "name").map(|it| it.1).collect();
    found.retain(|it| params.takes("node", it.node) && params.takes("id", it.id));
    found.sort_by_key(|it| (it.service, it.node));
    Ok(json(StatusCode::OK, &found))
}

/// Returns the members that have not left and have the requested tags.
fn hosts<'v>(view: &'v Snapshot, params: &'v Params) -> impl Iterator<Item = &'v Host> {
    let hosts = view.directory.hosts.iter().map(Arc::as_ref);
    hosts.filter(|it| {
        matches!(it.status, Status::Alive | Status::Failed) && has_tags(&it.tags, params)
    })
}

/// Returns the requested instances. `name` is the parameter that selects services.
fn instances<'v>(
    view: &'v Snapshot,
    params: &'v Params,
    name: &'v str,
) -> impl Iterator<Item = (&'v Host, Instance<'v>)> {
    let all = hosts(view, params).flat_map(|host| host.instances.iter().map(move |it| (host, it)));
    let wanted = all.filter(|(_, it)| {
        params.takes(name, &it.service)
            && params.takes("state", it.state.as_str())
            && params
                .all("service_tag")
                .iter()
                .all(|tag| it.tags.contains(tag))
    });
    wanted.map(|(host, it)| {
        let instance = Instance {
            service: &it.service,
            address: host.addr_of(it).to_string(),
            state: it.state.as_str(),
            node: &host.name,
            id: &it.id,
            tags: &it.tags,
            meta: &it.meta,
            weight: it.weight,
            reason: &it.reason,
        };
        (host, instance)
    })
}

/// Targets for `http_sd_configs` of Prometheus: one for each instance of a service, or a port of every
/// member. Failed ones stay listed, so that alerts fire.
pub(super) async fn targets(roster: &Roster, query: Option<&str>) -> Result<Reply, Refusal> {
    let params = Params::parse(query, &["service", "state", "port", "tag", "service_tag"]);
    let params = params?.only("state", STATES)?;
    let Ok(port) = params.last("port").map(str::parse::<u16>).transpose() else {
        return Err("invalid port: expected 0 to 65535".to_owned().into());
    };
    if port.is_some()
        && ["service", "state", "service_tag"]
            .iter()
            .any(|key| params.last(key).is_some())
    {
        return Err("port cannot be combined with service, state or service_tag"
            .to_owned()
            .into());
    }
    let view = trusted(roster).await?;
    let target = |node: &Host, address: String, more: &[(&str, &str)], meta: &Tags| {
        let mut labels = Map::new();
        let mut add =
            |name: String, value: &str| labels.insert(META.to_owned() + &name, value.into());
        for (prefix, pairs) in [("tag", &node.tags), ("service_meta", meta)] {
            for (key, value) in pairs {
                let key = key.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
                add(format!("{prefix}_{key}"), value);
            }
        }
        add("node".to_owned(), &node.name);
        for (name, value) in more {
            add((*name).to_owned(), value);
        }
        json!({ "targets": [address], "labels": labels })
    };
    let found: Vec<Value> = match port {
        Some(port) => {
            let nodes = hosts(&view, &params);
            let address = |node: &Host| std::net::SocketAddr::new(node.addr.ip(), port).to_string();
            nodes
                .map(|node| target(node, address(node), &[], &Tags::new()))
                .collect()
        }
        None => instances(&view, &params, "service")
            .map(|(node, it)| {
                let tags = format!(",{},", it.tags.join(","));
                let more = [
                    ("service", it.service),
                    ("state", it.state),
                    ("service_id", it.id),
                    ("service_tags", &tags),
                ];
                target(node, it.address.clone(), &more, it.meta)
            })
            .collect(),
    };
    Ok(json(StatusCode::OK, &found))
}

/// Lists key-value state.
pub(super) async fn states(
    roster: &Roster,
    node: &Handle,
    query: Option<&str>,
) -> Result<Reply, Refusal> {
    let params = Params::parse(query, &["node", "prefix", "newest", "scope"])?;
    let wanted = Wanted {
        cluster: params.scope()? == serf_core::StateScope::Cluster,
        nodes: params.all("node").to_vec(),
        prefix: params.last("prefix").unwrap_or_default().to_owned(),
        newest: params.last("newest").map(str::to_owned),
    };
    trusted(roster).await?;
    let states = node.states().await.map_err(Refusal::unavailable)?;
    // There may be many, and other clients share this thread.
    let answer = move || json(StatusCode::OK, &wanted.find(&states));
    let answer = tokio::task::spawn_blocking(answer).await;
    answer.map_err(|panicked| Refusal(StatusCode::INTERNAL_SERVER_ERROR, panicked.to_string()))
}

/// Returns the history of one member or of all.
pub(super) async fn why(
    roster: &Roster,
    backend: &Backend,
    query: Option<&str>,
) -> Result<Reply, Refusal> {
    let params = Params::parse(query, &["node"])?;
    let node = params.last("node").unwrap_or_default();
    let snapshot = roster.snapshot().await.unwrap_or_default();
    let status = snapshot.directory.host(node).map(|host| host.status);
    let mut history = roster.stories.of(node);
    let stats = backend.node.stats().await.map_err(Refusal::unavailable)?;
    let conditions = (backend.conditions)(&stats);
    history.extend(conditions::about(conditions, node, backend.node.name()));
    if !node.is_empty() && status.is_none() && history.is_empty() {
        let text = format!("unknown member '{node}'");
        return Err(Refusal(StatusCode::NOT_FOUND, text));
    }
    let tell = |it: Happening| {
        json!({
            "time": timestamp(it.time), "node": it.node, "event": it.event, "cause": it.cause,
            "count": it.count, "since": timestamp(it.since),
        })
    };
    let history: Vec<Value> = history.into_iter().map(tell).collect();
    let all = match node {
        "" => json!({ "history": history }),
        node => json!({ "node": node, "status": status, "history": history }),
    };
    Ok(json(StatusCode::OK, &all))
}

/// Says which paths between members are broken.
pub(super) async fn reachability(paths: &Observer, query: Option<&str>) -> Result<Reply, Refusal> {
    Params::parse(query, &[])?;
    let diagnosis = paths.observe().await.map_err(Refusal::unavailable)?;
    Ok(json(StatusCode::OK, &*diagnosis))
}

/// Lists the banned names with the time of each ban.
pub(super) async fn bans(bans: &Bans) -> Reply {
    let banned = bans.banned().await.into_iter();
    let banned = banned.map(|(name, time)| json!({ "name": name, "since": timestamp(time) }));
    json(StatusCode::OK, &banned.collect::<Vec<_>>())
}

/// Returns the latest roll-outs, newest first.
pub(super) async fn rollouts(
    roster: &Roster,
    node: &Handle,
    query: Option<&str>,
) -> Result<Reply, Refusal> {
    Params::parse(query, &[])?;
    let snapshot = trusted(roster).await?;
    let states = node.states().await.map_err(Refusal::unavailable)?;
    let overviews = rollout::overviews(&states.cluster(), Some(&snapshot.directory));
    Ok(json(StatusCode::OK, &overviews))
}

fn has_tags(tags: &Tags, params: &Params) -> bool {
    let mut wanted = params.tags();
    wanted.all(|(key, value)| {
        let has = tags.get(key);
        has.is_some_and(|has| value.is_none_or(|value| has == value))
    })
}

/// Returns the current snapshot, or status 503 if clients must not act on it.
async fn trusted(roster: &Roster) -> Result<Arc<Snapshot>, Refusal> {
    let reason = match roster.settled().await {
        Some(snapshot) if snapshot.trust != Trust::Alone => return Ok(snapshot),
        Some(_) => "this agent has not joined its cluster yet",
        None => "the node has stopped",
    };
    Err(Refusal::unavailable(reason))
}
