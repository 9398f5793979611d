//! Configures and runs a simulation.

use std::time::{Duration, SystemTime};

use serf_runtime::testing::panics::Watch;
use serf_runtime::testing::refuse_real_nodes;
use turmoil::{Builder, Sim};

/// The earliest wall time at which a simulation starts: 1 January 2025.
const EARLIEST_EPOCH: Duration = Duration::from_secs(1_735_689_600);

/// turmoil runs every host at every tick, so a run's cost is inversely proportional to this.
const TICK: Duration = Duration::from_millis(20);

/// Datagrams per socket, and segments or unaccepted connections per TCP socket. turmoil panics when
/// a listener's queue overflows, and its default of 64 is less than a cluster can dial in one tick.
const SOCKET_CAPACITY: usize = 1024;

/// Returns a turmoil builder whose simulations depend only on `seed`.
///
/// It differs from turmoil's default in these settings:
///
/// | Setting | Value |
/// |---|---|
/// | `rng_seed` | `seed` |
/// | `epoch` | a time in 2025 or 2026 that depends on `seed` |
/// | `enable_random_order` | on |
/// | `tick_duration` | 20 ms. Packets arrive at the start of a tick; timers stay exact to 1 ms |
/// | `simulation_duration` | one hour |
/// | `tcp_capacity`, `udp_capacity` | 1,024 |
///
/// turmoil does not reveal its seed to hosts, so nodes derive theirs from the wall time. With another
/// `epoch` a run still repeats, but the seed then varies only the network and the order of hosts.
#[must_use]
pub fn builder(seed: u64) -> Builder {
    refuse_real_nodes(|| turmoil::in_simulation().then_some("call `serf_turmoil::bind`"));
    // Fibonacci hashing spreads consecutive seeds over 2^55 ns, or 417 days.
    let offset = Duration::from_nanos(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 9);
    let mut builder = Builder::new();
    builder
        .rng_seed(seed)
        .epoch(SystemTime::UNIX_EPOCH + EARLIEST_EPOCH + offset)
        .enable_random_order()
        .tick_duration(TICK)
        .simulation_duration(Duration::from_secs(3600))
        .tcp_capacity(SOCKET_CAPACITY)
        .udp_capacity(SOCKET_CAPACITY);
    builder
}

/// Runs a simulation for `duration` of virtual time, rounded up to whole ticks.
///
/// Unlike [`Sim::run`], this needs no client, so a test can crash hosts between calls.
///
/// # Errors
/// Fails if a host or client returns an error, any of their tasks panics, or a client outlasts the
/// simulation's duration.
pub fn run_for(sim: &mut Sim<'_>, duration: Duration) -> turmoil::Result {
    let end = sim.elapsed() + duration;
    let watch = Watch::start();
    while sim.elapsed() < end {
        sim.step()?;
        if let Some(panic) = watch.first() {
            return Err(panic.to_string().into());
        }
    }
    Ok(())
}
