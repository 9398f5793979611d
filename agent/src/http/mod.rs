//! The agent over HTTP: metrics and health, the cluster as JSON, and a page that shows it.
//!
//! Who has no token changes nothing here. Connections, their headers and the time that they take are
//! bounded. What goes on for longer, such as following the cluster, has places of its own, so that it
//! keeps nobody out who only asks something.

mod answer;
mod connection;
mod follow;
mod guard;
mod page;
mod params;
mod read;
mod roster;
mod send;
mod services;
mod watch;

use std::io;
use std::sync::Arc;

use hyper::body::Incoming;
use hyper::{Method, Request, StatusCode};
use tokio::net::TcpListener;

use crate::agent::Agent;
use crate::demo::Demo;
use crate::near::Near;
use crate::{telemetry, worker};
use answer::{Answer, Reply, failed, json, respond, text};
use connection::{Limits, READ_TIMEOUT};
use follow::Feed;
pub(crate) use guard::{Access, names};
use roster::Roster;

/// What connections have in common.
struct Server {
    agent: Arc<Agent>,
    access: Access,
    /// If this agent shows one.
    demo: Option<Arc<Demo>>,
    near: Near,
    roster: Roster,
    limits: Limits,
    feed: Feed,
}

/// Serves clients on a new thread until the process exits.
pub(crate) fn start(
    listener: TcpListener,
    agent: Arc<Agent>,
    access: Access,
    demo: Option<Arc<Demo>>,
) -> io::Result<()> {
    let (runtime, listener) = worker::start("serf-http", listener)?;
    let server = Arc::new(Server {
        access,
        demo,
        near: Near::new(agent.handle.clone()),
        roster: Roster::new(agent.catalogue().snapshots(), Arc::clone(&agent.stories)),
        agent,
        limits: Limits::new(worker::descriptors()),
        feed: Feed::new(),
    });
    runtime.spawn(follow::publish(Arc::clone(&server)));
    runtime.spawn(connection::accept(listener, server));
    Ok(())
}

/// Paths that are for reading.
const READ: [&str; 10] = [
    "/",
    "/metrics",
    "/healthz",
    "/v1/members",
    "/v1/services",
    "/v1/states",
    "/v1/states/changes",
    "/v1/targets",
    "/v1/why",
    "/v1/changes",
];

/// Paths that change something, or ask others.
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

/// Stops and starts nodes, where there is a [`Demo`].
const DEMO: &str = "/v1/demo";

async fn answer(request: Request<Incoming>, server: &Arc<Server>) -> Answer {
    let path = request.uri().path().to_owned();
    let demo = server.demo.as_ref().filter(|_| path == DEMO);
    let changes = CHANGES.contains(&path.as_str()) || demo.is_some();
    let accepted = match *request.method() {
        Method::GET | Method::HEAD => !changes,
        Method::POST => changes,
        _ => false,
    };
    if !accepted {
        return answer::not_allowed(if changes { "POST" } else { "GET" }).into();
    }
    if !changes && !READ.contains(&path.as_str()) {
        let paths = [&READ[..], &CHANGES].concat().join(", ");
        return failed(
            StatusCode::NOT_FOUND,
            format!("unknown path: expected one of {paths}"),
        )
        .into();
    }
    if matches!(path.as_str(), "/metrics" | "/healthz") {
        return own(&path, server).await.into();
    }
    let access = &server.access;
    if let Err(why) = access.admit(request.headers(), path == "/") {
        return failed(StatusCode::FORBIDDEN, why.to_string()).into();
    }
    if changes && let Err(why) = access.admit_change(request.headers()) {
        return failed(StatusCode::FORBIDDEN, why.to_string()).into();
    }
    let query = request.uri().query();
    if let Some(demo) = demo {
        return send::demo(demo, query).await.into();
    }
    match path.as_str() {
        "/" => page::page(server.demo.as_ref().map_or("", |demo| &demo.token)).into(),
        "/v1/members" => read::members(&server.roster, &server.near, query)
            .await
            .into(),
        "/v1/services" => read::services(&server.roster, query).await.into(),
        "/v1/states" => read::states(&server.roster, &server.agent.handle, query)
            .await
            .into(),
        "/v1/targets" => read::targets(&server.roster, query).await.into(),
        "/v1/why" => read::why(&server.roster, query).await.into(),
        "/v1/changes" => follow::changes(server, request.method()),
        "/v1/states/changes" => watch::states(server, request.method(), query).await,
        "/v1/event" => send::event(server, request).await.into(),
        "/v1/query" => send::query(server, request).await,
        "/v1/state" => send::state(server, request).await.into(),
        _ => services::change(&server.agent.announcer, request)
            .await
            .into(),
    }
}

/// How the node itself is. Collectors and balancers ask this, by whatever name.
async fn own(path: &str, server: &Server) -> Reply {
    let (agent, _turn) = (&server.agent, server.limits.stats.lock().await);
    let node = match agent.handle.stats().await {
        Ok(node) => node,
        Err(stopped) => return text(StatusCode::SERVICE_UNAVAILABLE, format!("{stopped}\n")),
    };
    if path == "/metrics" {
        let kind = "text/plain; version=0.0.4; charset=utf-8";
        let mut readings = agent.read(&node);
        let snapshot = agent.catalogue().current().unwrap_or_default();
        readings.extend(telemetry::of_members(&snapshot.directory.hosts));
        readings.extend(telemetry::of_catalogue(&snapshot));
        return respond(StatusCode::OK, kind, telemetry::render(&readings));
    }
    let health = agent.health(&node);
    let status = match health.is_ready() {
        true => StatusCode::OK,
        false => StatusCode::SERVICE_UNAVAILABLE,
    };
    json(status, &health)
}
