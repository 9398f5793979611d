//! Answers "what is broken?" for clients, and bounds the surveys that they cause.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serf_tokio::Stopped;
use tokio::sync::Mutex;

use crate::agent::Agent;
use crate::agent::health::UNWELL;
use crate::diagnostics::reachability::{Effort, LocalView, survey};
use crate::rpc::protocol::ReachabilityResponse;
use crate::system::sync::lock;
use crate::system::tasks;

/// How long clients that only read get the last result: a minimum, and a time for each member.
const MIN_REUSE: Duration = Duration::from_secs(4);
const REUSE_PER_MEMBER: Duration = Duration::from_millis(30);

type Diagnosis = Arc<ReachabilityResponse>;

/// One survey of each kind runs at a time.
#[derive(Debug, Default)]
pub(in crate::agent) struct Surveys {
    /// The last result for clients that only read, and until when it is reused.
    observed: Arc<Mutex<Option<(Diagnosis, Instant)>>>,
    testing: Mutex<()>,
}

/// Gives the HTTP server the diagnosis, and nothing else of the agent.
#[derive(Debug)]
pub(crate) struct Observer(pub(crate) Arc<Agent>);

impl Observer {
    pub(crate) async fn observe(&self) -> Result<Diagnosis, Stopped> {
        self.0.observe_paths().await
    }
}

impl Agent {
    /// Has all members test their paths.
    pub(crate) async fn test_paths(&self) -> Result<Diagnosis, Stopped> {
        let _turn = self.surveys.testing.lock().await;
        self.survey(Effort::Test).await
    }

    /// Returns what the members have recently known. Any number of clients may call this.
    pub(crate) async fn observe_paths(self: &Arc<Self>) -> Result<Diagnosis, Stopped> {
        let mut last = Arc::clone(&self.surveys.observed).lock_owned().await;
        if let Some((diagnosis, until)) = &*last
            && Instant::now() < *until
        {
            return Ok(Arc::clone(diagnosis));
        }
        let agent = Arc::clone(self);
        // In a task, so that a client cannot cause another survey by hanging up.
        let surveying = tasks::spawn(async move {
            let diagnosis = agent.survey(Effort::Observe).await?;
            let members: u64 = diagnosis.groups.iter().map(|group| group.members).sum();
            let reuse = REUSE_PER_MEMBER * u32::try_from(members).unwrap_or(u32::MAX);
            *last = Some((
                Arc::clone(&diagnosis),
                Instant::now() + reuse.max(MIN_REUSE),
            ));
            Ok(diagnosis)
        });
        surveying.await.expect("a survey does not panic")
    }

    async fn survey(&self, effort: Effort) -> Result<Diagnosis, Stopped> {
        let local = self.local_view();
        let diagnosis = survey(&self.handle, &self.reporter, effort, local).await?;
        Ok(Arc::new(diagnosis))
    }

    async fn local_view(&self) -> Result<LocalView, Stopped> {
        let stats = self.handle.stats().await?;
        let lost = lock(&self.lost).ages(Instant::now());
        let mut problems = Vec::new();
        let mut causes = Vec::new();
        if stats.cannot_decrypt {
            causes.push("This agent cannot decrypt its cluster's traffic.".to_owned());
        }
        if self.address.lost().is_some() {
            causes.push("This host no longer has the address at which peers expect it.".to_owned());
        }
        if stats.alive <= 1 && lost.is_empty() {
            problems.push("This agent knows no other live member.".to_owned());
        } else if self.catch_up().phase().is_behind() {
            problems.push("This agent has not caught up with its cluster yet.".to_owned());
        }
        let conditions = self.conditions_that_no_report_shows(&stats);
        problems.extend(conditions.map(|condition| condition.sentence()));
        // A host that has only the current key cannot talk to members without it, which looks like a broken path.
        let conditions = self.backend_and_key_conditions(&stats);
        problems.extend(conditions.map(|condition| condition.sentence()));
        // After a short outage of this agent's link, only its health score shows it. `/healthz` calls that `slow`.
        if lost.is_empty() && stats.health_score >= UNWELL {
            problems.push("This agent's recent probes were late or unanswered.".to_owned());
        }
        let unstable = self.unstable_members();
        let culprits = lock(&self.culprits).clone();
        Ok(LocalView {
            ban: self.own_ban(&stats).map(|ban| ban.sentence()),
            lost,
            problems,
            causes,
            culprits,
            unstable,
        })
    }
}
