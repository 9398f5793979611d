//! Saves the last coalesced event of each name, so that no older one runs after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serf_core::coalesce::{MAX_WAITING, UserCoalescer};
use serf_core::{LamportTime, UserEvent};
use serf_tokio::files::{Store, Transaction};

/// Maps [`key`] to the event as JSON, without its payload.
const TABLE: &str = "newest-events";

/// The names in the table. Beyond the limit, that with the oldest event is evicted.
#[derive(Debug, Default)]
pub(super) struct NewestEvents {
    times: BTreeMap<Arc<str>, LamportTime>,
    by_time: BTreeSet<(LamportTime, Arc<str>)>,
}

impl NewestEvents {
    /// Passes the saved events to the coalescer.
    pub(super) fn restore(
        &mut self,
        store: &Store,
        users: &mut UserCoalescer,
        transaction: &mut Transaction,
    ) {
        let mut events = Vec::new();
        for (key, bytes) in store.load(TABLE) {
            transaction.delete(TABLE, key);
            events.extend(serde_json::from_slice::<UserEvent>(&bytes));
        }
        if store.status().outdated {
            return;
        }
        events.iter().for_each(|event| users.remember(event));
        // Version 0.1.3 used other keys, so a name has two entries after a rollback.
        for event in events.iter().filter(|event| !users.is_superseded(event)) {
            self.save(event, transaction);
        }
    }

    pub(super) fn save(&mut self, event: &UserEvent, transaction: &mut Transaction) {
        let name = &event.name;
        if let Some(earlier) = self.times.insert(Arc::clone(name), event.ltime) {
            self.by_time.remove(&(earlier, Arc::clone(name)));
        }
        if self.times.len() > MAX_WAITING
            && let Some((_, oldest)) = self.by_time.pop_first()
        {
            self.times.remove(&oldest);
            transaction.delete(TABLE, key(&oldest));
        }
        self.by_time.insert((event.ltime, Arc::clone(name)));
        let mut event = event.clone();
        event.payload = Arc::default();
        let json = serde_json::to_vec(&event).expect("an event has a JSON form");
        transaction.put(TABLE, key(name), json);
    }
}

/// The prefix keeps the keys apart from the two-byte hashes of version 0.1.3.
fn key(name: &str) -> String {
    format!("name:{name}")
}

#[cfg(test)]
mod tests {
    use serf_core::coalesce::Periods;
    use serf_core::message;

    use super::*;

    fn event(name: &str, time: u64) -> UserEvent {
        let message = message::UserEvent {
            ltime: LamportTime::new(time),
            name,
            payload: &[],
            coalesce: true,
        };
        (&message).into()
    }

    fn restored(store: &Store) -> UserCoalescer {
        let mut users = UserCoalescer::new(Periods::OFF);
        let mut transaction = Transaction::new();
        NewestEvents::default().restore(store, &mut users, &mut transaction);
        store.write(transaction);
        users
    }

    #[test]
    fn every_name_keeps_its_newest_event_and_only_the_oldest_name_is_evicted() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("s")).unwrap().unwrap();
        let mut newest = NewestEvents::default();
        let mut transaction = Transaction::new();
        for n in 0..=MAX_WAITING as u64 {
            newest.save(&event(&n.to_string(), n + 2), &mut transaction);
        }
        store.write(transaction);
        let users = restored(&store);
        let forgotten =
            (0..=MAX_WAITING).filter(|n| !users.is_superseded(&event(&n.to_string(), 1)));
        assert_eq!(forgotten.collect::<Vec<_>>(), [0]);
    }

    #[test]
    fn an_entry_under_a_hash_is_migrated_and_the_later_of_two_wins() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("s")).unwrap().unwrap();
        let mut transaction = Transaction::new();
        NewestEvents::default().save(&event("deploy", 3), &mut transaction);
        transaction.put(
            TABLE,
            [0, 7],
            serde_json::to_vec(&event("deploy", 9)).unwrap(),
        );
        store.write(transaction);
        restored(&store);
        assert_eq!(store.load(TABLE).len(), 1);
        assert!(restored(&store).is_superseded(&event("deploy", 8)));
    }
}
