//! The application's handle to its node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_channel::Sender;
use serf_core::{
    Coordinate, Instant, KeyOperation, KeyReport, LamportTime, Member, Name, NoAnswer, Node,
    Outcome, QueryKey, QueryParams, Tags,
};

use crate::adapter::Resolver;
use crate::assembly::Machine;
use crate::command::{Call, CommandSender, Kind, Query, Reply, UserEvent};
use crate::driver::owner::Accepted;
use crate::end::{End, EndError};
use crate::error::{AnswerError, CallError, Stopped};
use crate::events::{EventFilter, Events, Subscriptions};
use crate::portable::{ApplicationTask, Clocks, Random};
use crate::query::Answers;
use crate::stats::Stats;
use crate::view::View;

/// A handle to a running node. Clones are cheap and refer to the same node.
///
/// Dropping the last handle stops the node like [`Handle::shutdown`], and peers see it fail. Call
/// [`Handle::leave`] first to leave gracefully.
///
/// Unless noted otherwise, dropping a method's future discards the result but does not undo the
/// operation.
#[derive(Debug, Clone)]
pub struct Handle {
    pub(crate) shared: Arc<Shared>,
}

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) name: Name,
    pub(crate) machine: Machine,
    pub(crate) bind_addr: SocketAddr,
    pub(crate) advertise_addr: SocketAddr,
    /// True if the advertised address was selected automatically.
    pub(crate) advertise_chosen: bool,
    pub(crate) sender: CommandSender,
    pub(crate) tasks: Sender<ApplicationTask>,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) end: End,
    pub(crate) resolver: Resolver,
    pub(crate) clocks: Arc<dyn Clocks>,
    pub(crate) random: Random,
    pub(crate) has_admission_rule: bool,
}

impl Handle {
    pub(crate) fn new(shared: Shared) -> Self {
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Returns the node's name.
    #[must_use]
    pub fn name(&self) -> &Name {
        &self.shared.name
    }

    /// Returns the bound address, including the assigned port if port 0 was requested.
    #[must_use]
    pub fn bind_addr(&self) -> SocketAddr {
        self.shared.bind_addr
    }

    /// Returns the address advertised to other members.
    #[must_use]
    pub fn advertise_addr(&self) -> SocketAddr {
        self.shared.advertise_addr
    }

    /// Leaves the cluster gracefully.
    ///
    /// Broadcasts the leave, waits for it to propagate, and stops the node. Its sockets are closed
    /// when this returns.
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

    /// Broadcasts a user event and returns its Lamport time, without waiting for delivery.
    ///
    /// Each member, including this one, receives it as [`Event::User`](serf_core::Event::User).
    /// With `coalesce`, receivers may deliver only the latest of a burst of events with this name.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// node.user_event("deploy", b"v1.4.2", false).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// Waits while the node is [congested](serf_core::Node::is_congested). Dropping the future
    /// while it waits cancels the event.
    ///
    /// Members deliver this node's events in order and at most once; [`serf_core::UserEvent`] lists
    /// the exceptions. A member that cannot recover a lost event by repair emits
    /// [`EventsMissed`](serf_core::Event::EventsMissed).
    ///
    /// # Errors
    /// Fails if the event exceeds
    /// [`user_event_size_limit`](serf_core::Config::user_event_size_limit), or the node is leaving
    /// or has stopped.
    pub async fn user_event(
        &self,
        name: &str,
        payload: &[u8],
        coalesce: bool,
    ) -> Result<LamportTime, CallError> {
        let event = UserEvent {
            name: name.to_owned(),
            payload: payload.to_owned(),
            coalesce,
        };
        self.invoke(|reply| Kind::UserEvent(event, reply)).await?
    }

    /// Broadcasts several events in order, each given as name, payload and `coalesce`.
    ///
    /// This is faster than awaiting [`user_event`](Self::user_event) for each, because the events reach
    /// the node together. It returns one result per event; a refused event does not stop the others.
    pub async fn user_events(
        &self,
        events: &[(&str, &[u8], bool)],
    ) -> Vec<Result<LamportTime, CallError>> {
        let mut replies = Vec::with_capacity(events.len());
        for &(name, payload, coalesce) in events {
            let event = UserEvent {
                name: name.to_owned(),
                payload: payload.to_owned(),
                coalesce,
            };
            let command = |reply| Kind::UserEvent(event, reply);
            replies.push(self.shared.sender.submit(command).await);
        }
        let mut results = Vec::with_capacity(replies.len());
        for reply in replies {
            results.push(reply.await.unwrap_or_else(|_| Err(Stopped.into())));
        }
        results
    }

    /// Sends a query to all members that match the filters in `params`, including this one.
    ///
    /// Members receive it as [`Event::Query`](serf_core::Event::Query). The returned stream ends
    /// when all of them have responded or declined, or when the query times out.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// use serf_runtime::QueryParams;
    /// let mut answers = node.query("load", b"", QueryParams::default()).await?;
    /// while let Some(answer) = answers.next().await {
    ///     println!("{answer:?}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the query exceeds [`query_size_limit`](serf_core::Config::query_size_limit) or one
    /// packet, a filter is invalid, or the node is leaving or has stopped.
    pub async fn query(
        &self,
        name: &str,
        payload: &[u8],
        params: QueryParams,
    ) -> Result<Answers, CallError> {
        let query = Query {
            name: name.to_owned(),
            payload: payload.to_owned(),
            params,
        };
        self.invoke(|reply| Kind::Query(query, reply)).await?
    }

    /// Responds to a query received as [`Event::Query`](serf_core::Event::Query).
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// use serf_runtime::Event;
    /// let mut events = node.events();
    /// while let Some(event) = events.next().await {
    ///     if let Event::Query(query) = event? {
    ///         node.respond(query.key, b"0.42").await?;
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the query was already answered or has expired, the payload exceeds
    /// [`query_response_size_limit`](serf_core::Config::query_response_size_limit), or the node has
    /// stopped.
    pub async fn respond(&self, query: QueryKey, payload: &[u8]) -> Result<(), AnswerError> {
        let bytes = payload.len();
        let payload = payload.to_owned();
        let respond = move |node: &mut Node, now| node.respond(query, &payload, now);
        Ok(self.submit(Accepted::Respond { bytes }, respond).await??)
    }

    /// Declines a query, so that the requester does not wait for this node.
    ///
    /// # Errors
    /// Fails if the query was already answered or has expired, or the node has stopped.
    pub async fn decline(&self, query: QueryKey, why: NoAnswer) -> Result<(), AnswerError> {
        let decline = move |node: &mut Node, now| node.decline(query, why, now);
        Ok(self
            .submit(Accepted::Respond { bytes: 0 }, decline)
            .await??)
    }

    /// Runs a keyring operation on every member, including this one, and waits for all responses or
    /// the timeout. The report lists the members that succeeded, failed and did not respond.
    ///
    /// To rotate keys, install the new key, use it, then remove the old one. Start each step only
    /// when the previous report is [complete](KeyReport::is_complete).
    ///
    /// # Errors
    /// Fails if too many queries are in flight, or the node is leaving or has stopped.
    pub async fn key_operation(&self, operation: KeyOperation) -> Result<KeyReport, CallError> {
        match self.call(Call::Keys(operation)).await? {
            Outcome::Keys(report) => Ok(report),
            _ => unreachable!("a key operation ends with its own kind of outcome"),
        }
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

    /// Returns the node's current keys, or `None` if it does not encrypt.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn keyring(&self) -> Result<Option<crate::Keyring>, Stopped> {
        self.with_node(|node, _| node.keyring().cloned()).await
    }

    /// Writes the key-value state to the node's store now, instead of within a second. Returns that store,
    /// whose [`flush`](crate::files::Store::flush) waits for the disk, or `None` without a snapshot.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn save_state(&self) -> Result<Option<crate::files::Store>, Stopped> {
        self.invoke(Kind::SaveState).await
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

    /// Returns the node's current statistics.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn stats(&self) -> Result<Stats, Stopped> {
        self.invoke(Kind::Stats).await
    }

    /// Subscribes to all future events except requests. A slow subscriber does not block the node or other subscribers;
    /// see [`Events`].
    ///
    /// To avoid missing a change, subscribe before calling [`members`](Self::members).
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// let mut events = node.events();
    /// while let Some(event) = events.next().await {
    ///     match event {
    ///         Ok(event) => println!("{event:?}"),
    ///         Err(lagged) => eprintln!("missed {} events", lagged.missed),
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn events(&self) -> Events {
        self.shared.subscriptions.subscribe()
    }

    /// Subscribes to the future events that match any of `filters`. Other events take no space in its
    /// buffer.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) {
    /// use serf_runtime::EventFilter;
    /// let mut events = node.subscribe([EventFilter::Members, EventFilter::user_event("deploy")]);
    /// while let Some(event) = events.next().await {
    ///     println!("{event:?}");
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn subscribe(&self, filters: impl IntoIterator<Item = EventFilter>) -> Events {
        self.shared.subscriptions.select(Vec::from_iter(filters))
    }

    /// Stops the node without leaving, so peers see it fail. Its sockets are closed when this
    /// returns. Has no effect on a stopped node.
    pub async fn shutdown(&self) {
        if self.shared.sender.send(Kind::Shutdown).await.is_ok() {
            self.stopped().await;
        }
    }

    /// Waits until the node has stopped. Use [`ended`](Self::ended) to get the reason.
    pub async fn stopped(&self) {
        let _ = self.ended().await;
    }

    /// Waits until the node has stopped. Returns `Ok` after a leave or shutdown.
    ///
    /// # Errors
    /// Fails if the node stopped unexpectedly, usually after losing a name conflict. The program
    /// should exit with this error rather than restart the node with the same options.
    pub async fn ended(&self) -> Result<(), EndError> {
        self.shared.end.wait().await
    }

    /// Sends a command and waits for its reply.
    pub(crate) async fn invoke<T>(
        &self,
        kind: impl FnOnce(Reply<T>) -> Kind,
    ) -> Result<T, Stopped> {
        self.shared.sender.invoke(kind).await
    }

    /// Runs `call` on the event loop and returns its result.
    pub(crate) async fn with_node<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut Node, Instant) -> T + Send + Sync + 'static,
    ) -> Result<T, Stopped> {
        let command = |reply: Reply<T>| Kind::with_node(|node, now| reply.send(call(node, now)));
        self.invoke(command).await
    }

    /// Like [`with_node`](Self::with_node), and reports the call to the node's owner as `command`.
    pub(crate) async fn submit<T: Send + 'static>(
        &self,
        command: Accepted<'static>,
        call: impl FnOnce(&mut Node, Instant) -> T + Send + Sync + 'static,
    ) -> Result<T, Stopped> {
        let kind = |reply: Reply<T>| {
            Kind::with_owner(move |owner, now| {
                let result = call(owner.node(), now);
                owner.accepted(command);
                reply.send(result);
            })
        };
        self.invoke(kind).await
    }

    pub(crate) async fn call(&self, call: Call) -> Result<Outcome, CallError> {
        self.invoke(|reply| Kind::Call(call, reply)).await?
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
    /// [`broadcast_timeout`](serf_core::Config::broadcast_timeout). Also `true` if there were no
    /// peers.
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
