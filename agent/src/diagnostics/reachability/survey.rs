//! Asks all members for their reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serf_core::{Member, Name, QueryParams, Status, Tags};
use serf_tokio::{Answer, CallError, Handle, Stopped};

use super::evidence::{Contact, Evidence, LocalView, Peer};
use super::report::Report;
use super::reporter::{ROUND_TIME, TEST_FIRST};
use super::{QUERY_NAME, Reporter, explain, is_recent_release};
use crate::rpc::protocol::ReachabilityResponse;

/// How long members have to respond, besides the time for their connections.
const TIMEOUT: Duration = Duration::from_secs(5);

const MIXED_RELEASES: &str = "some run an earlier release, and would pass the query to their \
                              handlers. `serf reachability -explain` asks them all the same";

/// How much a survey may demand of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effort {
    /// Members report what they know. None is asked if the query could run a handler.
    Observe,
    /// All members are asked, and dial some peers first.
    Test,
}

#[derive(Debug, Default)]
struct Answers {
    /// The members that have not even acknowledged the query.
    silent: BTreeSet<Name>,
    reports: BTreeMap<Name, Report>,
}

/// Asks the cluster what is broken. `local` is awaited once the answers are in.
pub(crate) async fn survey(
    node: &Handle,
    reporter: &Reporter,
    effort: Effort,
    local: impl Future<Output = Result<LocalView, Stopped>>,
) -> Result<ReachabilityResponse, Stopped> {
    let mut live = node.members().await?;
    live.retain(|member| member.status() == Status::Alive);
    let asked = if effort == Effort::Test || live.iter().all(is_recent_release) {
        ask(node, &live, effort)
            .await
            .map_err(|error| error.to_string())
    } else {
        Err(MIXED_RELEASES.to_owned())
    };
    // Members may have left or failed meanwhile.
    let members = node.members().await?;
    let not_asked = asked.as_ref().err().cloned();
    let mut answers = asked.unwrap_or_default();
    answers.silent.remove(node.name());
    let own = reporter.report(&members).await?;
    answers.reports.insert(node.name().clone(), own);
    let local = local.await?;
    let explaining = tokio::task::spawn_blocking(move || {
        let peers = peers(&members, &answers, &local);
        let mut evidence = Evidence::new(peers, &answers.reports, local);
        evidence.not_asked = not_asked;
        explain(&evidence, Timestamp::now())
    });
    Ok(explaining.await.expect("an explanation does not panic"))
}

async fn ask(node: &Handle, live: &[Member], effort: Effort) -> Result<Answers, CallError> {
    let (payload, timeout) = match effort {
        Effort::Observe => (&[][..], TIMEOUT),
        Effort::Test => (TEST_FIRST, TIMEOUT + ROUND_TIME),
    };
    let params = QueryParams {
        request_ack: true,
        timeout: Some(timeout),
        ..QueryParams::default()
    };
    let mut stream = node.query(QUERY_NAME, payload, params).await?;
    let mut answers = Answers {
        silent: live.iter().map(|member| member.name().clone()).collect(),
        reports: BTreeMap::new(),
    };
    while let Some(answer) = stream.next().await {
        match answer {
            Answer::Ack { from } | Answer::Declined { from, .. } => {
                answers.silent.remove(&from);
            }
            Answer::Response { from, payload } => {
                answers.silent.remove(&from);
                if let Some(report) = Report::decode(&payload) {
                    answers.reports.insert(from, report);
                }
            }
            _ => {}
        }
    }
    Ok(answers)
}

/// Returns the members that have not left, and those that are lost and have been reaped.
fn peers(members: &[Member], answers: &Answers, local: &LocalView) -> Vec<Peer> {
    let mut reaped: BTreeSet<&Name> = local.lost.keys().collect();
    let mut peers = Vec::new();
    for member in members {
        let name = member.name();
        reaped.remove(name);
        let contact = match member.status() {
            Status::Leaving | Status::Left => continue,
            Status::Failed => Contact::Failed,
            Status::Alive if answers.reports.contains_key(name) => Contact::Reported,
            Status::Alive if answers.silent.contains(name) => Contact::Silent,
            Status::Alive => Contact::NoReport,
        };
        peers.push(Peer {
            name: name.clone(),
            ip: Some(member.addr().ip()),
            tags: member.tags(),
            contact,
            can_report: is_recent_release(member),
        });
    }
    peers.extend(reaped.into_iter().map(|name| Peer {
        name: name.clone(),
        ip: None,
        tags: Tags::new(),
        contact: Contact::Failed,
        can_report: false,
    }));
    peers
}
