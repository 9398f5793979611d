//! The events that the agent passes to handlers and clients.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serf_core::{LamportTime, MemberEventKind, Name, Query, UserEvent};
use serf_tokio::Member;

use crate::security::signing::Signed;

/// An event after coalescing. The JSON form of a durable one is kept in the store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum AgentEvent {
    /// The same change to each of these members.
    Member {
        kind: MemberEventKind,
        members: Vec<Member>,
    },
    User(UserEvent, Option<Signed>),
    #[serde(skip)]
    Query(Query, Option<Signed>),
    #[serde(skip)]
    Loss(Loss),
}

/// Events that a subscriber will not receive.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Loss {
    /// The node could not recover user events within these Lamport times.
    Missed(Range<LamportTime>),
    /// This many events were dropped because the agent or the subscriber fell behind.
    Lagged(u64),
}

impl AgentEvent {
    /// Returns who signed the event, if a signature was verified.
    pub(crate) fn signed(&self) -> Option<&Signed> {
        match self {
            Self::Member { .. } | Self::Loss(_) => None,
            Self::User(_, signed) | Self::Query(_, signed) => signed.as_ref(),
        }
    }

    /// Returns the name of a user event or query.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::User(event, _) => Some(&event.name),
            Self::Query(query, _) => Some(&query.name),
            Self::Member { .. } | Self::Loss(_) => None,
        }
    }

    /// Returns the member that sent a user event, if that is known.
    pub(crate) fn sender(&self) -> Option<&Name> {
        match self {
            Self::User(event, _) => event.from.as_ref(),
            _ => None,
        }
    }

    /// Returns the kind as filters and handlers name it, such as `member-join`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Member { kind, .. } => kind.as_str(),
            Self::User(..) => "user",
            Self::Query(..) => "query",
            Self::Loss(_) => "loss",
        }
    }

    /// Returns whether the event must survive a restart. Queries expire, and a restarted agent reports
    /// every live member as a join.
    pub(crate) fn is_durable(&self) -> bool {
        use MemberEventKind::{Failed, Leave, Reap};
        matches!(
            self,
            Self::User(..)
                | Self::Member {
                    kind: Leave | Failed | Reap,
                    ..
                }
        )
    }

    /// Removes the local node from a saved departure, because it has returned.
    pub(crate) fn after_restart(mut self, local: &str) -> Option<Self> {
        if let Self::Member { members, .. } = &mut self {
            members.retain(|member| member.name().as_str() != local);
            members.first()?;
        }
        Some(self)
    }
}

impl fmt::Display for AgentEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member { kind, .. } => kind.fmt(f),
            Self::User(event, _) => write!(f, "user-event: {}", event.name),
            Self::Query(query, _) => write!(f, "query: {}", query.name),
            Self::Loss(_) => f.write_str("loss"),
        }?;
        self.signed()
            .map_or(Ok(()), |signed| write!(f, " (signed by {})", signed.signer))
    }
}
