//! Starts a child process so that all of its descendants can be found.
//!
//! This is an internal part of the `serf` agent, which forbids `unsafe` code.

#![cfg(unix)]

use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// Makes the command's process the leader of a new session and, on Linux, a child subreaper.
///
/// A subreaper becomes the parent of the orphans among its descendants. While it runs, even a daemon that forks
/// twice and starts a session of its own therefore stays its descendant. The command must not also be given a
/// process group.
#[allow(
    unsafe_code,
    reason = "the standard library has no safe way to do this"
)]
pub fn keep_descendants(command: &mut Command) {
    let prepare = || {
        rustix::process::setsid()?;
        // Some sandboxes and emulators refuse this. The session still identifies most descendants.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        Ok(())
    };
    // SAFETY: The closure runs between `fork` and `exec`. It only makes system calls, and neither allocates nor
    // takes a lock.
    unsafe { command.pre_exec(prepare) };
}
