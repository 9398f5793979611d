//! The test that docs/guides/embedding/tokio.md shows.

use std::time::Duration;

use serf_io::net::{TcpListener, TcpStream};
use serf_sim_runtime::{Handle, JoinOptions, Result, Simulation, Sweep, SweepError, all_faults};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

const PORT: u16 = 8080;
const SECOND: Duration = Duration::from_secs(1);

/// The service: each instance answers on a port of its own, and calls a random member once a second.
async fn start(node: Handle) -> Result<Handle> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move { stream.write_u8(1).await });
        }
    });
    let seeds = ["node-0", "node-1", "node-2"];
    node.join_with(&seeds, JoinOptions::new().retry(SECOND))
        .await?;
    Ok(node)
}

async fn run(node: &Handle) -> Result {
    while !node.is_stop_requested() {
        call(node.clone()).await;
        sleep(SECOND).await;
    }
    node.leave().await?;
    Ok(())
}

async fn call(node: Handle) -> Option<u8> {
    let key = node.random().to_le_bytes();
    let peer = node.view().await.ok()?.owners(key, 1).pop()?.addr().ip();
    let exchange = async { TcpStream::connect((peer, PORT)).await?.read_u8().await };
    timeout(SECOND, exchange).await.ok()?.ok()
}

fn simulation() -> Simulation<Handle> {
    let service = Simulation::new(start, run).on_tokio();
    service.after_healing(async |cluster| {
        for (node, _) in cluster.iter() {
            let answer = node.spawn(call(node.clone())).await;
            assert_eq!(answer, Some(Some(1)), "at {}", node.name());
        }
        Ok(())
    })
}

#[test]
fn all_instances_serve_again_after_any_faults() -> Result<(), SweepError> {
    let faults = |seed| all_faults(seed, 20, Duration::from_secs(60));
    Sweep::new(0..5).run(faults, simulation)
}
