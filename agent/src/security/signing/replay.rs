//! Accepts each signature at most once, also across restarts.
//!
//! Recent stamps are remembered, and everything up to a floor is refused. Forgetting a stamp raises
//! the floor to its time. A restart forgets all of them, so only the latest time has to be stored.
//!
//! If the store is lost, the floor is the time of the restart. That must cover stamps from a fast clock,
//! so they are either delayed until their time, or also recorded in `SNAPSHOT.replay`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_tokio::files::{Store, Transaction, load_json, save_json};

use super::Refusal;
use super::message::Stamp;

/// Stamps remembered individually.
const MAX_STAMPS: usize = 4096;

/// The longest delay of a stamp from a fast clock. Without a store, a later one is refused.
const MAX_DELAY: Duration = Duration::from_secs(1);

const FILE_KIND: &str = "replay file";
const TABLE: &str = "signatures";
const LATEST: &[u8] = b"latest";

/// The signatures that can no longer be used. Times are microseconds since 1970.
#[derive(Debug)]
pub(super) struct ReplayGuard {
    floor: i64,
    accepted: BTreeSet<Stamp>,
    store: Option<Store>,
    /// Whether the replay file is in use. While it exists, it has the latest time, as in version 0.1.2.
    has_file: bool,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    latest_micros: i64,
}

impl ReplayGuard {
    /// Continues from `store`. With nothing stored, refuses all that was signed up to `now`.
    pub(super) async fn open(store: Option<Store>, now: i64) -> Self {
        let mut guard = Self {
            floor: now,
            accepted: BTreeSet::new(),
            store,
            has_file: false,
        };
        let Some(store) = &guard.store else {
            return guard;
        };
        // A reload can get here while a commit is in flight.
        let loading = store.clone();
        let stored = tokio::task::spawn_blocking(move || loading.load(TABLE)).await;
        let stored = stored.ok().and_then(|mut table| table.remove(LATEST));
        let stored = stored.and_then(|bytes| Some(i64::from_le_bytes(bytes.try_into().ok()?)));
        let file = replay_file(store);
        let in_file = match load_json::<Stored>(FILE_KIND, &file) {
            Ok(in_file) => in_file.map(|it| it.latest_micros),
            Err(error) => {
                tracing::warn!(target: "agent", "{error}; refusing all signatures made until now");
                Some(now)
            }
        };
        guard.floor = stored.max(in_file).unwrap_or(now);
        // An incomplete store may have lost commits with later signatures, so refuse all that were made until now.
        if store.status().incomplete {
            guard.floor = guard.floor.max(now);
        }
        match guard.save(guard.floor).await {
            Ok(()) if guard.floor <= now => drop(std::fs::remove_file(&file)),
            Ok(()) => {}
            Err(error) => {
                tracing::error!(target: "agent", "Signed messages will be refused: {error}")
            }
        }
        guard.has_file = file.exists();
        guard
    }

    /// Uses up the stamp of a valid signature. Returns once a restart cannot undo that.
    pub(super) async fn accept(
        &mut self,
        stamp: Stamp,
        now: i64,
        max_age: Duration,
    ) -> Result<(), Refusal> {
        let offset = Duration::from_micros(stamp.time.abs_diff(now));
        let ahead = stamp.time > now;
        let max_lead = if self.store.is_some() {
            max_age
        } else {
            MAX_DELAY
        };
        if ahead && offset > max_lead {
            return Err(Refusal::Future(offset));
        }
        if !ahead && offset > max_age {
            return Err(Refusal::Expired(offset));
        }
        if stamp.time <= self.floor {
            return Err(Refusal::Untracked);
        }
        if self.accepted.contains(&stamp) {
            return Err(Refusal::Replayed);
        }
        let needs_file = ahead && offset > MAX_DELAY;
        self.has_file |= needs_file;
        let latest = self.accepted.last().map_or(self.floor, |it| it.time);
        if latest < stamp.time || needs_file {
            self.save(latest.max(stamp.time)).await?;
        }
        if ahead && !needs_file {
            tokio::time::sleep(offset).await;
        }
        self.accepted.insert(stamp);
        if self.accepted.len() > MAX_STAMPS
            && let Some(oldest) = self.accepted.pop_first()
        {
            self.floor = oldest.time;
        }
        Ok(())
    }

    async fn save(&self, latest_micros: i64) -> Result<(), Refusal> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let mut transaction = Transaction::new();
        transaction.put(TABLE, LATEST, latest_micros.to_le_bytes());
        store.write(transaction);
        store.flush().await.map_err(unavailable)?;
        if self.has_file {
            let path = replay_file(store);
            let save = move || save_json(FILE_KIND, &path, &Stored { latest_micros });
            let saved = tokio::task::spawn_blocking(save).await;
            saved.map_err(unavailable)?.map_err(unavailable)?;
        }
        Ok(())
    }
}

fn replay_file(store: &Store) -> PathBuf {
    store.path().with_extension("replay")
}

fn unavailable(error: impl ToString) -> Refusal {
    Refusal::Unavailable(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;
    const NOW: i64 = 1000 * SECOND;

    async fn accept(guard: &mut ReplayGuard, time: i64) -> Result<(), Refusal> {
        let stamp = Stamp {
            time,
            nonce: [0; 8],
        };
        guard.accept(stamp, NOW, Duration::from_secs(60)).await
    }

    #[tokio::test]
    async fn only_fresh_stamps_are_accepted_in_any_order_and_once() {
        let guard = &mut ReplayGuard::open(None, 0).await;
        assert_eq!(accept(guard, NOW).await, Ok(()));
        assert_eq!(accept(guard, NOW - 60 * SECOND).await, Ok(()));
        assert_eq!(accept(guard, NOW).await, Err(Refusal::Replayed));
        for time in [NOW - 61 * SECOND, i64::MIN] {
            assert!(matches!(
                accept(guard, time).await,
                Err(Refusal::Expired(_))
            ));
        }
        for time in [NOW + 2 * SECOND, i64::MAX] {
            assert!(matches!(accept(guard, time).await, Err(Refusal::Future(_))));
        }
    }

    #[tokio::test]
    async fn forgotten_stamps_stay_refused() {
        let guard = &mut ReplayGuard::open(None, 0).await;
        for fresh in [true, false] {
            for time in (NOW - SECOND..).take(2 * MAX_STAMPS) {
                assert_eq!(accept(guard, time).await.is_ok(), fresh);
            }
        }
        assert_eq!(guard.accepted.len(), MAX_STAMPS);
    }

    #[tokio::test]
    async fn a_damaged_store_allows_no_replay() {
        for time in [NOW - SECOND, NOW + 30 * SECOND] {
            let directory = tempfile::tempdir().unwrap();
            let open = |now| {
                let store = Store::open(&directory.path().join("s")).unwrap();
                ReplayGuard::open(store, now)
            };
            assert_eq!(accept(&mut open(0).await, time).await, Ok(()));
            drop(open(NOW).await);
            std::fs::write(directory.path().join("s.store"), [0; 64]).unwrap();
            let guard = &mut open(NOW).await;
            assert_eq!(accept(guard, time).await, Err(Refusal::Untracked));
            assert_eq!(accept(guard, NOW + 31 * SECOND).await, Ok(()));
        }
    }

    #[tokio::test]
    async fn a_restart_accepts_what_was_missed_and_nothing_twice() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("snapshot")).unwrap();
        let open = |now| ReplayGuard::open(store.clone(), now);
        open(0).await;
        let guard = &mut open(NOW).await;
        let times = [NOW + 30 * SECOND, NOW - SECOND];
        for time in times {
            assert_eq!(accept(guard, time).await, Ok(()));
        }
        let guard = &mut open(NOW).await;
        for time in times {
            assert_eq!(accept(guard, time).await, Err(Refusal::Untracked));
        }
        directory.close().unwrap();
        let unrecorded = accept(guard, NOW + 31 * SECOND).await;
        assert!(matches!(unrecorded, Err(Refusal::Unavailable(_))));
    }
}
