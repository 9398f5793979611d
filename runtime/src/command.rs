//! Commands from handles to the driver, and their replies.

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_channel::{Receiver, Sender, WeakSender, bounded};
use futures_lite::{StreamExt, future};
use serf_core::keyring::Keyring;
use serf_core::{
    Coordinate, KeyOperation, LamportTime, Member, Name, NoAnswer, NodeState, Outcome, QueryKey,
    QueryParams, Request, RespondError, StateBatch, StateScope, Tags,
};
use std::net::SocketAddr;

use crate::error::{CallError, Stopped};
use crate::query::Answers;
use crate::reload::StoredKeys;
use crate::seeds::SeedList;
use crate::sends::Message;
use crate::state::States;
use crate::stats::Stats;
use crate::view::View;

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
    Query(Question, Reply<Result<Answers, CallError>>),
    Respond(QueryKey, Vec<u8>, Reply<Result<(), RespondError>>),
    Decline(QueryKey, NoAnswer, Reply<Result<(), RespondError>>),
    /// A reply to a request.
    Reply(Request, Vec<u8>, Reply<Result<(), CallError>>),
    Coordinate(String, Reply<Option<Coordinate>>),
    SetBans(Vec<Name>, Reply<()>),
    SetBansSince(BTreeMap<Name, Duration>, Reply<()>),
    /// With a reply, the seeds apply only while the caller waits for it.
    SetSeeds(SeedList, Option<Reply<()>>),
    DialSeeds(Vec<SocketAddr>, Reply<()>),
    Members(Reply<Vec<Member>>),
    Local(Reply<Member>),
    Stats(Reply<Stats>),
    View(Reply<View>),
    WriteState(
        StateScope,
        StateBatch,
        Reply<Result<LamportTime, CallError>>,
    ),
    StateDefaults(BTreeMap<String, String>, Reply<Result<(), CallError>>),
    RemoveState(String, Reply<Result<bool, CallError>>),
    State(String, Reply<Option<Arc<NodeState>>>),
    States(Reply<States>),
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
    Shutdown,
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
pub(crate) struct Question {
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

/// The reply channel of one command. Dropping it reports that the node has stopped.
#[derive(Debug)]
pub(crate) struct Reply<T>(Sender<T>);

impl<T> Reply<T> {
    pub(crate) fn send(self, answer: T) {
        // Fails only if the caller's future was dropped.
        let _ = self.0.try_send(answer);
    }

    /// Returns true if the caller's future was dropped.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.is_closed()
    }
}

/// The handle's half of the queue.
#[derive(Debug, Clone)]
pub(crate) struct Asker(Sender<Command>);

impl Asker {
    pub(crate) async fn ask<T>(&self, kind: impl FnOnce(Reply<T>) -> Kind) -> Result<T, Stopped> {
        self.submit(kind).await.recv().await.map_err(|_| Stopped)
    }

    /// Queues a command and returns the channel of its reply, which closes if the node stops.
    pub(crate) async fn submit<T>(&self, kind: impl FnOnce(Reply<T>) -> Kind) -> Receiver<T> {
        let (reply, answer) = bounded(1);
        let _ = self.tell(kind(Reply(reply))).await;
        answer
    }

    pub(crate) async fn tell(&self, kind: Kind) -> Result<(), Stopped> {
        self.0.send(Command(kind)).await.map_err(|_| Stopped)
    }

    pub(crate) fn downgrade(&self) -> WeakAsker {
        WeakAsker(self.0.downgrade())
    }
}

/// A sender for the node's own threads, which does not keep it running.
#[derive(Debug, Clone)]
pub(crate) struct WeakAsker(WeakSender<Command>);

impl WeakAsker {
    pub(crate) async fn ask<T>(&self, kind: impl FnOnce(Reply<T>) -> Kind) -> Result<T, Stopped> {
        let (reply, answer) = bounded(1);
        Asker(self.0.upgrade().ok_or(Stopped)?)
            .tell(kind(Reply(reply)))
            .await?;
        answer.recv().await.map_err(|_| Stopped)
    }

    /// Blocks while the queue is full. Does nothing once the last handle is dropped.
    pub(crate) fn tell_blocking(&self, kind: Kind) {
        if let Some(commands) = self.0.upgrade() {
            // Fails only if the node has stopped.
            let _ = commands.send_blocking(Command(kind));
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

    /// Returns the next command if one is queued.
    pub fn try_next(&mut self) -> Option<Command> {
        self.0.try_recv().ok()
    }
}

impl Drop for Commands {
    /// Drops the waiting commands, too, whose callers would otherwise wait as long as there are
    /// handles.
    fn drop(&mut self) {
        self.0.close();
        while self.try_next().is_some() {}
    }
}

pub(crate) fn channel() -> (Asker, Commands) {
    let (sender, receiver) = bounded(CAPACITY);
    (Asker(sender), Commands(Box::pin(receiver)))
}

/// Returns the output of whichever future completes first.
pub(crate) async fn first<T>(a: impl Future<Output = T>, b: impl Future<Output = T>) -> T {
    future::or(pin!(a), pin!(b)).await
}

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;

    use super::*;

    #[test]
    fn a_caller_whose_command_was_never_taken_hears_that_the_node_has_stopped() {
        let (asker, commands) = channel();
        block_on(async {
            let call = async { asker.ask(Kind::Members).await };
            let stop = async {
                future::yield_now().await;
                drop(commands);
            };
            let (answer, ()) = future::zip(call, stop).await;
            assert_eq!(answer, Err(Stopped));
            assert_eq!(asker.tell(Kind::Shutdown).await, Err(Stopped));
        });
    }

    #[test]
    fn commands_end_with_the_last_handle() {
        let (asker, mut commands) = channel();
        drop(asker);
        assert!(block_on(commands.next()).is_none());
    }
}
