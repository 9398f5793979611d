//! Reads the host's processes from Linux's `/proc`.

use std::fs;

use serde::{Deserialize, Serialize};

/// Identifies a process within one boot, even if its id is reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) id: i32,
    /// In clock ticks since the boot.
    pub(crate) started: u64,
}

/// What `/proc/ID/stat` says about a process.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row {
    pub(crate) process: Identity,
    pub(crate) parent: i32,
    pub(crate) session: i32,
    /// Whether it has ended, and its parent has not waited for it yet.
    pub(crate) is_zombie: bool,
}

/// Returns whether `/proc` is mounted, and has the ids of this process's namespace.
pub(super) fn is_available() -> bool {
    let own = std::process::id().to_string();
    cfg!(target_os = "linux") && fs::read_link("/proc/self").is_ok_and(|it| it.as_os_str() == &*own)
}

/// Lists all processes, or returns `None` if that is not possible.
pub(crate) fn all() -> Option<Vec<Row>> {
    let entries = fs::read_dir("/proc").ok().filter(|_| is_available())?;
    let ids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    Some(ids.filter_map(read).collect())
}

pub(super) fn read(id: i32) -> Option<Row> {
    let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
    // The fields follow the name, which is in parentheses and may contain any byte. proc(5) numbers them from 3.
    let stat = String::from_utf8_lossy(&stat);
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3).copied();
    let threads: u32 = field(20)?.parse().ok()?;
    Some(Row {
        process: Identity {
            id,
            started: field(22)?.parse().ok()?,
        },
        parent: field(4)?.parse().ok()?,
        session: field(6)?.parse().ok()?,
        // A process also has this state if only its main thread has ended.
        is_zombie: matches!(field(3)?, "Z" | "X") && threads <= 1,
    })
}

impl Identity {
    pub(super) fn is_running(self) -> bool {
        read(self.id).is_some_and(|row| row.process == self && !row.is_zombie)
    }

    /// Returns whether the process was started with this variable, and has not overwritten its environment.
    pub(super) fn has_variable(self, name: &str, value: &str) -> bool {
        let wanted = format!("{name}={value}");
        let environment = fs::read(format!("/proc/{}/environ", self.id)).unwrap_or_default();
        let mut variables = environment.split(|byte| *byte == 0);
        variables.any(|variable| variable == wanted.as_bytes())
    }
}
