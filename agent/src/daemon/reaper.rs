//! Reaps orphans when the agent is process 1 of a container. They become its children, and stay in the
//! process table until it waits for them.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, waitpid};
use tokio::signal::unix::{SignalKind, signal};

use crate::system::process::table::{self, Identity};

/// How long the task that spawned a process has to wait for it. After that, it counts as an orphan.
const UNCLAIMED: Duration = Duration::from_secs(5);

/// Reaps orphans forever. Returns at once unless this is process 1.
pub(super) async fn run() -> io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let mut ended = signal(SignalKind::child())?;
    let mut known = BTreeSet::new();
    loop {
        if known.is_empty() {
            ended.recv().await;
        }
        tokio::time::sleep(UNCLAIMED).await;
        let found: BTreeSet<_> = zombies(1).collect();
        for process in found.intersection(&known) {
            // Another task may have reaped it already.
            let _ = waitpid(Pid::from_raw(process.id), WaitOptions::NOHANG);
        }
        known = found.difference(&known).copied().collect();
    }
}

/// The children of a process that have ended and were not waited for.
fn zombies(parent: u32) -> impl Iterator<Item = Identity> {
    let rows = table::all().into_iter().flatten();
    rows.filter(move |row| row.is_zombie && row.parent == parent.cast_signed())
        .map(|row| row.process)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn a_child_that_has_ended_is_found_until_it_is_waited_for() {
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let id = child.id().cast_signed();
        let found = || zombies(std::process::id()).any(|process| process.id == id);
        while !found() {
            std::thread::yield_now();
        }
        child.wait().unwrap();
        assert!(!found());
    }
}
