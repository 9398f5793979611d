//! The node whose code is running on this thread, and the latest lines of the run.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;
use std::{env, fmt};

use serf_runtime::Name;
use serf_runtime::testing::panics;
use serf_sim::{Instant, World};

use super::chain::Traffic;
use super::files::FileCalls;
use crate::watchdog;

/// The environment variable that selects nodes, by names that are separated by commas.
pub(crate) const NODE_FILTER: &str = "SERF_LOG_NODE";

/// The number of lines that a run keeps.
const MAX_LINES: usize = 2_000;

thread_local! {
    static PLACE: RefCell<Place> = RefCell::default();
    static TIMELINE: RefCell<Timeline> = RefCell::default();
    static IS_CRASHING: Cell<bool> = const { Cell::new(false) };
}

/// Where and when code runs.
#[derive(Debug, Clone, Default)]
pub(crate) struct Place {
    pub(crate) at: Duration,
    /// `None` in the test's checks.
    pub(crate) node: Option<Name>,
}

impl Place {
    pub(crate) fn current() -> Self {
        PLACE.with_borrow(Self::clone)
    }

    pub(crate) fn name(&self) -> &str {
        self.node.as_deref().unwrap_or("test")
    }

    pub(crate) fn time(&self) -> String {
        format!("{:.6}s", self.at.as_secs_f64())
    }
}

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) place: Place,
    pub(crate) text: String,
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:>11} {} {}",
            self.place.time(),
            self.place.name(),
            self.text
        )
    }
}

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    is_kept: bool,
    /// The nodes whose lines are wanted. All are if it is empty.
    pub(crate) selected: Vec<String>,
    pub(crate) lines: VecDeque<Rc<Line>>,
    pub(crate) traffic: Traffic,
    pub(crate) files: FileCalls,
    /// The number of lines, including those that were dropped.
    pub(crate) total: u64,
}

impl Timeline {
    /// Starts that of a new run. Unless it `is_kept`, no line is formatted.
    pub(crate) fn begin(is_kept: bool) {
        let filter = env::var(NODE_FILTER).unwrap_or_default();
        let names = filter
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        PLACE.take();
        TIMELINE.set(Self {
            is_kept,
            selected: names.map(str::to_owned).collect(),
            ..Self::default()
        });
    }

    pub(crate) fn end() -> Self {
        TIMELINE.take()
    }
}

/// Attributes what follows to a node, or to the test.
pub(crate) fn enter(node: Option<usize>, world: &World) {
    watchdog::step(node, world.now());
    PLACE.set(Place {
        at: world.now().since(Instant::ZERO),
        node: node.map(|index| world.name(index).clone()),
    });
}

pub(crate) fn is_kept() -> bool {
    TIMELINE.with_borrow(|timeline| timeline.is_kept)
}

/// Returns `true` if the lines of the running code are wanted.
pub(super) fn is_selected() -> bool {
    let is_current = |name: &String| PLACE.with_borrow(|place| place.name() == name);
    !is_crashing()
        && TIMELINE.with_borrow(|timeline| {
            timeline.selected.is_empty() || timeline.selected.iter().any(is_current)
        })
}

/// Adds a line of the running node, if it is wanted.
pub(crate) fn add(text: impl fmt::Display) {
    push(text);
}

/// Adds a line about a packet of the running node.
#[cfg(feature = "tokio")]
pub(crate) fn add_traffic(text: impl fmt::Display, to: Option<&Name>, is_hindered: bool) {
    let Some(line) = push(text) else {
        return;
    };
    TIMELINE.with_borrow_mut(|timeline| {
        timeline.traffic.add(super::chain::Hop {
            number: timeline.total,
            line,
            to: to.cloned(),
            is_hindered,
        });
    });
}

/// Adds a line about a file call of the running node, or a fault at a call.
#[cfg(feature = "tokio")]
pub(crate) fn add_file_call(text: impl fmt::Display, weight: super::files::Weight) {
    if let Some(line) = push(text) {
        TIMELINE.with_borrow_mut(|timeline| timeline.files.add(line, weight));
    }
}

/// Adds a line about the end of the running node's process, which also shows among its file calls.
pub(crate) fn add_end(text: impl fmt::Display) {
    if let Some(line) = push(text) {
        TIMELINE.with_borrow_mut(|timeline| timeline.files.add_end(line));
    }
}

fn push(text: impl fmt::Display) -> Option<Rc<Line>> {
    if !is_kept() || !is_selected() {
        return None;
    }
    let line = Rc::new(Line {
        place: Place::current(),
        text: text.to_string(),
    });
    TIMELINE.with_borrow_mut(|timeline| {
        if timeline.lines.len() == MAX_LINES {
            timeline.lines.pop_front();
        }
        timeline.lines.push_back(Rc::clone(&line));
        timeline.total += 1;
    });
    Some(line)
}

/// Frees a part of a killed process. Its destructors would not have run, so their panics and lines do not count.
pub(crate) fn discard<T>(value: T) {
    as_crash(|| panics::discard(value));
}

/// Runs a part of a crash, whose lines do not count.
pub(crate) fn as_crash(run: impl FnOnce()) {
    let was_crashing = IS_CRASHING.replace(true);
    run();
    IS_CRASHING.set(was_crashing);
}

/// Returns `true` while the simulator drops the tasks and the state of a process that was killed.
///
/// A real crash runs no destructor. So whatever one does to the node, its store or the log has no effect. If
/// your test has a fake of an outside system, such as a database, let it ignore calls while this is `true`.
#[must_use]
pub fn is_crashing() -> bool {
    IS_CRASHING.get()
}
