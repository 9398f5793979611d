//! Accepts each signature at most once, also across restarts.
//!
//! Recent stamps are remembered, and everything up to a floor is refused. Forgetting a stamp raises
//! the floor to its time. A restart forgets all of them, so only the latest time has to be stored.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_tokio::files::{load_json, save_json};

use super::Refusal;
use super::message::Stamp;

/// Stamps remembered individually.
const MAX_STAMPS: usize = 4096;

/// How far a signer's clock may be ahead of an agent that has no replay file.
const MAX_LEAD_WITHOUT_FILE: Duration = Duration::from_secs(1);

const FILE_KIND: &str = "replay file";

/// The signatures that can no longer be used. Times are microseconds since 1970.
#[derive(Debug)]
pub(super) struct ReplayGuard {
    floor: i64,
    accepted: BTreeSet<Stamp>,
    file: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    latest_micros: i64,
}

impl ReplayGuard {
    /// Continues from `file`. With nothing stored, refuses all that was signed up to `now`.
    pub(super) async fn open(file: Option<PathBuf>, now: i64) -> Self {
        let stored = file.as_ref().and_then(|path| {
            load_json::<Stored>(FILE_KIND, path).unwrap_or_else(|error| {
                tracing::warn!(target: "agent", "{error}; refusing all signatures made until now");
                None
            })
        });
        let guard = Self {
            floor: stored.map_or(now, |stored| stored.latest_micros),
            accepted: BTreeSet::new(),
            file,
        };
        if let Err(error) = guard.store(guard.floor).await {
            tracing::error!(target: "agent", "Signed messages will be refused: {error}");
        }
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
        let max_lead = if self.file.is_some() {
            max_age
        } else {
            MAX_LEAD_WITHOUT_FILE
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
        if self
            .accepted
            .last()
            .is_none_or(|latest| latest.time < stamp.time)
        {
            self.store(stamp.time).await?;
        }
        if ahead && self.file.is_none() {
            // The next run's floor is its start time, which must not precede this stamp.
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

    async fn store(&self, latest_micros: i64) -> Result<(), Refusal> {
        let Some(path) = self.file.clone() else {
            return Ok(());
        };
        let save = move || save_json(FILE_KIND, &path, &Stored { latest_micros });
        let saved = tokio::task::spawn_blocking(save).await;
        let saved = saved.map_err(|error| Refusal::Unavailable(error.to_string()))?;
        saved.map_err(|error| Refusal::Unavailable(error.to_string()))
    }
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
    async fn a_restart_accepts_what_was_missed_and_nothing_twice() {
        let directory = tempfile::tempdir().unwrap();
        let open = |now| ReplayGuard::open(Some(directory.path().join("replay")), now);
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
