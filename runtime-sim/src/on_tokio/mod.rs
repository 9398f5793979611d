//! Gives each node a tokio runtime, and the sockets and files of `serf-io`.
//!
//! - here: the settings
//! - `machines`: the processes of all nodes, and when each runs
//! - `scheduler`: one runtime, whose clock and tasks move only when it is told
//! - `timers`: moves that clock from one timer to the next
//! - `traffic`: passes a host's packets to the world, and records them and its file calls

mod machines;
mod scheduler;
mod timers;
mod traffic;

use std::sync::Once;
use std::time::Duration;

use serf_io::simulated::{Scope, StopSignal};
use serf_runtime::testing::show_progress;

use self::machines::Machines;
use crate::Simulation;
use crate::bridge::Bridge;

const UNSEEDED: &str = "warning: without `--cfg tokio_unstable`, a seed does not control the order of \
    `tokio::select!` and of `watch` channels, so a run may not repeat. Add `rustflags = [\"--cfg\", \
    \"tokio_unstable\"]` to `[build]` in .cargo/config.toml. If that line is there, the variable RUSTFLAGS \
    or a matching `target.*.rustflags` has replaced it: add the flag to that too";

#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    is_enabled: bool,
    timer_slack: Option<Duration>,
    disk_size: u64,
    stop_signal: StopSignal,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            is_enabled: false,
            timer_slack: None,
            disk_size: 1 << 30,
            stop_signal: StopSignal::Terminate,
        }
    }
}

impl Settings {
    /// Applies them to a run. Until the result is dropped, `serf-io` opens no real socket or file on this thread.
    pub(crate) fn install(self, bridge: &mut Bridge) -> Scope {
        if self.is_enabled {
            static WARNING: Once = Once::new();
            if !cfg!(tokio_unstable) {
                WARNING.call_once(|| show_progress(UNSEEDED));
            }
            bridge.runtimes = Some(Box::new(Machines::new(self)));
        }
        Scope::enter(None)
    }
}

impl<S> Simulation<S> {
    /// Runs the service on a tokio runtime of each node's own. Needs the feature `tokio`.
    ///
    /// `tokio::spawn`, `tokio::time` and the like then work, and the sockets and files of `serf-io` are simulated.
    /// `start` and `run` are the whole of the process's `main`, and the simulator does nothing in their place:
    ///
    /// - The process exits when `run` returns, which drops its other tasks. Unless it was asked to stop, that fails the
    ///   run; see [`supervisor`](Self::supervisor) and [`allow_exit`](Self::allow_exit).
    /// - A node is in a cluster only if the scenario begins joined, or through its own join, seeds or snapshot.
    /// - A request to stop kills a service that waits neither for SIGTERM through `serf-io` nor for
    ///   [`Handle::stop_requested`](crate::Handle::stop_requested).
    ///
    /// A panic in any task fails the run. The checks of the test run on no node, so they use sockets, files and tokio's
    /// timers in a task of [`Handle::spawn`](crate::Handle::spawn).
    ///
    /// A seed controls `tokio::select!` only in a build with `--cfg tokio_unstable`. Any other build prints a warning.
    pub fn on_tokio(mut self) -> Self {
        self.tokio.is_enabled = true;
        self
    }

    /// Sets how late the effects of a tokio timer can be at most, from 1 ms. It applies [on tokio](Self::on_tokio).
    ///
    /// tokio does not reveal its next timer, so the simulator looks at an idle runtime at intervals, and the cost of
    /// that is inversely proportional to this. Timers then fire in the order of their deadlines, each at its own time on
    /// the node's clocks, and before any later packet is read. What their tasks send leaves late, as on a busy host: by
    /// no more than half of the timer's duration or 1 ms. A timeout that is shorter than this delay can expire
    /// meanwhile. A slack is rounded down to a power of two milliseconds. The default is 1 ms for each node, rounded up
    /// likewise, and at most 64 ms, or 128 ms for more than 256 nodes.
    pub fn timer_slack(mut self, slack: Duration) -> Self {
        self.tokio.timer_slack = Some(slack);
        self
    }

    /// Makes a request to stop send SIGINT instead of SIGTERM, for a service whose supervisor is configured to do that.
    ///
    /// systemd, Docker and Kubernetes send SIGTERM by default, which kills a service that waits only for `ctrl_c`.
    pub fn stop_with_sigint(mut self) -> Self {
        self.tokio.stop_signal = StopSignal::Interrupt;
        self
    }

    /// Sets how many bytes the files of `serf-io` can have on each node. The default is 1 GiB.
    pub fn disk_size(mut self, bytes: u64) -> Self {
        self.tokio.disk_size = bytes;
        self
    }
}
