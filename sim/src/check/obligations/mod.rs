//! Holds each event, query, write and direct message to a deadline at each node.
//!
//! - `work`, `book`, `books`: the nodes that owe one piece of work; all work of one kind, and the account of it; several kinds
//! - `history`, `keys`: past states of the network and of the keyrings, from which outages are measured
//! - `stated`: the terms of a deadline that a scenario states
//! - `health`, `pairs`: the terms between healthy nodes with a good path, and the check of such pairs

mod book;
mod books;
mod health;
mod history;
mod keys;
mod pairs;
mod stated;
mod work;

use std::time::Duration;

use serf_core::Instant;

use crate::check::{Observation, WorkKind};
use crate::world::{Excuse, World};

pub(crate) use book::Book;
pub(crate) use books::Books;
pub(crate) use history::History;
pub(crate) use pairs::Pairs;
pub(crate) use stated::Stated;

/// Something that one node owes another.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claim {
    pub(crate) kind: WorkKind,
    pub(crate) origin: usize,
    pub(crate) node: usize,
    /// When it arose.
    pub(crate) since: Instant,
    /// The time that it has if no fault touches either node.
    pub(crate) bound: Duration,
}

/// What is known of a claim that has not been met.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Standing {
    Excused(Excuse),
    Due(Instant),
    /// A fault that still lasts postpones it.
    Postponed(Excuse),
}

/// Decides which faults excuse or postpone a claim.
pub(crate) trait Terms {
    /// Notes a change of the world. All claims that are overdue by then have been judged.
    fn observe(&mut self, seen: &Observation<'_>);

    /// Catches up with the changes that have no observation.
    fn refresh(&mut self, world: &World);

    /// Returns `true` if the scenario has released the node from all claims.
    fn is_named(&self, node: usize) -> bool;

    fn standing(&self, world: &World, claim: Claim) -> Standing;
}
