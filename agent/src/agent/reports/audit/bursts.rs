//! Turns many changes of one kind into one line of the audit trail.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::system::sync::lock;
use crate::system::tasks;

/// Up to this many changes at once get a line each.
const MAX_SEPARATE: usize = 8;

/// A burst is logged once it has paused for [`QUIET`], or has lasted for [`LONGEST`].
const QUIET: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(30);

/// The words before the count, and the noun after it.
type Subject = (String, &'static str);

type Open = Mutex<BTreeMap<Subject, Burst>>;

/// The bursts in progress. Dropping the last clone logs them.
#[derive(Debug, Clone, Default)]
pub(super) struct Bursts(Arc<Open>);

#[derive(Debug)]
struct Burst {
    subject: Subject,
    count: usize,
    /// The lowest and the highest name, which show a common prefix.
    first: String,
    last: String,
    updated: Instant,
}

impl Drop for Burst {
    fn drop(&mut self) {
        let Self {
            subject: (action, noun),
            count,
            first,
            last,
            ..
        } = self;
        tracing::info!(target: "agent", "Audit: {action} {count} {noun}s, from {first:?} to {last:?}");
    }
}

impl Bursts {
    /// Logs that `action` has affected the things with these names: each at once, or all as part of a burst.
    pub(super) fn log(&self, action: &str, noun: &'static str, names: &[&str]) {
        if !self.absorbs(action, noun, names) {
            for name in names {
                tracing::info!(target: "agent", "Audit: {action} the {noun} {name:?}");
            }
        }
    }

    /// Adds the names to a burst and returns true, if they are many or continue one.
    pub(super) fn absorbs(&self, action: &str, noun: &'static str, names: &[&str]) -> bool {
        let is_open = lock(&self.0).contains_key(&(action.to_owned(), noun));
        let is_burst = is_open || names.len() > MAX_SEPARATE;
        if is_burst {
            self.add(action, noun, names);
        }
        is_burst
    }

    /// Adds the names to a burst, however few they are.
    pub(super) fn add(&self, action: &str, noun: &'static str, names: &[&str]) {
        let (Some(&first), Some(&last)) = (names.iter().min(), names.iter().max()) else {
            return;
        };
        let subject = (action.to_owned(), noun);
        let mut open = lock(&self.0);
        let burst = open.entry(subject.clone()).or_insert_with(|| {
            tasks::spawn(close(Arc::downgrade(&self.0), subject.clone()));
            Burst {
                subject,
                count: 0,
                first: first.to_owned(),
                last: last.to_owned(),
                updated: Instant::now(),
            }
        });
        burst.count += names.len();
        burst.first = first.min(burst.first.as_str()).to_owned();
        burst.last = last.max(burst.last.as_str()).to_owned();
        burst.updated = Instant::now();
    }
}

/// Waits for the end of a burst, and logs it by dropping it.
async fn close(open: Weak<Open>, subject: Subject) -> Option<()> {
    let began = Instant::now();
    loop {
        sleep(QUIET / 4).await;
        let open = open.upgrade()?;
        let mut open = lock(&open);
        if open.get(&subject)?.updated.elapsed() >= QUIET || began.elapsed() >= LONGEST {
            return open.remove(&subject).map(drop);
        }
    }
}
