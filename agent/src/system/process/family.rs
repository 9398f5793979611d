//! Finds and signals the processes of one run.
//!
//! While the run's first process, its *leader*, is alive, they are its descendants, because it adopts orphans. But the
//! leader is usually the first to die of a signal. So a process also belongs to the run if it did at an earlier look,
//! shares a session with one that does, or has the run's [`MARKER`]. Without `/proc`, only the leader's process group
//! is known.

use std::collections::BTreeSet;

use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::table::{self, Identity, Row};

/// The variable that has a random value for each run. Those that begin with `SERF_` are a handler's input.
pub(super) const MARKER: &str = "_SERF_RUN_ID";

/// The first process of a run. Its id is also that of its session and its process group.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Leader {
    pub(super) process: Identity,
    pub(super) marker: String,
}

impl Leader {
    pub(super) fn new(id: u32, marker: String) -> Self {
        let id = id.cast_signed();
        let started = table::read(id).map_or(0, |row| row.process.started);
        let process = Identity { id, started };
        Self { process, marker }
    }

    fn has_marked(&self, process: Identity) -> bool {
        process.has_variable(MARKER, &self.marker)
    }
}

#[derive(Debug, Clone)]
pub(super) struct Family {
    leader: Leader,
    members: BTreeSet<Identity>,
    sessions: BTreeSet<i32>,
    /// Whether processes in other sessions are recognised by their marker.
    follows_marker: bool,
}

impl Family {
    pub(super) fn of(leader: Leader) -> Self {
        Self {
            members: [leader.process].into(),
            sessions: [leader.process.id].into(),
            follows_marker: true,
            leader,
        }
    }

    /// Returns what is to be ended of a run whose agent has crashed, if anything.
    pub(super) async fn left_behind(leader: Leader) -> Option<Self> {
        let find = move || {
            let rows = table::all()?;
            let mut family = Self::of(leader.clone());
            if !leader.process.is_running() {
                // The run's result is not known. A daemon in a session of its own was probably meant to stay. The
                // leader's id may have been reused since, so only the marker proves that the session is the run's.
                family.follows_marker = false;
                let mut session = rows.iter().filter(|row| row.session == leader.process.id);
                session.find(|row| leader.has_marked(row.process))?;
            }
            let running = family.update(&rows);
            // The run may have been what restarted this agent.
            let has_this_agent = running.contains(&std::process::id().cast_signed());
            (!running.is_empty() && !has_this_agent).then_some(family)
        };
        spawn_blocking(find).await.ok()?
    }

    /// Returns the ids of the processes that still run.
    pub(super) async fn running(&mut self) -> Vec<i32> {
        self.signal(&[]).await
    }

    /// Sends SIGTERM. A process that is suspended must also be continued to handle it.
    pub(super) async fn terminate(&mut self) {
        self.signal(&[Signal::TERM, Signal::CONT]).await;
    }

    /// Sends SIGKILL, and returns the processes that were running before.
    pub(super) async fn kill(&mut self) -> Vec<i32> {
        self.signal(&[Signal::KILL]).await
    }

    /// A busy host has thousands of processes, so they are read on a thread that may block.
    async fn signal(&mut self, signals: &'static [Signal]) -> Vec<i32> {
        let mut family = self.clone();
        let work = move || (family.signal_now(signals), family);
        // This fails only while the runtime shuts down.
        let Ok((running, family)) = spawn_blocking(work).await else {
            return std::future::pending().await;
        };
        *self = family;
        running
    }

    /// A signal fails if its process has just exited, or is another user's. The next look shows which.
    fn signal_now(&mut self, signals: &[Signal]) -> Vec<i32> {
        let Some(rows) = table::all() else {
            return self.signal_group(signals);
        };
        let running = self.update(&rows);
        for process in running.iter().filter_map(|id| Pid::from_raw(*id)) {
            for signal in signals {
                let _ = kill_process(process, *signal);
            }
        }
        running
    }

    fn signal_group(&self, signals: &[Signal]) -> Vec<i32> {
        let id = self.leader.process.id;
        let group = Pid::from_raw(id).filter(|group| test_kill_process_group(*group).is_ok());
        let Some(group) = group else {
            return Vec::new();
        };
        for signal in signals {
            let _ = kill_process_group(group, *signal);
        }
        vec![id]
    }

    /// Adds the new members among `rows`, and returns all that run, oldest first. In that order, a script
    /// is signalled before it can see its current command end and start the next.
    fn update(&mut self, rows: &[Row]) -> Vec<i32> {
        // An older server may start a process with the run's environment, in its own session.
        let began = self.leader.process.started;
        let rows = rows.iter().filter(|row| row.process.started >= began);
        let (mut members, mut others): (Vec<Row>, Vec<Row>) = rows.partition(|row| {
            self.members.contains(&row.process)
                || self.sessions.contains(&row.session)
                || (self.follows_marker && self.leader.has_marked(row.process))
        });
        // The id of a session that has become empty may be reused.
        self.sessions.clear();
        let mut ids = BTreeSet::new();
        while ids.len() < members.len() {
            ids.extend(members.iter().map(|row| row.process.id));
            self.sessions.extend(members.iter().map(|row| row.session));
            members.extend(others.extract_if(.., |row| {
                ids.contains(&row.parent) || self.sessions.contains(&row.session)
            }));
        }
        self.members = members.iter().map(|row| row.process).collect();
        members.retain(|row| !row.is_zombie);
        members.sort_by_key(|row| (row.process.started, row.process.id));
        members.iter().map(|row| row.process.id).collect()
    }
}
