//! Joins the seeds given as arguments, prints the live members when they change, and stops on Ctrl-C.
//!
//! Arguments: `ADDRESS [SEED]...`.

use std::net::SocketAddr;
use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{ChitchatConfig, ChitchatId, ProtocolVersion, spawn_chitchat};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let bind: SocketAddr = args.next().ok_or("expected an address")?.parse()?;
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(bind.to_string(), 0, bind),
        cluster_id: String::new(),
        gossip_interval: Duration::from_secs(1),
        listen_addr: bind,
        seed_nodes: args.collect(),
        failure_detector_config: Default::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        protocol_version: ProtocolVersion::V1,
    };
    let node = spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    let mut members = node.chitchat().lock().await.live_nodes_watcher();
    loop {
        tokio::select! {
            changed = members.changed() => {
                changed?;
                println!("{:?}", members.borrow().keys());
            }
            _ = tokio::signal::ctrl_c() => return Ok(node.shutdown().await?),
        }
    }
}
