//! Two ordinary tokio services. Their sockets and files come from `serf-io`, and nothing else in them knows of a simulation.
//!
//! - [`store`]: an axum server that keeps values in a file, and a hyper client
//! - [`feed`]: a tonic server that streams updates, and a tonic client
//!
//! `src/bin` runs each on real sockets, and `tests` on simulated nodes.

pub mod feed;
pub mod http;
mod log;
pub mod store;

use std::net::SocketAddr;
use std::time::Duration;

use serf_io::net::TcpListener;
use serf_tokio::{Handle, JoinOptions, Member, Options};
use tokio::signal::unix::{SignalKind, signal};

pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const SECOND: Duration = Duration::from_secs(1);

/// Opens a port of the service's own, announces it in a tag, and joins the seeds.
async fn listen_and_join(node: &Handle, seeds: &[String]) -> Result<TcpListener> {
    let listener = TcpListener::bind((node.bind_addr().ip(), 0)).await?;
    node.set_tag("port", listener.local_addr()?.port().to_string())
        .await?;
    if !seeds.is_empty() {
        node.join_with(seeds, JoinOptions::new().retry(SECOND))
            .await?;
    }
    Ok(listener)
}

/// Returns where a member's service listens.
pub fn address_of(member: &Member) -> Option<SocketAddr> {
    Some((member.addr().ip(), member.tag("port")?.parse().ok()?).into())
}

/// Starts a real node from the arguments `NAME ADDRESS [SEED...]`, and returns it with the seeds.
pub async fn bind_from_arguments() -> Result<(Handle, Vec<String>)> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [name, address, seeds @ ..] = &arguments[..] else {
        return Err("expected: NAME ADDRESS [SEED...]".into());
    };
    let node = serf_tokio::bind(Options::new(name).bind(address)).await?;
    let mut terminate = signal(SignalKind::terminate())?;
    let stopping = node.clone();
    tokio::spawn(async move {
        terminate.recv().await;
        stopping.request_stop();
    });
    println!("{}", node.bind_addr());
    Ok((node, seeds.to_vec()))
}
