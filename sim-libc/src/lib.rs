//! Lets a simulator answer one thread's calls for the time, random bytes, names and sockets.
//!
//! The standard library and crates such as `rand` all end in a few functions of the C library. This crate defines
//! those in the test binary, where they take precedence. On a thread that has [entered](enter) a [`System`] they ask
//! that, and anywhere else they call the C library.
//!
//! This is the interface of `serf-sim-runtime`, and may change in any release. Tests call its `Simulation::simulate_std`.

// The definitions need a dynamic linker to find the originals, and a calling convention in which a variadic function
// takes its integers like any other.
#[cfg(all(
    target_os = "linux",
    target_env = "gnu",
    target_pointer_width = "64",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    not(target_feature = "crt-static"),
))]
#[path = "glibc/mod.rs"]
mod platform;

#[cfg(not(all(
    target_os = "linux",
    target_env = "gnu",
    target_pointer_width = "64",
    any(target_arch = "x86_64", target_arch = "aarch64"),
    not(target_feature = "crt-static"),
)))]
mod platform {
    pub(crate) fn check() -> Result<(), &'static str> {
        Err("it needs Linux with a dynamically linked glibc, on x86-64 or AArch64")
    }
}

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::OnceLock;
use std::time::Duration;
use std::{fmt, io};

/// What a thread gets in place of the operating system. By default, each method leaves its call to the real one.
///
/// A panic in a method aborts the process. An allocator may read a clock or draw random bytes, so those methods must
/// not allocate.
pub trait System {
    /// Returns the time of the monotonic clocks.
    fn monotonic_time(&self) -> Option<Duration> {
        None
    }

    /// Returns the time since 1970.
    fn wall_time(&self) -> Option<Duration> {
        None
    }

    /// Writes random bytes. Returns `false` to leave that to the operating system.
    fn fill(&self, _bytes: &mut [u8]) -> bool {
        false
    }

    /// Returns the address of a name, or an error, whose kind is `TimedOut` if it is temporary.
    fn resolve(&self, _name: &str) -> Option<io::Result<IpAddr>> {
        None
    }

    /// Returns `false` to make the creation of a socket fail.
    fn allows_socket(&self) -> bool {
        true
    }
}

type Slot = Option<ManuallyDrop<Rc<dyn System>>>;

thread_local! {
    /// It has no destructor, so it can be read from within an allocator, and while a thread ends.
    static CURRENT: Cell<Slot> = const { Cell::new(None) };
}

/// Makes `system` answer the calls of this thread, until the result is dropped. Threads that it starts are real.
///
/// It has no effect where [`check`] fails.
pub fn enter(system: Rc<dyn System>) -> Entered {
    let outer = CURRENT.replace(Some(ManuallyDrop::new(system)));
    Entered { outer }
}

/// Restores the thread's previous system when it is dropped.
#[must_use]
pub struct Entered {
    outer: Slot,
}

impl Drop for Entered {
    fn drop(&mut self) {
        let system = CURRENT.replace(self.outer.take());
        drop(system.map(ManuallyDrop::into_inner));
    }
}

impl fmt::Debug for Entered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entered").finish_non_exhaustive()
    }
}

/// Checks that the calls of this binary reach a [`System`], by making each of them once.
///
/// # Errors
/// Returns the reason if one does not.
pub fn check() -> Result<(), &'static str> {
    static RESULT: OnceLock<Result<(), &str>> = OnceLock::new();
    *RESULT.get_or_init(platform::check)
}
