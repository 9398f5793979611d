//! Runs the agent's child processes: handlers, steps, checks, and the commands of templates and seeds.
//!
//! A *run* is a process and all that it starts. If the process exits by itself, the rest keeps running, because it
//! may be a server. If it times out, is stopped or is killed, the rest is ended too, and the same command does not
//! start again before that.
//!
//! - `family`: finds and signals the processes of a run; `table`: reads them from `/proc`
//! - `registry`: the runs that have not ended yet
//! - `records`: the files by which an agent finds the runs that a crash has left behind

mod family;
mod records;
mod registry;
pub(crate) mod table;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

use std::fmt;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::LazyLock;
use std::time::Duration;

use tokio::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::system::tasks;
use family::{Family, Leader, MARKER};
use records::Record;
use registry::{CommandId, Entry, RunId, State};

/// How long a handler has between SIGTERM and SIGKILL. No other run has longer.
pub(crate) const GRACE: Duration = Duration::from_secs(5);

/// How long processes may take to go after SIGKILL, before they count as stuck.
const KILL_TIME: Duration = Duration::from_secs(2);

/// The longest wait for the end of a run.
pub(crate) const END_LIMIT: Duration = GRACE.saturating_add(KILL_TIME).saturating_add(STUCK_POLL);

/// How often the processes of a run are listed while it ends, and once it is stuck.
const POLL: Duration = Duration::from_millis(50);
const STUCK_POLL: Duration = Duration::from_secs(1);

/// Whether the agent is about to exit.
static EXITING: LazyLock<watch::Sender<bool>> = LazyLock::new(watch::Sender::default);

/// When and how a run is ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) time: Option<Duration>,
    /// The time between SIGTERM and SIGKILL, at most [`GRACE`].
    pub(crate) grace: Duration,
}

/// How a run has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ended {
    Exited(ExitStatus),
    /// It has exceeded this limit. Its exit status does not count, because a script may answer SIGTERM with 0.
    TimedOut(Duration),
    Stopped,
}

impl Ended {
    pub(crate) fn code(self) -> Option<i32> {
        match self {
            Self::Exited(status) => status.code(),
            Self::TimedOut(_) | Self::Stopped => None,
        }
    }

    pub(crate) fn is_success(self) -> bool {
        self.code() == Some(0)
    }
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(status) => match (status.code(), status.signal()) {
                (Some(code), _) => write!(f, "exit status {code}"),
                (None, Some(signal)) => write!(f, "killed by signal {signal}"),
                (None, None) => status.fmt(f),
            },
            Self::TimedOut(limit) => write!(f, "timed out after {limit:?}"),
            Self::Stopped => f.write_str("stopped"),
        }
    }
}

/// A run in progress. Dropping it stops the run.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) stdin: Option<ChildStdin>,
    pub(crate) stdout: Option<ChildStdout>,
    pub(crate) stderr: Option<ChildStderr>,
    id: RunId,
    /// Closing this tells the supervising task to end the run.
    keep_running: Option<oneshot::Sender<()>>,
    ended: oneshot::Receiver<io::Result<Ended>>,
}

impl Process {
    /// Starts a command, once the earlier runs of it that are being ended are gone.
    ///
    /// # Errors
    /// Fails if the program cannot be executed, or if an earlier run is still there after [`END_LIMIT`].
    pub(crate) async fn start(mut command: Command, limits: Limits) -> io::Result<Self> {
        let command_id = CommandId::of(command.as_std());
        registry::await_earlier_runs(&command_id).await?;
        if *EXITING.borrow() {
            return std::future::pending().await;
        }
        let marker = format!("{:016x}", fastrand::u64(..));
        serf_spawn::keep_descendants(command.as_std_mut());
        let mut child = command.env(MARKER, &marker).kill_on_drop(true).spawn()?;
        let leader = Leader::new(child.id().expect("it has not been waited for"), marker);
        let run = Run {
            record: Record::create(&leader, &command_id),
            entry: Entry::new(command_id, State::Running),
            family: Family::of(leader),
        };
        let (keep_running, stopped) = oneshot::channel();
        let (report, ended) = oneshot::channel();
        let process = Self {
            stdin: child.stdin.take(),
            stdout: child.stdout.take(),
            stderr: child.stderr.take(),
            id: run.entry.id(),
            keep_running: Some(keep_running),
            ended,
        };
        tasks::spawn(run.supervise(child, limits, stopped, report));
        Ok(process)
    }

    /// Begins to end the run, unless it has ended.
    pub(crate) fn stop(&mut self) {
        if self.keep_running.take().is_some() {
            // The next run may be started before the supervising task wakes.
            registry::set_state(self.id, State::Ending);
        }
    }

    /// Waits for the end of the run. Cancel safe, but it must not be called again once it has returned.
    ///
    /// It never returns for a run that [`end_all`] has ended. That is interrupted and has not failed, so its
    /// owner must leave the same state behind as in a crash.
    pub(crate) async fn wait(&mut self) -> io::Result<Ended> {
        match (&mut self.ended).await {
            Ok(ended) => ended,
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The agent's side of a run, which lasts until its processes are gone or are left alone.
struct Run {
    entry: Entry,
    family: Family,
    record: Option<Record>,
}

impl Run {
    async fn supervise(
        mut self,
        mut child: Child,
        limits: Limits,
        stopped: oneshot::Receiver<()>,
        report: oneshot::Sender<io::Result<Ended>>,
    ) {
        let mut exiting = EXITING.subscribe();
        let limit = limits.time.unwrap_or(Duration::MAX);
        let ended = tokio::select! {
            biased;
            status = timeout(limit, child.wait()) => Some(match status {
                Ok(status) => status.map(Ended::Exited),
                Err(_) => Ok(Ended::TimedOut(limit)),
            }),
            _ = stopped => Some(Ok(Ended::Stopped)),
            _ = exiting.wait_for(|is_exiting| *is_exiting) => None,
        };
        let has_finished = matches!(ended, Some(Ok(ended)) if ended.code().is_some());
        let mut is_stuck = false;
        if !has_finished {
            // Without `/proc`, a leader that has not been waited for would count as running.
            tasks::spawn(async move { child.wait().await });
            is_stuck = !self.end(limits.grace).await;
        }
        let report = || ended.map(|ended| report.send(ended));
        if is_stuck {
            report();
            self.await_stuck().await;
        } else {
            self.close();
            report();
        }
    }

    /// Ends all processes. Returns `false` if some have outlasted SIGKILL.
    async fn end(&mut self, grace: Duration) -> bool {
        registry::set_state(self.entry.id(), State::Ending);
        if !grace.is_zero() {
            self.family.terminate().await;
            let deadline = Instant::now() + grace;
            while Instant::now() < deadline && !self.family.running().await.is_empty() {
                sleep(POLL).await;
            }
        }
        let deadline = Instant::now() + KILL_TIME;
        loop {
            let left = self.family.kill().await;
            if left.is_empty() {
                return true;
            }
            if Instant::now() >= deadline {
                tracing::error!(target: "agent", "{}", registry::describe_stuck(&left));
                registry::set_state(self.entry.id(), State::Stuck(left));
                return false;
            }
            sleep(POLL).await;
        }
    }

    /// Waits for processes that belong to another user, or that hang in the kernel.
    async fn await_stuck(mut self) {
        loop {
            sleep(STUCK_POLL).await;
            let left = self.family.kill().await;
            if left.is_empty() {
                return self.close();
            }
            registry::set_state(self.entry.id(), State::Stuck(left));
        }
    }

    fn close(self) {
        if let Some(record) = self.record {
            record.remove();
        }
    }
}

/// Ends the runs that a crashed agent of this name has left behind, and records this agent's from now on.
pub(crate) async fn take_over(node_name: &str) {
    EXITING.send_replace(false);
    for (record, leader, command_id) in records::open(node_name) {
        let pid = leader.process.id;
        let Some(family) = Family::left_behind(leader).await else {
            record.remove();
            continue;
        };
        tracing::warn!(target: "agent", "Ending the command (process {pid}) that was running when this agent last stopped");
        let mut run = Run {
            entry: Entry::new(command_id, State::Ending),
            family,
            record: Some(record),
        };
        tasks::spawn(async move {
            match run.end(GRACE).await {
                true => run.close(),
                false => run.await_stuck().await,
            }
        });
    }
    registry::await_all().await;
}

/// Ends all runs, and starts no more. Returns within [`END_LIMIT`].
pub(crate) async fn end_all() {
    EXITING.send_replace(true);
    registry::await_all().await;
}

/// Returns the warning of `/healthz` about processes that cannot be ended.
pub(crate) fn health_warning() -> Option<String> {
    let stuck = registry::stuck();
    (!stuck.is_empty()).then(|| format!("stuck-process: {}", registry::describe_stuck(&stuck)))
}
