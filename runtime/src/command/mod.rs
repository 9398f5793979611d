//! Commands from handles to the driver, and their replies.

pub(crate) mod owner;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use async_channel::{Receiver, Sender, WeakSender, bounded};
use futures_channel::oneshot;
use futures_lite::StreamExt;
use serf_core::keyring::Keyring;
use serf_core::{
    Instant, KeyOperation, LamportTime, Node, Outcome, QueryParams, StateScope, StateWrites, Tags,
};

use self::owner::Owner;
use crate::api::error::{CallError, Stopped};
use crate::api::query::Answers;
use crate::api::state::States;
use crate::api::stats::Stats;
use crate::api::view::View;
use crate::files::{Store, StoredKeys};

/// The queue's capacity. Further callers wait.
const CAPACITY: usize = 64;

/// A request from a [`Handle`](crate::Handle) to the driver.
#[derive(Debug)]
pub struct Command(pub(crate) Kind);

#[derive(Debug)]
pub(crate) enum Kind {
    /// An asynchronous command of the node, which ends with an outcome.
    Call(Call, Reply<Result<Outcome, CallError>>),
    UserEvent(UserEvent, Reply<Result<LamportTime, CallError>>),
    Query(Query, Reply<Result<Answers, CallError>>),
    /// A call that needs only the node, and replies at once.
    WithNode(NodeCall),
    /// With a reply, the seeds apply only while the caller waits for it.
    SetSeeds(SeedList, Option<Reply<()>>),

    Stats(Reply<Stats>),
    View(Reply<View>),
    WriteState(
        StateScope,
        StateWrites,
        Reply<Result<LamportTime, CallError>>,
    ),
    StateDefaults(BTreeMap<String, String>, Reply<Result<(), CallError>>),
    RemoveState(String, Reply<Result<bool, CallError>>),

    States(Reply<States>),
    SaveState(Reply<Option<Store>>),
    /// Takes this peer's latest reason for refusing a stream.
    Refusal(SocketAddr, Reply<Option<String>>),
    /// Why this node's admission rule refused the seed at this address, if it did.
    Rejection(SocketAddr, Reply<Option<String>>),
    /// Replies after this delay.
    Pause(Duration, Reply<()>),

    /// The keyring was saved as of this change count, or failed with this error.
    KeyringSaved(u64, Option<String>),
    StoredKeys(Reply<Option<Arc<Mutex<StoredKeys>>>>),
    /// The keyring file was replaced and has these keys.
    KeyringLoaded(Keyring),
    /// Only causes a turn of the driver.
    Wake,
    Shutdown,
}

impl Kind {
    /// Returns a command that runs `call` on the event loop, with the current time.
    pub(crate) fn with_node(call: impl FnOnce(&mut Node, Instant) + Send + Sync + 'static) -> Self {
        Self::with_owner(|owner, now| call(owner.node(), now))
    }

    /// Like [`with_node`](Self::with_node), for a call that the node's owner must learn of.
    pub(crate) fn with_owner(
        call: impl FnOnce(&mut dyn Owner, Instant) + Send + Sync + 'static,
    ) -> Self {
        Self::WithNode(NodeCall(AssertUnwindSafe(Box::new(call))))
    }
}

type BoxedCall = Box<dyn FnOnce(&mut dyn Owner, Instant) + Send + Sync>;

/// The wrapper keeps [`Command`] unwind safe: a call runs once, so it has no state to observe after a panic.
pub(crate) struct NodeCall(pub(crate) AssertUnwindSafe<BoxedCall>);

impl fmt::Debug for NodeCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeCall")
    }
}

#[derive(Debug)]
pub(crate) enum Call {
    Join {
        seeds: Vec<SocketAddr>,
        replay: bool,
        /// One peer is enough.
        any: bool,
    },
    Leave,
    ForceLeave {
        name: String,
        prune: bool,
    },
    SetTags(Tags),
    /// Each key with its new value, or without one to remove it.
    ChangeTags(Vec<(String, Option<String>)>),
    Keys(KeyOperation),
    Send(Message),
}

/// A query to be sent.
#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) name: String,
    pub(crate) payload: Vec<u8>,
    pub(crate) params: QueryParams,
}

/// A user event to be sent.
#[derive(Debug)]
pub(crate) struct UserEvent {
    pub(crate) name: String,
    pub(crate) payload: Vec<u8>,
    pub(crate) coalesce: bool,
}

/// A message to one member, or with a timeout, a request.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) member: String,
    pub(crate) payload: Vec<u8>,
    pub(crate) timeout: Option<Duration>,
    /// When the timeout began on the node's clock, if the caller has a timer of its own.
    pub(crate) since: Option<Instant>,
}

/// The addresses that a node may join. One that has selected a loopback address to advertise is
/// limited to those of its own host, because other hosts could not answer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reach(pub(crate) Option<Vec<IpAddr>>);

impl Reach {
    pub(crate) fn includes(&self, addr: &SocketAddr) -> bool {
        let ip = addr.ip().to_canonical();
        ip.is_loopback()
            || ip.is_unspecified()
            || self.0.as_ref().is_none_or(|own| own.contains(&ip))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct SeedList {
    pub(crate) addrs: Vec<SocketAddr>,
    pub(crate) names: Vec<(String, u16)>,
    pub(crate) replay: bool,
    pub(crate) reach: Reach,
}

/// The reply channel of one command. Dropping it reports that the node has stopped.
#[derive(Debug)]
pub(crate) struct Reply<T>(oneshot::Sender<T>);

// A reply is sent whole or not at all, so a panic cannot leave one in a broken state.
impl<T> UnwindSafe for Reply<T> {}
impl<T> RefUnwindSafe for Reply<T> {}

impl<T> Reply<T> {
    pub(crate) fn channel() -> (Self, oneshot::Receiver<T>) {
        let (sender, answer) = oneshot::channel();
        (Self(sender), answer)
    }

    pub(crate) fn send(self, answer: T) {
        // Fails only if the caller's future was dropped.
        let _ = self.0.send(answer);
    }

    /// Returns true if the caller's future was dropped.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.is_canceled()
    }

    /// Wakes `waker` once the caller's future is dropped, or now if it has been.
    pub(crate) fn wake_if_abandoned(&mut self, waker: &Waker) {
        if self
            .0
            .poll_canceled(&mut Context::from_waker(waker))
            .is_ready()
        {
            waker.wake_by_ref();
        }
    }
}

/// The handle's half of the queue.
#[derive(Debug, Clone)]
pub(crate) struct CommandSender(Sender<Command>);

impl CommandSender {
    pub(crate) async fn invoke<T>(
        &self,
        kind: impl FnOnce(Reply<T>) -> Kind,
    ) -> Result<T, Stopped> {
        self.submit(kind).await.await.map_err(|_| Stopped)
    }

    /// Queues a command and returns the channel of its reply, which closes if the node stops.
    pub(crate) async fn submit<T>(
        &self,
        kind: impl FnOnce(Reply<T>) -> Kind,
    ) -> oneshot::Receiver<T> {
        let (reply, answer) = Reply::channel();
        let _ = self.send(kind(reply)).await;
        answer
    }

    pub(crate) async fn send(&self, kind: Kind) -> Result<(), Stopped> {
        self.0.send(Command(kind)).await.map_err(|_| Stopped)
    }

    /// Causes a turn of the driver, without waiting.
    pub(crate) fn wake(&self) {
        // If the queue is full, the driver has a turn anyway.
        let _ = self.0.try_send(Command(Kind::Wake));
    }

    pub(crate) fn downgrade(&self) -> WeakCommandSender {
        WeakCommandSender(self.0.downgrade())
    }
}

/// A sender for the node's own threads, which does not keep it running.
#[derive(Debug, Clone)]
pub(crate) struct WeakCommandSender(WeakSender<Command>);

impl WeakCommandSender {
    /// Returns `None` once the last handle is dropped.
    pub(crate) fn upgrade(&self) -> Option<CommandSender> {
        self.0.upgrade().map(CommandSender)
    }

    /// Blocks while the queue is full. Does nothing once the last handle is dropped.
    pub(crate) fn send_blocking(&self, kind: Kind) {
        if let Some(commands) = self.0.upgrade() {
            // Fails only if the node has stopped.
            let _ = commands.send_blocking(Command(kind));
        }
    }
}

impl Wake for WeakCommandSender {
    fn wake(self: Arc<Self>) {
        if let Some(commands) = self.upgrade() {
            commands.wake();
        }
    }
}

/// The queue of commands from all handles, which the adapter forwards to the driver.
#[derive(Debug)]
pub struct Commands(Pin<Box<Receiver<Command>>>);

impl Commands {
    /// Waits for the next command. Returns `None` once the last handle is dropped.
    ///
    /// This method is cancel safe and does not allocate when called again after cancellation.
    pub async fn next(&mut self) -> Option<Command> {
        self.0.next().await
    }

    pub(crate) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Command>> {
        self.0.poll_next(cx)
    }

    /// Returns the next command if one is queued.
    pub fn try_next(&mut self) -> Option<Command> {
        self.0.try_recv().ok()
    }
}

impl Drop for Commands {
    /// Also drops the queued commands, whose callers would otherwise wait until the last handle is
    /// dropped.
    fn drop(&mut self) {
        self.0.close();
        while self.try_next().is_some() {}
    }
}

pub(crate) fn channel() -> (CommandSender, Commands) {
    let (sender, receiver) = bounded(CAPACITY);
    (CommandSender(sender), Commands(Box::pin(receiver)))
}

#[cfg(test)]
mod tests {
    use futures_lite::future::{self, block_on};

    use super::*;

    #[test]
    fn a_queued_command_fails_when_the_node_stops() {
        let (sender, commands) = channel();
        block_on(async {
            let call = async { sender.invoke(Kind::Stats).await };
            let stop = async {
                future::yield_now().await;
                drop(commands);
            };
            let (answer, ()) = future::zip(call, stop).await;
            assert_eq!(answer, Err(Stopped));
            assert_eq!(sender.send(Kind::Shutdown).await, Err(Stopped));
        });
    }

    #[test]
    fn commands_end_with_the_last_handle() {
        let (sender, mut commands) = channel();
        drop(sender);
        assert!(block_on(commands.next()).is_none());
    }
}
