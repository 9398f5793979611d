//! Logs and coalesces the node's events, and passes them to handlers and subscribers.
//!
//! The jobs that a user event causes are committed together with the cursor that marks it as delivered.
//! After a crash, the event is therefore either still queued or delivered again, and never both.
//!
//! - `verified`: checks bans and signatures, and passes the agents' own queries to their responders
//! - `accepted`: subscriptions to the events that have passed those checks
//! - `pipeline`, `newest`: coalescing, and the part of it that outlasts a restart

pub(crate) mod accepted;
mod newest;
mod pipeline;
pub(crate) mod verified;

use std::mem;
use std::sync::Arc;

use serf_core::{Cause, Event, Instant, MemberEvent, MemberEventKind, Status};
use serf_tokio::files::{Checkpoint, Checkpoints};
use serf_tokio::{Events, Lagged, Member};

use crate::agent::{Agent, EVENTS_KEPT};
use crate::handler::event::{AgentEvent, Loss};
use pipeline::Pipeline;

/// Runs until the node has stopped. `events` must be the node's first subscription.
pub(crate) async fn follow(
    agent: Arc<Agent>,
    mut events: Events,
    checkpoints: Option<Checkpoints>,
) {
    let mut checkpoints = checkpoints.filter(|_| agent.handlers.store().is_some());
    let start = tokio::time::Instant::now();
    let now = || Instant::ZERO + start.elapsed();
    let mut follower = Follower {
        agent: &agent,
        pipeline: Pipeline::new(Arc::clone(&agent.handlers)),
        staged: Vec::new(),
        needs_checkpoint: false,
    };
    let mut ready = follower.pipeline.restore(agent.handle.name(), now());
    loop {
        follower.publish(mem::take(&mut ready)).await;
        if !follower.needs_checkpoint || checkpoints.is_none() {
            follower.commit(None);
        }
        // During a burst, subscribers on this thread need their turn before their queues overflow.
        if agent.events.len().max(agent.accepted.len()) >= EVENTS_KEPT / 8 {
            tokio::task::yield_now().await;
        }
        let deadline = follower.pipeline.deadline();
        let position = events.position();
        let due = async {
            tokio::time::sleep_until(start + deadline?.since(Instant::ZERO)).await;
            Some(())
        };
        let reached = async { Some(checkpoints.as_mut()?.reached(position).await) };
        tokio::select! {
            // Poll in order, so that no waker for checkpoints is registered while events are ready.
            biased;
            Some(()) = due => ready = follower.pipeline.flush(now()),
            event = events.next() => {
                while let Some(reached) = checkpoints.as_mut().and_then(|it| it.try_reached(position)) {
                    follower.commit(Some(reached));
                }
                ready = match event {
                    Some(Ok(event)) => follower.receive(event, now()).await,
                    Some(Err(lagged)) => follower.resynchronise(lagged, now()).await,
                    None => break,
                };
            }
            Some(reached) = reached => follower.commit(Some(reached)),
        }
    }
    let rest = follower.pipeline.drain();
    follower.publish(rest).await;
    follower.commit(None);
}

struct Follower<'a> {
    agent: &'a Arc<Agent>,
    pipeline: Pipeline,
    /// Events for handlers that wait for the next commit.
    staged: Vec<Arc<AgentEvent>>,
    /// Whether a user event follows the last checkpoint.
    needs_checkpoint: bool,
}

impl Follower<'_> {
    async fn receive(&mut self, event: Event, now: Instant) -> Vec<AgentEvent> {
        self.needs_checkpoint |= matches!(event, Event::User(_));
        let Some((event, signed)) = self.agent.verify(event).await else {
            return Vec::new();
        };
        // A node that has lost its address receives no datagrams, so this event would wrongly suggest a firewall.
        if matches!(event, Event::DatagramsLost { .. }) && self.agent.address.lost().is_some() {
            return Vec::new();
        }
        log(&event);
        self.agent.note(&event);
        count(self.agent, &event);
        self.pipeline.push(event, signed, now)
    }

    async fn resynchronise(&mut self, lagged: Lagged, now: Instant) -> Vec<AgentEvent> {
        let agent = self.agent;
        tracing::warn!(target: "agent", "{lagged}; resynchronising from the member list");
        agent.telemetry.count("agent.lagged");
        agent.signs.note_lost_events();
        agent.catalogue.refresh();
        let members = agent.handle.members().await.unwrap_or_default();
        if let Some(own) = members.iter().find(|it| it.name() == agent.handle.name()) {
            agent.handlers.set_tags(own.tags());
        }
        let events = members.into_iter().map(latest_event);
        let events = events.flat_map(|event| self.pipeline.push(event, None, now));
        events
            .chain([AgentEvent::Loss(Loss::Lagged(lagged.missed))])
            .collect()
    }

    /// Sends events to subscribers, and stages them for handlers.
    async fn publish(&mut self, events: Vec<AgentEvent>) {
        for event in events {
            if !matches!(event, AgentEvent::Loss(_)) {
                tracing::info!(target: "agent", "Received event: {event}");
            }
            let event = Arc::new(event);
            let has_handlers = self.agent.handlers.wants(&event);
            self.agent.responders.offer(&event, has_handlers);
            // Fails only if there is no subscriber.
            let _ = self.agent.events.send(Arc::clone(&event));
            if has_handlers {
                self.staged.push(event);
            }
        }
    }

    fn commit(&mut self, checkpoint: Option<Checkpoint>) {
        self.needs_checkpoint = false;
        if checkpoint.is_some() || !self.staged.is_empty() || !self.pipeline.transaction.is_empty()
        {
            let events = mem::take(&mut self.staged);
            let transaction = mem::take(&mut self.pipeline.transaction);
            self.agent.handlers.push(&events, transaction, checkpoint);
        }
    }
}

/// Returns the event that led to a member's status. The coalescer drops it if it was reported before.
fn latest_event(member: Member) -> Event {
    let (kind, cause) = match member.status() {
        Status::Alive => (MemberEventKind::Join, Cause::Announced),
        Status::Leaving | Status::Left => (MemberEventKind::Leave, Cause::Departed),
        Status::Failed => {
            let accusers = Vec::new();
            (
                MemberEventKind::Failed,
                Cause::SuspicionExpired { accusers },
            )
        }
    };
    Event::Member(MemberEvent {
        kind,
        member,
        cause,
    })
}

fn count(agent: &Agent, event: &Event) {
    match event {
        Event::Member(MemberEvent { kind, .. }) => agent.telemetry.count(match kind {
            MemberEventKind::Join => "serf.member.join",
            MemberEventKind::Leave => "serf.member.left",
            MemberEventKind::Failed => "serf.member.failed",
            MemberEventKind::Update => "serf.member.update",
            MemberEventKind::Reap => "serf.member.reap",
        }),
        Event::User(event) => {
            agent.telemetry.count("serf.events");
            let name = &event.name;
            agent
                .telemetry
                .count_one_of("serf.events.by_name", "name", name);
        }
        Event::Query(query) => {
            // Only the count by name is kept here, because the node counts the total.
            let name = &query.name;
            agent
                .telemetry
                .count_one_of("serf.queries.by_name", "name", name);
        }
        _ => {}
    }
}

/// Uses HashiCorp Serf's wording where it has any, because operators search for it.
fn log(event: &Event) {
    match event {
        Event::Member(MemberEvent {
            kind,
            member,
            cause,
        }) => {
            let name = member.name();
            let ip = member.addr().ip();
            match kind {
                MemberEventKind::Join => {
                    tracing::info!(target: "serf", "EventMemberJoin: {name} {ip}");
                }
                MemberEventKind::Leave => {
                    let forced = match cause {
                        Cause::ForceLeft { .. } => " (forced)",
                        _ => "",
                    };
                    tracing::info!(target: "serf", "EventMemberLeave{forced}: {name} {ip}");
                }
                MemberEventKind::Failed => {
                    if let Cause::SuspicionExpired { accusers } = cause {
                        let confirmed = accusers.len().saturating_sub(1);
                        tracing::info!(
                            target: "memberlist",
                            "Marking {name} as failed, suspect timeout reached \
                             ({confirmed} peer confirmations)"
                        );
                    }
                    tracing::info!(target: "serf", "EventMemberFailed: {name} {ip}");
                }
                MemberEventKind::Update => {
                    tracing::info!(target: "serf", "EventMemberUpdate: {name}");
                }
                MemberEventKind::Reap => {
                    tracing::info!(target: "serf", "EventMemberReap: {name}");
                }
            }
            tracing::debug!(target: "serf", "{kind} of {name}: {cause:?}");
        }
        Event::Suspected { member, by } => {
            tracing::info!(target: "memberlist", "Suspect {} has failed, no acks received (accused by {by})", member.name());
        }
        Event::Refuted { accuser, .. } => {
            let accuser = accuser.as_deref().unwrap_or("unknown");
            tracing::warn!(target: "memberlist", "Refuting a suspect message (from: {accuser})");
        }
        Event::Excluded { name, addr, why } => tracing::warn!(
            target: "memberlist",
            "Excluding {name} at {addr}: {why}"
        ),
        Event::NameConflict { holder, claimant } => tracing::error!(
            target: "serf",
            "Name conflict for '{}': both {} and {claimant} claim it",
            holder.name(),
            holder.addr()
        ),
        Event::DatagramsLost { member } => tracing::warn!(
            target: "memberlist",
            "{} answers over TCP but not over UDP: check for a firewall that drops datagrams",
            member.name()
        ),
        Event::Undecryptable { from, all: true } => tracing::error!(
            target: "memberlist",
            "Cannot decrypt any incoming traffic, for example from {from}: this node lacks the \
             cluster's key (check encrypt_key and keyring_file, and run `serf keys -list` on a \
             peer)"
        ),
        Event::Undecryptable { from, all: false } => tracing::warn!(
            target: "memberlist",
            "Cannot decrypt a message from {from}: it uses a different key or none"
        ),
        Event::Decrypting => {
            tracing::info!(target: "memberlist", "Incoming traffic can be decrypted again");
        }
        Event::KeyringChanged => tracing::info!(target: "serf", "The keys of this node changed"),
        Event::KeyOperation {
            operation,
            from,
            addr,
            ..
        } => {
            let from = from.as_deref().unwrap_or("of unknown name");
            tracing::info!(target: "agent", "Audit: member {from} at {addr} asks for {operation}");
        }
        Event::Declined { peer, reason } => tracing::error!(
            target: "memberlist",
            "{peer} refuses to exchange state with this node: {reason}"
        ),
        Event::NameVote {
            rival,
            for_me,
            for_rival,
            lost: false,
        } => tracing::warn!(
            target: "serf",
            "Keeping the name that {rival} also claims, with {for_me} votes against {for_rival}: \
             rename one of the two nodes"
        ),
        Event::NameVote {
            rival,
            for_me,
            for_rival,
            lost: true,
        } => tracing::error!(
            target: "serf",
            "Lost the name conflict with {rival}, with {for_me} votes against {for_rival}; \
             shutting down: change node_name or stop the other node"
        ),
        Event::Query(query) => tracing::debug!(
            target: "serf",
            "Query: {} at {} from {}",
            query.name,
            query.key.ltime,
            query.source
        ),
        Event::Message { from, payload } => tracing::debug!(
            target: "serf",
            "Ignoring a direct message of {} bytes from {from}: only embedded nodes handle these",
            payload.len()
        ),
        Event::HealthChanged { score } => {
            tracing::debug!(target: "memberlist", "Health score is now {score}");
        }
        Event::EventsMissed { from, until } => tracing::warn!(
            target: "serf",
            "Missed the user events with Lamport times {from} to {}: they are too old to deliver",
            until.before(1)
        ),
        // `publish` logs it, without the payload.
        Event::User(_) | Event::UserEventDated(_) => {}
        other => tracing::debug!(target: "serf", "{other:?}"),
    }
}
