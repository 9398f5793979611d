//! The commands, with a method for each.

use super::*;
use crate::agent::describe_join_error;
use crate::agent::publish::state::{Wanted, change_state, watch_state};
use crate::discovery::template::preview;
use crate::handler::EventFilter;
use crate::monitoring::log::{Level, UnknownLevel};
use crate::rpc::codec::Bytes;
use crate::server::rpc::members::search;
use crate::server::rpc::subscription::{monitor, stream};
use crate::server::rpc::{keys, query, state, stats};
use crate::text::{list, refusal};

/// Subscriptions that one connection may have open.
const MAX_SUBSCRIPTIONS: usize = 64;

/// Addresses that a request to join may have.
const MAX_SEEDS: usize = 1024;

/// Bytes that the list of events may have to which a client subscribes: all are compared with it.
const MAX_FILTER: usize = 16 << 10;

impl Connection {
    pub(super) async fn members(&self) -> Replied {
        let members = self.agent.handle.members().await.map_err(refused)?;
        self.reply_aside(move || {
            let members = members.iter().map(msg::Member::from).collect();
            (String::new(), msg::MembersResponse { members })
        })
        .await
    }

    /// Clients read a body also when it failed.
    pub(super) async fn members_filtered(&mut self) -> Replied {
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

    pub(super) async fn join(&mut self) -> Replied {
        let msg::JoinRequest { existing, replay } = self.body().await?;
        self.client
            .asks_to(format_args!("join {}", list(&existing)));
        let (error, contacted) = match existing.len() {
            // HashiCorp's agent treats this as a success.
            0 => (String::new(), 0),
            count if count > MAX_SEEDS => {
                (format!("{count} addresses: the limit is {MAX_SEEDS}"), 0)
            }
            _ => match self.agent.join(&existing, replay).await {
                Ok(joined) => (String::new(), joined.contacted.len()),
                Err(failure) => (describe_join_error(&failure), 0),
            },
        };
        let num = i32::try_from(contacted).unwrap_or(i32::MAX);
        self.reply_with(&error, &msg::JoinResponse { num }).await
    }

    pub(super) async fn leave(&self) -> Replied {
        let _unanswered = self.agent.unanswered_leaves.read().await;
        self.client.asks_to("leave the cluster");
        tracing::info!(target: "agent.ipc", "Graceful leave triggered");
        let error = self.agent.leave().await.err().map(|it| it.to_string());
        let replied = self.send(&error.unwrap_or_default()).await;
        // The agent ends in any case: also if the leave failed or the client has gone.
        self.agent.dismiss();
        replied?;
        Err(Failure::Left)
    }

    pub(super) async fn reload(&self) -> Replied {
        // A reload can replace the keyring.
        self.client().asks_to("reload the configuration");
        let (reply, outcome) = oneshot::channel();
        // A failure drops `reply`, which is reported below.
        let _ = self.server.reloads.send(reply).await;
        let outcome = outcome
            .await
            .map_err(|_| refused("the agent is shutting down"))?;
        self.reply_with("", &outcome.map_err(refused)?).await
    }

    pub(super) async fn ban(&mut self) -> Replied {
        let msg::BanRequest { nodes, lift } = self.body().await?;
        let verb = if lift { "lift the ban of" } else { "ban" };
        self.client()
            .asks_to(format_args!("{verb} {}", nodes.join(", ")));
        let done = self.agent.bans.change(&nodes, lift).await;
        self.reply_result(done).await
    }

    pub(super) async fn bans(&self) -> Replied {
        let bans = self.agent.bans.banned().await;
        self.reply_with("", &msg::BansResponse { bans }).await
    }

    pub(super) async fn force_leave(&mut self) -> Replied {
        let msg::ForceLeaveRequest { node, prune } = self.body().await?;
        let verb = if prune {
            "remove"
        } else {
            "force the leave of"
        };
        self.client
            .asks_to(format_args!("{verb} the member {node:?}"));
        tracing::info!(target: "agent", "Force leaving node: {node}");
        let done = self.agent.handle.force_leave(&node, prune).await;
        self.reply_result(done).await
    }

    pub(super) async fn stream(&mut self) -> Replied {
        let request: msg::StreamRequest = self.body().await?;
        let seq = self.subscription_seq()?;
        if request.filter.len() > MAX_FILTER {
            let text = format!("{}: more than {MAX_FILTER} bytes", error::INVALID_FILTER);
            return Err(refused(text));
        }
        let filters = EventFilter::parse_stream_list(&request.filter);
        let filters = filters.map_err(|_| refused(error::INVALID_FILTER))?;
        if !self.read_only && !filters.contains(&EventFilter::Passive) {
            self.responder.start_stream(seq, &filters);
        }
        let events = self.agent.events.subscribe();
        let pending = self.pending.clone();
        self.subscribe(|output, stop| stream(seq, filters, events, pending, output, stop))
            .await
    }

    pub(super) async fn monitor(&mut self) -> Replied {
        let request: msg::MonitorRequest = self.body().await?;
        let unknown = |UnknownLevel(text)| refused(format!("Unknown log level: {text}"));
        let level: Level = request.log_level.parse().map_err(unknown)?;
        if self.monitor.is_some() {
            return Err(refused(error::MONITOR_EXISTS));
        }
        let seq = self.subscription_seq()?;
        let lines = self.agent.log.subscribe();
        self.monitor = Some(seq);
        self.subscribe(|output, stop| monitor(seq, level, lines, output, stop))
            .await
    }

    pub(super) async fn query(&mut self) -> Replied {
        let request: msg::QueryRequest = self.body().await?;
        let seq = self.subscription_seq()?;
        self.client.asks_to_query(&request.name);
        let answers = query::ask(&self.agent.handle, request).await;
        let answers = answers.map_err(|failure| {
            tracing::warn!(target: "agent", "failed to send query: {failure}");
            refused(failure)
        })?;
        let failures = Arc::clone(&self.agent.query_failures);
        let reporter = Arc::clone(&self.agent.reporter);
        self.subscribe(|output, stop| {
            query::pass_on(seq, answers, failures, reporter, output, stop)
        })
        .await
    }

    pub(super) async fn respond(&mut self) -> Replied {
        let msg::RespondRequest { id, payload } = self.body().await?;
        let query = self.pending.find(id);
        let query = query.ok_or_else(|| refused(error::INVALID_QUERY_ID))?;
        let Bytes(payload) = payload.unwrap_or_default();
        let done = self.agent.handle.respond(query, &payload).await;
        let done = done.map_err(|failure| format!("{}: {failure}", error::RESPOND_FAILED));
        self.reply_result(done).await
    }

    pub(super) async fn change_keys(&mut self, name: &str) -> Replied {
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

    pub(super) async fn rotate_key(&self) -> Replied {
        self.client().asks_to("rotate the gossip key");
        let rotated = self.agent.rotation.run().await;
        self.reply_with("", &rotated.map_err(refused)?).await
    }

    pub(super) async fn operate_keys(&self, operation: KeyOperation) -> Replied {
        self.client().asks_to(match operation {
            KeyOperation::Install(_) => "install a gossip key",
            KeyOperation::Use(_) => "change the primary gossip key",
            KeyOperation::Remove(_) => "remove a gossip key",
            KeyOperation::List => "list the gossip keys",
        });
        let lists = operation == KeyOperation::List;
        match self.agent.handle.key_operation(operation).await {
            Ok(report) => self.reply_aside(move || keys::answer(report, lists)).await,
            Err(error) => {
                let nothing = msg::KeyResponse::default();
                self.reply_with(&refusal::of_call(&error), &nothing).await
            }
        }
    }

    /// Returns the request's sequence number, if a subscription can be opened under it.
    pub(super) fn subscription_seq(&self) -> Result<u64, Failure> {
        if self.subscriptions.contains_key(&self.header.seq) {
            return Err(refused(error::STREAM_EXISTS));
        }
        if self.subscriptions.len() >= MAX_SUBSCRIPTIONS {
            let text = format!(
                "A connection can have at most {MAX_SUBSCRIPTIONS} streams: stop one first"
            );
            return Err(refused(text));
        }
        Ok(self.header.seq)
    }

    /// Confirms the request, and then runs `task` until it ends or the client stops it.
    pub(super) async fn subscribe<F>(
        &mut self,
        task: impl FnOnce(Output, oneshot::Receiver<()>) -> F,
    ) -> Replied
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        self.reply().await?;
        let (stop, stopped) = oneshot::channel();
        let (end, ended) = oneshot::channel::<()>();
        let task = task(self.output.clone(), stopped);
        self.tasks.spawn(async move {
            let _end = end;
            task.await
        });
        let subscription = Subscription { stop, ended };
        self.subscriptions.insert(self.header.seq, subscription);
        Ok(())
    }

    pub(super) async fn stop(&mut self) -> Replied {
        let request: msg::StopRequest = self.body().await?;
        if let Some(Subscription { stop, ended }) = self.subscriptions.remove(&request.stop) {
            self.responder.stop_stream(request.stop);
            drop(stop);
            // Wait for the stream to end, so that no record follows the answer. The channel reports that by
            // closing.
            let _ = ended.await;
        }
        if self.monitor == Some(request.stop) {
            self.monitor = None;
        }
        self.reply().await
    }

    pub(super) async fn stats(&self) -> Replied {
        let numbers = stats::collect(&self.agent).await.map_err(refused)?;
        let sections = || (String::new(), numbers.sections());
        self.reply_aside(sections).await
    }

    pub(super) async fn tags(&mut self) -> Replied {
        let msg::TagsRequest { tags, delete_tags } = self.body().await?;
        let delete = delete_tags.unwrap_or_default();
        self.client.asks_to_change_tags(tags.keys(), &delete);
        let done = self.agent.announcer.change_tags(tags, &delete).await;
        self.reply_result(done).await
    }

    pub(super) async fn reachability(&self) -> Replied {
        let diagnosis = if self.read_only {
            self.agent.observe_paths().await
        } else {
            self.agent.test_paths().await
        };
        self.reply_with("", &*diagnosis.map_err(refused)?).await
    }

    pub(super) async fn why(&mut self) -> Replied {
        let msg::WhyRequest { node } = self.body().await?;
        let members = self.agent.handle.members().await.map_err(refused)?;
        let member = members.iter().find(|member| member.name().as_str() == node);
        let response = msg::HistoryResponse {
            status: member.map_or_else(String::new, |member| member.status().to_string()),
            history: self.agent.history(&node).await.map_err(refused)?,
        };
        self.reply_with("", &response).await
    }

    pub(super) async fn render(&mut self) -> Replied {
        let msg::RenderRequest { name, template } = self.body().await?;
        self.agent.catch_up().settled().await;
        let snapshot = self.agent.catalogue().fresh().await.map_err(refused)?;
        let text = preview(name, template, snapshot).await.map_err(refused)?;
        self.reply_with("", &msg::RenderResponse { text }).await
    }

    pub(super) async fn state(&mut self, cluster: bool) -> Replied {
        let request: msg::StateRequest = self.body().await?;
        let wanted = Wanted {
            cluster,
            nodes: request.nodes.unwrap_or_default(),
            newest: request.newest.then(|| request.prefix.clone()),
            prefix: request.prefix,
        };
        self.agent.catch_up().settled().await;
        let states = self.agent.handle.states().await.map_err(refused)?;
        self.reply_aside(move || {
            let entries = wanted.find(&states);
            (String::new(), msg::StateResponse { entries })
        })
        .await
    }

    pub(super) async fn set_state(&mut self, scope: StateScope) -> Replied {
        let request: msg::SetStateRequest = self.body().await?;
        let nanos = u64::try_from(request.ttl);
        let nanos = nanos.map_err(|_| refused("the time to live is negative"))?;
        let ttl = (nanos > 0).then(|| Duration::from_nanos(nanos));
        let delete = request.delete.unwrap_or_default();
        self.client.asks_to_write(scope, "delete", &delete);
        self.client.asks_to_write(scope, "set", request.set.keys());
        let done = change_state(&self.agent.handle, scope, request.set, delete, ttl).await;
        self.reply_result(done).await
    }

    pub(super) async fn watch_state(&mut self, cluster: bool) -> Replied {
        let request: msg::StateRequest = self.body().await?;
        let seq = self.subscription_seq()?;
        let changes = watch_state(&self.agent.handle, cluster, &request.prefix).await;
        let changes = changes.map_err(refused)?;
        self.subscribe(|output, stop| state::watch(seq, changes, output, stop))
            .await
    }

    pub(super) async fn coordinate(&mut self) -> Replied {
        let msg::CoordinateRequest { node } = self.body().await?;
        let known = self.agent.handle.coordinate(&node).await.map_err(refused)?;
        let known = known.as_ref().map(msg::Coordinate::from);
        let response = msg::CoordinateResponse {
            ok: known.is_some(),
            coord: known.unwrap_or_default(),
        };
        self.reply_with("", &response).await
    }
}
