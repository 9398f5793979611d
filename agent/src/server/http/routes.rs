//! Checks a request's method, path and access, and passes it to its handler.

use std::sync::Arc;

use hyper::body::Incoming;
use hyper::header::AUTHORIZATION;
use hyper::{Method, Request, StatusCode};
use serde_json::json;

use super::activity::Activity;
use super::answer::{Answer, Refusal, failed, json, not_allowed, unauthorized};
use super::follow::{self, Feed};
use super::guard::Access;
use super::limits::Limits;
use super::roster::Roster;
use super::{Backend, page, probes, read, send, services, watch};
use crate::agent::reports::audit::Client;
use crate::cluster::distance::DistanceCache;

/// State that connections share.
pub(super) struct Server {
    pub(super) backend: Backend,
    pub(super) activity: Arc<Activity>,
    pub(super) access: Access,
    pub(super) distance_cache: Arc<DistanceCache>,
    pub(super) roster: Arc<Roster>,
    pub(super) feed: Arc<Feed>,
    pub(super) limits: Limits,
}

/// The path that waits for a survey of the cluster.
pub(super) const REACHABILITY: &str = "/v1/reachability";

/// The paths that take GET.
const READ: [&str; 16] = [
    "/",
    "/metrics",
    "/healthz",
    "/livez",
    "/readyz",
    "/v1/members",
    "/v1/services",
    "/v1/states",
    "/v1/states/changes",
    "/v1/targets",
    "/v1/why",
    REACHABILITY,
    "/v1/activity",
    "/v1/bans",
    "/v1/rollouts",
    "/v1/changes",
];

/// The paths that take POST and need the token.
const CHANGES: [&str; 8] = [
    "/v1/event",
    "/v1/query",
    "/v1/service",
    "/v1/service/register",
    "/v1/service/deregister",
    "/v1/service/pass",
    "/v1/service/fail",
    "/v1/state",
];

/// The path that stops and starts the nodes of a demo.
const DEMO: &str = "/v1/demo";

pub(super) async fn answer(request: Request<Incoming>, client: &Client, server: &Server) -> Answer {
    let revoked = server.access.clone().revoked(request.headers().clone());
    let answer = route(request, client, server).await;
    let mut answer = answer.unwrap_or_else(|Refusal(status, text)| failed(status, text).into());
    if let Some(work) = answer.work.take() {
        answer.work = Some(Box::pin(async {
            tokio::select! {
                () = work => {}
                () = revoked => {}
            }
        }));
    }
    answer
}

async fn route(
    request: Request<Incoming>,
    client: &Client,
    server: &Server,
) -> Result<Answer, Refusal> {
    let path = request.uri().path().to_owned();
    let backend = &server.backend;
    let demo = backend.demo.as_ref().filter(|_| path == DEMO);
    let changes = CHANGES.contains(&path.as_str()) || demo.is_some();
    let accepted = match *request.method() {
        Method::GET | Method::HEAD => !changes,
        Method::POST => changes,
        _ => false,
    };
    if !accepted {
        return Ok(not_allowed(if changes { "POST" } else { "GET" }).into());
    }
    if !changes && !READ.contains(&path.as_str()) {
        let paths = [&READ[..], &CHANGES].concat().join(", ");
        let text = format!("unknown path: expected one of {paths}");
        return Err(Refusal(StatusCode::NOT_FOUND, text));
    }
    let is_probe = probes::HEALTH_PATHS.contains(&path.as_str());
    let may_read = server.access.admit_read(request.headers());
    if let Err(why) = &may_read
        && !is_probe
        && !changes
    {
        if request.headers().contains_key(AUTHORIZATION) {
            client.shows_wrong_token();
        }
        return Ok(unauthorized(why.to_string()).into());
    }
    if path == "/metrics" || is_probe {
        let reply = probes::answer(&path, backend, &server.limits, &server.roster).await;
        // Load balancers and orchestrators need only the status, and seldom can send a token.
        return Ok(match may_read {
            Ok(()) => reply.into(),
            Err(_) => json(reply.status(), &json!({})).into(),
        });
    }
    let access = &server.access;
    let headers = request.headers();
    if access.is_wrong_token(headers) {
        client.shows_wrong_token();
    }
    let mut admitted = access.admit(headers, path == "/");
    if changes {
        admitted = admitted.and_then(|()| access.admit_change(headers));
        if let Err(why) = &admitted {
            client.is_refused(&path, why.summary());
        }
    }
    admitted.map_err(|why| Refusal(StatusCode::FORBIDDEN, why.to_string()))?;
    let query = request.uri().query();
    let method = request.method();
    let done = |()| json(StatusCode::OK, &json!({}));
    if let Some(demo) = demo {
        return Ok(send::demo(demo, query).await.map(done)?.into());
    }
    let node = &backend.node;
    let limits = &server.limits;
    let roster = &server.roster;
    let reply = match path.as_str() {
        "/" => page::page(backend.demo.as_ref().map_or("", |demo| &demo.token)),
        "/v1/members" => read::members(roster, &server.distance_cache, query).await?,
        "/v1/services" => read::services(roster, &backend.usage, query).await?,
        "/v1/states" => read::states(roster, node, query).await?,
        "/v1/targets" => read::targets(roster, query).await?,
        "/v1/why" => read::why(roster, backend, query).await?,
        REACHABILITY => read::reachability(&backend.paths, query).await?,
        "/v1/activity" => server.activity.reply(),
        "/v1/bans" => read::bans(&backend.bans).await,
        "/v1/rollouts" => read::rollouts(roster, node, query).await?,
        "/v1/changes" => return follow::changes(&server.feed, &limits.followers, method),
        "/v1/states/changes" => return watch::states(node, &limits.followers, method, query).await,
        "/v1/query" => return send::query(backend, client, &limits.queries, request).await,
        "/v1/event" => send::event(&backend.sender, client, request)
            .await
            .map(done)?,
        "/v1/state" => {
            send::state(node, client, request).await?;
            match crate::system::store::save_state(node).await {
                Ok(()) => done(()),
                Err(warning) => json(StatusCode::OK, &json!({ "warnings": [warning] })),
            }
        }
        _ => {
            let body = services::change(&backend.announcer, client, request).await?;
            json(StatusCode::OK, &body)
        }
    };
    Ok(reply.into())
}
