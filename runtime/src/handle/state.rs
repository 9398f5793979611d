//! The key-value methods of [`Handle`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{LamportTime, NodeState, StateScope, StateWrites};

use super::Handle;
use crate::api::error::{CallError, Stopped};
use crate::api::state::{StateChanges, States};
use crate::command::Kind;

impl Handle {
    /// Shorthand for [`write_state`](Self::write_state) that sets one of this node's keys.
    ///
    /// # Errors
    /// See [`write_state`](Self::write_state).
    pub async fn set_state(
        &self,
        key: impl Into<String>,
        value: impl Into<String>,
    ) -> Result<LamportTime, CallError> {
        self.write_state(StateScope::Local, StateWrites::new().set(key, value))
            .await
    }

    /// Shorthand for [`write_state`](Self::write_state) that sets one of this node's keys with a time to live. The
    /// key expires on all members unless it is set again, and is not persisted.
    ///
    /// # Errors
    /// See [`write_state`](Self::write_state).
    #[doc(hidden)]
    pub async fn set_state_for(
        &self,
        key: impl Into<String>,
        value: impl Into<String>,
        ttl: Duration,
    ) -> Result<LamportTime, CallError> {
        self.write_state(
            StateScope::Local,
            StateWrites::new().set(key, value).ttl(ttl),
        )
        .await
    }

    /// Sets and removes this node's keys, the cluster's, or both. They are replicated to current and future members.
    /// Returns the new version, which is higher than any that this node has seen.
    ///
    /// The write takes effect locally at once. The call then waits while the node is congested, but not for
    /// delivery. With a [snapshot](crate::Options::snapshot), the state is saved in `SNAPSHOT.store` and
    /// survives restarts.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// use serf_runtime::{StateWrites, StateScope};
    /// node.write_state(StateScope::Cluster, StateWrites::new().set("config/max", "10")).await?;
    /// assert_eq!(node.states().await?.cluster().get("config/max"), Some("10"));
    /// # Ok(()) }
    /// ```
    ///
    /// This supersedes `set_state_for`, which keeps working and equals a local write with [`StateWrites::ttl`].
    ///
    /// # Errors
    /// Fails if a key is empty or longer than 256 bytes, the state would exceed
    /// [`state_size_limit`](serf_core::Config::state_size_limit), or the node is leaving or has stopped.
    /// [`Node::write_state`](serf_core::Node::write_state) has the details.
    pub async fn write_state(
        &self,
        scope: StateScope,
        writes: StateWrites,
    ) -> Result<LamportTime, CallError> {
        let write = |reply| Kind::WriteState(scope, writes, reply);
        self.invoke(write).await?
    }

    /// Replaces this node's defaults: local keys that [`States::newest`] returns only if the key was
    /// never written. They are not persisted.
    ///
    /// # Errors
    /// See [`write_state`](Self::write_state).
    pub async fn set_state_defaults(
        &self,
        defaults: BTreeMap<String, String>,
    ) -> Result<(), CallError> {
        let set = |reply| Kind::StateDefaults(defaults, reply);
        self.invoke(set).await?
    }

    /// Removes a key from this node's state and returns whether it was present, which
    /// [`write_state`](Self::write_state) does not report.
    ///
    /// # Errors
    /// Fails if the node is leaving or has stopped.
    pub async fn remove_state(&self, key: impl Into<String>) -> Result<bool, CallError> {
        let key = key.into();
        self.invoke(|reply| Kind::RemoveState(key, reply)).await?
    }

    /// Returns the key-value state of a member or of this node, or `None` if it is unknown or has
    /// no state.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn state(&self, member: &str) -> Result<Option<Arc<NodeState>>, Stopped> {
        let member = member.to_owned();
        self.with_node(move |node, _| node.state(&member)).await
    }

    /// Returns a live view of the members' and the cluster's keys, which is cheap to read repeatedly.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn states(&self) -> Result<States, Stopped> {
        self.invoke(Kind::States).await
    }

    /// Watches the keys that start with `prefix` in every member's state. Yields the current values
    /// first, then changes.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut changes = node.watch_state("config/").await?;
    /// while let Ok(change) = changes.next().await {
    ///     println!("{}: {} = {:?}", change.member, change.key, change.value);
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn watch_state(&self, prefix: impl Into<String>) -> Result<StateChanges, Stopped> {
        Ok(StateChanges::new(
            self.states().await?,
            StateScope::Local,
            prefix.into(),
        ))
    }

    /// Watches the cluster's keys that start with `prefix`. Yields the current values first.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn watch_cluster_state(
        &self,
        prefix: impl Into<String>,
    ) -> Result<StateChanges, Stopped> {
        Ok(StateChanges::new(
            self.states().await?,
            StateScope::Cluster,
            prefix.into(),
        ))
    }

    /// Writes the key-value state to the node's store now, instead of within a second. Returns that store,
    /// whose [`flush`](crate::files::Store::flush) waits for the disk, or `None` without a snapshot.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn save_state(&self) -> Result<Option<crate::files::Store>, Stopped> {
        self.invoke(Kind::SaveState).await
    }
}
