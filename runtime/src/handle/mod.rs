//! What an application calls. A method queues a command for the node and awaits the reply.
//!
//! This file has the node's identity and its end, and each other file has the methods for one subject.

mod direct;
mod events;
pub(crate) mod home;
mod join;
mod join_options;
mod keys;
mod members;
mod state;
mod stop;
mod tasks;

use std::net::SocketAddr;
use std::sync::Arc;

use async_channel::Sender;
use serf_core::{Instant, Name, Node, Outcome, Reachability};

use self::home::Home;
pub use self::join::Joined;
pub use self::join_options::JoinOptions;
pub use self::keys::ReloadError;
pub use self::members::{Left, Spread};
pub use self::tasks::{Spawned, TimeoutError};
use crate::api::end::{End, EndError};
use crate::api::error::{CallError, Stopped};
use crate::api::events::Subscriptions;
use crate::api::stats::Stats;
use crate::api::stop::StopRequest;
use crate::command::owner::Accepted;
use crate::command::{Call, CommandSender, Kind, Reply};
use crate::platform::clock::Clocks;
use crate::platform::machine::Machine;
use crate::platform::random::Random;
use crate::platform::resolver::Resolver;
use crate::platform::tasks::ApplicationTask;

/// A handle to a running node. Clones are cheap and refer to the same node.
///
/// Most programs need only a few of its methods:
///
/// | To | Call |
/// |---|---|
/// | enter a cluster | [`join`](Self::join), or [`join_with`](Self::join_with) to retry |
/// | list the members, or find the owner of a key | [`view`](Self::view) |
/// | receive events, messages and requests | [`subscribe`](Self::subscribe) |
/// | tell all members | [`user_event`](Self::user_event) |
/// | ask one member, or all | [`request`](Self::request), [`query`](Self::query) |
/// | publish a value | [`set_tag`](Self::set_tag), [`set_state`](Self::set_state) or [`write_state`](Self::write_state) |
/// | stop | [`leave`](Self::leave) |
///
/// Dropping the last handle stops the node like [`Handle::shutdown`], and peers see it fail. Call
/// [`Handle::leave`] first to leave gracefully.
///
/// Unless noted otherwise, dropping a method's future discards the result but does not undo the
/// operation.
#[derive(Debug, Clone)]
pub struct Handle {
    pub(crate) shared: Arc<Shared>,
    /// The executor of this handle's timers and tasks, unless that is the node's.
    pub(crate) home: Option<Arc<Home>>,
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
    pub(crate) stop: StopRequest,
    pub(crate) resolver: Resolver,
    /// The node's time at which its uptime was zero.
    pub(crate) started: Instant,
    pub(crate) clocks: Arc<dyn Clocks>,
    pub(crate) random: Random,
    /// A size at which 512 replies to one member are well within the node's limit on their bytes in flight.
    pub(crate) small_reply: usize,
    pub(crate) has_admission_rule: bool,
}

impl Handle {
    pub(crate) fn new(shared: Shared) -> Self {
        Self {
            shared: Arc::new(shared),
            home: None,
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

    /// Returns the node's current statistics.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn stats(&self) -> Result<Stats, Stopped> {
        self.invoke(Kind::Stats).await
    }

    /// Returns whether the node seems cut off or in a minority, and which peers it reaches only through a
    /// relay or over a stream. It takes time linear in the number of members.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn reachability(&self) -> Result<Reachability, Stopped> {
        Ok(self.stats().await?.reachability)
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
    /// should exit with this error rather than restart the node with the same options. If the node's runtime or
    /// executor is dropped, this is [`EndError::Interrupted`], and the sockets are closed.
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
}
