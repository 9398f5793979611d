//! One client: reads its commands, carries them out one after another, answers.

mod access;
mod commands;
mod events;
mod rollouts;
mod scenario;
mod services;
mod storage;

use std::collections::{HashMap, VecDeque};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use rmpv::Value;
use serf_core::KeyOperation;
use serf_core::StateScope;
use tokio::io::AsyncRead;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout, timeout_at};
use zeroize::Zeroizing;

use super::Server;
use super::pending::Pending;
use super::subscription::Output;
use crate::agent::Agent;
use crate::agent::reports::audit::Client;
use crate::config::Secrets;
use crate::handler::Responder;
use crate::rpc::codec::{Decode, Encode, Malformed};
use crate::rpc::frame::{FrameReader, Limits};
use crate::rpc::protocol::{self as msg, command, error};
use crate::rpc::stream::{Source, Stream};
use crate::security::tokens::RunToken;

/// How long a client may take to authenticate, and to finish a message that it has begun.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a refused client has to close its connection.
const FAREWELL: Duration = Duration::from_secs(1);

/// Commands refused for lack of authentication before the connection is closed.
const MAX_AUTH_REFUSALS: u32 = 48;

/// Why a connection was closed by the agent.
#[derive(Debug, thiserror::Error)]
pub(super) enum Closed {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("Failed to evaluate request: {0}")]
    Request(String),
    #[error("Client sending commands before auth")]
    Stranger,
    #[error("the handshake, authentication or a message did not complete within {READ_TIMEOUT:?}")]
    TimedOut,
    #[error("evicted as idle at the connection limit")]
    Crowded,
    #[error("a reload has changed the tokens, and the client's is no longer valid")]
    Revoked,
    #[error("its token was that of a handler's run, which has ended")]
    RunEnded,
}

/// A client's connection.
pub(super) struct Connection {
    server: Arc<Server>,
    agent: Arc<Agent>,
    /// Who it is, for the log.
    peer: String,
    client: Client,
    frames: FrameReader<Source>,
    /// Values that were taken from `frames` ahead of their turn.
    peeked: VecDeque<Result<Value, Malformed>>,
    /// The deadline for completing the current request, or for authenticating.
    deadline: Option<Instant>,
    output: Output,
    /// Kept from one request to the next: missing keys keep their values.
    header: msg::RequestHeader,
    shaken_hands: bool,
    authenticated: bool,
    /// Whether the client has shown the token of `rpc_read_auth`.
    read_only: bool,
    /// The token that it has shown, which is checked again when `secrets` change.
    token: Zeroizing<String>,
    secrets: watch::Receiver<Secrets>,
    auth_refusals: u32,
    /// Whether the audit trail has a write of this client from before it authenticated.
    is_refusal_logged: bool,
    subscriptions: HashMap<u64, Subscription>,
    tasks: JoinSet<io::Result<()>>,
    monitor: Option<u64>,
    pending: Pending,
    responder: Responder,
}

/// An open stream, monitor or query. Dropping `stop` ends it between two records.
struct Subscription {
    stop: oneshot::Sender<()>,
    ended: oneshot::Receiver<()>,
}

impl Subscription {
    fn has_ended(&mut self) -> bool {
        self.ended.try_recv() == Err(oneshot::error::TryRecvError::Closed)
    }
}

/// Why a command has not succeeded.
enum Failure {
    /// The error to reply with. The connection stays open.
    Refused(String),
    Closed(Closed),
    /// The agent has left the cluster, and the client has its reply.
    Left,
}

impl<E: Into<Closed>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Closed(error.into())
    }
}

fn refused(error: impl ToString) -> Failure {
    Failure::Refused(error.to_string())
}

/// The outcome of a command. One that succeeds has sent its reply.
type Replied = Result<(), Failure>;

impl Connection {
    pub(super) fn new(stream: Stream, peer: String, server: Arc<Server>) -> Self {
        let (source, sink) = stream.split();
        let agent = Arc::clone(&server.agent);
        let secrets = agent.secrets.subscribe();
        let authenticated = secrets.borrow().tokens.rpc.is_empty();
        Self {
            responder: agent.responders.add(),
            token: Zeroizing::default(),
            secrets,
            server,
            agent,
            client: Client::new("RPC", &peer),
            peer,
            frames: FrameReader::new(source, Limits::STRANGER),
            peeked: VecDeque::new(),
            deadline: Some(in_time()),
            output: Output::new(sink),
            header: msg::RequestHeader::default(),
            shaken_hands: false,
            authenticated,
            read_only: false,
            auth_refusals: 0,
            is_refusal_logged: false,
            subscriptions: HashMap::new(),
            tasks: JoinSet::new(),
            monitor: None,
            pending: Pending::default(),
        }
    }

    /// Serves the client until it disconnects or is closed, and logs the reason for closing it.
    pub(super) async fn run(mut self) {
        let Err(reason) = self.serve().await else {
            return;
        };
        let peer = &self.peer;
        match self.is_stranger() {
            true => self.server.strangers.report(peer, reason),
            // A client that exits with its handler may not have been seen to disconnect yet.
            false if matches!(reason, Closed::RunEnded) => {
                tracing::info!(target: "agent.ipc", "Closed client {peer}: {reason}");
            }
            false => tracing::error!(target: "agent.ipc", "Closed client {peer}: {reason}"),
        }
    }

    async fn serve(&mut self) -> Result<(), Closed> {
        loop {
            if !self.is_stranger() {
                self.deadline = None;
            }
            let Some(value) = self.next_value().await? else {
                return Ok(());
            };
            self.header.update(value)?;
            match self.evaluate().await {
                Ok(()) => {}
                Err(Failure::Refused(error)) => self.send(&error).await?,
                Err(Failure::Closed(reason)) => return Err(reason),
                Err(Failure::Left) => return Ok(()),
            }
        }
    }

    /// True until the client has shaken hands and, if there is a token, shown it.
    fn is_stranger(&self) -> bool {
        !(self.shaken_hands && self.authenticated)
    }

    /// The next header or body, or `None` when the client has gone. Notices clients that do not
    /// take the records of their subscriptions.
    async fn next_value(&mut self) -> Result<Option<Value>, Closed> {
        if let Some(value) = self.peeked.pop_front() {
            return Ok(Some(value?));
        }
        let server = Arc::clone(&self.server);
        let mut needed = pin!(server.connections.evicted(self.is_stranger()));
        loop {
            // Queries end by themselves.
            self.subscriptions.retain(|_, open| !open.has_ended());
            let idle = self.subscriptions.is_empty();
            tokio::select! {
                // Requests that have arrived are answered first, unless their token has been revoked.
                biased;
                () = RunToken::expired(&self.token) => return Err(Closed::RunEnded),
                Ok(()) = self.secrets.changed() => self.review_token()?,
                value = read(&mut self.frames, &mut self.deadline) => return value,
                Some(ended) = self.tasks.join_next() => check(ended)?,
                () = &mut needed, if idle => return Err(Closed::Crowded),
            }
        }
    }

    async fn body<T: Decode>(&mut self) -> Result<T, Closed> {
        // The request has begun with its header, so the deadline runs even before the body's first byte.
        self.deadline.get_or_insert_with(in_time);
        let value = self.next_value().await?;
        let value = value.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))?;
        Ok(T::decode(value)?)
    }

    /// Sends a reply without a body. An empty `error` means success.
    async fn send(&self, error: &str) -> io::Result<()> {
        self.output.send(self.header.seq, error, None).await
    }

    async fn reply(&self) -> Replied {
        Ok(self.send("").await?)
    }

    async fn reply_with(&self, error: &str, body: &(dyn Encode + Sync)) -> Replied {
        Ok(self.output.send(self.header.seq, error, Some(body)).await?)
    }

    /// Builds an expensive response, such as a list of all members, on another thread, because this one
    /// dispatches the node's events.
    async fn reply_aside<B: Encode>(
        &self,
        work: impl FnOnce() -> (String, B) + Send + 'static,
    ) -> Replied {
        let seq = self.header.seq;
        let response = tokio::task::spawn_blocking(move || {
            let (error, body) = work();
            Zeroizing::new(msg::response(seq, &error, Some(&body)))
        });
        let response = response
            .await
            .map_err(|panicked| Closed::Request(panicked.to_string()))?;
        Ok(self.output.write(&response).await?)
    }

    /// Replies with success, or with the error's message.
    async fn reply_result<T>(&self, result: Result<T, impl ToString>) -> Replied {
        result.map_err(refused)?;
        self.reply().await
    }

    async fn evaluate(&mut self) -> Replied {
        let name = self.header.command.clone();
        self.agent.telemetry.count("agent.ipc.command");
        if name != command::HANDSHAKE && !self.shaken_hands {
            self.turn_away(error::HANDSHAKE_REQUIRED).await?;
            return Err(Closed::Request(error::HANDSHAKE_REQUIRED.to_owned()).into());
        }
        if !self.authenticated && name != command::HANDSHAKE && name != command::AUTH {
            self.auth_refusals += 1;
            self.audit_refusal(&name);
            if self.auth_refusals < MAX_AUTH_REFUSALS {
                // As in HashiCorp Serf, a body is read as the next header and refused too.
                return Err(refused(error::AUTH_REQUIRED));
            }
            self.turn_away(error::AUTH_REQUIRED).await?;
            return Err(Closed::Stranger.into());
        }
        if self.read_only && !access::only_reads(&name) {
            return self.deny(&name).await;
        }
        match name.as_str() {
            command::HANDSHAKE => self.handshake().await,
            command::AUTH => self.auth().await,
            command::MEMBERS => self.members().await,
            command::MEMBERS_FILTERED => self.members_filtered().await,
            command::JOIN => self.join().await,
            command::LEAVE => self.leave().await,
            command::RELOAD => self.reload().await,
            command::FORCE_LEAVE => self.force_leave().await,
            command::BAN => self.ban().await,
            command::BANS => self.bans().await,
            command::STREAM => self.stream().await,
            command::MONITOR => self.monitor().await,
            command::STOP => self.stop().await,
            command::STATS => self.stats().await,
            command::TAGS => self.tags().await,
            command::GET_COORDINATE => self.coordinate().await,
            command::EVENT => self.user_event().await,
            command::WHY => self.why().await,
            command::SERVICE => self.service().await,
            command::DRAIN => self.drain().await,
            command::SERVICES => self.services().await,
            command::REGISTER_SERVICE => self.register_service().await,
            command::DEREGISTER_SERVICE => self.deregister_service().await,
            command::SERVICE_HEARTBEAT => self.service_heartbeat().await,
            command::RENDER => self.render().await,
            command::STATE => self.state(false).await,
            command::CLUSTER_STATE => self.state(true).await,
            command::SET_STATE => self.set_state(StateScope::Both).await,
            command::SET_LOCAL_STATE => self.set_state(StateScope::Local).await,
            command::SET_CLUSTER_STATE => self.set_state(StateScope::Cluster).await,
            command::WATCH_STATE => self.watch_state(false).await,
            command::WATCH_CLUSTER_STATE => self.watch_state(true).await,
            command::SAVE_STATE => self.save_state().await,
            command::QUEUE => self.queue().await,
            command::SCENARIO => self.scenario().await,
            command::REACHABILITY => self.reachability().await,
            command::ROLLOUT => self.rollout().await,
            command::ROLLOUTS => self.rollouts().await,
            command::QUERY => self.query().await,
            command::RESPOND => self.respond().await,
            command::ROTATE_KEY => self.rotate_key().await,
            command::LIST_KEYS => self.operate_keys(KeyOperation::List).await,
            command::INSTALL_KEY | command::USE_KEY | command::REMOVE_KEY => {
                self.change_keys(&name).await
            }
            _ => {
                self.send(error::UNSUPPORTED_COMMAND).await?;
                Err(Closed::Request(format!("command '{name}' not recognized")).into())
            }
        }
    }

    /// Sends a last error to an unauthenticated client, and waits until it disconnects or times out.
    /// Closing a connection with unread input would discard the response. HashiCorp's client also misses
    /// a response that arrives together with the close, so that is delayed.
    async fn turn_away(&mut self, error: &str) -> Result<(), Closed> {
        self.send(error).await?;
        if timeout(FAREWELL, self.read_to_end()).await.is_err() {
            self.output.close().await?;
            self.read_to_end().await;
        }
        Ok(())
    }

    async fn read_to_end(&mut self) {
        while let Ok(Some(_)) = self.next_value().await {}
    }

    async fn handshake(&mut self) -> Replied {
        let request: msg::HandshakeRequest = self.body().await?;
        if request.version != msg::VERSION {
            return Err(refused(error::UNSUPPORTED_VERSION));
        }
        if self.shaken_hands {
            return Err(refused(error::DUPLICATE_HANDSHAKE));
        }
        self.shaken_hands = true;
        self.trust();
        self.reply().await
    }

    fn trust(&mut self) {
        if !self.is_stranger() {
            tracing::info!(target: "agent.ipc", "Accepted client: {}", self.peer);
            self.frames.set_limits(Limits::REQUEST);
        }
    }
}

/// Returns the deadline of an operation that begins now.
fn in_time() -> Instant {
    Instant::now() + READ_TIMEOUT
}

/// Reads a value. Silence is fine until there is a deadline, which the first byte sets and no later
/// one moves.
async fn read(
    frames: &mut FrameReader<impl AsyncRead + Unpin>,
    deadline: &mut Option<Instant>,
) -> Result<Option<Value>, Closed> {
    loop {
        // The deadline also applies to a client that never stops sending.
        if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Err(Closed::TimedOut);
        }
        if let Some(value) = frames.buffered()? {
            return Ok(Some(value));
        }
        if frames.is_partial() {
            deadline.get_or_insert_with(in_time);
        }
        let fill = frames.fill();
        let more = match *deadline {
            None => fill.await?,
            Some(deadline) => timeout_at(deadline, fill)
                .await
                .map_err(|_| Closed::TimedOut)??,
        };
        if !more {
            return Ok(None);
        }
    }
}

fn check(ended: Result<io::Result<()>, JoinError>) -> Result<(), Closed> {
    match ended {
        Ok(result) => Ok(result?),
        Err(panicked) => Err(Closed::Request(panicked.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test]
    async fn bytes_that_trickle_in_do_not_put_off_the_deadline_of_their_message() {
        let (mut client, server) = tokio::io::duplex(64);
        let mut frames = FrameReader::new(server, Limits::REQUEST);
        let mut deadline = None;
        let mut begun = None;
        // A string of five bytes, of which only four are sent.
        for byte in *b"\xa5abcd" {
            client.write_all(&[byte]).await.unwrap();
            tokio::select! {
                biased;
                _ = read(&mut frames, &mut deadline) => panic!("the message is not complete"),
                () = ready(()) => {}
            }
            assert!(deadline.is_some());
            assert_eq!(deadline, *begun.get_or_insert(deadline));
        }
        deadline = Some(Instant::now());
        let given_up = read(&mut frames, &mut deadline).await;
        assert!(matches!(given_up, Err(Closed::TimedOut)));
    }
}
