// tests/members.rs
use serf_io::net::TcpListener;
use serf_sim_runtime::{Handle, JoinOptions, Result, Simulation, Sweep, all_faults};
use tickets::{SECOND, serve, take};

async fn start(node: Handle) -> Result<(Handle, TcpListener)> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let retrying = JoinOptions::new().retry(SECOND);
    node.join_with(&["node-0", "node-1"], retrying).await?;
    Ok((node, listener))
}

async fn run((node, listener): &(Handle, TcpListener)) -> Result {
    tokio::select! {
        served = serve(listener) => served?,
        requested = node.stop_requested() => requested?,
    }
    node.leave().await?;
    Ok(())
}

#[test]
fn every_server_finds_all_others() -> Result {
    let simulation = || {
        let servers = Simulation::new(start, run).on_tokio().simulate_std();
        servers.supervisor(SECOND).after_healing(async |servers| {
            for (node, _) in servers.iter() {
                let view = node.view().await?;
                assert_eq!(view.alive().len(), 20, "at {}", node.name());
                let owner = view.owners(node.random().to_le_bytes(), 1).remove(0);
                let taking = node.spawn(take(owner.name().to_string()));
                taking.await.ok_or("the node has stopped")??;
            }
            Ok(())
        })
    };
    Ok(Sweep::new(0..5).run(|seed| all_faults(seed, 20, 60 * SECOND), simulation)?)
}
