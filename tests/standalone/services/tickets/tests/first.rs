// tests/first.rs
use serf_io::net::TcpListener;
use serf_sim_runtime::{Simulation, Sweep, SweepError, all_faults};
use tickets::{SECOND, serve, take};

fn simulation() -> Simulation<TcpListener> {
    Simulation::new(async |_| TcpListener::bind("0.0.0.0:80").await, serve)
        .on_tokio()
        .simulate_std()
        .without_serf()
        .supervisor(SECOND)
        .after_healing(async |servers| {
            for (host, _) in servers.iter() {
                let taking = host.spawn(take(host.name().to_string()));
                taking.await.ok_or("the host has stopped")??;
            }
            Ok(())
        })
}

#[test]
fn all_servers_answer_after_any_faults() -> Result<(), SweepError> {
    Sweep::new(0..10).run(|seed| all_faults(seed, 3, 60 * SECOND), simulation)
}
