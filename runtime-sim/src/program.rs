//! The programs of a simulation, and the hosts that run each.

use std::any::{TypeId, type_name};
use std::cell::Cell;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use serf_runtime::Handle;

use crate::Result;
use crate::executor::LocalFuture;
use crate::process::StateCell;

/// Returns the future of a process, which puts its state into the cell.
type Launch = Box<dyn Fn(Handle, StateCell) -> LocalFuture>;

/// A further program of a [`Simulation`](crate::Simulation), such as a client or a database.
///
/// [`Simulation::program`](crate::Simulation::program) puts it on its hosts, and has an example.
#[must_use]
pub struct Program {
    pub(crate) launch: Launch,
    /// The type of its state, and the name of that.
    pub(crate) state: (TypeId, &'static str),
    /// Whether `start` has returned a state on any host.
    has_started: Rc<Cell<bool>>,
    pub(crate) has_serf: bool,
    pub(crate) may_exit: bool,
    /// How long its supervisor waits, if it has one.
    pub(crate) restart_delay: Option<Duration>,
}

impl Program {
    /// Describes a program, as [`Simulation::new`](crate::Simulation::new) does for the main one.
    pub fn new<S, E, F>(
        start: impl AsyncFn(Handle) -> Result<S, E> + 'static,
        run: impl AsyncFn(&S) -> Result<(), F> + 'static,
    ) -> Self
    where
        S: 'static,
        E: fmt::Display + 'static,
        F: fmt::Display + 'static,
    {
        let service = Rc::new((start, run));
        let has_started = Rc::new(Cell::new(false));
        let of_processes = Rc::clone(&has_started);
        let launch: Launch = Box::new(move |handle, cell| {
            let has_started = Rc::clone(&of_processes);
            let service = Rc::clone(&service);
            Box::pin(async move {
                let (start, run) = &*service;
                let state = start(handle).await.map_err(|error| error.to_string())?;
                has_started.set(true);
                let state = cell.get_or_init(|| Box::new(state)).downcast_ref();
                let ran = run(state.expect("the cell holds this state")).await;
                Ok(ran.map_err(|error| error.to_string())?)
            })
        });
        Self {
            launch,
            state: (TypeId::of::<S>(), type_name::<S>()),
            has_started,
            has_serf: true,
            may_exit: false,
            restart_delay: None,
        }
    }

    /// Keeps its hosts out of Serf's cluster. No node lists them, they send no gossip, and Serf's checks ask
    /// nothing of them.
    ///
    /// The program still gets a handle, for its host's name, clocks, tasks and random numbers, and for the request
    /// to stop. That handle has no peers, and a join through it fails the run.
    pub fn without_serf(mut self) -> Self {
        self.has_serf = false;
        self
    }

    /// Restarts the process this long after `start` or `run` has returned an error, or `run` has returned without
    /// being asked to stop. The host keeps its disk.
    ///
    /// A panic still fails the run. So does a process that cannot be started again once all faults have ended.
    ///
    /// # Panics
    /// Panics if `delay` is zero, since a process that fails at once would then keep time from passing.
    pub fn supervisor(mut self, delay: Duration) -> Self {
        assert!(!delay.is_zero(), "the supervisor's delay is zero");
        self.restart_delay = Some(delay);
        self
    }

    /// Lets `run` return `Ok` without being asked to stop, as a client does that has finished its work.
    ///
    /// A [supervisor](Self::supervisor) then restarts the process only after an error. Checks do not see a process
    /// that has exited.
    pub fn allow_exit(mut self) -> Self {
        self.may_exit = true;
        self
    }
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program").finish_non_exhaustive()
    }
}

/// Returns `true` if a host is called `hosts`, or that followed by a dash and a number.
pub(crate) fn is_among(host: &str, hosts: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let rest = host.strip_prefix(hosts);
    rest.is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(is_number))
}

/// Lists the first names of a system, for an error.
pub(crate) fn examples(names: &[String]) -> String {
    const LISTED: usize = 10;
    let more = if names.len() > LISTED { ", ..." } else { "" };
    names[..names.len().min(LISTED)].join(", ") + more
}

/// The position of the main program, which runs on all hosts that no other has.
pub(crate) const MAIN: usize = 0;

/// All programs of a run.
#[derive(Default)]
pub(crate) struct Programs {
    /// Each with the name of its hosts, which is empty for the main one.
    all: Vec<(String, Program)>,
    /// The position of each host's program, by node index.
    placed: Vec<usize>,
}

impl Programs {
    pub(crate) fn new(main: Program) -> Self {
        Self {
            all: vec![(String::new(), main)],
            placed: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, hosts: &str, program: Program) {
        self.all.push((hosts.to_owned(), program));
    }

    pub(crate) fn change_main(&mut self, change: impl FnOnce(Program) -> Program) {
        let (hosts, main) = self.all.remove(MAIN);
        self.all.insert(MAIN, (hosts, change(main)));
    }

    /// Decides which program runs on each of the hosts with these names.
    pub(crate) fn place(&mut self, names: &[String]) -> Result<(), String> {
        let mut placed = vec![MAIN; names.len()];
        for (position, (hosts, _)) in self.all.iter().enumerate().skip(1) {
            for (name, place) in names.iter().zip(&mut placed) {
                if is_among(name, hosts) && std::mem::replace(place, position) != MAIN {
                    return Err(format!("two programs are to run on {name}"));
                }
            }
            if !placed.contains(&position) {
                return Err(format!(
                    "a program is to run on '{hosts}', but the hosts are {}",
                    examples(names)
                ));
            }
        }
        if !placed.contains(&MAIN) {
            return Err("no host is left for the program of `Simulation::new`".to_owned());
        }
        self.placed = placed;
        Ok(())
    }

    /// A host that the test has added to the world runs the main program.
    pub(crate) fn position(&self, node: usize) -> usize {
        self.placed.get(node).copied().unwrap_or(MAIN)
    }

    pub(crate) fn on(&self, node: usize) -> &Program {
        &self.all[self.position(node)].1
    }

    /// Returns the position of the further program that was added for these hosts.
    pub(crate) fn find(&self, hosts: &str) -> Option<(usize, &Program)> {
        let mut further = self.all.iter().enumerate().skip(1);
        further.find_map(|(position, (own, program))| (own == hosts).then_some((position, program)))
    }

    /// Returns the hosts that are in Serf's cluster, or else the others.
    pub(crate) fn hosts(&self, has_serf: bool) -> impl Iterator<Item = usize> {
        (0..self.placed.len()).filter(move |&node| self.on(node).has_serf == has_serf)
    }

    /// Describes a program that has not started anywhere, so that the run says nothing about it.
    pub(crate) fn unstarted(&self) -> Option<String> {
        let (hosts, _) = self.all.iter().find(|(_, it)| !it.has_started.get())?;
        let place = match hosts.as_str() {
            "" => "any node".to_owned(),
            hosts => format!("any host of '{hosts}'"),
        };
        Some(format!(
            "`start` has not returned on {place}, so `run` was never called"
        ))
    }
}
