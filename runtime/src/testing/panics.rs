//! Notices the panics that an executor catches.
//!
//! tokio hands a task's panic to its `JoinHandle`, which is usually dropped. Only the panic hook sees
//! all of them. A simulation runs on one thread, so each thread has its own record.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::panic::{self, PanicHookInfo};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};

thread_local! {
    /// The panics on this thread, oldest first.
    static PANICS: RefCell<Vec<Panic>> = const { RefCell::new(Vec::new()) };
    /// Whether the previous hook, which prints panics, is skipped.
    static IS_SILENT: Cell<bool> = const { Cell::new(false) };
}

/// A panic, and where it happened.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Panic {
    /// Its message.
    pub text: String,
    /// The file, line and column.
    pub location: String,
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a task panicked at {}: {}", self.location, self.text)
    }
}

/// Watches the current thread for panics, from its creation on.
#[derive(Debug)]
pub struct Watch {
    earlier: usize,
}

impl Watch {
    /// Starts to watch.
    pub fn start() -> Self {
        Hook::install();
        let earlier = PANICS.with_borrow(Vec::len);
        Self { earlier }
    }

    /// Returns the first panic, even if it was caught.
    pub fn first(&self) -> Option<Panic> {
        PANICS.with_borrow(|panics| panics.get(self.earlier).cloned())
    }

    /// Returns the latest panic.
    pub fn last(&self) -> Option<Panic> {
        PANICS.with_borrow(|panics| panics[self.earlier..].last().cloned())
    }
}

/// All that a thread knows about panics, so that another thread can continue its run.
#[derive(Default)]
pub(super) struct Record {
    panics: Vec<Panic>,
    is_silent: bool,
}

impl Record {
    /// Replaces that of the current thread.
    pub(super) fn swap(new: Self) -> Self {
        Self {
            panics: PANICS.replace(new.panics),
            is_silent: IS_SILENT.replace(new.is_silent),
        }
    }
}

/// Keeps the panics that `run` catches from being printed, and from the watches that started before it.
pub(super) fn hidden<T>(run: impl FnOnce() -> T) -> T {
    let earlier = PANICS.with_borrow(Vec::len);
    let was_silent = IS_SILENT.replace(true);
    let output = run();
    IS_SILENT.set(was_silent);
    PANICS.with_borrow_mut(|panics| panics.truncate(earlier));
    output
}

/// Drops a value. If that panics, nothing is printed and no watch notices.
#[cfg(feature = "internal")]
pub fn discard<T>(value: T) {
    hidden(|| drop(panic::catch_unwind(panic::AssertUnwindSafe(|| drop(value)))));
}

/// Returns the message of a panic.
pub fn text(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    let literal = payload.downcast_ref().copied();
    formatted.or(literal).unwrap_or("panic")
}

/// Calls `observer` on each thread that panics while there is a [`Watch`]. Only the first one is kept.
#[cfg(feature = "internal")]
pub fn observe_all_threads(observer: fn()) {
    OBSERVER.get_or_init(|| observer);
}

static OBSERVER: OnceLock<fn()> = OnceLock::new();

static INSTALLED: AtomicBool = AtomicBool::new(false);

/// Our panic hook. It is dropped if the program replaces it, and the next watch installs it again.
struct Hook {
    previous: Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>,
}

impl Hook {
    fn install() {
        // Between `take_hook` and `set_hook` there is no hook, so other watches wait.
        static INSTALLING: Mutex<()> = Mutex::new(());
        let _installing = INSTALLING.lock().unwrap_or_else(PoisonError::into_inner);
        if !INSTALLED.swap(true, Ordering::SeqCst) {
            let previous = panic::take_hook();
            let hook = Self { previous };
            panic::set_hook(Box::new(move |info| hook.call(info)));
        }
    }

    fn call(&self, info: &PanicHookInfo<'_>) {
        let panic = Panic {
            text: text(info.payload()).to_owned(),
            location: info.location().map(ToString::to_string).unwrap_or_default(),
        };
        // The record is gone while a thread ends, and so is its simulation.
        let _ending = PANICS.try_with(|panics| panics.borrow_mut().push(panic));
        if let Some(observer) = OBSERVER.get() {
            observer();
        }
        if !IS_SILENT.get() {
            (self.previous)(info);
        }
    }
}

impl Drop for Hook {
    fn drop(&mut self) {
        INSTALLED.store(false, Ordering::SeqCst);
    }
}
