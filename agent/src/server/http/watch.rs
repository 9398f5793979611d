//! `/v1/states/changes`: key-value state as server-sent events.

use std::time::Duration;

use http_body_util::channel::Sender;
use hyper::Method;
use hyper::body::Bytes;
use serde_json::json;
use serf_tokio::{Handle, StateChanges, StateScope};
use tokio::time::timeout;

use super::answer::{Answer, Refusal, deliver, stream};
use super::follow::encode;
use super::limits::Streams;
use super::params::Params;
use crate::agent::publish::state::watch_state;

/// After this much silence a comment is sent, which reveals a client that has gone.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

pub(super) async fn states(
    node: &Handle,
    followers: &Streams,
    method: &Method,
    query: Option<&str>,
) -> Result<Answer, Refusal> {
    let params = Params::parse(query, &["prefix", "scope"])?;
    let cluster = params.scope()? == StateScope::Cluster;
    let (reply, client) = stream("text/event-stream", 1);
    if *method == Method::HEAD {
        return Ok(reply.into());
    }
    let changes = watch_state(node, cluster, params.last("prefix").unwrap_or_default()).await;
    let changes = changes.map_err(Refusal::unavailable)?;
    let work = Some(followers.admit(forward(changes, client))?);
    Ok(Answer { reply, work })
}

async fn forward(mut changes: StateChanges, mut client: Sender<Bytes>) {
    loop {
        let part = match timeout(KEEP_ALIVE, changes.next()).await {
            Ok(Ok(it)) => encode(
                "state",
                &json!({ "node": it.member, "key": it.key, "value": it.value }),
            ),
            Ok(Err(_stopped)) => return,
            Err(_silence) => ":\n\n".to_owned(),
        };
        if !deliver(&mut client, part).await {
            return;
        }
    }
}
