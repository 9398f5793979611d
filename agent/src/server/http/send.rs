//! Routes that send events and queries, and set key-value state. All need the token.

use std::collections::BTreeMap;
use std::sync::Arc;

use http_body_util::{BodyExt as _, Limited};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use serde_json::{Value, json};
use serf_core::Name;
use serf_tokio::{Answer as Reported, Answers, Handle};
use tokio::time::timeout;

use super::Backend;
use super::answer::{Answer, Refusal, WAITING, deliver, stream, written};
use super::limits::{READ_TIMEOUT, Streams};
use super::params::Params;
use crate::agent::events::verified::EventSender;
use crate::agent::publish::state::change_state;
use crate::agent::reports::audit::Client;
use crate::diagnostics::demo::Demo;
use crate::diagnostics::reachability::Reporter;
use crate::rpc::codec;
use crate::rpc::protocol::QueryRequest;
use crate::server::rpc::{ask, declined, silent};
use crate::text::duration::GoDuration;

/// The size limit of a payload, in bytes. The node's limit may be lower.
const MAX_BODY: usize = 16 << 10;

/// The size limit of a value, in bytes. The node's limit may be lower.
const MAX_VALUE: usize = 1 << 20;

/// Sends a user event to all members. Its payload is the body.
pub(super) async fn event(
    sender: &EventSender,
    client: &Client,
    request: Request<Incoming>,
) -> Result<(), String> {
    let params = params(&request, &["name", "coalesce"])?;
    let name = params.needed("name")?;
    let coalesce = match params.last("coalesce") {
        None | Some("true") => true,
        Some("false") => false,
        Some(other) => {
            return Err(format!(
                "invalid coalesce '{other}': expected true or false"
            ));
        }
    };
    let payload = body(request).await?;
    client.asks_to_send([name]);
    let outcomes = sender.send(&[(name, &payload, coalesce)]).await;
    outcomes.into_iter().collect()
}

/// Sets a key in the state of this node, whose value is the body, or removes it.
pub(super) async fn state(
    node: &Handle,
    client: &Client,
    request: Request<Incoming>,
) -> Result<(), String> {
    let params = params(&request, &["key", "ttl", "delete", "scope"])?;
    if let Some(key) = params.last("delete") {
        if params.last("key").or(params.last("ttl")).is_some() {
            return Err("delete cannot be combined with key or ttl".to_owned());
        }
        client.asks_to_write(params.scope()?, "delete", [key]);
        let delete = vec![key.to_owned()];
        return change_state(node, params.scope()?, BTreeMap::new(), delete, None).await;
    }
    let key = params.needed("key")?.to_owned();
    let ttl = match params.last("ttl").map(str::parse::<GoDuration>) {
        None => None,
        Some(Ok(GoDuration(ttl))) if !ttl.is_zero() => Some(ttl),
        Some(_) => return Err("invalid ttl: expected a duration, such as 30s".to_owned()),
    };
    let value = body_of(request, MAX_VALUE).await?;
    let value = String::from_utf8(value.to_vec());
    let value = value.map_err(|_| "the value is not UTF-8".to_owned())?;
    client.asks_to_write(params.scope()?, "set", [&key]);
    let set = BTreeMap::from([(key, value)]);
    change_state(node, params.scope()?, set, Vec::new(), ttl).await
}

/// Stops a node of a demo, or starts it again.
pub(super) async fn demo(demo: &Demo, query: Option<&str>) -> Result<(), String> {
    let params = Params::parse(query, &["stop", "start", "zones"])?;
    if let Some(zones) = params.last("zones") {
        demo.set_partitioned(zones == "cut");
        return Ok(());
    }
    match params.last("stop") {
        Some(name) => demo.crash(name).await,
        None => demo.restart(params.needed("start")?).await,
    }
}

/// Sends a query, and streams each response as a line of JSON.
pub(super) async fn query(
    backend: &Backend,
    client: &Client,
    queries: &Streams,
    request: Request<Incoming>,
) -> Result<Answer, Refusal> {
    let params = params(&request, &["name", "node", "tag", "timeout"])?;
    let timeout = match params.last("timeout") {
        None => 0,
        Some(text) => {
            let GoDuration(time) = text.parse().map_err(|_| {
                format!("invalid timeout '{text}': expected a duration, such as 5s")
            })?;
            i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
        }
    };
    let name = params.needed("name")?.to_owned();
    let tag = |(key, value): (&str, Option<&str>)| {
        let exactly = |value| format!("^{}$", regex::escape(value));
        (key.to_owned(), value.map_or(".+".to_owned(), exactly))
    };
    let tags: BTreeMap<_, _> = params.tags().map(tag).collect();
    let nodes = params.all("node").to_vec();
    let payload = body(request).await?;
    client.asks_to_query(&name);
    let failures = Arc::clone(&backend.query_failures);
    let reporter = Arc::clone(&backend.reporter);
    let question = QueryRequest {
        name,
        filter_nodes: Some(nodes),
        filter_tags: Some(tags),
        timeout,
        payload: Some(codec::Bytes(payload.to_vec())),
        ..QueryRequest::default()
    };
    // The permit comes first, so that no query is sent whose responses cannot be streamed.
    let (reply, mut sender) = stream("application/x-ndjson", WAITING);
    let (begin, begun) = tokio::sync::oneshot::channel::<Answers>();
    let work = queries.admit(async move {
        let Ok(mut answers) = begun.await else { return };
        while let Some(answer) = answers.next().await {
            let failure = |member: &Name| failures.reason(answers.query(), member);
            for line in lines(answer, failure, &reporter) {
                if !deliver(&mut sender, written(&line) + "\n").await {
                    return;
                }
            }
        }
    })?;
    drop(begin.send(ask(&backend.node, question).await?));
    let work = Some(work);
    Ok(Answer { reply, work })
}

/// `failure` returns how a member's handler has failed, if it has.
fn lines(
    answer: Reported,
    failure: impl Fn(&Name) -> Option<String>,
    reporter: &Reporter,
) -> Vec<Value> {
    let none = |from: &Name, why: &str| json!({ "from": from, "missing": failure(from).as_deref().unwrap_or(why) });
    match answer {
        Reported::Response { from, payload } => {
            let payload = String::from_utf8_lossy(&payload);
            vec![json!({ "from": from, "payload": payload })]
        }
        Reported::Declined { from, why } => vec![none(&from, declined(why))],
        Reported::Silent { members } => {
            let members = members.iter();
            members.map(|it| none(it, silent(it, reporter))).collect()
        }
        _ => Vec::new(),
    }
}

fn params(request: &Request<Incoming>, known: &[&str]) -> Result<Params, String> {
    Params::parse(request.uri().query(), known)
}

async fn body(request: Request<Incoming>) -> Result<Bytes, String> {
    body_of(request, MAX_BODY).await
}

pub(super) async fn body_of(request: Request<Incoming>, most: usize) -> Result<Bytes, String> {
    let body = Limited::new(request.into_body(), most).collect();
    match timeout(READ_TIMEOUT, body).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(why)) => Err(format!(
            "cannot read the body: {why} (the limit is {most} bytes)"
        )),
        Err(_) => Err("timed out reading the body".to_owned()),
    }
}
