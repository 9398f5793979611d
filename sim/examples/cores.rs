//! How much faster a world is on several cores: the same one on one core and on more of them, side by
//! side, a tenth of a simulated second of each in turn, so that whatever else the machine does
//! concerns both.
//!
//! ```text
//! cargo run --release -p serf-sim --example cores -- partition 2000 25 1 2
//! ```
//! cuts 2,000 nodes into halves, watches them for 25 seconds, and takes one core and then two. The others are
//! `crash`, in which a tenth of the nodes crashes, `rest`, and `unbounded`, a partition where latency has
//! no minimum.
//!
//! Where other programs take cores away, the times say little. Then the processor time says what it would be
//! without them, as a core that waits is busy looking: that is the number in brackets.
#![expect(
    clippy::disallowed_methods,
    reason = "a measurement reads the real clock, and how long it had a core"
)]

use std::time::{Duration, Instant};

use serf_sim::{Cut, Failure, Latency, World};

/// As in `serf-sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let trouble = args.first().map_or("partition", String::as_str);
    let numbers: Vec<usize> = args.iter().filter_map(|arg| arg.parse().ok()).collect();
    let number = |nth: usize, otherwise| numbers.get(nth).copied().unwrap_or(otherwise);
    let (nodes, seconds) = (number(0, 2_000), number(1, 25));
    let cores = numbers.get(2..).filter(|cores| !cores.is_empty());
    let cores = cores.unwrap_or(&[1, 2]).iter();
    let mut worlds: Vec<_> = cores
        .map(|&cores| (cores, world(trouble, nodes, cores), Duration::ZERO, 0.0))
        .collect();

    for second in 1..=seconds {
        for _ in 0..10 {
            for (cores, world, took, alone) in &mut worlds {
                let (start, before) = (Instant::now(), processor());
                world.run_for(Duration::from_millis(100))?;
                *took += start.elapsed();
                *alone += (processor() - before) / *cores as f64;
            }
        }
        if second % 5 == 0 || second == seconds {
            let (first, first_alone) = (worlds[0].2.as_secs_f64(), worlds[0].3);
            let took = worlds.iter().map(|(cores, _, took, alone)| {
                let took = took.as_secs_f64();
                format!(
                    "   {cores} cores: {took:>7.2} s, {:.2} times as fast ({alone:.2} s, {:.2})",
                    first / took,
                    first_alone / alone
                )
            });
            println!("after {second:>3} s{}", took.collect::<String>());
        }
    }
    let first = worlds[0].1.trace_hash();
    let same = worlds
        .iter()
        .all(|(_, world, ..)| world.trace_hash() == first);
    assert!(same, "the same happened");
    Ok(())
}

/// Seconds that this process has had a core for, all its threads together; nothing where no system tells.
fn processor() -> f64 {
    let told = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Hundredths of a second, for the program and for the system.
    let fields = told.rsplit(") ").next().unwrap_or_default().split(' ');
    let ticks = fields
        .skip(11)
        .take(2)
        .filter_map(|it| it.parse::<f64>().ok());
    ticks.sum::<f64>() / 100.0
}

fn world(trouble: &str, nodes: usize, threads: usize) -> World {
    let mut builder = World::builder(1).nodes(nodes).joined().threads(threads);
    if trouble == "unbounded" {
        builder = builder.latency(Latency::LogNormal {
            median: Duration::from_micros(500),
            sigma: 0.3,
        });
    }
    let mut world = builder.build();
    match trouble {
        "rest" => {}
        "crash" => (0..nodes).step_by(10).for_each(|node| world.crash(node)),
        _ => drop(world.cut(Cut::between(0..nodes / 2, nodes / 2..nodes))),
    }
    world
}
