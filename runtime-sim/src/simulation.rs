//! What a test says about a simulation: its programs, its settings and its checks.

mod run;

use std::fmt;
use std::sync::Once;
use std::time::Duration;

use serf_runtime::Handle;
use serf_runtime::testing::show_progress;
use serf_sim::scenario::{Report, Trial};
use serf_sim::{Failure, World};

use crate::bridge::GRACE_PERIOD;
use crate::checks::{Configure, FinalCheck, Invariant};
use crate::cluster::Cluster;
use crate::program::{Program, Programs};
use crate::watchdog::YIELD_LIMIT;
use crate::{Result, system};

const USED_THREAD: &str = "warning: this thread has seeded its hash maps already, so their order and \
    `rand` may not follow the simulation's seed. Use a `Sweep` or `Sweep::replay`, which give each run a new thread";

/// A service with a state of type `S`, and the checks of a test.
///
/// Each node runs the service when it starts. A crash drops the node's tasks and state, a pause suspends
/// them, and a restart runs the service again. A graceful restart has a [grace period](Self::grace_period).
#[must_use]
pub struct Simulation<S> {
    programs: Programs,
    pub(crate) simulates_std: bool,
    yield_limit: Duration,
    grace_period: Duration,
    configure: Vec<Configure>,
    invariants: Vec<Invariant<S>>,
    after_healing: Vec<FinalCheck<S>>,
    #[cfg(feature = "tokio")]
    pub(crate) tokio: crate::on_tokio::Settings,
    #[cfg(feature = "report")]
    report: Option<std::path::PathBuf>,
}

impl<S: 'static> Simulation<S> {
    /// Describes a service: `start` creates a node's state, which the test can then see, and `run` uses it.
    ///
    /// Neither has to be `Send`. If `run` returns `Ok` before it is asked to stop, the node and its other tasks go
    /// on, except with `on_tokio`.
    pub fn new<E, F>(
        start: impl AsyncFn(Handle) -> Result<S, E> + 'static,
        run: impl AsyncFn(&S) -> Result<(), F> + 'static,
    ) -> Self
    where
        E: fmt::Display + 'static,
        F: fmt::Display + 'static,
    {
        Self {
            programs: Programs::new(Program::new(start, run)),
            simulates_std: false,
            yield_limit: YIELD_LIMIT,
            grace_period: GRACE_PERIOD,
            configure: Vec::new(),
            invariants: Vec::new(),
            after_healing: Vec::new(),
            #[cfg(feature = "tokio")]
            tokio: crate::on_tokio::Settings::default(),
            #[cfg(feature = "report")]
            report: None,
        }
    }

    /// Runs a further program on the host of this name, or on the hosts `NAME-1`, `NAME-2` and so on. The program of
    /// [`new`](Self::new) is the main one, and runs on all hosts that are left.
    ///
    /// [`Faults`](crate::Faults) names hosts, and so does `[[member]]` in a scenario. A check finds the program with
    /// [`Cluster::program`]. A run fails if a program has no host, or a host has two.
    ///
    /// ```
    /// # #[cfg(feature = "tokio")] {
    /// use std::time::Duration;
    ///
    /// use serf_io::net::{TcpListener, TcpStream};
    /// use serf_sim_runtime::{Faults, Handle, Program, Result, Simulation, Sweep};
    ///
    /// async fn listen(_: Handle) -> Result<TcpListener> {
    ///     Ok(TcpListener::bind("0.0.0.0:80").await?)
    /// }
    ///
    /// async fn serve(listener: &TcpListener) -> Result {
    ///     loop {
    ///         listener.accept().await?;
    ///     }
    /// }
    ///
    /// async fn idle(_: &()) -> Result {
    ///     std::future::pending().await
    /// }
    ///
    /// let simulation = || {
    ///     let client = Program::new(async |_| -> Result { Ok(()) }, idle).without_serf();
    ///     Simulation::new(listen, serve)
    ///         .without_serf()
    ///         .supervisor(Duration::from_secs(1))
    ///         .program("client", client)
    ///         .on_tokio()
    ///         .after_healing(async |cluster| {
    ///             for (host, _) in cluster.program::<()>("client").iter() {
    ///                 host.spawn(TcpStream::connect("server:80")).await.ok_or("stopped")??;
    ///             }
    ///             Ok(())
    ///         })
    /// };
    /// let faults = Faults::new(Duration::from_secs(30)).host("server").hosts("client", 2).spare("client");
    /// Sweep::new(0..2).run(|seed| faults.draw(seed), simulation)?;
    /// # }
    /// # Ok::<(), serf_sim_runtime::SweepError>(())
    /// ```
    pub fn program(mut self, hosts: &str, program: Program) -> Self {
        self.programs.add(hosts, program);
        self
    }

    /// Applies [`Program::without_serf`] to the main program.
    pub fn without_serf(mut self) -> Self {
        self.programs.change_main(Program::without_serf);
        self
    }

    /// Applies [`Program::supervisor`] to the main program, which is then restarted after an error or an exit.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use serf_sim_runtime::{Handle, Result, Simulation, Trial};
    /// // This service gives up if it finds no peer, and relies on being started again.
    /// async fn start(node: Handle) -> Result<Handle> {
    ///     node.join(&["node-0"]).await?;
    ///     Ok(node)
    /// }
    ///
    /// async fn run(node: &Handle) -> Result {
    ///     Ok(node.ended().await?)
    /// }
    ///
    /// let scenario = Trial::parse(
    ///     "lasts = '1m'
    ///      cluster = { nodes = 2, joined = true }
    ///      fault = [
    ///          { at = '1s', for = '20s', crash.nodes = 0 },
    ///          { at = '2s', for = '1s', crash.nodes = 1 },
    ///      ]",
    /// )?;
    /// assert!(Simulation::new(start, run).run(&scenario, 0).is_err());
    /// Simulation::new(start, run).supervisor(Duration::from_secs(1)).run(&scenario, 0)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Panics
    /// Panics if `delay` is zero.
    pub fn supervisor(mut self, delay: Duration) -> Self {
        self.programs.change_main(|main| main.supervisor(delay));
        self
    }

    /// Applies [`Program::allow_exit`] to the main program, whose `run` may then return when its work is done.
    pub fn allow_exit(mut self) -> Self {
        self.programs.change_main(Program::allow_exit);
        self
    }

    /// Makes the standard library follow the simulation, also in dependencies.
    ///
    /// | What | Follows |
    /// |---|---|
    /// | `Instant`, `SystemTime` | the clocks of the node, with their faults. A check sees the true simulated time |
    /// | `HashMap`, `HashSet`, `rand`, `getrandom` | the seed |
    /// | `ToSocketAddrs` | the names of the hosts |
    ///
    /// This concerns only the thread of the run, while that lasts. Hash maps and `rand` are seeded once for each
    /// thread, so they need a new one: a [`Sweep`](crate::Sweep) and [`Sweep::replay`](crate::Sweep::replay) provide
    /// it, and [`run`](Self::run) warns if it has none. Those two also make one run whose result they discard, in which
    /// libraries initialise their statics.
    ///
    /// It needs Linux with a dynamically linked glibc, on x86-64 or AArch64. A run checks at its start that it is in
    /// effect, and fails with the reason if it is not.
    ///
    /// ```
    /// # #[cfg(all(target_os = "linux", target_env = "gnu"))] {
    /// use std::time::{Duration, Instant};
    ///
    /// use serf_sim_runtime::{Handle, Result, Simulation, Sweep, Trial};
    ///
    /// async fn run(node: &Handle) -> Result {
    ///     let began = Instant::now();
    ///     node.sleep(Duration::from_secs(60)).await?;
    ///     assert_eq!(began.elapsed().as_secs(), 60);
    ///     Ok(())
    /// }
    ///
    /// let scenario = Trial::parse("lasts = '2m'\ncluster.nodes = 1")?;
    /// let start = async |node| -> Result<Handle> { Ok(node) };
    /// Sweep::replay(&scenario, 0, || Simulation::new(start, run).simulate_std())?;
    /// # }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn simulate_std(mut self) -> Self {
        self.simulates_std = true;
        self
    }

    /// Sets for how much real time a node may run without yielding. The default is 30 seconds.
    ///
    /// A node that exceeds it is deadlocked, or blocks the thread that all nodes share. Nothing can interrupt it, so
    /// the simulator prints the seed and the node's name, and ends the test binary with the exit code 101.
    pub fn yield_limit(mut self, limit: Duration) -> Self {
        self.yield_limit = limit;
        self
    }

    /// Changes the scenario's hosts before their nodes start, for example with [`World::configure_tags`].
    pub fn configure(mut self, configure: impl FnOnce(&mut World) + 'static) -> Self {
        self.configure.push(Box::new(configure));
        self
    }

    /// Sets how long a service may take to stop. The default is 30 seconds.
    ///
    /// When the scenario makes a node leave or shut down, [`Handle::stop_requested`] completes first. The node then
    /// works as before, until the service stops it. The process exits when `run` returns. After this time it is killed,
    /// which fails the run unless a fault has hindered it. A service that has never asked for the request is stopped
    /// at once.
    pub fn grace_period(mut self, grace_period: Duration) -> Self {
        self.grace_period = grace_period;
        self
    }

    /// Calls `check` at this interval, also during faults. An error or a panic fails the run, and so does
    /// a check that never sees a started service.
    ///
    /// It can also submit work, with [`Handle::spawn`].
    ///
    /// # Panics
    /// Panics if `interval` is zero.
    pub fn every(
        mut self,
        interval: Duration,
        check: impl FnMut(&Cluster<S>) -> Result + 'static,
    ) -> Self {
        assert!(!interval.is_zero(), "the interval is zero");
        self.invariants
            .push(Invariant::new(interval, Box::new(check)));
        self
    }

    /// Runs `check` once the scenario is over and all views agree. An error or a panic fails the run, and so
    /// does a fault that never ends, a service that has not started by then, or a look at a cluster without any service.
    ///
    /// Time passes while it waits, for up to ten minutes, so it can call handles and poll a condition.
    pub fn after_healing(
        mut self,
        check: impl AsyncFnOnce(&Cluster<S>) -> Result + 'static,
    ) -> Self {
        self.after_healing.push(Box::new(|cluster| {
            Box::pin(async move { check(&cluster).await })
        }));
        self
    }

    /// Writes the HTML report of `serf-sim run --report` to this file, whether the run passes or fails. It also has
    /// the service's last 2,000 messages and log lines. Needs the feature `report`.
    #[cfg(feature = "report")]
    pub fn report(mut self, path: impl Into<std::path::PathBuf>) -> Self {
        self.report = Some(path.into());
        self
    }

    /// Runs the scenario with this seed, which replaces the scenario's own. At the end every node stops, and every
    /// task must then end.
    ///
    /// # Errors
    /// Fails, with the name of the node, if:
    ///
    /// - a task panics;
    /// - the service returns an error, unless the simulator has stopped its node or makes it leave, or it has a
    ///   [supervisor](Self::supervisor);
    /// - a process on tokio exits without being asked to;
    /// - the service tries to open a real socket;
    /// - the service starts on no node, or tries to join on all and succeeds on none;
    /// - the service outlasts its [grace period](Self::grace_period);
    /// - a task can never finish, or keeps running without letting time pass;
    /// - the service is seen to use a timer, a task or a thread that does not come from its handle.
    ///
    /// Also fails if a check of the test or of the protocol does, or an expectation of the scenario. A scenario
    /// with `expect.recovers` is refused, and so is a call inside a tokio runtime.
    pub fn run(self, scenario: &Trial, seed: u64) -> Result<Report, Failure> {
        if self.simulates_std && serf_sim_libc::check().is_ok() {
            static WARNING: Once = Once::new();
            let (_entropy, has_seeded_maps) = system::seed_thread(seed);
            if !has_seeded_maps {
                WARNING.call_once(|| show_progress(USED_THREAD));
            }
        }
        self.run_for_sweep(scenario, seed, None)
    }
}

impl<S> fmt::Debug for Simulation<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").finish_non_exhaustive()
    }
}
