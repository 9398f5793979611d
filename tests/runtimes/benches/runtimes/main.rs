//! Benchmarks each runtime with many nodes in one process and with one node under a flood, and
//! measures what batched system calls would save.
//!
//! ```text
//! cargo bench -p serf-tests --features glommio --bench runtimes                # all
//! cargo bench -p serf-tests --features glommio --bench runtimes -- smol        # of one runtime
//! cargo bench -p serf-tests --features glommio --bench runtimes -- batches
//! cargo bench -p serf-tests --features glommio --bench runtimes -- burst
//! ```
//!
//! Each part runs in its own process, and each runtime on one thread. CPU times are valid on a busy
//! machine, but wall times are not. `--test` runs a quick smoke test.

#[cfg(target_os = "linux")]
mod batches;
#[cfg(target_os = "linux")]
mod burst;
#[cfg(target_os = "linux")]
mod crowd;
#[cfg(target_os = "linux")]
mod flood;
#[cfg(target_os = "linux")]
mod usage;

use std::time::Duration;

/// The sizes of the benchmarks.
#[derive(Debug, Clone, Copy)]
struct Scale {
    /// Nodes in one process.
    nodes: usize,
    /// How long idle nodes are measured.
    rest: Duration,
    /// User events that are spread, one after the other.
    events: usize,
    /// How long each rate of the flood lasts.
    flood: Duration,
    /// The number of bisection steps between the highest sustained rate and the lowest failed one.
    refinements: usize,
    /// Datagrams of which batches are made.
    datagrams: usize,
    /// Nodes, and events that one of them sends at once.
    burst: (usize, usize),
}

const FULL: Scale = Scale {
    nodes: 100,
    rest: Duration::from_secs(30),
    events: 20,
    flood: Duration::from_secs(5),
    refinements: 3,
    datagrams: 1 << 20,
    burst: (30, 2000),
};

const QUICK: Scale = Scale {
    nodes: 5,
    rest: Duration::from_millis(100),
    events: 2,
    flood: Duration::from_millis(100),
    refinements: 0,
    datagrams: 1 << 10,
    burst: (3, 300),
};

#[cfg(target_os = "linux")]
fn main() {
    use serf_tests::runtimes::{Compio, OneThread, Smol};
    #[cfg(feature = "glommio")]
    use serf_tests::runtimes::{Glommio, glommio_runs};

    let args: Vec<String> = std::env::args().skip(1).collect();
    let quick = args.iter().any(|arg| arg == "--test");
    let scale = if quick { &QUICK } else { &FULL };
    match args.iter().find(|arg| !arg.starts_with('-')) {
        None => each_in_its_process(quick),
        Some(part) => match part.as_str() {
            "tokio" => runtime::<OneThread>("tokio", scale),
            "smol" => runtime::<Smol>("smol", scale),
            "compio" => runtime::<Compio>("compio", scale),
            #[cfg(feature = "glommio")]
            "glommio" if glommio_runs() => runtime::<Glommio>("glommio", scale),
            "glommio" => {}
            "batches" => batches::measure(scale),
            "burst" => burst::run::<OneThread>(scale),
            other => {
                panic!("no part called {other:?}: tokio, smol, compio, glommio, batches, burst")
            }
        },
    }
}

#[cfg(target_os = "linux")]
fn each_in_its_process(quick: bool) {
    let this = std::env::current_exe().expect("this program is a file");
    for part in ["tokio", "smol", "compio", "glommio", "batches", "burst"] {
        let mut command = std::process::Command::new(&this);
        command.arg(part).args(quick.then_some("--test"));
        let status = command.status().expect("it starts again");
        assert!(status.success(), "{part}: {status}");
    }
}

#[cfg(target_os = "linux")]
fn runtime<R: serf_tests::Runtime>(name: &str, scale: &'static Scale) {
    println!("{name}");
    R::run(crowd::measure::<R>(scale));
    R::run(flood::measure::<R>(scale));
}

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("CPU time and memory are asked for in Linux's way");
}
