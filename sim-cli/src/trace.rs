//! `run --trace`: streams one line per state change to a file.

use std::fs::File;
use std::io::{BufWriter, Error, Write};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serf_core::{Event, Instant};
use serf_sim::check::{Check, Observation, Tally, Wants, What};
use serf_sim::chronicle::Tracer;
use serf_sim::scenario::Trial;

use crate::BadInput;
use crate::arguments::time;

/// The trace's file and filters.
#[derive(clap::Args)]
#[group(id = "tracing")]
pub(crate) struct Options {
    /// Write one line for each change of state to this file
    #[arg(long, value_name = "FILE")]
    trace: Option<String>,
    /// Trace only what happens at or is about these nodes, such as `17` or `node-3,node-17`
    #[arg(long, value_name = "NODES", value_delimiter = ',', requires = "trace")]
    trace_node: Vec<String>,
    /// Trace only from this time on, counted from the start of the run
    #[arg(long, value_name = "TIME", value_parser = time, requires = "trace")]
    trace_from: Option<Duration>,
    /// Trace only until this time
    #[arg(long, value_name = "TIME", value_parser = time, requires = "trace")]
    trace_until: Option<Duration>,
}

/// Returns the index of the node that has this name, or else this index.
fn node(text: &str, names: &[String]) -> Result<usize, BadInput> {
    let text = text.trim();
    let named = names.iter().position(|name| name == text);
    let index = || text.trim_start_matches("node-").parse().ok();
    let count = names.len();
    let found = named.or_else(index).filter(|node| *node < count);
    found.ok_or_else(|| {
        BadInput(format!(
            "--trace-node is {text}, expected less than {count}, or a name such as {}",
            names[0]
        ))
    })
}

impl Options {
    /// Creates the file for a run of this scenario, if a trace is wanted.
    pub(crate) fn create(&self, trial: &Trial) -> Result<Option<TraceFile>, BadInput> {
        let names = trial.names();
        let nodes = self.trace_node.iter().map(|it| node(it, &names));
        let from = self.trace_from.unwrap_or_default();
        let filter = Filter {
            nodes: nodes.collect::<Result<_, _>>()?,
            times: from..=self.trace_until.unwrap_or(Duration::MAX),
        };
        if filter.times.is_empty() {
            return Err(BadInput("--trace-until is before --trace-from".to_owned()));
        }
        let path = self.trace.as_deref();
        path.map(|path| TraceFile::create(path, filter)).transpose()
    }
}

#[derive(Clone)]
struct Filter {
    /// Empty for all nodes.
    nodes: Vec<usize>,
    times: RangeInclusive<Duration>,
}

impl Filter {
    fn passes(&self, seen: &Observation<'_>) -> bool {
        let subject = match seen.what {
            What::Event(Event::Member(change)) => seen.world.index_of(change.member.name()),
            What::Event(Event::Suspected { member, .. } | Event::DatagramsLost { member }) => {
                seen.world.index_of(member.name())
            }
            _ => None,
        };
        let concerns = |&node: &usize| node == seen.node || Some(node) == subject;
        // A change of the network concerns all nodes.
        let is_general = self.nodes.is_empty() || matches!(seen.what, What::Network(_));
        self.times.contains(&seen.at.since(Instant::ZERO))
            && (is_general || self.nodes.iter().any(concerns))
    }
}

/// A tracer that sees only what passes a filter.
struct Filtered<T>(Filter, T);

impl<T: Check> Check for Filtered<T> {
    fn name(&self) -> &'static str {
        self.1.name()
    }

    fn wants(&self) -> Wants {
        self.1.wants()
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match self.0.passes(seen) {
            true => self.1.observe(seen),
            false => Ok(()),
        }
    }

    fn tally(&self) -> Tally {
        self.1.tally()
    }
}

/// A trace file. The first write error is reported by `finish`.
pub(crate) struct TraceFile {
    path: String,
    filter: Filter,
    open: Arc<Mutex<Open>>,
}

struct Open {
    file: BufWriter<File>,
    wrong: Option<Error>,
}

impl TraceFile {
    fn create(path: &str, filter: Filter) -> Result<Self, BadInput> {
        let file = File::create(path).map_err(|error| BadInput(format!("{path}: {error}")))?;
        let open = Open {
            file: BufWriter::new(file),
            wrong: None,
        };
        let this = Self {
            path: path.to_owned(),
            filter,
            open: Arc::new(Mutex::new(open)),
        };
        write(&this.open, Tracer::<fn(&str)>::HEAD);
        Ok(this)
    }

    /// Returns the check that writes to this file.
    pub(crate) fn tracer(&self) -> impl Check + use<> {
        let open = Arc::clone(&self.open);
        let tracer = Tracer::new(move |line: &str| write(&open, line));
        Filtered(self.filter.clone(), tracer)
    }

    pub(crate) fn finish(self) -> Result<(), BadInput> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let flushed = open.file.flush();
        match open.wrong.take().map_or(flushed, Err) {
            Ok(()) => Ok(()),
            Err(error) => Err(BadInput(format!("{}: {error}", self.path))),
        }
    }
}

fn write(open: &Mutex<Open>, line: &str) {
    let mut open = open.lock().unwrap_or_else(PoisonError::into_inner);
    if open.wrong.is_none()
        && let Err(error) = writeln!(open.file, "{line}")
    {
        open.wrong = Some(error);
    }
}
