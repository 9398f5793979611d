//! Records how updates propagate between nodes, for the live view.

use std::collections::VecDeque;

use serde::Serialize;
use serf_core::{Event, MemberEventKind};

use super::views::FailureViews;
use crate::world::{Check, Observation, Operation, Tally, Wants, What};

/// A node's first receipt of an update.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Hop {
    /// The time, in seconds.
    pub at: f64,
    /// The sender, or `None` if the update originated locally.
    pub from: Option<usize>,
    /// The node.
    pub node: usize,
    /// The kind of update.
    pub news: UpdateKind,
    /// The member that it is about.
    pub about: usize,
}

/// The kind of update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum UpdateKind {
    /// A user event.
    Event,
    /// A member is suspected.
    Suspected,
    /// A member failed.
    Failed,
    /// A member left.
    Left,
    /// A member joined or recovered.
    Joined,
    /// The node refuted a suspicion.
    Refuted,
    /// The node crashed.
    Stopped,
    /// The node started.
    Started,
}

/// The maximum number of stored hops.
const KEPT: usize = 200_000;

/// Records how updates travel from node to node. It never fails.
#[derive(Debug, Default)]
pub struct Ripples {
    hops: VecDeque<Hop>,
    all: u64,
    views: FailureViews,
}

impl Ripples {
    /// Returns the number of hops so far.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.all
    }

    /// Returns the hops after the given count. Only the latest 200,000 are kept.
    pub fn since(&self, count: u64) -> impl Iterator<Item = &Hop> {
        let new = usize::try_from(self.all.saturating_sub(count)).unwrap_or(usize::MAX);
        self.hops.iter().skip(self.hops.len().saturating_sub(new))
    }

    /// Returns how many nodes list the member as failed.
    #[must_use]
    pub fn doubters(&self, member: usize) -> usize {
        self.views.about(member) as usize
    }

    fn note(&mut self, seen: &Observation<'_>, news: UpdateKind, about: usize) {
        if self.hops.len() == KEPT {
            self.hops.pop_front();
        }
        self.all += 1;
        self.hops.push_back(Hop {
            at: super::seconds(seen.at),
            from: seen.world.sender().filter(|from| *from != seen.node),
            node: seen.node,
            news,
            about,
        });
    }
}

impl Check for Ripples {
    fn name(&self) -> &'static str {
        "news is followed"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::WAITS | Wants::OPERATIONS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let node = seen.node;
        let world = seen.world;
        match seen.what {
            What::Started { .. } => self.views.start(node, world.name(node)),
            What::Waits { until: None, .. } => self.views.forget(node),
            What::Done(Operation::Crash) => {
                self.views.forget(node);
                self.note(seen, UpdateKind::Stopped, node);
            }
            What::Done(Operation::Start) => self.note(seen, UpdateKind::Started, node),
            What::Event(Event::User(_)) => self.note(seen, UpdateKind::Event, node),
            What::Event(Event::Refuted { .. }) => self.note(seen, UpdateKind::Refuted, node),
            What::Event(Event::Suspected { member, .. }) => {
                if let Some(about) = world.index_of(member.name()) {
                    self.note(seen, UpdateKind::Suspected, about);
                }
            }
            What::Event(Event::Member(change)) => {
                let Some(about) = world.index_of(change.member.name()) else {
                    return Ok(());
                };
                let failed = change.kind == MemberEventKind::Failed;
                self.views.set(node, about, failed);
                let news = match change.kind {
                    MemberEventKind::Failed => UpdateKind::Failed,
                    MemberEventKind::Join => UpdateKind::Joined,
                    MemberEventKind::Leave => UpdateKind::Left,
                    _ => return Ok(()),
                };
                self.note(seen, news, about);
            }
            _ => {}
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("hops", self.all)]
    }
}
