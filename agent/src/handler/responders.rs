//! Declines a query as soon as no handler and no RPC client can answer it any more.
//!
//! The requester would otherwise wait for its whole timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use serf_core::QueryKey;
use serf_tokio::{Handle, NoAnswer};
use tokio::time::Instant;

use super::EventFilter;
use super::event::AgentEvent;
use crate::system::sync::lock;
use crate::system::tasks;

/// The limit on queries that wait for clients. Beyond it, the oldest is left to its timeout.
const MAX_OFFERED: usize = 1024;

/// The clients that may answer queries, and the queries that wait for them.
#[derive(Debug)]
pub(crate) struct Responders {
    node: Handle,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    last_client: u64,
    /// The filters of each stream, by client and sequence number.
    streams: BTreeMap<(u64, u64), Vec<EventFilter>>,
    offered: BTreeMap<QueryKey, Offer>,
}

/// A query that clients have received.
#[derive(Debug)]
struct Offer {
    clients: BTreeSet<u64>,
    /// The reason to decline with; `None` while a handler may still answer.
    why: Option<NoAnswer>,
    deadline: Option<Instant>,
}

impl Responders {
    pub(crate) fn new(node: Handle) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { node, state })
    }

    /// Adds a client, which has no stream yet.
    pub(crate) fn add(self: &Arc<Self>) -> Responder {
        let mut state = lock(&self.state);
        state.last_client += 1;
        Responder {
            responders: Arc::clone(self),
            client: state.last_client,
        }
    }

    /// Takes an event that goes to the streams now. `has_handlers` is true if it also goes to a handler.
    pub(crate) fn offer(&self, event: &AgentEvent, has_handlers: bool) {
        let AgentEvent::Query(query, _) = event else {
            return;
        };
        let why = (!has_handlers).then_some(NoAnswer::Nothing);
        let mut state = lock(&self.state);
        let streams = state.streams.iter();
        let matching = streams.filter(|(_, filters)| filters.iter().any(|it| it.passes(event)));
        let clients: BTreeSet<_> = matching.map(|((client, _), _)| *client).collect();
        if clients.is_empty() {
            return self.decline(query.key, why);
        }
        let now = Instant::now();
        let offered = &mut state.offered;
        offered.retain(|_, offer| offer.deadline.is_none_or(|deadline| deadline > now));
        if offered.len() >= MAX_OFFERED {
            offered.pop_first();
        }
        let deadline = now.checked_add(query.timeout);
        offered.insert(
            query.key,
            Offer {
                clients,
                why,
                deadline,
            },
        );
    }

    /// Records that a query's last handler has ended, with the reason to give if none has answered.
    pub(super) fn handlers_finished(&self, query: QueryKey, why: NoAnswer) {
        match lock(&self.state).offered.get_mut(&query) {
            Some(offer) => offer.why = Some(why),
            None => self.decline(query, Some(why)),
        }
    }

    /// Declines a query if there is a reason yet. The node refuses that if the query has an answer.
    fn decline(&self, query: QueryKey, why: Option<NoAnswer>) {
        if let Some(why) = why {
            // In the background, because a stopping node takes no calls until it has its checkpoint.
            let node = self.node.clone();
            tasks::spawn(async move { node.decline(query, why).await });
        }
    }
}

/// One client. When it is dropped, no query waits for it any longer.
#[derive(Debug)]
pub(crate) struct Responder {
    responders: Arc<Responders>,
    client: u64,
}

impl Responder {
    /// Lets the queries that pass these filters wait for the client.
    pub(crate) fn start_stream(&self, seq: u64, filters: &[EventFilter]) {
        let mut state = lock(&self.responders.state);
        state.streams.insert((self.client, seq), filters.to_vec());
    }

    /// Ends that for later queries. The client can still answer those that it has received.
    pub(crate) fn stop_stream(&self, seq: u64) {
        let mut state = lock(&self.responders.state);
        state.streams.remove(&(self.client, seq));
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        let mut state = lock(&self.responders.state);
        state
            .streams
            .retain(|(client, _), _| *client != self.client);
        state.offered.retain(|query, offer| {
            offer.clients.remove(&self.client);
            if offer.clients.is_empty() {
                self.responders.decline(*query, offer.why);
            }
            !offer.clients.is_empty()
        });
    }
}
