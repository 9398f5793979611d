//! `serf demo`

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::ExitCode;
use std::sync::Arc;

use super::command::{Failure, Run};
use super::output::say;
use crate::config::{Document, RawConfig};
use crate::daemon::{Source, run};
use crate::diagnostics::demo::Demo;

/// Runs a small cluster in one process, with a web page on which you can stop nodes, cut the
/// network and watch failure detection. It installs nothing and leaves no files.
#[derive(Debug, clap::Parser)]
#[command(name = "serf demo")]
pub(super) struct Demonstration {
    /// Address of the page [default: 127.0.0.1:7374, or another port if that is taken]
    #[arg(long, value_name = "ADDR")]
    http_addr: Option<String>,
}

impl Run for Demonstration {
    async fn run(self) -> Result<ExitCode, Failure> {
        let [gossip, rpc, http] = [7946, 7373, 7374].map(free);
        let gossip = gossip?;
        let rpc = rpc?;
        let http = match self.http_addr {
            Some(given) => given,
            None => http?.to_string(),
        };
        let mut token = [0; 16];
        getrandom::fill(&mut token).map_err(|error| Failure::Message(error.to_string()))?;
        let token = format!("{:032x}", u128::from_ne_bytes(token));
        let demo = Arc::new(Demo::start(gossip, token).await?);
        let flags = RawConfig {
            node_name: "lb1".to_owned(),
            tags: serf_core::tags::of([("role", "lb"), ("zone", "c")]),
            profile: "local".to_owned(),
            bind: gossip.to_string(),
            rpc_addr: rpc.to_string(),
            http_addr: http.clone(),
            log_level: "err".to_owned(),
            start_join: demo.addrs().await,
            ..RawConfig::default()
        };
        let source = Source {
            paths: Vec::new(),
            inline: Document::default(),
            flags,
        };
        // Print the program's own path, because someone who runs the demo has rarely installed it.
        let serf = std::env::args_os().next().unwrap_or_else(|| "serf".into());
        let serf = serf.display();
        say(format_args!(
            "A cluster of nine nodes is running in this process. Open\n\n    http://{http}/\n\n\
             to stop a node or cut the network, and watch the others detect it. Or run in another terminal:\n\n    \
             {serf} members -rpc-addr {rpc}\n    \
             {serf} why -rpc-addr {rpc} web1\n    \
             {serf} reachability -explain -rpc-addr {rpc}\n\nPress Ctrl-C to exit."
        ));
        Ok(run(source, Some(demo)).await?)
    }
}

/// A loopback address with this port, or with another one if that is taken.
fn free(port: u16) -> Result<SocketAddr, Failure> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    let bound = bind(port).or_else(|_| bind(0));
    let addr = bound.and_then(|listener| listener.local_addr());
    addr.map_err(|error| Failure::Message(format!("No free port on 127.0.0.1: {error}")))
}
