//! Decides which records are appended to a snapshot, and when.

use alloc::vec::Vec;

use super::{Record, State};
use crate::event::{Event, MemberEventKind};

/// Produces snapshot records from a node's events and clocks.
///
/// Pass it every event, and pass it the node after a drain once half a second has elapsed. Append
/// the resulting records to the log in order.
#[derive(Debug, Clone)]
pub struct Recorder {
    pub(crate) clock: u64,
    pub(crate) event_clock: u64,
    pub(crate) query_clock: u64,
}

impl Recorder {
    /// Creates a recorder that continues a log with this `state`.
    #[must_use]
    pub fn new(state: &State) -> Self {
        Self {
            clock: state.clock(),
            event_clock: state.event_clock(),
            query_clock: state.query_clock(),
        }
    }

    /// Produces the records for an event.
    pub fn event(&mut self, event: &Event, out: &mut Vec<Record>) {
        match event {
            Event::Member(change) => {
                let name = change.member.name().clone();
                let addr = change.member.addr();
                match change.kind {
                    MemberEventKind::Join | MemberEventKind::Update => {
                        out.push(Record::Alive { name, addr });
                    }
                    MemberEventKind::Leave | MemberEventKind::Reap => {
                        out.push(Record::NotAlive { name });
                    }
                    MemberEventKind::Failed => out.extend(Record::failure(name, addr)),
                }
            }
            Event::User(event) if event.ltime.get() > self.event_clock => {
                self.event_clock = event.ltime.get();
                out.push(Record::EventClock(self.event_clock));
            }
            _ => {}
        }
    }
}
