//! `/v1/states/changes`: key-value state as server-sent events.

use std::time::Duration;

use http_body_util::channel::Sender;
use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use serde_json::json;
use serf_tokio::{Handle, StateChanges, StateScope};
use tokio::time::timeout;

use super::answer::{Answer, STALLED, failed, stream};
use super::follow::encode;
use super::limits::Streams;
use super::params::Params;
use crate::agent::state::watch_state;

/// After this much silence a comment is sent, which reveals a client that has gone.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

pub(super) async fn states(
    node: &Handle,
    followers: &Streams,
    method: &Method,
    query: Option<&str>,
) -> Answer {
    let params = Params::parse(query, &["prefix", "scope"]);
    let (scope, params) = match params.and_then(|it| Ok((it.scope()?, it))) {
        Ok(parsed) => parsed,
        Err(why) => return failed(StatusCode::BAD_REQUEST, why).into(),
    };
    let (reply, client) = stream("text/event-stream", 1);
    if *method == Method::HEAD {
        return reply.into();
    }
    let prefix = params.last("prefix").unwrap_or_default();
    let Ok(changes) = watch_state(node, scope == StateScope::Cluster, prefix).await else {
        return failed(StatusCode::SERVICE_UNAVAILABLE, "the node has stopped").into();
    };
    let work = followers.admit(forward(changes, client));
    if work.is_none() {
        let error = "too many clients are following changes; try again later";
        return failed(StatusCode::SERVICE_UNAVAILABLE, error).into();
    }
    Answer { reply, work }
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
        if !matches!(
            timeout(STALLED, client.send_data(part.into())).await,
            Ok(Ok(()))
        ) {
            return;
        }
    }
}
