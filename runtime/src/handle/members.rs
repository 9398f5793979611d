//! The handle's methods for membership: the member list, tags, leaves and bans.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Coordinate, Member, Name, Outcome, Tags};

use super::Handle;
use crate::api::error::{CallError, Stopped};
use crate::api::view::View;
use crate::command::owner::Accepted;
use crate::command::{Call, Kind};

impl Handle {
    /// Returns a live view of the members, which is cheap to read and can be watched for changes.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut view = node.view().await?;
    /// while view.changed().await.is_ok() {
    ///     println!("{} members are alive", view.alive().len());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn view(&self) -> Result<View, Stopped> {
        self.invoke(Kind::View).await
    }

    /// Returns all known members of any status, including this node, in unspecified order.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// for member in node.members().await? {
    ///     println!("{} at {}", member.name(), member.addr());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn members(&self) -> Result<Vec<Member>, Stopped> {
        self.with_node(|node, _| node.members().collect()).await
    }

    /// Returns this node's own member record.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn local(&self) -> Result<Member, Stopped> {
        self.with_node(|node, _| node.local()).await
    }

    /// Returns the network coordinate of a member or of this node. [`Coordinate::distance_to`]
    /// estimates the round-trip time between two coordinates.
    ///
    /// Returns `None` if the member or its coordinate is unknown, or
    /// [`coordinates`](serf_core::Config::coordinates) are disabled.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn coordinate(&self, member: &str) -> Result<Option<Coordinate>, Stopped> {
        let member = member.to_owned();
        self.with_node(move |node, _| node.coordinate(&member))
            .await
    }

    /// Replaces all of the node's tags and broadcasts the change.
    ///
    /// Returns once this node has [finished its part](serf_core::Outcome::Spread) of the broadcast.
    /// Other members may receive the change later.
    ///
    /// # Errors
    /// Fails if the tags are too large, or the node is leaving or has stopped.
    pub async fn set_tags(&self, tags: Tags) -> Result<Spread, CallError> {
        self.spread(Call::SetTags(tags)).await
    }

    /// Sets one tag and broadcasts the change. The update is atomic, so concurrent calls for other
    /// tags are not lost.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// node.set_tag("draining", "true").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// See [`set_tags`](Self::set_tags).
    pub async fn set_tag(
        &self,
        key: impl Into<String>,
        value: impl Into<String>,
    ) -> Result<Spread, CallError> {
        let changes = vec![(key.into(), Some(value.into()))];
        self.spread(Call::ChangeTags(changes)).await
    }

    /// Atomically removes one tag, if present, and broadcasts the change.
    ///
    /// # Errors
    /// Fails if the node is leaving or has stopped.
    pub async fn remove_tag(&self, key: impl Into<String>) -> Result<Spread, CallError> {
        self.spread(Call::ChangeTags(vec![(key.into(), None)]))
            .await
    }

    /// Leaves the cluster gracefully.
    ///
    /// Delivers the [replies](Self::reply) in flight, broadcasts the leave, waits for it to propagate, and stops the
    /// node. Its sockets are closed when this returns. Requests that have no reply when the node announces its
    /// departure fail, so answer them first. It waits for the replies for at most twice
    /// [`stream_timeout`](serf_core::Config::stream_timeout).
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// if !node.leave().await?.complete {
    ///     eprintln!("some members may see this node as failed");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the node is already leaving or has stopped.
    pub async fn leave(&self) -> Result<Left, CallError> {
        let Spread { complete, packets } = self.spread(Call::Leave).await?;
        self.stopped().await;
        Ok(Left { complete, packets })
    }

    /// Marks a failed member as left, so that the cluster stops trying to reconnect to it. With
    /// `prune`, it is also removed from member lists. An unknown name is not an error.
    ///
    /// # Errors
    /// Fails if the node is leaving or has stopped.
    pub async fn force_leave(&self, name: &str, prune: bool) -> Result<Spread, CallError> {
        let name = name.to_owned();
        self.spread(Call::ForceLeave { name, prune }).await
    }

    /// Returns whether this node has learned, within the last five minutes, that a member which it does not
    /// list has left or was forced to leave. It is `false` for a member that the node lists.
    /// The agent uses this to forget failures that it has saved.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    #[doc(hidden)]
    pub async fn has_pending_leave(&self, member: &str) -> Result<bool, Stopped> {
        let member = member.to_owned();
        self.with_node(move |node, _| node.has_pending_leave(&member))
            .await
    }

    /// Replaces the names that this node bans: it removes those members and ignores them, even if they
    /// are still running. Other nodes are not affected; see [`Node::set_bans`](serf_core::Node::set_bans).
    ///
    /// # Errors
    /// The node has stopped.
    pub async fn set_bans(&self, names: Vec<Name>) -> Result<(), Stopped> {
        self.submit(Accepted::SetBans, move |node, now| {
            node.set_bans(&names, now)
        })
        .await
    }

    /// Replaces the bans like [`set_bans`](Self::set_bans), each with its time since 1970, and voids the
    /// members' later writes; see [`Node::set_bans_since`](serf_core::Node::set_bans_since).
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn set_bans_since(&self, bans: BTreeMap<Name, Duration>) -> Result<(), Stopped> {
        self.submit(Accepted::SetBans, move |node, now| {
            node.set_bans_since(&bans, now)
        })
        .await
    }

    async fn spread(&self, call: Call) -> Result<Spread, CallError> {
        match self.call(call).await? {
            Outcome::Spread { complete, packets } => Ok(Spread { complete, packets }),
            _ => unreachable!("only a join ends otherwise"),
        }
    }
}

/// The result of a graceful leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Left {
    /// Whether the leave was fully transmitted within
    /// [`broadcast_timeout`](serf_core::Config::broadcast_timeout), and a member that stays has acknowledged it. No
    /// ack is needed if all peers are leaving or gone. It is `false` if the node has departed with a reply in flight.
    pub complete: bool,
    /// The number of packets that carried the leave.
    pub packets: u32,
}

/// The result of a broadcast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spread {
    /// Whether the message was fully transmitted within
    /// [`broadcast_timeout`](serf_core::Config::broadcast_timeout). Also `true` if there were no
    /// peers. Transmission continues after a timeout.
    pub complete: bool,
    /// The number of packets that have carried the message so far.
    pub packets: u32,
}
