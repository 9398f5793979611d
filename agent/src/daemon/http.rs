//! Connects the HTTP server to the parts of the agent that it needs.

use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::sync::watch;

use super::addresses;
use super::console::shown_addr;
use crate::agent::Agent;
use crate::agent::events::verified::EventSender;
use crate::agent::operations::diagnosis::Observer;
use crate::config::{Discovery, Secrets};
use crate::diagnostics::demo::Demo;
use crate::server::http::{self, Access, Backend};

pub(super) async fn start(
    addr: &str,
    agent: &Arc<Agent>,
    discovery: &Discovery,
    demo: Option<Arc<Demo>>,
) -> Result<(), String> {
    let listener = async { TcpListener::bind(addresses::listener(addr).await?).await }.await;
    let listener = listener
        .map_err(|error| format!("Error starting HTTP listener: listen tcp {addr}: {error}"))?;
    let shown = shown_addr(addr, listener.local_addr().ok());
    tracing::info!(target: "agent", "HTTP listener at {shown}");
    let domain = discovery.dns.as_ref().map(|dns| dns.domain.as_str());
    let mut names = http::names(agent.handle.name(), addr, domain);
    names.extend_from_slice(&discovery.http_hosts);
    let mut secrets = agent.secrets.subscribe();
    if let Some(demo) = &demo {
        let mut fixed = Secrets::default();
        fixed.tokens.http.clone_from(&demo.token);
        (_, secrets) = watch::channel(fixed);
    }
    let access = Access { secrets, names };
    let for_conditions = Arc::clone(agent);
    let for_health = Arc::clone(agent);
    let for_metrics = Arc::clone(agent);
    let for_readiness = Arc::clone(agent);
    let backend = Backend {
        snapshots: agent.catalogue().snapshots(),
        usage: agent.catalogue().usage(),
        stories: Arc::clone(&agent.stories),
        events: agent.accepted_events(),
        sender: EventSender(Arc::clone(agent)),
        bans: Arc::clone(&agent.bans),
        node: agent.handle.clone(),
        announcer: Arc::clone(&agent.announcer),
        paths: Observer(Arc::clone(agent)),
        query_failures: Arc::clone(&agent.query_failures),
        reporter: Arc::clone(&agent.reporter),
        conditions: Box::new(move |stats| for_conditions.conditions(stats)),
        health: Box::new(move |stats| for_health.health(stats)),
        unready_reasons: Box::new(move |stats| for_readiness.unready_reasons(stats)),
        metrics: Box::new(move |stats| for_metrics.read(stats)),
        demo,
    };
    http::start(listener, backend, access)
        .map_err(|error| format!("Error starting HTTP listener: {error}"))
}
