//! Measures the speed-up of one world on several cores. The variants alternate every tenth of a
//! simulated second, so that other load on the machine affects them equally.
//!
//! ```text
//! cargo run --release -p serf-sim --example cores -- partition 2000 25 1 2
//! ```
//! partitions 2,000 nodes and runs for 25 seconds, on one core and on two. The other cases are
//! `crash` (a tenth of the nodes crash), `rest` (idle), and `unbounded` (a partition, with no
//! minimum latency).
//!
//! Wall-clock times are unreliable on a busy machine. The numbers in brackets estimate an idle one
//! from CPU time, which works because waiting threads spin.
#![expect(
    clippy::disallowed_methods,
    reason = "a measurement reads the real clock and the CPU time"
)]

use std::time::{Duration, Instant};

use serf_sim::{Cut, Failure, Latency, World};

/// The same allocator as `serf-sim`.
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
    assert!(same, "the trace hashes differ");
    Ok(())
}

/// Returns the CPU seconds of all threads of this process, or zero if unavailable.
fn processor() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // User and system time, in hundredths of a second.
    let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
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
