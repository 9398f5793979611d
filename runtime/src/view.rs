//! A live view of the members, which costs its readers no round trip to the node.

use std::collections::BTreeMap;
use std::sync::Arc;

use serf_core::{Member, MemberEvent, MemberEventKind, Name, Node, Status};

use crate::board::{Board, Reader};
use crate::error::Stopped;

/// Members by name.
type Members = BTreeMap<Name, Member>;

/// A live view of the members, returned by [`Handle::view`](crate::Handle::view). Each clone tracks
/// changes independently.
///
/// The view is updated on every [`MemberEvent`] and never lags. Becoming
/// [suspected](Member::suspected) or starting to leave is not such an event; use
/// [`Handle::members`](crate::Handle::members) to see those.
#[derive(Debug, Clone)]
pub struct View(Reader<Members>);

impl View {
    /// Returns a cheap, immutable snapshot of all members by name. After the node stops, returns
    /// the final snapshot.
    #[must_use]
    pub fn members(&self) -> Arc<BTreeMap<Name, Member>> {
        self.0.get()
    }

    /// Returns the live members, including this node, sorted by name.
    #[must_use]
    pub fn alive(&self) -> Vec<Member> {
        let members = self.members();
        let alive = members.values().filter(|it| it.status() == Status::Alive);
        alive.cloned().collect()
    }

    /// Waits for a change since the previous call, or since this view was created.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn changed(&mut self) -> Result<(), Stopped> {
        self.0.changed().await
    }
}

/// The driver's side, which keeps nothing as long as nobody looks.
#[derive(Debug, Default)]
pub(crate) struct Views(Option<Board<Members>>);

impl Views {
    pub(crate) fn open(&mut self, node: &Node) -> View {
        let board = self.0.get_or_insert_with(|| {
            let members = node.members().map(|it| (it.name().clone(), it));
            Board::new(members.collect())
        });
        View(board.reader())
    }

    pub(crate) fn note(&mut self, MemberEvent { kind, member, .. }: &MemberEvent) {
        let _ = self.0.take_if(|board| !board.is_read());
        if let Some(board) = &self.0 {
            board.change(|members| match kind {
                MemberEventKind::Reap => drop(members.remove(member.name())),
                _ => drop(members.insert(member.name().clone(), member.clone())),
            });
        }
    }
}
