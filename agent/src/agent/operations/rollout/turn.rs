//! One host's turn: it drains itself, runs the step, waits for its checks and ends its drain.
//!
//! A host whose step may have done harm stays drained, with the cause as the drain's reason and a warning in
//! `/healthz`. The next turn that succeeds there ends that drain. An operator's drain is never touched.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{LamportTime, message};
use tokio::time::{Instant, sleep};

use super::host;
use super::ledger::{Ledger, Record};
use super::messages::{Minimums, Stage, Status};
use super::view::{self, DRAIN_PREFIX, Sight, View};
use crate::agent::Agent;
use crate::discovery::service::WHOLE_HOST;
use crate::handler::event::AgentEvent;
use crate::system::tasks;
use crate::text;

/// How often a host looks at the catalogue or at its checks while it waits for them.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often checks are repeated meanwhile, whatever their intervals.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Ends the reason of a drain during a turn.
const IN_PROGRESS: &str = "is in progress";

/// Returns the reason of the host's drain, if a roll-out has made it.
pub(super) fn own_drain(agent: &Agent) -> Option<String> {
    let reason = agent.announcer.services().host_drain();
    reason.filter(|reason| reason.starts_with(DRAIN_PREFIX))
}

/// Takes the turn that the ledger has just allowed.
pub(super) async fn take(agent: Arc<Agent>, id: String) {
    let record = agent.rollouts.ledger.borrow().get(&id).cloned();
    if let Some(record) = record {
        Turn { agent, record }.run().await;
    }
}

impl Agent {
    /// Settles or continues the turn that the agent's last stop has interrupted.
    pub(crate) async fn recover_rollout(self: &Arc<Self>) {
        let Some(record) = self.update_ledger(Ledger::recover) else {
            return;
        };
        let agent = Arc::clone(self);
        let mut turn = Turn { agent, record };
        let status = turn.record.status.clone();
        if status.stage == Stage::Skipped {
            return turn.skip(status.detail).await;
        }
        // Without a services file, the restart has ended the drain.
        if status.drained {
            turn.drain(IN_PROGRESS).await;
        }
        if status.stage == Stage::Checking {
            tasks::spawn(async move { turn.check().await });
        } else {
            turn.fail(status.stage, status.detail).await;
        }
    }

    /// Returns the warning of `/healthz` about a drain that a roll-out has left.
    pub(in crate::agent) fn rollout_warning(&self) -> Option<String> {
        let reason = own_drain(self)?;
        let is_idle = self.rollouts.ledger.borrow().active().is_none();
        is_idle.then(|| {
            format!(
                "rollout-drain: this host is drained until a roll-out succeeds here, or until `serf service -in-all`: {reason}"
            )
        })
    }
}

struct Turn {
    agent: Arc<Agent>,
    record: Record,
}

impl Turn {
    async fn run(mut self) {
        if let Err(why) = self.prepare().await {
            return self.skip(why).await;
        }
        let Record { step, options, .. } = &self.record;
        let event = self.event().await;
        let began = Instant::now();
        let handlers = &self.agent.handlers;
        let run = match handlers.run_step(&step.id, &event, options.timeout).await {
            Ok(run) => run,
            Err(why) => return self.skip(why).await,
        };
        let status = &mut self.record.status;
        status.exit_status = run.exit_status;
        status.output = run.output;
        status.millis = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        match run.failure {
            Some(failure) => self.fail(Stage::Failed, failure).await,
            None => self.check().await,
        }
    }

    /// Does all that precedes the step, and saves that the step runs.
    async fn prepare(&mut self) -> Result<(), String> {
        let options = self.record.options.clone();
        let deadline = Instant::now() + options.wait;
        // A service that gets no traffic here loses nothing.
        let own = self.look().await?.0;
        let mut minimums = options.minimums;
        minimums.retain(|service, _| own.serving.contains_key(service));
        while let Err(why) = self.check_minimums(&minimums).await {
            if Instant::now() >= deadline {
                return Err(why);
            }
            sleep(POLL_INTERVAL * 5).await;
        }
        let instances = self.agent.announcer.instances().into_iter();
        self.record.services = BTreeSet::from_iter(instances.map(|it| it.service))
            .into_iter()
            .collect();
        if options.drain && !own.offered.is_empty() {
            // A drain that an earlier roll-out has left keeps its reason until the step runs.
            if own_drain(&self.agent).is_none() {
                self.drain(IN_PROGRESS).await;
            }
            let applied = self.agent.announcer.wait_until_applied(options.wait).await;
            let applied = applied.map_err(|error| format!("its drain is not applied: {error}"))?;
            self.record.status.detail = applied.warnings.join(" ");
            sleep(options.grace).await;
            // Other instances may have failed meanwhile.
            self.check_minimums(&minimums).await?;
        }
        if let Some(policy) = self.agent.verifier.policy() {
            let Record { step, signed, .. } = &self.record;
            let checked = policy.check_again(&host::message(step, &step.scope()), signed.as_ref());
            checked.map_err(|refusal| format!("it refuses the roll-out: {refusal}"))?;
        }
        self.enter(Stage::Running);
        self.agent.save_ledger().await
    }

    /// Returns this host and the others, as the catalogue has them.
    async fn look(&self) -> Result<(Sight, View), String> {
        let snapshot = self.agent.catalogue().fresh().await;
        let snapshot = snapshot.map_err(|stopped| stopped.to_string())?;
        let mut others = view::of(&snapshot.directory);
        let own = others.remove(self.agent.handle.name().as_str());
        Ok((own.unwrap_or_default(), others))
    }

    /// Checks that the other members have enough instances. The coordinator has done so too, but its view is
    /// older, and it does not know of drains that begin at the same time.
    async fn check_minimums(&self, minimums: &Minimums) -> Result<(), String> {
        let (_, view) = self.look().await?;
        for (service, &minimum) in minimums {
            let reliable = view.values().filter(|sight| sight.is_reliable);
            let others: usize = reliable.filter_map(|it| it.serving.get(service)).sum();
            if others < minimum {
                return Err(format!(
                    "'{service}' has {} elsewhere and must keep {minimum}",
                    text::count(others, "usable instance")
                ));
            }
        }
        Ok(())
    }

    /// Returns the step as the user event that its handlers get.
    async fn event(&self) -> AgentEvent {
        let stats = self.agent.handle.stats().await;
        let step = &self.record.step;
        let event = message::UserEvent {
            ltime: stats.map_or(LamportTime::new(0), |stats| stats.event_time),
            name: &step.name,
            payload: step.payload.as_bytes(),
            coalesce: false,
        };
        AgentEvent::User((&event).into(), self.record.signed.clone())
    }

    /// Waits until checks that began after the step have passed, and then ends the drain.
    async fn check(&mut self) {
        self.enter(Stage::Checking);
        let began = Instant::now();
        let wait = self.record.options.wait;
        let services = Arc::clone(self.agent.announcer.services());
        let mut next_recheck = began;
        loop {
            if Instant::now() >= next_recheck {
                services.recheck();
                next_recheck = Instant::now() + RECHECK_INTERVAL;
            }
            let is_operators = |reason: &str| !reason.starts_with(DRAIN_PREFIX);
            match services.unproven_since(began, &self.record.services, is_operators) {
                None => break,
                Some(why) if began.elapsed() >= wait => {
                    let detail = format!("{wait:?} after the step, {why}");
                    return self.fail(Stage::Unhealthy, detail).await;
                }
                Some(_) => sleep(POLL_INTERVAL).await,
            }
        }
        let was_drained = own_drain(&self.agent).is_some();
        let unproven = services.unproven_since(began, &self.record.services, |_| false);
        let has_operators_drain = !was_drained && services.host_drain().is_some();
        self.record.status.excused = has_operators_drain || unproven.is_some();
        self.restore().await;
        // The next batch must not go before balancers have this host back.
        if (was_drained || !self.record.services.is_empty())
            && let Err(error) = self.agent.announcer.wait_until_applied(wait).await
        {
            self.record.status.detail = format!("Warning: it is back in service; {error}");
        }
        self.enter(Stage::Succeeded);
    }

    /// Ends a turn in which the step has not run.
    async fn skip(&mut self, why: String) {
        if own_drain(&self.agent) == Some(self.reason(IN_PROGRESS)) {
            self.restore().await;
        }
        self.record.status = Status::new(Stage::Skipped, why);
        self.enter(Stage::Skipped);
    }

    async fn fail(&mut self, stage: Stage, detail: String) {
        if own_drain(&self.agent).is_some() {
            self.drain(&format!("has failed here: {detail}")).await;
        }
        self.record.status.detail = detail;
        self.enter(stage);
    }

    fn reason(&self, state: &str) -> String {
        format!("{DRAIN_PREFIX}{} {state}", self.record.step.id)
    }

    /// Drains the host, unless an operator has.
    async fn drain(&self, state: &str) {
        let is_drained = self.agent.announcer.services().host_drain().is_some();
        if !is_drained || own_drain(&self.agent).is_some() {
            self.set_drain(Some(&self.reason(state))).await;
        }
    }

    async fn restore(&self) {
        if own_drain(&self.agent).is_some() {
            self.set_drain(None).await;
        }
    }

    /// A drain that cannot be saved is in effect all the same.
    async fn set_drain(&self, reason: Option<&str>) {
        if let Err(error) = self.agent.announcer.set_drain(WHOLE_HOST, reason).await {
            tracing::error!(target: "agent", "Roll-out {}: {error}", self.record.step.id);
        }
    }

    /// Records and logs a stage.
    fn enter(&mut self, stage: Stage) {
        let Record {
            step,
            status,
            services,
            ..
        } = &mut self.record;
        status.stage = stage;
        status.drained = own_drain(&self.agent).is_some();
        self.agent.update_ledger(|ledger| {
            if let Some(record) = ledger.get_mut(&step.id) {
                record.status.clone_from(status);
                record.services.clone_from(services);
            }
        });
        let line = format!(
            "Roll-out {} of '{}': {}",
            step.id,
            step.name,
            stage.as_str()
        );
        match stage.is_failure() {
            true => tracing::error!(target: "agent", "{line}: {}", status.detail),
            false => tracing::info!(target: "agent", "{line}"),
        }
    }
}
