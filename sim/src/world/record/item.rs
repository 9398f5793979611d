//! One event, query, write or direct message that was offered to a node.

use serf_core::{Instant, LamportTime, QueryKey};

use super::writes::Write;
use crate::node_set::NodeSet;
use crate::world::{Operation, Symptom};

/// Identifies an [`Item`]. Ids rise in the order in which work is offered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WorkId(pub(super) usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WorkKind {
    Event,
    /// A query, until each node has received it.
    Query,
    /// A query, until its sender has each node's response.
    Response,
    Write,
    /// A direct message, until it is acknowledged.
    Message,
}

impl WorkKind {
    /// Returns the kind of work that an operation sends, if any.
    pub(crate) const fn of(operation: Operation) -> Option<Self> {
        match operation {
            Operation::UserEvent => Some(Self::Event),
            Operation::Query => Some(Self::Response),
            Operation::SetState => Some(Self::Write),
            Operation::Send => Some(Self::Message),
            _ => None,
        }
    }
}

/// One piece of work. Each key of a batch of writes is one.
#[derive(Debug, Clone)]
pub(crate) struct Item {
    pub(crate) at: Instant,
    pub(crate) sender: usize,
    /// The name of an event or a query, or the key of a write.
    pub(crate) name: String,
    /// The nodes that it is for: those of the sender's cluster that were up, whether they could be reached or not.
    pub(crate) audience: NodeSet,
    pub(crate) content: Content,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    Event(LamportTime),
    Query {
        key: QueryKey,
        wants_acks: bool,
        has_tag_filter: bool,
        /// Whether its filter names only its sender.
        is_for_sender: bool,
    },
    Write(Write),
    Message,
    /// Its sender has refused it for this reason.
    Refused(WorkKind, String),
    /// Its sender was paused, and never sent it.
    Dropped(WorkKind),
}

impl Item {
    /// Returns its kind. A query counts as [`WorkKind::Response`].
    pub(crate) const fn kind(&self) -> WorkKind {
        match self.content {
            Content::Event(_) => WorkKind::Event,
            Content::Query { .. } => WorkKind::Response,
            Content::Write(_) => WorkKind::Write,
            Content::Message => WorkKind::Message,
            Content::Refused(kind, _) | Content::Dropped(kind) => kind,
        }
    }

    pub(crate) const fn was_refused(&self) -> bool {
        matches!(self.content, Content::Refused(..))
    }

    /// Returns the symptom that it is late at a node, if a chain of messages can follow it.
    pub(crate) const fn missing_at(&self, node: usize) -> Option<Symptom> {
        match self.content {
            Content::Event(ltime) => Some(Symptom::Event {
                sender: self.sender,
                at: self.at,
                ltime,
                node,
            }),
            Content::Query { key, .. } => Some(Symptom::Response {
                requester: self.sender,
                query: key,
                node,
            }),
            _ => None,
        }
    }
}
