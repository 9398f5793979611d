//! What a client can ask for, one command each.

use super::*;
use crate::agent::describe_join_error;
use crate::agent::state::{Wanted, change_state, watch_state};
use crate::handler::EventFilter;
use crate::log::{Level, UnknownLevel};
use crate::refusal;
use crate::rpc::codec::Bytes;
use crate::rpc::server::members::search;
use crate::rpc::server::subscription::{monitor, stream};
use crate::rpc::server::{discovery, keys, query, state, stats};

/// Subscriptions that one connection may have open.
const MAX_SUBSCRIPTIONS: usize = 64;

/// Addresses that a request to join may have.
const MAX_SEEDS: usize = 1024;

/// Bytes that the list of events may have to which a client subscribes: all are compared with it.
const MAX_FILTER: usize = 16 << 10;

impl Connection {
    pub(super) async fn members(&self) -> Result<Then, Closed> {
        match self.agent.handle.members().await {
            Ok(members) => {
                self.reply_aside(move || {
                    let members = members.iter().map(msg::Member::from).collect();
                    (String::new(), msg::MembersResponse { members })
                })
                .await
            }
            Err(stopped) => self.reply(&stopped.to_string()).await,
        }
    }

    /// Clients read a body also when it failed.
    pub(super) async fn members_filtered(&mut self) -> Result<Then, Closed> {
        let request: msg::MembersFilteredRequest = self.body().await?;
        let members = match self.agent.handle.members().await {
            Ok(members) => members,
            Err(stopped) => {
                let nobody = msg::MembersResponse::default();
                return self.reply_with(&stopped.to_string(), &nobody).await;
            }
        };
        let turn = Arc::clone(&self.server.searches).acquire_owned().await;
        self.reply_aside(move || {
            let _turn = turn;
            match search(&members, &request) {
                Ok(members) => (String::new(), msg::MembersResponse { members }),
                Err(reason) => (reason, msg::MembersResponse::default()),
            }
        })
        .await
    }

    pub(super) async fn join(&mut self) -> Result<Then, Closed> {
        let request: msg::JoinRequest = self.body().await?;
        if request.existing.is_empty() {
            // A success, for clients of old.
            return self.reply_with("", &msg::JoinResponse { num: 0 }).await;
        }
        if request.existing.len() > MAX_SEEDS {
            let text = format!(
                "{} addresses: the limit is {MAX_SEEDS}",
                request.existing.len()
            );
            return self.reply_with(&text, &msg::JoinResponse { num: 0 }).await;
        }
        match self.agent.join(&request.existing, request.replay).await {
            Ok(joined) => {
                let num = i32::try_from(joined.contacted.len()).unwrap_or(i32::MAX);
                self.reply_with("", &msg::JoinResponse { num }).await
            }
            Err(failure) => {
                let text = describe_join_error(&failure);
                self.reply_with(&text, &msg::JoinResponse { num: 0 }).await
            }
        }
    }

    pub(super) async fn leave(&self) -> Result<Then, Closed> {
        tracing::info!(target: "agent.ipc", "Graceful leave triggered");
        let left = self.agent.leave().await;
        let replied = self.reply_result(left).await;
        // The agent ends in any case: also if the leave failed or the client has gone.
        self.agent.dismiss();
        replied?;
        Ok(Then::Close)
    }

    pub(super) async fn reload(&self) -> Result<Then, Closed> {
        let (reply, outcome) = oneshot::channel();
        // A failure drops `reply`, which is reported below.
        let _ = self.server.reloads.send(reply).await;
        match outcome.await {
            Ok(Ok(report)) => self.reply_with("", &report).await,
            Ok(Err(invalid)) => self.reply(&invalid).await,
            Err(_) => self.reply("the agent is shutting down").await,
        }
    }

    pub(super) async fn ban(&mut self) -> Result<Then, Closed> {
        let msg::BanRequest { nodes, lift } = self.body().await?;
        let done = self.agent.bans.change(&nodes, lift).await;
        self.reply_result(done).await
    }

    pub(super) async fn bans(&self) -> Result<Then, Closed> {
        let bans = self.agent.bans.banned().await;
        self.reply_with("", &msg::BansResponse { bans }).await
    }

    pub(super) async fn force_leave(&mut self) -> Result<Then, Closed> {
        let msg::ForceLeaveRequest { node, prune } = self.body().await?;
        tracing::info!(target: "agent", "Force leaving node: {node}");
        let done = self.agent.handle.force_leave(&node, prune).await;
        self.reply_result(done).await
    }

    pub(super) async fn stream(&mut self) -> Result<Then, Closed> {
        let request: msg::StreamRequest = self.body().await?;
        let seq = self.header.seq;
        if self.subscriptions.contains_key(&seq) {
            return self.reply(error::STREAM_EXISTS).await;
        }
        if request.filter.len() > MAX_FILTER {
            let text = format!("{}: more than {MAX_FILTER} bytes", error::INVALID_FILTER);
            return self.reply(&text).await;
        }
        let Ok(filters) = EventFilter::parse_stream_list(&request.filter) else {
            return self.reply(error::INVALID_FILTER).await;
        };
        if let Some(full) = self.full() {
            return self.reply(&full).await;
        }
        let events = self.agent.events.subscribe();
        self.reply("").await?;
        let output = self.output.clone();
        let pending = self.pending.clone();
        self.subscribe(|stop| stream(seq, filters, events, pending, output, stop));
        Ok(Then::Continue)
    }

    pub(super) async fn monitor(&mut self) -> Result<Then, Closed> {
        let request: msg::MonitorRequest = self.body().await?;
        let seq = self.header.seq;
        let level: Level = match request.log_level.parse() {
            Ok(level) => level,
            Err(UnknownLevel(text)) => {
                return self.reply(&format!("Unknown log level: {text}")).await;
            }
        };
        if self.monitor.is_some() {
            return self.reply(error::MONITOR_EXISTS).await;
        }
        if self.subscriptions.contains_key(&seq) {
            return self.reply(error::STREAM_EXISTS).await;
        }
        if let Some(full) = self.full() {
            return self.reply(&full).await;
        }
        let lines = self.agent.log.subscribe();
        self.reply("").await?;
        let output = self.output.clone();
        self.subscribe(|stop| monitor(seq, level, lines, output, stop));
        self.monitor = Some(seq);
        Ok(Then::Continue)
    }

    pub(super) async fn query(&mut self) -> Result<Then, Closed> {
        let request: msg::QueryRequest = self.body().await?;
        let seq = self.header.seq;
        if self.subscriptions.contains_key(&seq) {
            return self.reply(error::STREAM_EXISTS).await;
        }
        if let Some(full) = self.full() {
            return self.reply(&full).await;
        }
        let answers = match query::ask(&self.agent.handle, request).await {
            Ok(answers) => answers,
            Err(failure) => {
                tracing::warn!(target: "agent", "failed to send query: {failure}");
                return self.reply(&failure).await;
            }
        };
        self.reply("").await?;
        let output = self.output.clone();
        self.subscribe(|stop| query::pass_on(seq, answers, output, stop));
        Ok(Then::Continue)
    }

    pub(super) async fn respond(&mut self) -> Result<Then, Closed> {
        let msg::RespondRequest { id, payload } = self.body().await?;
        let Some(query) = self.pending.find(id) else {
            return self.reply(error::INVALID_QUERY_ID).await;
        };
        let Bytes(payload) = payload.unwrap_or_default();
        match self.agent.handle.respond(query, &payload).await {
            Ok(()) => self.reply("").await,
            Err(failure) => {
                let words = error::RESPOND_FAILED;
                self.reply(&format!("{words}: {failure}")).await
            }
        }
    }

    pub(super) async fn change_keys(&mut self, name: &str) -> Result<Then, Closed> {
        let msg::KeyRequest { key } = self.body().await?;
        match keys::operation(name, &key) {
            Ok(operation) => self.operate_keys(operation).await,
            // Clients read a body after a key command also when it failed.
            Err(error) => {
                let nothing = msg::KeyResponse::default();
                self.reply_with(&error.to_string(), &nothing).await
            }
        }
    }

    pub(super) async fn operate_keys(&self, operation: KeyOperation) -> Result<Then, Closed> {
        let lists = operation == KeyOperation::List;
        match self.agent.handle.key_operation(operation).await {
            Ok(report) => self.reply_aside(move || keys::answer(report, lists)).await,
            Err(error) => {
                let nothing = msg::KeyResponse::default();
                self.reply_with(&refusal::of_call(&error), &nothing).await
            }
        }
    }

    fn full(&self) -> Option<String> {
        (self.subscriptions.len() >= MAX_SUBSCRIPTIONS).then(|| {
            format!("A connection can have at most {MAX_SUBSCRIPTIONS} streams: stop one first")
        })
    }

    fn subscribe<F>(&mut self, task: impl FnOnce(oneshot::Receiver<()>) -> F)
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let (stop, stopped) = oneshot::channel();
        let (end, ended) = oneshot::channel::<()>();
        let task = task(stopped);
        self.tasks.spawn(async move {
            let _end = end;
            task.await
        });
        let subscription = Subscription { stop, ended };
        self.subscriptions.insert(self.header.seq, subscription);
    }

    pub(super) async fn stop(&mut self) -> Result<Then, Closed> {
        let request: msg::StopRequest = self.body().await?;
        if let Some(Subscription { stop, ended }) = self.subscriptions.remove(&request.stop) {
            drop(stop);
            // So that no record comes after the answer. It ends by being dropped.
            let _ = ended.await;
        }
        if self.monitor == Some(request.stop) {
            self.monitor = None;
        }
        self.reply("").await
    }

    pub(super) async fn stats(&self) -> Result<Then, Closed> {
        match stats::collect(&self.agent).await {
            Ok(numbers) => {
                self.reply_aside(|| (String::new(), numbers.sections()))
                    .await
            }
            Err(stopped) => self.reply(&stopped.to_string()).await,
        }
    }

    pub(super) async fn tags(&mut self) -> Result<Then, Closed> {
        let request: msg::TagsRequest = self.body().await?;
        let delete = request.delete_tags.unwrap_or_default();
        let done = self
            .agent
            .announcer
            .change_tags(request.tags, &delete)
            .await;
        self.reply_result(done).await
    }

    pub(super) async fn why(&mut self) -> Result<Then, Closed> {
        let msg::WhyRequest { node } = self.body().await?;
        match self.agent.handle.members().await {
            Ok(members) => {
                let member = members.iter().find(|member| member.name().as_str() == node);
                let history = self.agent.stories.of(&node).into_iter();
                let history = history.map(|it| msg::Happening {
                    node: it.node,
                    time: it.time,
                    event: it.event,
                    cause: it.cause,
                    count: it.count,
                    since: it.since,
                });
                let response = msg::HistoryResponse {
                    status: member.map_or_else(String::new, |member| member.status().to_string()),
                    history: history.collect(),
                };
                self.reply_with("", &response).await
            }
            Err(stopped) => self.reply(&stopped.to_string()).await,
        }
    }

    pub(super) async fn render(&mut self) -> Result<Then, Closed> {
        let request: msg::RenderRequest = self.body().await?;
        match discovery::render(&self.agent, request).await {
            Ok(response) => self.reply_with("", &response).await,
            Err(failure) => self.reply(&failure).await,
        }
    }

    pub(super) async fn state(&mut self, cluster: bool) -> Result<Then, Closed> {
        let request: msg::StateRequest = self.body().await?;
        let wanted = Wanted {
            cluster,
            ..Wanted::from(request)
        };
        match self.agent.handle.states().await {
            Ok(states) => {
                self.reply_aside(move || {
                    let found = wanted.find(&states).into_iter();
                    let entries = found.map(msg::StateEntry::from).collect();
                    (String::new(), msg::StateResponse { entries })
                })
                .await
            }
            Err(stopped) => self.reply(&stopped.to_string()).await,
        }
    }

    pub(super) async fn set_state(&mut self, scope: StateScope) -> Result<Then, Closed> {
        let request: msg::SetStateRequest = self.body().await?;
        let ttl = match request.ttl() {
            Ok(ttl) => ttl,
            Err(why) => return self.reply(&why).await,
        };
        let delete = request.delete.unwrap_or_default();
        let done = change_state(&self.agent.handle, scope, request.set, delete, ttl).await;
        self.reply_result(done).await
    }

    pub(super) async fn watch_state(&mut self, cluster: bool) -> Result<Then, Closed> {
        let request: msg::StateRequest = self.body().await?;
        let seq = self.header.seq;
        if self.subscriptions.contains_key(&seq) {
            return self.reply(error::STREAM_EXISTS).await;
        }
        if let Some(full) = self.full() {
            return self.reply(&full).await;
        }
        match watch_state(&self.agent.handle, cluster, &request.prefix).await {
            Ok(changes) => {
                self.reply("").await?;
                let output = self.output.clone();
                self.subscribe(|stop| state::watch(seq, changes, output, stop));
                Ok(Then::Continue)
            }
            Err(stopped) => self.reply(&stopped.to_string()).await,
        }
    }

    pub(super) async fn coordinate(&mut self) -> Result<Then, Closed> {
        let msg::CoordinateRequest { node } = self.body().await?;
        match self.agent.handle.coordinate(&node).await {
            Ok(known) => {
                let response = msg::CoordinateResponse {
                    ok: known.is_some(),
                    coord: known
                        .as_ref()
                        .map(msg::Coordinate::from)
                        .unwrap_or_default(),
                };
                self.reply_with("", &response).await
            }
            Err(stopped) => self.reply(&stopped.to_string()).await,
        }
    }
}
