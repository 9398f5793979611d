//! `serf-sim`: runs, explores, shrinks and compares simulated Serf clusters.
//!
//! ```sh
//! serf-sim run cut-off-zone --report page.html    # one run, and a page that explains it
//! serf-sim explore cut-off-zone --seeds 0..20     # exits with 1 if any seed misses an expectation
//! ```
//!
//! The `serf-sim` library does the simulation, and `serf-sim-report` renders it.
//! This crate adds files, the terminal and real time.
//!
//! Each command has its own module. `source` loads scenarios and `data` their CSV files, `pool` runs simulations in
//! parallel, `results` holds mergeable results, `gate` compares them with a baseline, `conclusion` reports the
//! verdict, `failure`, `evidence` and `harm` explain it, `distinct` groups failures, `kept` keeps them, and `resources`
//! watches the memory.

#![forbid(unsafe_code)]
// The standard macros panic on a closed pipe; use those in `output`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

#[macro_use]
mod output;

mod arguments;
mod bench;
mod closer_look;
mod compare;
mod conclusion;
mod coverage;
mod data;
mod distinct;
mod distribution;
mod evidence;
mod explore;
mod failure;
mod gate;
mod harm;
mod interrupt;
mod junit;
mod kept;
mod list;
mod live;
mod log;
mod merge;
mod pool;
mod postmortem;
mod ready;
mod replay;
mod resources;
mod results;
mod run;
mod seed_list;
mod seeds;
mod shapes;
mod shrink;
mod source;
mod stored;
mod sweep;
mod trace;
mod tune;
mod worst;

use std::process::ExitCode;
use std::sync::LazyLock;

use clap::{Parser, Subcommand};
use serf_sim::World;
use serf_sim::scenario::{Report, Trial};
use serf_sim_report::Page;

/// Simulates Serf clusters in virtual time. Every run is reproducible from its seed.
///
/// Exit code: 0 on success, 1 if an expectation, an invariant or a baseline failed, 2 on invalid
/// input or if memory ran out, 130 if interrupted before any failure.
#[derive(Parser)]
#[command(name = "serf-sim", version, long_version = serf_core::BUILD)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Stop before using more memory than this; 0 never stops (default: what is available)
    #[arg(long, global = true, value_name = "MIB", help_heading = "Memory")]
    max_memory: Option<u32>,
}

#[derive(Subcommand)]
enum Command {
    List(list::Args),
    Run(run::Args),
    Live(live::Args),
    Explore(explore::Args),
    Merge(merge::Args),
    Sweep(sweep::Args),
    Tune(tune::Args),
    Worst(worst::Args),
    Shrink(shrink::Args),
    Replay(replay::Args),
    Postmortem(postmortem::Args),
    Compare(compare::Args),
    Bench(Box<bench::Command>),
}

/// The outcome of a command with valid input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Passed,
    Failed,
}

impl Verdict {
    fn of(passed: bool) -> Self {
        if passed { Self::Passed } else { Self::Failed }
    }

    /// Returns the word for the exit code, as JSON has it.
    fn label(self) -> &'static str {
        match self {
            Self::Passed if interrupt::requested() => "interrupted",
            Self::Passed => "passed",
            Self::Failed => "failed",
        }
    }
}

/// An error in the command's input.
#[derive(Debug)]
struct BadInput(String);

/// Renders the page of `serf-sim run --report`. `repeat` is the command that
/// repeats the run. The charts come from the world's chronicle.
#[doc(hidden)]
#[must_use]
pub fn report_page(
    name: &str,
    scenario: &Trial,
    report: &Report,
    world: &World,
    repeat: &str,
) -> String {
    Page::new(name, scenario, report, world.find_check(), repeat).html()
}

/// Runs the command.
#[doc(hidden)]
pub fn main() -> ExitCode {
    LazyLock::force(&junit::STARTED);
    let cli = Cli::parse();
    resources::watch(cli.max_memory);
    let verdict = match cli.command {
        Command::List(args) => list::list(&args),
        Command::Run(args) => run::run(&args),
        Command::Live(args) => live::live(&args),
        Command::Explore(args) => explore::explore(&args),
        Command::Merge(args) => merge::merge(&args),
        Command::Sweep(args) => sweep::sweep(&args),
        Command::Tune(args) => tune::tune(&args),
        Command::Worst(args) => worst::worst(&args),
        Command::Shrink(args) => shrink::shrink(&args),
        Command::Replay(args) => replay::replay(&args),
        Command::Postmortem(args) => postmortem::postmortem(&args),
        Command::Compare(args) => compare::compare(&args),
        Command::Bench(args) => bench::bench(&args),
    };
    if verdict.is_ok() {
        output::print_notes();
    }
    match verdict {
        // An interrupted run has not passed.
        Ok(Verdict::Passed) if interrupt::requested() => ExitCode::from(interrupt::EXIT),
        Ok(Verdict::Passed) => ExitCode::SUCCESS,
        Ok(Verdict::Failed) => ExitCode::from(1),
        Err(BadInput(what)) => {
            errln!("error: {what}");
            ExitCode::from(2)
        }
    }
}
