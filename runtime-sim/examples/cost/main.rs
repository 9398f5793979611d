//! Measures the CPU time that it takes to simulate a cache.
//!
//! ```text
//! cargo run --release -p serf-sim-runtime --features benchmarks --example cost -- CASE NODES [replicated]
//! ```
//!
//! | Case | Runs |
//! |---|---|
//! | `faults` | a minute of random faults and a minute without, for three seeds: here, as plain messages without a service, and on turmoil |
//! | `partition` | a minute, in which a tenth of the nodes are cut off for 20 s |
//! | `halves` | the same with half of the nodes |
//! | `idle` | a minute without writes, and the same without a service |
//!
//! Each node makes one request a second. With `replicated` it makes two, and many more after a change.

mod cache;

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use serf_sim_runtime::{Options, Result, Simulation, Trial, random_faults};
use serf_turmoil::RandomFaults;

use self::cache::{Cache, Load};

const MINUTE: Duration = Duration::from_secs(60);

fn main() -> Result {
    let args = Vec::from_iter(std::env::args().skip(1));
    let (case, nodes, load) = match &args[..] {
        [case, nodes] => (case, nodes, Load::Plain),
        [case, nodes, load] if load == "replicated" => (case, nodes, Load::Replicated),
        _ => return Err("expected: faults|partition|halves|idle NODES [replicated]".into()),
    };
    let nodes = nodes.parse()?;
    let minute = format!("lasts = '1m'\ncluster = {{ nodes = {nodes}, joined = true }}\n");
    let partition = |side| {
        let fault = format!("fault = [{{ at = '10s', for = '20s', partition.side = '{side}' }}]");
        let scenario = Trial::parse(&(minute.clone() + &fault))?;
        measure("cache", || simulate(&scenario, 1, load))?;
        measure("world alone", || run_bare(&scenario, 1))
    };
    match &**case {
        "faults" => (0..3).try_for_each(|seed| {
            let scenario = random_faults(seed, nodes, MINUTE);
            measure("simulator", || simulate(&scenario, seed, load))?;
            let messages = with_messages(&scenario, nodes)?;
            measure("messages alone", || run_bare(&messages, seed))?;
            measure("turmoil", || run_on_turmoil(seed, nodes, load))
        }),
        "partition" => partition("10%"),
        "halves" => partition("50%"),
        "idle" => {
            let scenario = Trial::parse(&minute)?;
            measure("world alone", || run_bare(&scenario, 1))?;
            measure("cache", || simulate(&scenario, 1, Load::Idle))
        }
        _ => Err(format!("unknown case '{case}'").into()),
    }
}

fn measure(what: &str, run: impl FnOnce() -> Result) -> Result {
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let before = cpu_time()?;
    run()?;
    eprintln!("{what}: {:.2?} of CPU time", cpu_time()? - before);
    Ok(())
}

/// Adds the protocol's share of the cache's load: two direct messages per node and second.
fn with_messages(scenario: &Trial, nodes: usize) -> Result<Trial> {
    let every = 500_000 / nodes;
    let work = format!("[[work]]\nevery = '{every}us'\nuntil = '2m'\nmessage.payload = 13");
    Ok(Trial::parse(&format!("{}\n{work}", scenario.to_toml()))?)
}

fn run_bare(scenario: &Trial, seed: u64) -> Result {
    match scenario.run(seed).failure {
        Some(wrong) => Err(wrong.found.into()),
        None => Ok(()),
    }
}

fn simulate(scenario: &Trial, seed: u64, load: Load) -> Result {
    let replies = Rc::new(Cell::new(0));
    let counted = Rc::clone(&replies);
    let report = Simulation::new(Cache::start, async move |it: &Cache| it.run(load).await)
        .every(MINUTE, move |cluster| {
            counted.set(cluster.iter().map(|(_, it)| it.replies.get()).sum());
            Ok(())
        })
        .run(scenario, seed)?;
    eprintln!("{} replies in {:.0} s", replies.get(), report.simulated);
    Ok(())
}

fn run_on_turmoil(seed: u64, nodes: usize, load: Load) -> Result {
    let names = Vec::from_iter((0..nodes).map(|n| format!("node-{n}")));
    let mut sim = serf_turmoil::builder(seed).build();
    for name in names.clone() {
        let options = Options::new(&name);
        sim.host(name, move || {
            let binding = serf_turmoil::bind(options.clone());
            async move { Cache::start(binding.await?).await?.run(load).await }
        });
    }
    RandomFaults::new(seed, names).run(&mut sim)
}
