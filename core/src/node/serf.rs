//! What Serf adds to the membership: clocks, user events, queries, operations on keys, distances.
//!
//! - `user_event`: user events (wire-protocol reference, section 8.4)
//! - `query`, `respond`: questions to all members or to some; the answering side (section 8.5)
//! - `reminder`: asking those again who have not heard a query
//! - `keys`: key operations, which are queries that nodes answer by themselves (section 8.7)
//! - `conflict`: who keeps a name that two nodes claim (section 8.8)
//! - `state`: what this layer adds to a state exchange (section 8.3)
//! - `distance`: network coordinates (section 9.3)

mod conflict;
mod distance;
mod keys;
mod query;
mod reminder;
mod respond;
mod state;
mod user_event;

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use self::conflict::Vote;
use self::keys::KeyTasks;
use self::reminder::Reminders;
pub(super) use self::respond::{Response, relayed};
pub(super) use self::state::Arrival;
use super::compat::GossipedEvents;
use super::cx::Cx;
use super::timers::Timer;
use crate::config::Params;
use crate::rng::{Purpose, Rng};
use crate::serf::clock::{LamportClock, LamportTime};
use crate::serf::collector::Collectors;
use crate::serf::coordinate::client::CoordinateClient;
use crate::serf::event_buffer::EventBuffer;
use crate::serf::event_log::EventLog;
use crate::serf::query_buffer::QueryBuffer;
use crate::serf::responder::Responder;

/// Bytes of event history for each unit of `event_buffer`.
const HISTORY_PER_TIME: usize = 4096;

/// The state of Serf's layer.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(super) struct Serf {
    /// None if the settings say so.
    coordinates: Option<Box<CoordinateClient>>,
    pub(super) clocks: NodeClocks,
    pub(super) events: EventBuffer,
    pub(super) log: EventLog,
    pub(super) gossiped: GossipedEvents,
    /// The origin of this run, and the time of its last event.
    own_chain: Option<(u64, LamportTime)>,
    queries: QueryBuffer,
    /// Queries of this node, and what has come back.
    collectors: Collectors,
    /// Queries that the application may answer.
    pub(super) responder: Responder,
    key_tasks: KeyTasks,
    reminders: Reminders,
    vote: Option<Vote>,
    query_rng: Rng,
    coordinate_rng: Rng,
}

/// The three clocks of a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct NodeClocks {
    pub(super) member: LamportClock,
    pub(super) event: LamportClock,
    pub(super) query: LamportClock,
}

impl Serf {
    pub(super) fn new(params: &Params, seed: [u8; 32]) -> Self {
        Self {
            coordinates: params
                .coordinates
                .then(|| Box::new(CoordinateClient::new(params.max_coordinates))),
            clocks: NodeClocks {
                member: LamportClock::new(),
                event: LamportClock::new(),
                query: LamportClock::new(),
            },
            events: EventBuffer::new(params.event_buffer),
            log: EventLog::new((params.event_buffer as usize).saturating_mul(HISTORY_PER_TIME)),
            gossiped: GossipedEvents::default(),
            own_chain: None,
            queries: QueryBuffer::new(params.query_buffer),
            collectors: Collectors::default(),
            responder: Responder::default(),
            key_tasks: KeyTasks::new(),
            reminders: Reminders::default(),
            vote: None,
            query_rng: Rng::new(seed, Purpose::Query),
            coordinate_rng: Rng::new(seed, Purpose::Coordinate),
        }
    }

    /// Takes over what another node knows, as a twin of it does.
    pub(super) fn copy_from(&mut self, other: &Self) {
        self.clocks = other.clocks.clone();
        self.events = other.events.clone();
        self.log = other.log.clone();
        self.gossiped = other.gossiped.clone();
        self.queries = other.queries.clone();
    }

    /// Enters when the time for the answers to a query is over.
    fn watch_queries(&self, cx: &mut Cx) {
        cx.timers
            .set_first(Timer::Query, self.collectors.deadline());
    }

    /// Refuses queries from before this time from now on.
    fn ignore_queries_before(&mut self, time: LamportTime) {
        self.queries.raise_minimum(time);
    }

    /// Makes the indexes anew, which are not saved.
    pub(super) fn reindex(&mut self) {
        if let Some(coordinates) = &mut self.coordinates {
            coordinates.reindex();
        }
    }
}
