//! A scheduler for delayed jobs, whose instances hand their jobs over when they are asked to stop.
//!
//! A job never runs early, and runs at least once unless the instance that holds it is killed or reports that no
//! peer would take it. `bin/scheduler.rs` runs this code on tokio, and `scheduler/tests.rs` on the simulator, where
//! sweeps find each planted [`Bug`].

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use futures_lite::future::zip;
use serf_runtime::{Event, EventFilter, Events, Handle, JoinOptions, Request, View};
use tracing::{info, warn};

use crate::Result;

/// How often due jobs are run.
const TICK: Duration = Duration::from_millis(250);

/// A plausible mistake that no healthy cluster shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Bug {
    /// A stopping instance still accepts jobs, and so hands its own over to itself.
    AcceptsWhileStopping,
    /// A job travels with the time on its sender's wall clock, instead of the time that is left.
    TrustsWallClocks,
    /// The standby names itself as the holder of a job that it has passed on. Its answer counts only if the
    /// owner has answered the standby, but not the sender.
    StandbyClaimsTheJob,
}

/// What has happened to a job at this instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// It is in the queue.
    Accepted,
    /// Its time has come.
    Due,
    /// The instance is stopping, and no peer has taken it.
    Abandoned,
}

/// One instance. Clones refer to the same one.
#[derive(Clone)]
pub struct Scheduler {
    node: Handle,
    view: View,
    /// When each job is due, as the node's uptime.
    queue: Arc<Mutex<BTreeMap<u64, Duration>>>,
    notify: Arc<dyn Fn(u64, Progress) + Send + Sync>,
    timeout: Duration,
    bug: Option<Bug>,
}

impl Scheduler {
    /// Starts to accept jobs, and joins `seeds`. A peer has `timeout` to answer.
    ///
    /// # Errors
    /// Fails if there is no valid seed, or the node stops.
    pub async fn start(
        node: Handle,
        seeds: &[impl AsRef<str>],
        timeout: Duration,
        bug: Option<Bug>,
        notify: impl Fn(u64, Progress) + Send + Sync + 'static,
    ) -> Result<Self> {
        let requests = node.subscribe([EventFilter::Requests]);
        let scheduler = Self {
            node: node.clone(),
            view: node.view().await?,
            queue: Arc::default(),
            notify: Arc::new(notify),
            timeout,
            bug,
        };
        node.spawn(scheduler.clone().serve(requests));
        let retrying = JoinOptions::new().retry(Duration::from_secs(1));
        node.join_with(seeds, retrying).await?;
        Ok(scheduler)
    }

    /// Runs jobs until it is asked to stop. Then it hands the rest over, and leaves.
    ///
    /// # Errors
    /// Fails if the node stops first.
    pub async fn run(&self) -> Result {
        loop {
            tokio::select! {
                // A simulation's seed does not control tokio's random order.
                biased;
                requested = self.node.stop_requested() => break requested?,
                Ok(()) = self.node.sleep(TICK) => self.run_due_jobs(),
            }
        }
        let jobs = std::mem::take(&mut *self.queue());
        for (job, due) in jobs {
            self.hand_over(job, due).await;
        }
        self.node.leave().await?;
        Ok(())
    }

    /// Schedules a job, and returns the name of an instance that holds it.
    ///
    /// The job goes to its owner and to a standby at once, so that a failed owner costs no second attempt.
    pub async fn submit(&self, job: u64, delay: Duration) -> Option<String> {
        let due = self.node.uptime().checked_add(delay)?;
        let ranked = self.view.owners(job.to_le_bytes(), 2);
        let owner = ranked.first()?.name();
        let direct = self.offer(owner, job, due);
        let through_standby = async {
            let standby = ranked.get(1)?.name();
            if standby == self.node.name() {
                return self.stand_by(owner, job, due).await;
            }
            let message = format!("{job} {} {owner}", self.encode(due));
            self.call(standby, &message, 2 * self.timeout).await
        };
        let (direct, through_standby) = zip(direct, through_standby).await;
        direct.or(through_standby)
    }

    fn run_due_jobs(&self) {
        let now = self.node.uptime();
        let mut ready = Vec::new();
        self.queue().retain(|&job, due| {
            ready.extend((*due <= now).then_some(job));
            *due > now
        });
        for job in ready {
            info!(job, "running");
            (self.notify)(job, Progress::Due);
        }
    }

    async fn hand_over(&self, job: u64, due: Duration) {
        for heir in self.view.owners(job.to_le_bytes(), usize::MAX) {
            if let Some(holder) = self.offer(heir.name(), job, due).await {
                info!(job, holder, "handed over");
                return;
            }
        }
        warn!(job, "no peer takes the job");
        (self.notify)(job, Progress::Abandoned);
    }

    /// Offers a job to any instance, and returns that one's name if it accepts.
    async fn offer(&self, to: &str, job: u64, due: Duration) -> Option<String> {
        if self.node.name() == to {
            return self.accept(job, due);
        }
        self.call(to, &format!("{job} {}", self.encode(due)), self.timeout)
            .await
    }

    /// Makes sure that the owner has a job, or else keeps it.
    async fn stand_by(&self, owner: &str, job: u64, due: Duration) -> Option<String> {
        match self.offer(owner, job, due).await {
            Some(_) if self.bug == Some(Bug::StandbyClaimsTheJob) => {
                Some(self.node.name().to_string())
            }
            Some(holder) => Some(holder),
            None => self.accept(job, due),
        }
    }

    fn accept(&self, job: u64, due: Duration) -> Option<String> {
        // The lock keeps a job from slipping in after the hand-over has emptied the queue.
        let mut queue = self.queue();
        if self.node.is_stop_requested() && self.bug != Some(Bug::AcceptsWhileStopping) {
            return None;
        }
        let is_new = queue.insert(job, due).is_none();
        drop(queue);
        if is_new {
            (self.notify)(job, Progress::Accepted);
        }
        Some(self.node.name().to_string())
    }

    /// A request is `JOB TIME`, or `JOB TIME OWNER` for a standby. The reply names the holder, or is empty.
    async fn call(&self, to: &str, message: &str, timeout: Duration) -> Option<String> {
        let reply = self
            .node
            .request(to, message.as_bytes(), timeout)
            .await
            .ok()?;
        (!reply.is_empty()).then(|| String::from_utf8_lossy(&reply).into_owned())
    }

    async fn serve(self, mut requests: Events) {
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            let scheduler = self.clone();
            self.node.spawn(async move {
                let holder = scheduler.answer(&request).await.unwrap_or_default();
                // If this fails, the sender times out.
                let _ = scheduler.node.reply(&request, holder.as_bytes()).await;
            });
        }
    }

    async fn answer(&self, request: &Request) -> Option<String> {
        let mut words = str::from_utf8(&request.payload).ok()?.splitn(3, ' ');
        let job = words.next()?.parse().ok()?;
        let due = self.decode(words.next()?.parse().ok()?);
        match words.next() {
            Some(owner) => self.stand_by(owner, job, due).await,
            None => self.accept(job, due),
        }
    }

    /// Converts an uptime to the microseconds in a message.
    fn encode(&self, due: Duration) -> u128 {
        let left = due.saturating_sub(self.node.uptime());
        self.time_base()
            .saturating_add(left)
            .as_nanos()
            .div_ceil(1_000)
    }

    fn decode(&self, micros: u64) -> Duration {
        self.node.uptime() + Duration::from_micros(micros).saturating_sub(self.time_base())
    }

    /// Returns the time that stands for "now" in a message.
    fn time_base(&self) -> Duration {
        if self.bug == Some(Bug::TrustsWallClocks) {
            return self
                .node
                .wall_time()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default();
        }
        Duration::ZERO
    }

    fn queue(&self) -> MutexGuard<'_, BTreeMap<u64, Duration>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;
