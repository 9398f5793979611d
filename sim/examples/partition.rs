//! Traces the recovery from a one-minute partition into halves. For each second, it prints the
//! members seen as alive, the queued updates and the cost.
//!
//! ```text
//! cargo run --release -p serf-sim -F benchmarks --example partition -- 1000
//! ```
#![expect(
    clippy::disallowed_methods,
    reason = "a measurement reads the real clock"
)]

mod cost;

use std::time::Duration;

use cost::{resident_bytes, spent};
use serf_sim::{Cut, Failure, World};

/// The duration of the partition.
const CUT: Duration = Duration::from_secs(60);
/// The maximum number of seconds to trace afterwards.
const LIMIT: u64 = 300;

/// The same allocator as `serf-sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> Result<(), Failure> {
    let mut args = std::env::args().skip(1);
    let nodes = args.find_map(|arg| arg.parse().ok()).unwrap_or(1_000);
    let mut world = World::builder(1).nodes(nodes).joined().build();
    world.run_for(Duration::from_secs(1))?;
    let start = spent();
    let half = nodes / 2;
    world.cut_for(Cut::between(0..half, half..nodes), CUT);
    println!(
        "{:>6} {:>10} {:>6} {:>9} {:>9} {:>11} {:>10} {:>10} {:>8} {:>8} {:>8}",
        "second",
        "alive",
        "wrong",
        "queued",
        "refuted",
        "suspicions",
        "in packets",
        "streamed",
        "burials",
        "CPU",
        "memory"
    );
    for second in 1..=CUT.as_secs() + LIMIT {
        world.run_for(Duration::from_secs(1))?;
        let healing = second > CUT.as_secs();
        if healing || second % 10 == 0 {
            line(
                &world,
                second as i64 - CUT.as_secs() as i64,
                spent() - start,
            );
        }
        if healing && wrong(&world) == 0 && world.views().agree() {
            println!("all views are equal");
            break;
        }
    }
    Ok(())
}

/// Returns the number of nodes with a wrong count of alive members.
fn wrong(world: &World) -> usize {
    let running = world.running().filter_map(|node| world.node(node));
    running.filter(|it| it.alive_count() != world.len()).count()
}

/// Prints the means per node, and the number of wrong views.
fn line(world: &World, second: i64, took: Duration) {
    let nodes = || world.running().filter_map(|node| world.node(node));
    let mean = |sum: u64| sum as f64 / world.len() as f64;
    let alive = nodes().map(|it| it.alive_count() as u64).sum();
    let queued = nodes().map(|it| it.queued_broadcasts() as u64).sum();
    let refuted = nodes().map(|it| it.counters().refutations).sum();
    let suspicions = nodes().map(|it| it.counters().suspicions).sum();
    let datagrams = nodes().map(|it| it.counters().datagram_bytes_sent).sum();
    let streamed = nodes().map(|it| it.counters().stream_bytes_sent).sum();
    let burials = nodes().map(|it| it.counters().burials).sum();
    println!(
        "{second:>6} {:>10.1} {:>6} {:>9.1} {:>9.2} {:>11.1} {:>8.1} k {:>8.1} k {:>8.1} {:>6.1} s {:>6.2} G",
        mean(alive),
        wrong(world),
        mean(queued),
        mean(refuted),
        mean(suspicions),
        mean(datagrams) / 1e3,
        mean(streamed) / 1e3,
        mean(burials),
        took.as_secs_f64(),
        resident_bytes() as f64 / 1e9,
    );
}
