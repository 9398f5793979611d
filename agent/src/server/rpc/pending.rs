//! The queries that a client has received and may still answer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serf_core::{Query, QueryKey};
use tokio::time::Instant;

use crate::system::sync::lock;

/// The limit on pending queries of one client. Beyond it, the oldest is forgotten.
const MAX_PENDING: usize = 1024;

/// The pending queries of one connection.
#[derive(Debug, Clone, Default)]
pub(super) struct Pending(Arc<Mutex<Queries>>);

#[derive(Debug, Default)]
struct Queries {
    last_id: u64,
    open: BTreeMap<u64, (QueryKey, Instant)>,
}

impl Pending {
    /// Adds a query and returns its id.
    pub(super) fn add(&self, query: &Query) -> u64 {
        let now = Instant::now();
        let mut queries = lock(&self.0);
        queries.open.retain(|_, (_, deadline)| *deadline > now);
        if queries.open.len() >= MAX_PENDING {
            queries.open.pop_first();
        }
        queries.last_id += 1;
        let id = queries.last_id;
        let deadline = now.checked_add(query.timeout);
        if let Some(deadline) = deadline {
            queries.open.insert(id, (query.key, deadline));
        }
        id
    }

    /// Returns the query with this id, unless it has expired.
    pub(super) fn find(&self, id: u64) -> Option<QueryKey> {
        let queries = lock(&self.0);
        let (key, deadline) = queries.open.get(&id)?;
        (*deadline > Instant::now()).then_some(*key)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn query(timeout: Duration) -> Query {
        let mut query = Query::new("load", &[]);
        query.timeout = timeout;
        query
    }

    #[test]
    fn queries_can_be_answered_by_number_until_their_time_is_over() {
        let pending = Pending::default();
        let over = pending.add(&query(Duration::ZERO));
        let open = pending.add(&query(Duration::from_secs(60)));
        assert_eq!((over, open), (1, 2));
        assert!(pending.find(over).is_none() && pending.find(open).is_some());
        assert!(pending.find(3).is_none());
    }

    #[test]
    fn a_client_that_answers_nothing_costs_a_bounded_amount() {
        let pending = Pending::default();
        for _ in 0..MAX_PENDING + 3 {
            pending.add(&query(Duration::from_secs(60)));
        }
        assert!(pending.find(3).is_none() && pending.find(4).is_some());
        assert_eq!(pending.0.lock().unwrap().open.len(), MAX_PENDING);
    }
}
