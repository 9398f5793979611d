//! The one record of a run, which verdicts, statistics, searches, charts and explanations all read.
//!
//! It gives each piece of work an id, and decides which piece an arrival belongs to. It also decides what it means
//! that a node marks a member as failed. It states facts only: deadlines and excuses belong to its readers.
//!
//! - `item`: one event, query, write or direct message that was offered to a node
//! - `work`: all items, and the steps that an observation adds to them
//! - `ledger`, `writes`, `filters`: the deliveries of events; the values of keys; the nodes that a query is for
//! - `failures`: the members that are marked as failed, and the crashes that are not

mod failures;
mod filters;
mod item;
mod ledger;
mod work;
mod writes;

pub(crate) use failures::Marking;
pub(crate) use item::{Content, Item, WorkId, WorkKind};
pub(crate) use ledger::{Ledger, Receipt, Sent};
pub(crate) use work::{Progress, Record};
