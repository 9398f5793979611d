//! The state that a snapshot log describes.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Record;
use crate::member::Name;

/// A log is never compacted before it has this many bytes.
const MIN_COMPACTION: u64 = 128 * 1024;
/// The approximate size of a member's line, in bytes.
const BYTES_PER_MEMBER: u64 = 128;
/// The factor by which a log may exceed its compacted size.
const SLACK: u64 = 2;

/// The result of replaying a snapshot log. Its size is proportional to the cluster's, with no other
/// limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    rejoin_after_leave: bool,
    alive: BTreeMap<Name, SocketAddr>,
    failed: BTreeMap<Name, SocketAddr>,
    clock: u64,
    event_clock: u64,
    query_clock: u64,
    left: bool,
}

impl State {
    /// Creates an empty state. With `rejoin_after_leave`, a leave record does not clear it.
    #[must_use]
    pub fn new(rejoin_after_leave: bool) -> Self {
        Self {
            rejoin_after_leave,
            ..Self::default()
        }
    }

    /// Returns the addresses of the live members, usually including the node itself.
    #[must_use]
    pub fn alive(&self) -> &BTreeMap<Name, SocketAddr> {
        &self.alive
    }

    /// Returns the last addresses of the failed members.
    #[must_use]
    pub fn failed(&self) -> &BTreeMap<Name, SocketAddr> {
        &self.failed
    }

    /// Returns the member clock. The value is not validated.
    #[must_use]
    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// Returns the Lamport time of the last delivered user event. The value is not validated.
    #[must_use]
    pub fn event_clock(&self) -> u64 {
        self.event_clock
    }

    /// Returns the Lamport time of the last delivered query. The value is not validated.
    #[must_use]
    pub fn query_clock(&self) -> u64 {
        self.query_clock
    }

    /// Returns `true` if the node left gracefully and recorded no live member afterwards.
    #[must_use]
    pub fn left(&self) -> bool {
        self.left
    }

    /// Applies the next record.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::Alive { name, addr } => {
                self.failed.remove(name);
                self.alive.insert(name.clone(), *addr);
                self.left = false;
            }
            Record::NotAlive { name } => {
                self.failed.remove(name);
                self.alive.remove(name);
            }
            Record::Failed { name, addr } => {
                self.alive.remove(name);
                self.failed.insert(name.clone(), *addr);
            }
            // The last one counts, not the largest: after a leave a node may start over.
            Record::Clock(time) => self.clock = *time,
            Record::EventClock(time) => self.event_clock = *time,
            Record::QueryClock(time) => self.query_clock = *time,
            Record::Leave => {
                if !self.rejoin_after_leave {
                    *self = Self::new(false);
                }
                self.left = true;
            }
        }
    }

    /// Returns the shortest log that reproduces this state.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let alive = self.alive.iter().map(|(name, addr)| Record::Alive {
            name: name.clone(),
            addr: *addr,
        });
        let failed = self.failed.iter().map(|(name, addr)| Record::Failed {
            name: name.clone(),
            addr: *addr,
        });
        // The leave follows the live members, which would cancel it, and precedes the records that
        // it would clear.
        let leave = self.left.then_some(Record::Leave);
        let clocks = [
            Record::Clock(self.clock),
            Record::EventClock(self.event_clock),
            Record::QueryClock(self.query_clock),
        ];
        alive.chain(leave).chain(failed).chain(clocks)
    }

    /// Returns the log size in bytes above which it should be replaced by
    /// [`records`](Self::records).
    #[must_use]
    pub fn compaction_threshold(&self) -> u64 {
        let members = (self.alive.len() + self.failed.len()) as u64;
        MIN_COMPACTION.max(members * BYTES_PER_MEMBER * SLACK)
    }
}
