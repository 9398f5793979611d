//! The agent over HTTP: metrics and health, the cluster as JSON, and a page that shows it.
//!
//! Who has no token changes nothing here. Connections, their headers and the time that they take are
//! bounded. What goes on for longer, such as following the cluster, has places of its own, so that it
//! keeps nobody out who only asks something.

mod answer;
mod follow;
mod guard;
mod page;
mod params;
mod read;
mod roster;
mod send;
mod services;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;

use crate::agent::Agent;
use crate::demo::Demo;
use crate::near::Near;
use crate::places::Places;
use crate::telemetry;
use answer::{Answer, Long, Reply, failed, json, respond, text};
pub(crate) use guard::{Access, names};
use roster::Roster;

/// Connections open at once. For one more, the one that has been idle the longest has to go.
const MAX_CONNECTIONS: usize = 16;

/// Answers under way that take longer than others, such as to those who follow the cluster.
const MAX_LONG: usize = 32;

/// How long a client may take for its request, and how long it may be silent before it.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a connection may last.
const LIFETIME: Duration = Duration::from_secs(60);

/// How long the answer that is under way may take when a connection has to go.
const PARTING: Duration = Duration::from_millis(100);

/// Bytes that the head of a request may have.
const MAX_HEAD: usize = 8192;

/// The pause after an error of the system on accepting, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// What connections have in common.
struct Server {
    agent: Arc<Agent>,
    access: Access,
    /// If this agent shows one.
    demo: Option<Arc<Demo>>,
    near: Near,
    roster: Roster,
    places: Places,
    long: Arc<Semaphore>,
}

/// Serves clients for ever.
pub(crate) async fn serve(
    listener: TcpListener,
    agent: Arc<Agent>,
    access: Access,
    demo: Option<Arc<Demo>>,
) {
    let server = Arc::new(Server {
        access,
        demo,
        near: Near::new(agent.handle.clone()),
        roster: Roster::new(agent.catalogue().snapshots(), Arc::clone(&agent.stories)),
        agent,
        places: Places::new(MAX_CONNECTIONS),
        long: Arc::new(Semaphore::new(MAX_LONG)),
    });
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::error!(target: "agent", "Failed to accept HTTP client: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let place = server.places.take().await;
        tokio::spawn(converse(stream, Arc::clone(&server), place));
    }
}

/// Answers a client until it goes or has to go. How that ends is of no interest.
async fn converse(stream: TcpStream, server: Arc<Server>, place: OwnedSemaphorePermit) {
    let (long, mut begun) = mpsc::channel(1);
    let service = service_fn(|request| {
        let (server, long) = (Arc::clone(&server), long.clone());
        async move {
            let answer = answer(request, &server).await;
            if let Some(work) = answer.work {
                // The connection is driven by whoever takes it.
                let _ = long.send(work).await;
            }
            Ok::<_, Infallible>(answer.reply)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(READ_TIMEOUT)
        .max_buf_size(MAX_HEAD)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    tokio::select! {
        _ = &mut connection => return,
        Some(work) = begun.recv() => {
            drop(place);
            tokio::select! {
                _ = &mut connection => return,
                () = work => {}
            }
            // What has been said may still be on its way.
            let _ = timeout(READ_TIMEOUT, connection).await;
            return;
        }
        _ = timeout(LIFETIME, server.places.needed(false)) => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ = timeout(PARTING, connection).await;
}

/// Paths that are for reading.
const READ: [&str; 9] = [
    "/",
    "/metrics",
    "/healthz",
    "/v1/members",
    "/v1/services",
    "/v1/states",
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
        return own(&path, &server.agent).await.into();
    }
    let access = &server.access;
    if let Err(why) = access.admit(request.headers(), path == "/") {
        return failed(StatusCode::FORBIDDEN, why).into();
    }
    if changes && let Err(why) = access.admit_change(request.headers()) {
        return failed(StatusCode::FORBIDDEN, why).into();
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
        "/v1/event" => send::event(server, request).await.into(),
        "/v1/query" => send::query(server, request).await,
        "/v1/state" => send::state(server, request).await.into(),
        _ => services::change(&server.agent.announcer, request)
            .await
            .into(),
    }
}

/// How the node itself is. Collectors and balancers ask this, by whatever name.
async fn own(path: &str, agent: &Agent) -> Reply {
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

impl Server {
    /// Room for an answer that takes longer; none if all is taken.
    fn long(&self, work: impl Future<Output = ()> + Send + 'static) -> Option<Long> {
        let place = Arc::clone(&self.long).try_acquire_owned().ok()?;
        Some(Box::pin(async move {
            work.await;
            drop(place);
        }))
    }
}
