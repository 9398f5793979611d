//! Waits until every live member has applied this agent's tags and services.
//!
//! The agent sends its version in a query, in rounds. An agent responds once its catalogue has that
//! version and its templates are up to date, or shortly before the round ends. Embedded nodes only
//! acknowledge the query, and agents that do not know it are not asked.
//!
//! The response of a DNS server also has its TTL, for which resolvers may go on using its earlier answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::{Member, Name, Query, QueryParams, Status, Wire};
use serf_tokio::{Answer, CallError, Handle, Stopped};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::audience::Audience;
use crate::agent::Agent;
use crate::cluster::catalogue::RECORD_PREFIX;
use crate::discovery::dns::MAX_TTL;
use crate::rpc::protocol::DrainResponse;
use crate::system::tasks;
use crate::text::list;

pub(in crate::agent) const QUERY_NAME: &str = "serf:applied";
const APPLIED: &[u8] = b"applied";
const BEHIND: &[u8] = b"behind";

const UNSUPPORTED: &str =
    "cannot confirm the change, as they run an earlier release or another program";
const FAILED: &str = "failed before they confirmed the change";

/// A member that only acknowledges this many rounds does not support the query.
const SILENT_ROUNDS: u8 = 2;

/// The first release that knows the query.
const SINCE: [u32; 3] = [0, 1, 3];

const POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_RESPONSE_DELAY: Duration = Duration::from_secs(10);

/// Bounds the queries that wait for a response.
static RESPONDERS: Semaphore = Semaphore::const_new(1024);

/// How recent a member's tags and service records are.
#[derive(Debug, Serialize, Deserialize)]
struct Version {
    incarnation: u32,
    /// `None` if its records are not replicated to this node.
    records: Option<u64>,
    /// Whether the sender reads a TTL in the response. Releases before 0.1.7 do not.
    #[serde(default)]
    reads_ttl: bool,
}

impl Version {
    async fn of(member: &Member, handle: &Handle) -> Result<Self, Stopped> {
        let state = handle.state(member.name()).await?.unwrap_or_default();
        let records = state
            .iter()
            .filter(|(key, _)| key.starts_with(RECORD_PREFIX));
        let newest = records.map(|(_, value)| value.version().get()).max();
        let replicated = member.wire() == Wire::Native && !member.is_legacy();
        Ok(Self {
            incarnation: member.incarnation(),
            records: replicated.then_some(newest.unwrap_or(0)),
            reads_ttl: true,
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Progress {
    /// It has acknowledged this many rounds, and responded to none.
    Acknowledged(u8),
    Behind,
    /// With the TTL of its DNS answers.
    Applied(Duration),
}

/// The result of a wait.
#[derive(Debug, Default)]
pub(in crate::agent) struct Applied {
    pub(in crate::agent) response: DrainResponse,
    /// The longest TTL of the members' DNS answers.
    pub(in crate::agent) dns_ttl: Duration,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum WaitError {
    #[error("the change is in effect, but after {0:?} these members have not applied it: {1}")]
    Timeout(Duration, String),
    #[error("the change is in effect, but the members cannot be queried: {0}")]
    Node(#[from] CallError),
}

/// Queries the members once per `round`, for at most `limit`.
pub(in crate::agent) async fn wait(
    handle: &Handle,
    round: Duration,
    limit: Duration,
) -> Result<Applied, WaitError> {
    let deadline = Instant::now() + limit;
    let mut round_end = Instant::now();
    let mut progress = BTreeMap::new();
    loop {
        let mut pending = Vec::new();
        let mut unsupported = Vec::new();
        let mut failed = Vec::new();
        let mut members = 0;
        let mut dns_ttl = Duration::ZERO;
        let known = handle.members().await.map_err(CallError::from)?;
        let audience = Audience::of(&known, handle.name(), SINCE);
        for name in &audience.others {
            progress.insert(name.clone(), Progress::Acknowledged(SILENT_ROUNDS));
        }
        for member in known {
            let name = member.name().clone();
            match (member.status(), progress.get(&name)) {
                (Status::Alive, Some(Progress::Applied(ttl))) => {
                    members += 1;
                    dns_ttl = dns_ttl.max(*ttl);
                }
                (Status::Alive, Some(Progress::Acknowledged(SILENT_ROUNDS..))) => {
                    unsupported.push(name)
                }
                (Status::Alive, _) => {
                    progress
                        .entry(name.clone())
                        .or_insert(Progress::Acknowledged(0));
                    pending.push(name);
                }
                (Status::Failed, Some(it)) if !matches!(it, Progress::Applied(_)) => {
                    failed.push(name)
                }
                _ => {}
            }
        }
        if pending.is_empty() {
            let groups = [(unsupported, UNSUPPORTED), (failed, FAILED)].into_iter();
            let groups = groups.filter(|(names, _)| !names.is_empty());
            let warnings = groups
                .map(|(names, why)| format!("Warning: these members {why}: {}", list(&names)))
                .collect();
            let response = DrainResponse { members, warnings };
            return Ok(Applied { response, dns_ttl });
        }
        sleep_until(round_end).await;
        if Instant::now() >= deadline {
            return Err(WaitError::Timeout(limit, list(&pending)));
        }
        round_end = deadline.min(Instant::now() + round);
        let params = QueryParams {
            request_ack: true,
            timeout: Some(round),
            ..QueryParams::default()
        };
        let asking = ask(handle, &audience, &pending, params, &mut progress);
        if let Ok(asked) = timeout_at(round_end, asking).await {
            asked?;
        }
    }
}

async fn ask(
    handle: &Handle,
    audience: &Audience,
    pending: &[Name],
    params: QueryParams,
    progress: &mut BTreeMap<Name, Progress>,
) -> Result<(), CallError> {
    let version = Version::of(&handle.local().await?, handle).await?;
    let payload = serde_json::to_vec(&version).expect("plain data has a JSON form");
    let parts = audience
        .ask(handle, (QUERY_NAME, &payload), pending, params)
        .await?;
    // A part that waits for a silent member must not hide the answers to the others.
    let (sender, mut answers) = mpsc::unbounded_channel();
    let mut readers = JoinSet::new();
    for mut part in parts {
        let sender = sender.clone();
        readers.spawn(async move {
            while let Some(answer) = part.next().await
                && sender.send(answer).is_ok()
            {}
        });
    }
    drop(sender);
    while let Some(answer) = answers.recv().await {
        match answer {
            Answer::Ack { from } => {
                if let Progress::Acknowledged(rounds) =
                    progress.entry(from).or_insert(Progress::Acknowledged(0))
                {
                    *rounds = rounds.saturating_add(1);
                }
            }
            Answer::Response { from, payload } if payload.starts_with(APPLIED) => {
                let seconds = String::from_utf8_lossy(&payload[APPLIED.len()..]);
                let ttl = Duration::from_secs(seconds.trim().parse().unwrap_or(0));
                progress.insert(from, Progress::Applied(ttl.min(MAX_TTL)));
            }
            Answer::Response { from, payload } if *payload == *BEHIND => {
                progress.insert(from, Progress::Behind);
            }
            _ => {}
        }
    }
    Ok(())
}

/// Responds to a query named [`QUERY_NAME`] in the background. It changes nothing, so it needs no
/// signature.
pub(in crate::agent) fn respond(agent: Arc<Agent>, query: Query) {
    tasks::spawn(async move {
        let delay = (query.timeout / 2).min(MAX_RESPONSE_DELAY);
        let permit = RESPONDERS.try_acquire();
        let applied = match permit.is_ok() {
            true => timeout(delay, catch_up(&agent, &query)).await,
            false => Ok(None),
        };
        let response = match (applied, agent.dns_ttl.get()) {
            (Ok(Some(wanted)), Some(ttl)) if wanted.reads_ttl => {
                [APPLIED, format!(" {}", ttl.as_secs()).as_bytes()].concat()
            }
            (Ok(Some(_)), _) => APPLIED.to_vec(),
            _ => BEHIND.to_vec(),
        };
        // Fails only if the requester has stopped waiting.
        let _ = agent.handle.respond(query.key, &response).await;
    });
}

/// Returns the version that the query asks for, once this agent has applied it.
async fn catch_up(agent: &Agent, query: &Query) -> Option<Version> {
    let wanted: Version = serde_json::from_slice(&query.payload).ok()?;
    loop {
        let mut members = agent.handle.members().await.ok()?.into_iter();
        let member = members.find(|it| Some(it.name()) == query.source_name.as_ref())?;
        let known = Version::of(&member, &agent.handle).await.ok()?;
        if known.incarnation >= wanted.incarnation
            && known
                .records
                .is_none_or(|it| wanted.records.is_none_or(|wanted| it >= wanted))
        {
            return agent.catalogue.applied().await.ok().map(|()| wanted);
        }
        sleep(POLL_INTERVAL).await;
    }
}
