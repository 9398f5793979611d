//! A small file for each run in progress, by which the next agent finds the runs that a crash has left behind.
//!
//! The files are in the temporary directory, and not in the store. An agent without a store needs them too, they
//! mean nothing after a reboot, and a late commit would make a run that has succeeded look unfinished.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, Once};

use serde::{Deserialize, Serialize};

use super::family::Leader;
use super::registry::{CommandId, digest};
use super::table::{self, Identity};
use crate::system::sync::lock;

/// `None` while runs are not recorded.
static RECORDER: Mutex<Option<Recorder>> = Mutex::new(None);

#[derive(Debug, Clone)]
struct Recorder {
    agent: Identity,
    /// Begins the names of the files.
    prefix: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct Contents {
    agent: Identity,
    leader: Leader,
    command: CommandId,
}

/// The file of one run.
#[derive(Debug)]
pub(super) struct Record(PathBuf);

impl Record {
    /// Returns `None` if the run is not recorded. It goes ahead all the same.
    pub(super) fn create(leader: &Leader, command: &CommandId) -> Option<Self> {
        let Recorder { agent, prefix } = lock(&RECORDER).clone()?;
        let path = std::env::temp_dir().join(format!("{prefix}{}", leader.marker));
        let contents = Contents {
            agent,
            leader: leader.clone(),
            command: command.clone(),
        };
        if let Err(error) = write(&path, &contents) {
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                let path = path.display();
                tracing::warn!(target: "agent", "Cannot write '{path}' (see TMPDIR), so a command may outlive a crash of the agent: {error}");
            });
            return None;
        }
        Some(Self(path))
    }

    pub(super) fn remove(self) {
        // Something may have cleaned the directory.
        let _ = fs::remove_file(self.0);
    }
}

fn write(path: &Path, contents: &Contents) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    let written = file.write_all(&serde_json::to_vec(contents)?);
    written.inspect_err(|_| drop(fs::remove_file(path)))
}

/// Records runs from now on, and returns those of earlier agents of this name.
pub(super) fn open(node_name: &str) -> Vec<(Record, Leader, CommandId)> {
    let Some(recorder) = Recorder::new(node_name) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    let entries = fs::read_dir(std::env::temp_dir()).into_iter();
    for entry in entries.flatten().flatten() {
        let name = entry.file_name();
        if name.as_bytes().starts_with(recorder.prefix.as_bytes())
            && let Some(contents) = read(&entry.path())
            // An agent keeps its process when it restarts for a new address.
            && (contents.agent == recorder.agent || !contents.agent.is_running())
        {
            found.push((Record(entry.path()), contents.leader, contents.command));
        }
    }
    *lock(&RECORDER) = Some(recorder);
    found
}

/// Any user can create files in the directory, so only this user's count.
fn read(path: &Path) -> Option<Contents> {
    let metadata = fs::symlink_metadata(path).ok()?;
    if !metadata.is_file() || metadata.uid() != rustix::process::geteuid().as_raw() {
        return None;
    }
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

impl Recorder {
    /// Returns `None` if no run could be found again, or none can outlive the agent because that is process 1.
    fn new(node_name: &str) -> Option<Self> {
        let id = std::process::id().cast_signed();
        if id == 1 || !table::is_available() {
            return None;
        }
        // Process ids are valid in one boot and one namespace. Containers may share the directory and a name.
        let boot = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
        let namespace = |kind| fs::read_link(format!("/proc/self/ns/{kind}")).unwrap_or_default();
        let [processes, network] = ["pid", "net"].map(namespace);
        let scope = digest(&[
            &boot,
            processes.as_os_str().as_bytes(),
            network.as_os_str().as_bytes(),
            node_name.as_bytes(),
        ]);
        Some(Self {
            agent: table::read(id)?.process,
            prefix: format!("serf-run-{scope}-"),
        })
    }
}
