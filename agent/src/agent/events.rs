//! Takes the node's events: writes them to the log, coalesces them, and passes them on to handlers
//! and subscribers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_core::coalesce::{MemberBurst, MemberCoalescer, Periods, UserCoalescer};
use serf_core::{Cause, Event, Instant, MemberEvent, MemberEventKind, NoAnswer, Status, UserEvent};
use serf_tokio::{Events, Member};

use super::Agent;
use crate::event::AgentEvent;
use crate::signing::Signed;

/// How long events of either kind wait for others.
const PERIODS: Periods = Periods {
    coalesce: Duration::from_secs(3),
    quiescent: Duration::from_secs(1),
};

/// Runs until the node has stopped.
pub(crate) async fn follow(agent: Arc<Agent>, mut events: Events) {
    let mut pipeline = Pipeline::new();
    let start = tokio::time::Instant::now();
    let now = || Instant::ZERO + start.elapsed();
    loop {
        let deadline = pipeline.deadline();
        let due = async {
            match deadline {
                Some(deadline) => {
                    let deadline = start + deadline.since(Instant::ZERO);
                    tokio::time::sleep_until(deadline).await;
                }
                None => std::future::pending().await,
            }
        };
        let ready = tokio::select! {
            event = events.next() => match event {
                Some(Ok(event)) => {
                    let Some((event, signed)) = agent.verify(event).await else {
                        continue;
                    };
                    log(&event);
                    agent.note(&event);
                    count(&agent, &event);
                    pipeline.push(event, signed, now())
                }
                Some(Err(lagged)) => {
                    tracing::warn!(target: "agent", "{lagged}; resynchronising from the member list");
                    agent.catalogue.refresh();
                    let members = agent.handle.members().await.unwrap_or_default();
                    let own = members.iter().find(|it| it.name() == agent.handle.name());
                    if let Some(own) = own {
                        agent.handlers.set_tags(own.tags());
                    }
                    let known = members.into_iter().map(as_it_is);
                    known.flat_map(|event| pipeline.push(event, None, now())).collect()
                }
                None => break,
            },
            () = due => pipeline.flush(now()),
        };
        publish(&agent, ready).await;
        // During a burst, subscribers on this thread need their turn before their queues overflow.
        if agent.events.len().max(agent.accepted.len()) >= super::EVENTS_KEPT / 8 {
            tokio::task::yield_now().await;
        }
    }
    publish(&agent, pipeline.drain()).await;
}

/// What holds events back for a while, so that bursts become one event.
struct Pipeline {
    members: MemberCoalescer,
    users: UserCoalescer,
    /// The signers of the events in `users`.
    signers: BTreeMap<UserEvent, Signed>,
}

impl Pipeline {
    fn new() -> Self {
        Self {
            members: MemberCoalescer::new(PERIODS),
            users: UserCoalescer::new(PERIODS),
            signers: BTreeMap::new(),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let deadlines = [self.members.deadline(), self.users.deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// Answers what is not held back.
    fn push(&mut self, event: Event, signed: Option<Signed>, now: Instant) -> Vec<AgentEvent> {
        let at_once = match event {
            // The reap that follows a ban must not supersede its leave, which handlers rely on.
            Event::Member(event)
                if event.cause == Cause::Banned && event.kind == MemberEventKind::Reap =>
            {
                let leaves = self.members.drain();
                let overflow = self.members.push(event, now);
                debug_assert!(overflow.is_none(), "the coalescer was just emptied");
                return leaves.into_iter().map(members).collect();
            }
            Event::Member(event) => {
                let Some(MemberEvent { kind, member, .. }) = self.members.push(event, now) else {
                    return Vec::new();
                };
                // As many wait as can. If each of those that follow were an event of its own,
                // nobody could keep up.
                let members = vec![member];
                let waiting = self.members.drain().into_iter();
                let mut ready: Vec<_> = waiting.map(self::members).collect();
                ready.push(AgentEvent::Member { kind, members });
                return ready;
            }
            Event::User(event) => {
                self.signers
                    .extend(signed.map(|signed| (event.clone(), signed)));
                let ready = self.users.push(event, now);
                return self.with_signers(ready);
            }
            Event::Query(query) => Some(AgentEvent::Query(query, signed)),
            _ => None,
        };
        at_once.into_iter().collect()
    }

    /// Attaches the signers to events that leave the coalescer.
    fn with_signers(&mut self, events: impl IntoIterator<Item = UserEvent>) -> Vec<AgentEvent> {
        let attach = |event| {
            let signed = self.signers.remove(&event);
            AgentEvent::User(event, signed)
        };
        let events = events.into_iter().map(attach).collect();
        if self.users.deadline().is_none() {
            // The rest belong to superseded events.
            self.signers.clear();
        }
        events
    }

    /// Answers what is due.
    fn flush(&mut self, now: Instant) -> Vec<AgentEvent> {
        let members = self.members.flush(now).into_iter().map(members);
        let users = self.users.flush(now);
        members.chain(self.with_signers(users)).collect()
    }

    /// Answers all that is held back.
    fn drain(&mut self) -> Vec<AgentEvent> {
        let members = self.members.drain().into_iter().map(members);
        let users = self.users.drain();
        members.chain(self.with_signers(users)).collect()
    }
}

/// What happened to a member last, as far as its status tells. If that has been passed on before,
/// it is not again.
fn as_it_is(member: Member) -> Event {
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

fn members(burst: MemberBurst) -> AgentEvent {
    AgentEvent::Member {
        kind: burst.kind,
        members: burst.events.into_iter().map(|event| event.member).collect(),
    }
}

async fn publish(agent: &Agent, events: Vec<AgentEvent>) {
    for event in events {
        tracing::info!(target: "agent", "Received event: {event}");
        let event = Arc::new(event);
        let handled = agent.handlers.push(&event);
        // Clients that listen can answer queries, too.
        let heard = agent.events.send(Arc::clone(&event)).is_ok();
        if !handled
            && !heard
            && let AgentEvent::Query(query, _) = &*event
        {
            // Its asker may have gone.
            let _ = agent.handle.decline(query.key, NoAnswer::Nothing).await;
        }
    }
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
            // The node itself counts all of them.
            let name = &query.name;
            agent
                .telemetry
                .count_one_of("serf.queries.by_name", "name", name);
        }
        _ => {}
    }
}

/// In the words of the reference system wherever it has any: operators look for them.
fn log(event: &Event) {
    match event {
        Event::Member(MemberEvent {
            kind,
            member,
            cause,
        }) => {
            let (name, ip) = (member.name(), member.addr().ip());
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
            "Missed the user events of the times {from} to {}: it is too late to take them",
            until.before(1)
        ),
        // `publish` logs it, without the payload.
        Event::User(_) => {}
        other => tracing::debug!(target: "serf", "{other:?}"),
    }
}
