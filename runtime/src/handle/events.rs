//! The handle's methods for subscriptions, user events and queries.

use serf_core::{LamportTime, NoAnswer, Node, QueryKey, QueryParams};

use super::Handle;
use crate::api::error::{AnswerError, CallError, Stopped};
use crate::api::events::{EventFilter, Events, Sharing};
use crate::api::query::Answers;
use crate::command::owner::Accepted;
use crate::command::{Kind, Query, UserEvent};

impl Handle {
    /// Subscribes to the future events that match any of `filters`. Other events take no space in its
    /// buffer. A slow subscriber does not block the node or other subscribers; see [`Events`].
    ///
    /// To avoid missing a change, subscribe before calling [`members`](Self::members).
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

    /// Subscribes like [`subscribe`](Self::subscribe) for several subscribers, such as one on each core. Each message
    /// and request goes to exactly one of them, and every other event to all.
    ///
    /// If a subscriber is dropped, the others get its share, including what it has not read.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) {
    /// use serf_runtime::{Event, EventFilter, Sharing};
    /// for mut requests in node.subscribe_shared([EventFilter::Requests], Sharing::in_turn(4)) {
    ///     let worker = node.clone();
    ///     node.spawn(async move {
    ///         while let Some(Ok(Event::Request(request))) = requests.next().await {
    ///             let _ = worker.reply(&request, b"pong").await;
    ///         }
    ///     });
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn subscribe_shared(
        &self,
        filters: impl IntoIterator<Item = EventFilter>,
        sharing: Sharing,
    ) -> Vec<Events> {
        let filters = Vec::from_iter(filters);
        self.shared.subscriptions.share(filters, sharing)
    }

    /// Shorthand for [`subscribe`](Self::subscribe) with every filter except [`EventFilter::Requests`].
    #[must_use]
    pub fn events(&self) -> Events {
        self.subscribe(EventFilter::DEFAULT)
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
    /// use serf_runtime::{Event, EventFilter};
    /// let mut events = node.subscribe([EventFilter::Queries]);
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
}
