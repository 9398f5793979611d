//! Notices the threads that a simulated service starts.
//!
//! The standard library has no hook for that, and other tests start threads at the same time. But on Linux a
//! thread inherits its parent's name unless it is given one. So the simulator's thread takes a unique name.
//! Where there is no `/proc`, this finds nothing.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::thread::{self, ThreadId};

use crate::threads::lock;

const OWN_NAME: &str = "/proc/thread-self/comm";

/// The threads that are watched, by their unique names.
static PARENTS: Mutex<BTreeMap<String, Parent>> = Mutex::new(BTreeMap::new());

struct Parent {
    id: ThreadId,
    has_panicked_child: bool,
}

/// Watches for the threads that the current thread starts, until it is dropped.
#[derive(Debug)]
pub struct Offspring {
    name: String,
    former_name: String,
}

impl Offspring {
    /// Starts to watch, if the platform allows it.
    #[must_use]
    pub fn watch() -> Option<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let former_name = own_name()?;
        // A name has at most 15 bytes.
        let name = format!("serf-{}", NEXT.fetch_add(1, Relaxed));
        fs::write(OWN_NAME, &name).ok()?;
        let parent = Parent {
            id: thread::current().id(),
            has_panicked_child: false,
        };
        lock(&PARENTS).insert(name.clone(), parent);
        Some(Self { name, former_name })
    }

    /// Returns `true` if such a thread is still running, or has panicked.
    #[must_use]
    pub fn is_unfinished(&self) -> bool {
        let threads = fs::read_dir("/proc/self/task")
            .into_iter()
            .flatten()
            .flatten();
        let names = threads.filter_map(|entry| fs::read_to_string(entry.path().join("comm")).ok());
        let namesakes = names.filter(|name| name.trim_end() == self.name).count();
        namesakes > 1 || lock(&PARENTS)[&self.name].has_panicked_child
    }
}

impl Drop for Offspring {
    fn drop(&mut self) {
        lock(&PARENTS).remove(&self.name);
        // Only debuggers show this name.
        let _ = fs::write(OWN_NAME, &self.former_name);
    }
}

/// Records that the current thread is panicking.
pub(super) fn note_panic() {
    if let Some(name) = own_name()
        && let Some(parent) = lock(&PARENTS).get_mut(&name)
    {
        parent.has_panicked_child |= parent.id != thread::current().id();
    }
}

fn own_name() -> Option<String> {
    Some(fs::read_to_string(OWN_NAME).ok()?.trim_end().to_owned())
}
