//! Saves and restores the node's event cursors.
//!
//! The snapshot's event clock is written only after the cursors that cover it. A snapshot that is ahead
//! of the cursors was therefore written without them, for example by an older release, and they are stale.

use std::convert::Infallible;
use std::time::Duration;

use async_channel::{Receiver, Sender};
use serde_json::{Map, Value};
use serf_core::Instant;
use serf_core::snapshot::{EventCursors, Record, State};

use crate::files::{Checkpoint, Entries, Store, Transaction};

const TABLE: &str = "event-cursors";

/// The key of the event clock, which no field of [`EventCursors`] can have.
const CLOCK: &str = "#clock";

/// The shortest time between two checkpoints, and what each sender adds to it.
const INTERVAL: Duration = Duration::from_millis(10);
const INTERVAL_PER_SENDER: Duration = Duration::from_micros(50);

#[derive(Debug)]
pub(super) struct Cursors {
    store: Store,
    /// Set if the application commits the checkpoints.
    application: Option<Sender<Checkpoint>>,
    /// Each checkpoint holds a sender, so that the receiver ends with the last one.
    uncommitted: (Sender<Infallible>, Receiver<Infallible>),
    last: Option<(Option<EventCursors>, u64)>,
    entries: Entries,
    /// The number of user events that were published.
    position: u64,
    /// Whether a user event follows the last checkpoint.
    owed: bool,
    not_before: Instant,
}

impl Cursors {
    /// Returns the saved cursors unless they are stale, and advances `snapshot` to their event clock.
    pub(super) fn open(store: Store, snapshot: &mut State) -> (Self, Option<EventCursors>) {
        store.import(".events", |bytes| {
            let clock = serde_json::from_slice::<Value>(bytes).ok()?["event_clock"].as_u64()?;
            let entries = encode(Some(&serde_json::from_slice(bytes).ok()?), clock);
            store.mark_outdated();
            let mut transaction = Transaction::new();
            transaction.update(TABLE, &mut store.load(TABLE), entries);
            Some(transaction)
        });
        let entries = store.load(TABLE);
        let saved = decode(&entries).filter(|(_, clock)| *clock >= snapshot.event_clock());
        if saved.is_none() && snapshot.event_clock() > 0 {
            store.mark_outdated();
        }
        let saved = saved.and_then(|(cursors, clock)| {
            snapshot.apply(&Record::EventClock(clock));
            cursors
        });
        let cursors = Self {
            application: store.take_checkpoint_sender(),
            store,
            uncommitted: async_channel::bounded(1),
            last: None,
            entries,
            position: 0,
            owed: false,
            not_before: Instant::ZERO,
        };
        (cursors, saved)
    }

    /// Counts a published event.
    pub(super) fn advance(&mut self, is_user_event: bool) {
        self.position += u64::from(is_user_event);
        self.owed |= is_user_event;
    }

    /// Returns when a checkpoint is due for the user events since the last one.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.owed.then_some(self.not_before)
    }

    /// Saves the cursors of a drained node, or passes them to the application.
    pub(super) fn save(&mut self, cursors: Option<EventCursors>, clock: u64, now: Instant) {
        self.not_before = now + INTERVAL + INTERVAL_PER_SENDER * self.entries.len() as u32;
        if !self.application.as_ref().is_some_and(Sender::is_full)
            && let Some(checkpoint) = self.checkpoint(cursors, clock)
        {
            match &self.application {
                // Fails only if the application has ended.
                Some(application) => drop(application.try_send(checkpoint)),
                None => checkpoint.commit(Transaction::new()),
            }
        }
    }

    /// Saves the final cursors, and waits until all checkpoints are written to the store.
    pub(super) async fn close(mut self, cursors: Option<EventCursors>, clock: u64) {
        match (self.checkpoint(cursors, clock), &self.application) {
            (Some(checkpoint), Some(application)) => drop(application.send(checkpoint).await),
            (Some(checkpoint), None) => checkpoint.commit(Transaction::new()),
            (None, _) => {}
        }
        let (sender, all_committed) = self.uncommitted;
        drop((sender, self.application));
        let _ = all_committed.recv().await;
    }

    fn checkpoint(&mut self, cursors: Option<EventCursors>, clock: u64) -> Option<Checkpoint> {
        let current = (cursors, clock);
        if !std::mem::take(&mut self.owed) && self.last.as_ref() == Some(&current) {
            return None;
        }
        let mut transaction = Transaction::new();
        transaction.update(TABLE, &mut self.entries, encode(current.0.as_ref(), clock));
        transaction.event_clock = clock;
        self.last = Some(current);
        Some(Checkpoint {
            position: self.position,
            cursors: transaction,
            store: self.store.clone(),
            _pending: self.uncommitted.0.clone(),
        })
    }
}

/// Gives each field an entry, and each item of a map one under `FIELD/KEY`, so that an event rewrites
/// only the cursor of its sender.
fn encode(cursors: Option<&EventCursors>, clock: u64) -> Entries {
    let mut entries = Entries::from([(CLOCK.into(), clock.to_string().into())]);
    let Ok(Value::Object(fields)) = serde_json::to_value(cursors) else {
        return entries;
    };
    for (field, mut value) in fields {
        for (key, item) in value
            .as_object_mut()
            .map(std::mem::take)
            .unwrap_or_default()
        {
            entries.insert(format!("{field}/{key}").into(), item.to_string().into());
        }
        entries.insert(field.into(), value.to_string().into());
    }
    entries
}

fn decode(entries: &Entries) -> Option<(Option<EventCursors>, u64)> {
    let mut fields = Map::new();
    for (key, value) in entries {
        let key = str::from_utf8(key).ok()?;
        let value = serde_json::from_slice(value).ok()?;
        let (map, key) = match key.split_once('/') {
            Some((field, key)) => (fields.get_mut(field)?.as_object_mut()?, key),
            None => (&mut fields, key),
        };
        map.insert(key.to_owned(), value);
    }
    let clock = fields.remove(CLOCK)?.as_u64()?;
    Some((serde_json::from_value(fields.into()).ok(), clock))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_cursors_are_restored_unless_the_snapshot_is_ahead() {
        let directory = tempfile::tempdir().unwrap();
        let released = r#"{"event_clock":2,"floor":0,"origins":{"9821798654443503961":1}}"#;
        std::fs::write(directory.path().join("s.events"), released).unwrap();
        let store = Store::open(&directory.path().join("s")).unwrap().unwrap();
        let expected: EventCursors = serde_json::from_str(released).unwrap();
        for (clock, valid) in [(1, true), (2, true), (3, false)] {
            let mut snapshot = State::new(false);
            snapshot.apply(&Record::EventClock(clock));
            let (_, restored) = Cursors::open(store.clone(), &mut snapshot);
            assert_eq!(restored.as_ref(), valid.then_some(&expected));
            assert_eq!(snapshot.event_clock(), clock.max(2));
        }
    }
}
