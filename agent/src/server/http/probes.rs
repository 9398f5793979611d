//! The routes for collectors, load balancers and orchestrators. They answer under any host name.

use std::time::Duration;

use hyper::StatusCode;
use serde_json::json;
use serf_tokio::{Handle, Stats};
use tokio::time::timeout;

use super::Backend;
use super::answer::{Reply, json, respond, text};
use super::limits::Limits;
use super::roster::Roster;
use crate::cluster::catalogue::Trust;
use crate::monitoring::telemetry;

/// The paths that must answer promptly while listings wait for slow clients.
pub(super) const HEALTH_PATHS: [&str; 3] = ["/healthz", "/livez", "/readyz"];

/// How long the node's event loop may take to answer before it counts as stalled.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(5);

/// Answers `/metrics` or one of the [`HEALTH_PATHS`].
pub(super) async fn answer(
    path: &str,
    backend: &Backend,
    limits: &Limits,
    roster: &Roster,
) -> Reply {
    if path == "/livez" {
        return liveness(&backend.node).await;
    }
    let turn = limits.stats.lock().await;
    let stats = match backend.node.stats().await {
        Ok(stats) => stats,
        Err(stopped) => return text(StatusCode::SERVICE_UNAVAILABLE, format!("{stopped}\n")),
    };
    drop(turn);
    match path {
        "/metrics" => metrics(backend, roster, &stats).await,
        "/readyz" => {
            let reasons = (backend.unready_reasons)(&stats);
            let ready = reasons.is_empty();
            let word = if ready { "ready" } else { "unready" };
            json(
                status(ready),
                &json!({ "status": word, "reasons": reasons }),
            )
        }
        _ => {
            let health = (backend.health)(&stats);
            json(status(health.is_ready()), &health)
        }
    }
}

async fn liveness(node: &Handle) -> Reply {
    let word = match timeout(LIVENESS_TIMEOUT, node.local()).await {
        Ok(Ok(_)) => "alive",
        Ok(Err(_)) => "stopped",
        Err(_) => "stalled",
    };
    json(status(word == "alive"), &json!({ "status": word }))
}

async fn metrics(backend: &Backend, roster: &Roster, stats: &Stats) -> Reply {
    let mut readings = (backend.metrics)(stats);
    let snapshot = roster.settled().await.unwrap_or_default();
    let hosts = &snapshot.directory.hosts;
    // An agent that does not know its cluster yet would report members and services as down.
    if snapshot.trust != Trust::Alone || hosts.len() == 1 {
        readings.extend(telemetry::of_members(hosts));
        readings.extend(telemetry::of_versions(hosts));
        readings.extend(telemetry::of_catalogue(&snapshot));
    }
    let kind = "text/plain; version=0.0.4; charset=utf-8";
    respond(StatusCode::OK, kind, telemetry::render(&readings))
}

fn status(passes: bool) -> StatusCode {
    if passes {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}
