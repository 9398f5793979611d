//! Measures write-to-visible latency and traffic of Serf and chitchat under the same load.
//!
//! Usage: `serf-versus-chitchat [NODES [WRITES_PER_SECOND]]`. Traffic is read from Linux's loopback
//! counters, so run it in a network namespace of its own.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatId, ProtocolVersion, spawn_chitchat};
use tokio::time::{interval, sleep};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The length of each phase: settling, idling, writing and draining.
const PHASE_SECONDS: u32 = 8;
const PHASE: Duration = Duration::from_secs(PHASE_SECONDS as u64);
const VALUE: &str = "10.0.3.17:7280 ready";

#[derive(Clone, Copy)]
struct Load {
    nodes: usize,
    rate: u32,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let argument = |n, default| {
        std::env::args()
            .nth(n)
            .map_or(Ok(default), |it| it.parse::<u16>())
    };
    let load = Load {
        nodes: argument(1, 20)?.clamp(2, 1_000).into(),
        rate: argument(2, 10)?.max(1).into(),
    };
    println!("| System | Median | p99 | Idle, B/s per node | Writing, B/s per node |");
    println!("|---|---|---|---|---|");
    serf(load).await?;
    chitchat(load, Duration::from_secs(1)).await?;
    chitchat(load, Duration::from_millis(100)).await
}

async fn serf(load: Load) -> Result {
    let (seen, sightings) = channel();
    let mut nodes: Vec<serf_tokio::Handle> = Vec::new();
    for n in 0..load.nodes {
        let node =
            serf_tokio::bind(serf_tokio::Options::new(format!("node-{n}")).bind("127.0.0.1:0"))
                .await?;
        if let Some(seed) = nodes.first() {
            node.join_addrs(&[seed.bind_addr()]).await?;
        }
        let (mut changes, seen) = (node.watch_state("").await?, seen.clone());
        tokio::spawn(async move {
            while let Ok(change) = changes.next().await {
                let _ = seen.send((change.key, Instant::now()));
            }
        });
        nodes.push(node);
    }
    measure("Serf", load, sightings, async |node, key| {
        nodes[node].set_state(key, VALUE).await?;
        Ok(())
    })
    .await?;
    for node in nodes {
        node.shutdown().await;
    }
    Ok(())
}

async fn chitchat(load: Load, gossip_interval: Duration) -> Result {
    let (seen, sightings) = channel();
    let addr = |n: usize| SocketAddr::from(([127, 0, 0, 1], 20_000 + n as u16));
    let mut nodes = Vec::new();
    for n in 0..load.nodes {
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new(format!("node-{n}"), 0, addr(n)),
            cluster_id: String::new(),
            gossip_interval,
            listen_addr: addr(n),
            seed_nodes: vec![addr(0).to_string()],
            failure_detector_config: Default::default(),
            marked_for_deletion_grace_period: Duration::from_secs(3600),
            catchup_callback: None,
            extra_liveness_predicate: None,
            protocol_version: ProtocolVersion::V1,
        };
        let node = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
        let seen = seen.clone();
        let listener = node
            .chitchat()
            .lock()
            .await
            .subscribe_event("", move |change| {
                let _ = seen.send((change.key.to_owned(), Instant::now()));
            });
        listener.forever();
        nodes.push(node);
    }
    let name = format!("chitchat, gossip every {gossip_interval:?}");
    measure(&name, load, sightings, async |node, key| {
        nodes[node]
            .with_chitchat(|it| it.self_node_state().set(&key, VALUE))
            .await;
        Ok(())
    })
    .await?;
    for node in nodes {
        node.shutdown().await?;
    }
    Ok(())
}

/// Has the nodes write numbered keys in turn, and prints how long each took to reach the last node.
async fn measure(
    name: &str,
    load: Load,
    sightings: Receiver<(String, Instant)>,
    write: impl AsyncFn(usize, String) -> Result,
) -> Result {
    sleep(PHASE).await;
    let settled = loopback_bytes()?;
    sleep(PHASE).await;
    let idled = loopback_bytes()?;
    let (mut ticks, mut written) = (interval(Duration::from_secs(1) / load.rate), Vec::new());
    for n in 0..(load.rate * PHASE_SECONDS) as usize {
        ticks.tick().await;
        written.push((Instant::now(), 0));
        write(n % load.nodes, n.to_string()).await?;
    }
    ticks.tick().await;
    let loaded = loopback_bytes()?;
    sleep(PHASE).await;

    let mut latencies = Vec::new();
    for (key, at) in sightings.try_iter() {
        let (began, seen_by) = &mut written[key.parse::<usize>()?];
        *seen_by += 1;
        if *seen_by == load.nodes {
            latencies.push(at - *began);
        }
    }
    if latencies.len() < written.len() {
        return Err(format!("{name}: some writes did not reach every node").into());
    }
    latencies.sort();
    let [median, p99] = [50, 99].map(|percent| latencies[latencies.len() * percent / 100]);
    let [idle, busy] =
        [idled - settled, loaded - idled].map(|bytes| bytes / PHASE.as_secs() / load.nodes as u64);
    println!("| {name} | {median:.1?} | {p99:.1?} | {idle} | {busy} |");
    Ok(())
}

fn loopback_bytes() -> Result<u64> {
    let table = std::fs::read_to_string("/proc/net/dev")?;
    let bytes = table
        .lines()
        .find_map(|line| line.trim().strip_prefix("lo:")?.split_whitespace().next());
    Ok(bytes.ok_or("no loopback interface")?.parse()?)
}
