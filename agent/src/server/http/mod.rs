//! The agent over HTTP: metrics and health, the cluster as JSON, and a page that shows it.
//!
//! - `connection`, `limits`: accepting clients, and bounding what they hold
//! - `routes`, `guard`, `params`, `answer`: from a request to its handler, and back
//! - `probes`: metrics, health, liveness and readiness
//! - `read`, `roster`, `page`: listings, from catalogue snapshots
//! - `follow`, `watch`, `activity`: streams and history of changes
//! - `send`, `services`: writes, which need the token

mod activity;
mod answer;
mod connection;
mod follow;
mod guard;
mod limits;
mod page;
mod params;
mod probes;
mod read;
mod roster;
mod routes;
mod send;
mod services;
mod watch;

use std::io;
use std::sync::Arc;

use serf_tokio::{Handle, Stats};
use tokio::net::TcpListener;

use crate::agent::events::accepted::AcceptedEvents;
use crate::agent::events::verified::EventSender;
use crate::agent::health::Health;
use crate::agent::health::conditions::Condition;
use crate::agent::operations::diagnosis::Observer;
use crate::agent::publish::announcer::Announcer;
use crate::agent::reports::story::Stories;
use crate::cluster::catalogue::{Snapshots, Usage};
use crate::cluster::distance::DistanceCache;
use crate::diagnostics::demo::Demo;
use crate::diagnostics::reachability::Reporter;
use crate::handler::failure::QueryFailures;
use crate::monitoring::telemetry::Reading;
use crate::security::bans::Bans;
use crate::system::worker;
use activity::Activity;
use follow::Feed;
pub(crate) use guard::{Access, names};
use limits::Limits;
use roster::Roster;
use routes::Server;

/// Derives a report from the node's statistics.
pub(crate) type Report<T> = Box<dyn Fn(&Stats) -> T + Send + Sync>;

/// All that the server can read and change.
pub(crate) struct Backend {
    /// Members and services.
    pub(crate) snapshots: Snapshots,
    pub(crate) usage: Usage,
    pub(crate) stories: Arc<Stories>,
    pub(crate) events: AcceptedEvents,
    pub(crate) sender: EventSender,
    pub(crate) bans: Arc<Bans>,
    /// For key-value state, coordinates and statistics, and to send queries.
    pub(crate) node: Handle,
    /// Changes this agent's services.
    pub(crate) announcer: Arc<Announcer>,
    pub(crate) paths: Observer,
    pub(crate) query_failures: Arc<QueryFailures>,
    pub(crate) reporter: Arc<Reporter>,
    pub(crate) conditions: Report<Vec<Condition>>,
    pub(crate) health: Report<Health>,
    pub(crate) unready_reasons: Report<Vec<&'static str>>,
    pub(crate) metrics: Report<Vec<Reading>>,
    pub(crate) demo: Option<Arc<Demo>>,
}

/// Serves clients on a new thread until the process exits.
pub(crate) fn start(listener: TcpListener, backend: Backend, access: Access) -> io::Result<()> {
    let (runtime, listener) = worker::start("serf-http", listener)?;
    let distance_cache = Arc::new(DistanceCache::new(backend.node.clone()));
    let roster = Arc::new(Roster::new(
        backend.snapshots.clone(),
        Arc::clone(&backend.stories),
    ));
    let feed = Arc::new(Feed::new(
        backend.node.name().clone(),
        Arc::clone(&roster),
        Arc::clone(&distance_cache),
    ));
    runtime.spawn(follow::publish(Arc::clone(&feed), backend.events.clone()));
    let activity = Arc::<Activity>::default();
    runtime.spawn(Arc::clone(&activity).record(roster.snapshots.clone(), Arc::clone(&feed)));
    let server = Server {
        activity,
        backend,
        access,
        distance_cache,
        roster,
        feed,
        limits: Limits::new(worker::descriptors()),
    };
    runtime.spawn(connection::accept(listener, Arc::new(server)));
    Ok(())
}
