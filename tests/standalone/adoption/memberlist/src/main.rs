//! Joins the seeds given as arguments, prints membership changes, and leaves on Ctrl-C.
//!
//! Arguments: `ADDRESS [SEED]...`.

use std::net::SocketAddr;
use std::time::Duration;

use memberlist::Options;
use memberlist::delegate::{CompositeDelegate, SubscribleEventDelegate};
use memberlist::net::NetTransportOptions;
use memberlist::proto::MaybeResolvedAddress;
use memberlist::tokio::{TokioSocketAddrResolver, TokioTcpMemberlist};

type Node<D> = TokioTcpMemberlist<SocketAddr, TokioSocketAddrResolver, D>;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let bind: SocketAddr = args.next().ok_or("expected an address")?.parse()?;
    let mut transport = NetTransportOptions::new(bind);
    transport.add_bind_address(bind);
    let (subscription, events) = SubscribleEventDelegate::<SocketAddr, SocketAddr>::unbounded();
    let delegate = CompositeDelegate::<SocketAddr, SocketAddr>::new();
    let delegate = delegate.with_event_delegate(subscription);
    let node = Node::with_delegate(delegate, transport, Options::lan()).await?;
    for seed in args {
        let seed = MaybeResolvedAddress::Resolved(seed.parse()?);
        node.join(seed).await?;
    }
    loop {
        tokio::select! {
            event = events.recv() => {
                let event = event?;
                println!("{:?} {}", event.kind(), event.node_state().id());
            }
            _ = tokio::signal::ctrl_c() => {
                node.leave(Duration::from_secs(5)).await?;
                return Ok(node.shutdown().await?);
            }
        }
    }
}
