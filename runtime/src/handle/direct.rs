//! The handle's methods for messages, requests and replies to one member.

use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::{or, yield_now};
use serf_core::{Instant, Outcome, Request, StreamFailure};

use super::Handle;
use crate::api::error::{CallError, RequestError, SendError};
#[cfg(feature = "internal")]
use crate::api::events::{AGENT_REQUEST_PREFIX, Events};
use crate::command::owner::Accepted;
use crate::command::{Call, CommandSender, Kind, Message, Reply};

/// Causes a turn of the driver when an unfinished request is dropped, so that the driver withdraws it.
struct Withdrawal<'a>(Option<&'a CommandSender>);

impl Drop for Withdrawal<'_> {
    fn drop(&mut self) {
        if let Some(sender) = self.0 {
            sender.wake();
        }
    }
}

impl Handle {
    /// Sends a message of up to 8 MiB to one member and waits for the acknowledgement.
    ///
    /// The member receives it once as [`Event::Message`](serf_core::Event::Message). Up to 16 KiB
    /// need only UDP, and a larger message uses a TCP connection, which is kept for the next. Concurrent messages may
    /// arrive in any order.
    ///
    /// `Ok` means that the message is queued for the member's application and will not be evicted;
    /// see [`Events`](crate::Events).
    ///
    /// 256 messages and requests can be in flight to a member, and further ones wait for a slot. If
    /// you drop the future, the message is cancelled as soon as another needs its slot.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// node.send("web-2", b"take over shard 7").await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if:
    ///
    /// - the member is unknown, has failed or has left;
    /// - the member does not support direct messages (HashiCorp's agents and version 0.1.0);
    /// - the payload is too large;
    /// - the member has too many unread messages;
    /// - no acknowledgement arrives, or the member is marked as failed or leaves first;
    /// - the node is leaving or has stopped.
    pub async fn send(&self, member: &str, payload: &[u8]) -> Result<(), SendError> {
        match self.send_direct(member, payload, None).await? {
            Outcome::Sent(result) => result.map_err(SendError::Unacknowledged),
            _ => unreachable!("a message ends with its own kind of outcome"),
        }
    }

    /// Sends a request to one member and waits up to `timeout` for its reply.
    ///
    /// The member's subscriptions to [`EventFilter::Requests`](crate::EventFilter::Requests) receive it
    /// once. Requests and replies have the transport and the limits of [`send`](Self::send). The timeout
    /// includes any wait for a slot. While the oldest waiting request has used half of its timeout, the newest gets
    /// the next slot.
    ///
    /// Dropping the future withdraws the request: nothing more of it is sent. If it has been sent, the member may
    /// still serve it.
    ///
    /// Payloads that begin with the bytes `b"\xff\x00serf-agent\x00\x9d\xc1\x7e"` are reserved for the `serf` agent, and
    /// no subscription receives them.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// let value = node.request("cache-2", b"user:42", std::time::Duration::from_secs(1)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails for the same reasons as `send`, at the timeout, and if the member runs version 0.1.2 or older. It fails
    /// as soon as no reply can come, with:
    ///
    /// - [`StreamFailure::NoHandler`] if the member has no such subscription, or drops it with the request unread;
    /// - [`StreamFailure::QueueFull`] if the member is overloaded;
    /// - [`StreamFailure::MemberGone`] if the member fails, leaves, or restarts after accepting the request.
    pub async fn request(
        &self,
        member: &str,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<Arc<[u8]>, RequestError> {
        let call = self.send_direct(member, payload, Some(timeout));
        let outcome = match &self.home {
            None => call.await,
            // The node's own timer is late while its thread is busy.
            Some(home) => {
                let expiry = async {
                    home.elapse(timeout).await;
                    Ok(Outcome::Replied(Err(StreamFailure::TimedOut)))
                };
                or(call, expiry).await
            }
        };
        match outcome? {
            Outcome::Replied(result) => result.map_err(RequestError::Unanswered),
            _ => unreachable!("a request ends with its own kind of outcome"),
        }
    }

    /// Returns how long the sender of a request still waits for the reply, or zero if it has given up. It overstates
    /// that by the request's time in transit.
    ///
    /// The node drops the requests that expire unread, so a subscription yields an expired one only while the node's
    /// thread is busy, or after the node has stopped. Call this before work that starts later, and to limit the calls
    /// that the work makes. On turmoil, call it only on the node's host.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle, request: serf_runtime::Request) {
    /// let answer = node.request("db-1", &request.payload, node.time_left(&request)).await;
    /// # }
    /// ```
    #[must_use]
    pub fn time_left(&self, request: &Request) -> Duration {
        request.deadline.since(self.node_time())
    }

    fn node_time(&self) -> Instant {
        self.shared.started + self.uptime()
    }

    /// Replies to a request, without waiting for delivery. The requester takes the first reply, and
    /// ignores a late one. A later [`leave`](Self::leave) delivers the reply first. Once a leave has announced the
    /// departure, this still succeeds, but the requester no longer waits.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) {
    /// use serf_runtime::{Event, EventFilter};
    /// let mut requests = node.subscribe([EventFilter::Requests]);
    /// while let Some(Ok(Event::Request(request))) = requests.next().await {
    ///     if let Err(error) = node.reply(&request, b"pong").await {
    ///         eprintln!("cannot reply to {}: {error}", request.from);
    ///     }
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the payload is too large, the requester has failed or left, 512 replies or 64 MiB of them are in
    /// flight to it, or the node has stopped. A handle from an adapter's `attach` does not wait for the node's thread
    /// with a reply of up to 64 KiB, so it reports only the first and the last of these.
    pub async fn reply(&self, request: &Request, payload: &[u8]) -> Result<(), CallError> {
        let bytes = payload.len();
        let request = request.clone();
        let payload = payload.to_owned();
        let command = |caller: Reply<_>| {
            Kind::with_owner(move |owner, now| {
                let sent = owner.node().reply(&request, Some(&payload), now);
                #[cfg(feature = "internal")]
                if sent.is_ok() {
                    owner.replied(&request.from, &payload);
                }
                owner.accepted(Accepted::Exchange { bytes });
                caller.send(sent);
            })
        };
        if self.home.is_some() && bytes <= self.shared.small_reply {
            let (unawaited, _) = Reply::channel();
            self.shared.sender.send(command(unawaited)).await?;
            // A handler that always has another request must still share its thread.
            yield_now().await;
            return Ok(());
        }
        Ok(self.invoke(command).await?.map(drop)?)
    }

    /// Starts the payload of each request that one `serf` agent sends to another.
    #[cfg(feature = "internal")]
    pub const AGENT_REQUEST_PREFIX: &[u8] = AGENT_REQUEST_PREFIX;

    /// Subscribes to the requests of agents, which every other node refuses. From then on, this node refuses all
    /// other requests. Only for the `serf` agent.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn agent_requests(&self) -> Events {
        self.shared.subscriptions.select_agent_requests()
    }

    async fn send_direct(
        &self,
        member: &str,
        payload: &[u8],
        timeout: Option<Duration>,
    ) -> Result<Outcome, CallError> {
        let member = member.to_owned();
        let payload = payload.to_owned();
        let since = timeout.and(self.home.as_ref()).map(|_| self.node_time());
        let message = Message {
            member,
            payload,
            timeout,
            since,
        };
        // It is declared first, so the driver finds the reply's channel closed.
        let mut withdrawal = Withdrawal(timeout.map(|_| &self.shared.sender));
        let outcome = self.call(Call::Send(message)).await;
        withdrawal.0 = None;
        outcome
    }
}
