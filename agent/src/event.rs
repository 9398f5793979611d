//! What the agent tells handlers and clients.

use std::fmt;

use serf_core::{MemberEventKind, Query, UserEvent};
use serf_tokio::Member;

use crate::signing::Signed;

/// An event of the agent. Bursts are coalesced.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum AgentEvent {
    /// The same happened to these members.
    Member {
        kind: MemberEventKind,
        members: Vec<Member>,
    },
    /// Somebody sent a user event.
    User(UserEvent, Option<Signed>),
    /// Somebody asks something.
    Query(Query, Option<Signed>),
}

impl AgentEvent {
    /// Returns who signed the event, if a signature was verified.
    pub(crate) fn signed(&self) -> Option<&Signed> {
        match self {
            Self::Member { .. } => None,
            Self::User(_, signed) | Self::Query(_, signed) => signed.as_ref(),
        }
    }

    /// Its kind, as filters and handlers know it: `member-join`, `user`.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Member { kind, .. } => kind.as_str(),
            Self::User(..) => "user",
            Self::Query(..) => "query",
        }
    }
}

/// As the log shows it.
impl fmt::Display for AgentEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member { kind, .. } => kind.fmt(f),
            Self::User(event, _) => write!(f, "user-event: {}", event.name),
            Self::Query(query, _) => write!(f, "query: {}", query.name),
        }?;
        self.signed()
            .map_or(Ok(()), |signed| write!(f, " (signed by {})", signed.signer))
    }
}
