//! A retry storm that needs hundreds of nodes and a fault.
//!
//! Every instance renews a lease with node 0, which takes 10 ms for each and is half idle. A client that gives up
//! retries at once, and the server still serves the request that it has abandoned. So once a fault has made the queue
//! longer than the timeout, it never gets shorter.

use std::cell::Cell;
use std::time::Duration;

use serf_io::net::{TcpListener, TcpStream};
use serf_sim_runtime::{Faults, Handle, JoinOptions, Result, Simulation, Stopped, Sweep, Trial};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::{SECOND, find, seeds};

const SERVICE_TIME: Duration = Duration::from_millis(10);
const INTERVAL: Duration = Duration::from_secs(4);
const TIMEOUT: Duration = Duration::from_secs(1);

/// A node, and the number of its renewals.
type Tenant = (Handle, Cell<u32>);

async fn serve() -> Result {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let (queue, mut queued) = mpsc::unbounded_channel::<TcpStream>();
    tokio::spawn(async move {
        while let Some(mut client) = queued.recv().await {
            sleep(SERVICE_TIME).await;
            let _ = client.write_u8(1).await;
        }
    });
    loop {
        match listener.accept().await {
            Ok((client, _)) => queue.send(client)?,
            Err(_) => sleep(SERVICE_TIME).await,
        }
    }
}

async fn renew((node, renewals): &Tenant, backs_off: bool) -> Result {
    let up_to = |most: Duration| most * (node.random() % 1_000) as u32 / 1_000;
    let mut failures = 0;
    sleep(up_to(INTERVAL)).await;
    loop {
        let attempt = async { TcpStream::connect("node-0:80").await?.read_u8().await };
        match timeout(TIMEOUT, attempt).await {
            Ok(Ok(_)) => {
                failures = 0;
                renewals.update(|count| count + 1);
                sleep(INTERVAL).await;
            }
            Err(_) if !backs_off => {}
            _ => {
                failures += 1;
                sleep(up_to(INTERVAL * failures.min(5))).await;
            }
        }
    }
}

fn simulation(backs_off: bool) -> Simulation<Tenant> {
    let start = async |node| Ok::<_, Stopped>((node, Cell::new(0)));
    let run = async move |tenant: &Tenant| {
        let (node, _) = tenant;
        node.join_with(&seeds(), JoinOptions::new().retry(SECOND))
            .await?;
        if node.name() == "node-0" {
            serve().await
        } else {
            renew(tenant, backs_off).await
        }
    };
    let service = Simulation::new(start, run).on_tokio();
    service.after_healing(async |cluster| {
        let renewals = || {
            cluster
                .iter()
                .map(|(_, (_, count))| count.get())
                .sum::<u32>()
        };
        let before = renewals();
        cluster
            .get("node-0")
            .ok_or("it is down")?
            .0
            .sleep(2 * INTERVAL)
            .await?;
        match renewals() - before {
            count if count as usize >= cluster.iter().count() => Ok(()),
            count => Err(format!("too few renewals at node-0: {count}").into()),
        }
    })
}

/// Among hundreds of nodes, a fault would seldom strike the server by chance.
fn faults(seed: u64, nodes: usize) -> Trial {
    let faults = Faults::new(20 * SECOND).nodes(nodes);
    faults.aim_at("node-0").draw(seed)
}

#[test]
fn a_sweep_of_hundreds_of_nodes_finds_the_retry_storm() {
    let faults = |seed| faults(seed, 200);
    let sweep = Sweep::new(0..100).shrink_runs(15);
    let file = find(
        sweep,
        faults,
        || simulation(false),
        simulation(true),
        "too few renewals",
    );
    assert!(file.contains("nodes = 200"));
}

#[test]
fn tens_of_nodes_do_not_show_it() {
    let faults = |seed| faults(seed, 20);
    Sweep::new(0..20).run(faults, || simulation(false)).unwrap();
}
