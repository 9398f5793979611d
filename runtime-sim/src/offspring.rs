//! Notices the threads that a simulated service starts.
//!
//! The standard library has no hook for that, and other tests start threads at the same time. But on Linux a thread
//! inherits the name and the blocked signals of its parent, and `/proc` shows both. So the simulator's thread takes a
//! number, and puts it into both. Neither is enough: a new thread blocks all signals until it first runs, and may
//! then rename itself. Where there is no `/proc`, this finds nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};

use serf_runtime::testing::panics;

const THIS_THREAD: &str = "/proc/thread-self";

/// The highest number. With one more, all of the signals would be blocked.
const LAST_NUMBER: u32 = (1 << 10) - 2;

/// The positions of the flags and the blocked signals in a thread's `stat`, among the fields that follow its name.
const FLAGS_FIELD: usize = 6;
const BLOCKED_FIELD: usize = 29;

/// The flag of a thread that has ended, which Linux calls `PF_EXITING`.
const HAS_ENDED: u64 = 0x4;

static PARENTS: Mutex<Parents> = Mutex::new(Parents {
    latest: 0,
    by_number: BTreeMap::new(),
});

/// The threads that are watched.
struct Parents {
    latest: u32,
    by_number: BTreeMap<u32, Parent>,
}

struct Parent {
    id: ThreadId,
    has_panicked_child: bool,
}

impl Parents {
    fn lock() -> MutexGuard<'static, Self> {
        PARENTS.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives the current thread a number. They are used in turn, since a child keeps its parent's.
    fn add(&mut self) -> Option<u32> {
        let mut numbers = (self.latest + 1..=LAST_NUMBER).chain(1..=self.latest);
        self.latest = numbers.find(|number| !self.by_number.contains_key(number))?;
        let parent = Parent {
            id: thread::current().id(),
            has_panicked_child: false,
        };
        self.by_number.insert(self.latest, parent);
        Some(self.latest)
    }
}

/// Watches for the threads that the current thread starts, until it is dropped.
#[derive(Debug)]
pub(crate) struct Offspring {
    number: u32,
    former_name: String,
    /// Whether the number is also in the blocked signals. It is not if the program blocks some of them itself.
    blocks_signals: bool,
    older_threads: BTreeSet<PathBuf>,
}

impl Offspring {
    /// Starts to watch, if the platform allows it.
    pub(crate) fn watch() -> Option<Self> {
        panics::observe_all_threads(note_panic);
        let former = Marks::of(Path::new(THIS_THREAD))?;
        let offspring = Self {
            number: Parents::lock().add()?,
            former_name: former.name,
            blocks_signals: former.in_signals == 0,
            older_threads: threads().collect(),
        };
        rename(&name_for(offspring.number));
        if offspring.blocks_signals {
            signals::block(offspring.number);
        }
        Some(offspring)
    }

    /// Returns `true` if such a thread is still running, or has panicked.
    pub(crate) fn is_unfinished(&self) -> bool {
        let is_running = threads()
            .filter(|thread| !self.older_threads.contains(thread))
            .filter_map(|thread| Marks::of(&thread))
            .any(|marks| marks.show(self.number));
        is_running || Parents::lock().by_number[&self.number].has_panicked_child
    }
}

impl Drop for Offspring {
    fn drop(&mut self) {
        rename(&self.former_name);
        if self.blocks_signals {
            signals::unblock(self.number);
        }
        Parents::lock().by_number.remove(&self.number);
    }
}

/// What a thread can inherit.
struct Marks {
    name: String,
    in_signals: u32,
}

impl Marks {
    /// Returns `None` for a thread that has ended. `/proc` still lists one for a moment after `join` has returned.
    fn of(thread: &Path) -> Option<Self> {
        let stat = fs::read(thread.join("stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
        let field = |nth| fields.split_whitespace().nth(nth)?.parse::<u64>().ok();
        if field(FLAGS_FIELD)? & HAS_ENDED != 0 {
            return None;
        }
        Some(Self {
            name: name.to_owned(),
            in_signals: signals::number_in(field(BLOCKED_FIELD)?),
        })
    }

    fn show(&self, number: u32) -> bool {
        self.in_signals == number || self.name == name_for(number)
    }
}

fn name_for(number: u32) -> String {
    format!("serf-run-{number}")
}

fn rename(name: &str) {
    // Without the name, only a thread that has yet to run is missed.
    let _ = fs::write(Path::new(THIS_THREAD).join("comm"), name);
}

fn threads() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir("/proc/self/task").into_iter().flatten();
    entries.flatten().map(|entry| entry.path())
}

/// Records that the current thread is panicking.
fn note_panic() {
    let Some(marks) = Marks::of(Path::new(THIS_THREAD)) else {
        return;
    };
    for (&number, parent) in &mut Parents::lock().by_number {
        parent.has_panicked_child |= marks.show(number) && parent.id != thread::current().id();
    }
}

#[cfg(target_os = "linux")]
mod signals {
    use nix::sys::signal::{SigSet, Signal};

    /// One for each bit of a number. Other threads still receive them, and none reports a fault or ends a test.
    const BITS: [Signal; 10] = [
        Signal::SIGUSR1,
        Signal::SIGUSR2,
        Signal::SIGALRM,
        Signal::SIGTTIN,
        Signal::SIGTTOU,
        Signal::SIGURG,
        Signal::SIGXCPU,
        Signal::SIGVTALRM,
        Signal::SIGWINCH,
        Signal::SIGIO,
    ];

    fn set_for(number: u32) -> SigSet {
        let bits = (0..BITS.len()).filter(|bit| number & (1 << bit) != 0);
        bits.map(|bit| BITS[bit]).collect()
    }

    pub(super) fn block(number: u32) {
        set_for(number).thread_block().expect("the set is valid");
    }

    pub(super) fn unblock(number: u32) {
        set_for(number).thread_unblock().expect("the set is valid");
    }

    /// Reads the kernel's mask, whose lowest bit is signal 1.
    pub(super) fn number_in(mask: u64) -> u32 {
        let is_blocked = |signal: Signal| mask & (1 << (signal as u32 - 1)) != 0;
        let bits = (0..BITS.len()).filter(|&bit| is_blocked(BITS[bit]));
        bits.map(|bit| 1 << bit).sum()
    }
}

#[cfg(not(target_os = "linux"))]
mod signals {
    pub(super) fn block(_number: u32) {}

    pub(super) fn unblock(_number: u32) {}

    pub(super) fn number_in(_mask: u64) -> u32 {
        0
    }
}
