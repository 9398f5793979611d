//! Publishes the operator's tags and this agent's services, which share the node's metadata.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serf_core::tags::encode;
use serf_core::{NodeState, Tags};
use serf_tokio::files::{FileError, save_tags};
use serf_tokio::{CallError, Handle};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use crate::agent::operations::applied::{self, Applied, WaitError};
use crate::cluster::catalogue::{Instance, RECORD_PREFIX, State, take_instances};
use crate::config::Settings;
use crate::discovery::service::{
    self, Announcement, ENTRY_OVERHEAD_BYTES, Service, ServiceError, Services, WHOLE_HOST,
    check_capacity, widest_tags,
};
use crate::monitoring::telemetry::Reading;
use crate::rpc::protocol::{DrainResponse, RegisterServiceResponse};
use crate::system::tasks;
use crate::text::refusal;

/// How long an operator's change of tags waits for its broadcast. The tags are set either way.
const BROADCAST_WAIT: Duration = Duration::from_secs(2);

/// Check results that follow each other within this time are published together.
const CHECK_WINDOW: Duration = Duration::from_millis(250);

/// The operator's tags.
#[derive(Debug, Clone)]
pub(crate) struct OwnTags {
    pub(crate) current: Tags,
    /// Those of the configuration, which are not written to `file`.
    pub(crate) configured: Tags,
    pub(crate) file: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TagsError {
    #[error("{}", refusal::of_call(.0))]
    Node(#[from] CallError),
    #[error(transparent)]
    File(#[from] FileError),
}

/// The only writer of the node's tags and service records.
#[derive(Debug)]
pub(crate) struct Announcer {
    handle: Handle,
    services: Arc<Services>,
    state_size_limit: usize,
    protocol_version: u8,
    probe_timeout: Duration,
    /// Locked while publishing.
    tags: Mutex<OwnTags>,
}

impl Announcer {
    pub(crate) fn new(
        handle: Handle,
        services: Arc<Services>,
        tags: OwnTags,
        settings: &Settings,
    ) -> Self {
        Self {
            handle,
            services,
            state_size_limit: settings.protocol.state_size_limit,
            protocol_version: settings.protocol_version,
            probe_timeout: settings.protocol.probe_timeout,
            tags: Mutex::new(tags),
        }
    }

    /// Publishes the services now, and in the background whenever they change. That also completes
    /// the change of a client that disconnects early.
    pub(crate) async fn start(self: Arc<Self>) {
        let mut changes = self.services.changes();
        self.sync_or_log().await;
        tasks::spawn(async move {
            while changes.changed().await.is_ok() {
                self.sync_or_log().await;
                sleep(CHECK_WINDOW).await;
            }
        });
    }

    /// Returns this agent's instances as they are announced.
    pub(crate) fn instances(&self) -> Vec<Instance> {
        let own_ip = self.handle.advertise_addr().ip();
        let mut instances = self.services.instances();
        for instance in &mut instances {
            instance.address.take_if(|ip| *ip == own_ip);
        }
        instances
    }

    pub(in crate::agent) const fn services(&self) -> &Arc<Services> {
        &self.services
    }

    /// Returns the metrics of the health checks.
    pub(crate) fn probe_metrics(&self) -> Vec<Reading> {
        self.services.probe_metrics()
    }

    /// Returns the operator's current tags.
    pub(crate) async fn own_tags(&self) -> Tags {
        self.tags.lock().await.current.clone()
    }

    /// Returns the drains and registrations that no file holds.
    pub(crate) fn unsaved_services(&self) -> Tags {
        self.services.unsaved()
    }

    /// Returns the tags that the node would have with these tags of the operator.
    pub(crate) fn with_services(&self, tags: &Tags) -> Tags {
        self.announcement(tags).tags
    }

    fn announcement(&self, own_tags: &Tags) -> Announcement {
        Announcement::new(&self.instances(), &self.services.own_tags(own_tags))
    }

    /// Removes and then sets tags.
    pub(crate) async fn change_tags(&self, set: Tags, delete: &[String]) -> Result<(), TagsError> {
        let mut own = self.tags.lock().await;
        let mut new = own.clone();
        for key in delete {
            new.current.remove(key);
        }
        new.current.extend(set);
        // Agents that read only tags must not lose a service to an operator's tag.
        let instances = self.instances();
        if encode(&widest_tags(&instances, &own.current)).is_ok() {
            encode(&widest_tags(&instances, &new.current)).map_err(CallError::Refused)?;
        }
        self.replace_tags(&mut own, new).await
    }

    /// Applies a reloaded configuration.
    pub(crate) async fn reload(
        &self,
        services: Vec<Service>,
        new: OwnTags,
    ) -> Result<(), TagsError> {
        let mut own = self.tags.lock().await;
        self.services.configure(services);
        let mut replaced = Ok(());
        if own.current == new.current {
            *own = new;
        } else {
            replaced = self.replace_tags(&mut own, new).await;
        }
        drop(own);
        self.sync_or_log().await;
        replaced
    }

    /// Writes the file first, so that no restart undoes the change. Tags that the node refuses are
    /// removed from it again, because the node would not start with them.
    async fn replace_tags(&self, own: &mut OwnTags, mut new: OwnTags) -> Result<(), TagsError> {
        let instances = self.instances();
        for instance in &instances {
            new.current.remove(&instance.tag().0);
        }
        write_tags(&new).await?;
        if let Err(error) = self.publish(&new.current, BROADCAST_WAIT).await {
            new.current.clone_from(&own.current);
            write_tags(&new).await?;
            return Err(error.into());
        }
        *own = new;
        Ok(())
    }

    /// Registers the instances of a JSON document: all of them, or none.
    pub(crate) async fn register(
        &self,
        json: &[u8],
    ) -> Result<RegisterServiceResponse, ServiceError> {
        if self.protocol_version < 3 {
            return Err(ServiceError::Protocol);
        }
        let (services, mut warnings) = service::parse(json)?;
        let ids: BTreeSet<_> = services.iter().map(|it| it.instance.id.clone()).collect();
        let own = self.tags.lock().await;
        let mut instances = self.instances();
        instances.retain(|it| !ids.contains(&it.id));
        instances.extend(services.iter().map(|it| it.instance.clone()));
        check_capacity(&instances, &own.current, self.space_for_records().await?)?;
        self.services.register(services)?;
        drop(own);
        for id in &ids {
            tracing::info!(target: "agent", "Service '{id}' is registered");
        }
        self.sync().await?;
        let drained = self
            .instances()
            .into_iter()
            .filter(|it| it.state == State::Out && ids.contains(&it.id));
        warnings.extend(drained.map(|it| {
            format!(
                "Warning: '{}' stays out of service until its drain is undone",
                it.id
            )
        }));
        let ids = ids.into_iter().collect();
        Ok(RegisterServiceResponse { ids, warnings })
    }

    /// Removes an instance that a client registered.
    pub(crate) async fn deregister(&self, id: &str) -> Result<(), ServiceError> {
        self.services.deregister(id)?;
        tracing::info!(target: "agent", "Service '{id}' is deregistered");
        self.sync().await
    }

    /// Drains with a reason, or else restores, an instance, a service or the [`WHOLE_HOST`].
    pub(crate) async fn set_drain(
        &self,
        name: &str,
        reason: Option<&str>,
    ) -> Result<(), ServiceError> {
        self.services.set_drain(name, reason)?;
        log_drain(name, reason.is_some());
        self.sync().await
    }

    /// As [`Services::replace_drain`], with a line in the log. [`sync_or_log`](Self::sync_or_log) publishes it.
    pub(in crate::agent) fn replace_drain(
        &self,
        drain: (&str, &str),
        seen: Option<&str>,
        reason: Option<&str>,
    ) {
        if self.services.replace_drain(drain, seen, reason) && seen.is_some() != reason.is_some() {
            log_drain(drain.0, reason.is_some());
        }
    }

    /// Returns the id and the service of each instance, including those that the operator announces as tags.
    pub(in crate::agent) async fn offered(&self) -> Vec<(String, String)> {
        let tagged = take_instances(&mut self.own_tags().await, []);
        let all = self.instances().into_iter().chain(tagged);
        all.map(|it| (it.id, it.service)).collect()
    }

    /// Waits until every live member has applied what this agent has published. A `limit` of zero
    /// does not wait.
    pub(in crate::agent) async fn wait_until_applied(
        &self,
        limit: Duration,
    ) -> Result<Applied, WaitError> {
        if limit.is_zero() {
            return Ok(Applied::default());
        }
        let round = (4 * self.probe_timeout).max(Duration::from_secs(2));
        applied::wait(&self.handle, round, limit).await
    }

    /// Waits until an operator's drain, or its end, is applied. A drain then waits for cached DNS answers, or has a
    /// warning if they outlast the `limit`.
    pub(crate) async fn wait_for_drain(
        &self,
        is_out: bool,
        limit: Duration,
    ) -> Result<DrainResponse, WaitError> {
        let began = Instant::now();
        let Applied {
            mut response,
            dns_ttl,
        } = self.wait_until_applied(limit).await?;
        if !is_out || dns_ttl.is_zero() {
            return Ok(response);
        }
        if began.elapsed() + dns_ttl <= limit {
            sleep(dns_ttl).await;
        } else {
            response.warnings.push(format!(
                "Warning: resolvers may use cached DNS answers for another {dns_ttl:?} (dns_ttl), which exceeds the timeout"
            ));
        }
        Ok(response)
    }

    /// Reports success, or a failure with its reason, to the TTL checks of an instance. Returns whether that
    /// changed it.
    pub(crate) async fn heartbeat(
        &self,
        id: &str,
        failure: Option<&str>,
    ) -> Result<bool, ServiceError> {
        let failure = failure.map(|reason| match reason {
            "" => "the service reported a failure",
            reason => reason,
        });
        let is_changed = self.services.heartbeat(id, failure)?;
        if is_changed {
            self.publish_services().await?;
        }
        Ok(is_changed)
    }

    async fn own_state(&self) -> Result<Arc<NodeState>, CallError> {
        let state = self.handle.state(self.handle.name()).await?;
        Ok(state.unwrap_or_default())
    }

    async fn space_for_records(&self) -> Result<usize, CallError> {
        let state = self.own_state().await?;
        let others = state
            .iter()
            .filter(|(key, _)| !key.starts_with(RECORD_PREFIX));
        let sizes =
            others.map(|(key, value)| key.len() + value.text().len() + ENTRY_OVERHEAD_BYTES);
        Ok(self.state_size_limit.saturating_sub(sizes.sum()))
    }

    /// Publishes and saves concurrently, so that a slow or full disk does not hold up a drain.
    async fn sync(&self) -> Result<(), ServiceError> {
        let (published, saved) = tokio::join!(self.publish_services(), self.services.save());
        published?;
        saved
    }

    /// Publishes and saves the services. A change that cannot be saved is in effect all the same.
    pub(in crate::agent) async fn sync_or_log(&self) {
        if let Err(error) = self.sync().await {
            tracing::error!(target: "agent", "Failed to update services: {error}");
        }
    }

    /// Does not wait for the broadcast, which would delay the next change.
    async fn publish_services(&self) -> Result<(), CallError> {
        let own = self.tags.lock().await;
        self.publish(&own.current, Duration::ZERO).await
    }

    /// Sets the node's tags, and waits at most `wait` for their broadcast.
    async fn set_tags(&self, tags: Tags, wait: Duration) -> Result<(), CallError> {
        // The node handles calls in order, so it has the tags when it answers this one.
        let applied = async {
            self.handle.local().await?;
            sleep(wait).await;
            Ok(())
        };
        tokio::select! {
            biased;
            broadcast = self.handle.set_tags(tags) => broadcast.map(drop),
            applied = applied => applied,
        }
    }

    /// Sends the differences to the node. Records are added before the tags change and removed after,
    /// because a tag without records is read as an instance of its own.
    async fn publish(&self, own_tags: &Tags, wait: Duration) -> Result<(), CallError> {
        let Announcement { tags, records, .. } = self.announcement(own_tags);
        let state = self.own_state().await?;
        let mut refused = Vec::new();
        for (key, value) in &records {
            if state.get(key) != Some(value) && self.handle.set_state(key, value).await.is_err() {
                refused.push((key, value));
            }
        }
        if self.handle.local().await?.tags() != tags {
            self.set_tags(tags, wait).await?;
        }
        for (key, _) in state.iter() {
            if key.starts_with(RECORD_PREFIX) && !records.contains_key(key) {
                self.handle.remove_state(key).await?;
            }
        }
        // The removals may have made space. If not, no record is safer than a stale one.
        for (key, value) in refused {
            if let Err(error) = self.handle.set_state(key, value).await {
                self.handle.remove_state(key).await?;
                tracing::error!(target: "agent", "Failed to announce '{key}': {error}");
            }
        }
        Ok(())
    }
}

fn log_drain(name: &str, is_out: bool) {
    let word = if is_out { "out of" } else { "back in" };
    match name {
        WHOLE_HOST => tracing::info!(target: "agent", "This host is taken {word} service"),
        _ => tracing::info!(target: "agent", "Service '{name}' is taken {word} service"),
    }
}

async fn write_tags(own: &OwnTags) -> Result<(), FileError> {
    let Some(path) = own.file.clone() else {
        return Ok(());
    };
    let mut tags = own.current.clone();
    tags.retain(|key, value| own.configured.get(key) != Some(value));
    // The task is cancelled only when the agent exits.
    spawn_blocking(move || save_tags(&path, &tags))
        .await
        .unwrap_or(Ok(()))
}
