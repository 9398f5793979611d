//! A demo cluster: nodes in this process, which can be stopped and restarted.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serf_core::{Config, Tags};
use serf_tokio::{Handle, Options};
use tokio::sync::Mutex;

/// The nodes and their tags.
const NODES: [(&str, &[(&str, &str)]); 8] = [
    ("api1", &[("role", "api"), ("svc:api", "9000")]),
    ("api2", &[("role", "api"), ("svc:api", "9000")]),
    ("cache1", &[("role", "cache"), ("svc:memcached", "11211")]),
    ("db1", &[("role", "db"), ("svc:postgres", "5432")]),
    ("db2", &[("role", "db"), ("svc:postgres", "5432 out")]),
    ("web1", &[("role", "web"), ("svc:web", "8080")]),
    ("web2", &[("role", "web"), ("svc:web", "8080")]),
    ("web3", &[("role", "web"), ("svc:web", "8080")]),
];

/// Nodes on loopback addresses. They end with this process.
#[derive(Debug)]
pub(crate) struct Demo {
    /// The token that authorises stopping and starting nodes.
    pub(crate) token: String,
    /// The address of the agent that shows them.
    agent: SocketAddr,
    nodes: Mutex<BTreeMap<&'static str, Node>>,
}

#[derive(Debug)]
struct Node {
    tags: Tags,
    addr: SocketAddr,
    /// None while it is stopped.
    handle: Option<Handle>,
}

impl Demo {
    /// Starts the nodes. Each is alone until the agent at this address joins them.
    ///
    /// # Errors
    /// Returns a message for the operator.
    pub(crate) async fn start(agent: SocketAddr, token: String) -> Result<Self, String> {
        let mut nodes = BTreeMap::new();
        for (name, tags) in NODES {
            let own = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
            let tags: Tags = tags.iter().map(own).collect();
            let any = SocketAddr::new(agent.ip(), 0);
            let handle = bind(name, any, &tags).await?;
            let node = Node {
                tags,
                addr: handle.bind_addr(),
                handle: Some(handle),
            };
            nodes.insert(name, node);
        }
        Ok(Self {
            token,
            agent,
            nodes: Mutex::new(nodes),
        })
    }

    /// Where the nodes are.
    pub(crate) async fn addrs(&self) -> Vec<String> {
        let nodes = self.nodes.lock().await;
        nodes.values().map(|node| node.addr.to_string()).collect()
    }

    /// Stops a node without a leave, so that its peers must detect the failure.
    ///
    /// # Errors
    /// Fails if the node is unknown or not running.
    pub(crate) async fn crash(&self, name: &str) -> Result<(), String> {
        let mut nodes = self.nodes.lock().await;
        let handle = find(&mut nodes, name)?.handle.take();
        let handle = handle.ok_or_else(|| format!("{name} is not running"))?;
        handle.shutdown().await;
        Ok(())
    }

    /// Starts a node again, where it was.
    ///
    /// # Errors
    /// Fails if the node is unknown, is running, or cannot start.
    pub(crate) async fn restart(&self, name: &str) -> Result<(), String> {
        let mut nodes = self.nodes.lock().await;
        let node = find(&mut nodes, name)?;
        if node.handle.is_some() {
            return Err(format!("{name} is already running"));
        }
        let handle = bind(name, node.addr, &node.tags).await?;
        let joined = handle.join(&[self.agent.to_string()]).await;
        node.handle = Some(handle);
        joined.map(drop).map_err(|error| error.to_string())
    }
}

fn find<'n>(
    nodes: &'n mut BTreeMap<&'static str, Node>,
    name: &str,
) -> Result<&'n mut Node, String> {
    let known = || NODES.map(|(name, _)| name).join(", ");
    let unknown = format!("unknown demo node '{name}' (expected one of {})", known());
    nodes.get_mut(name).ok_or(unknown)
}

async fn bind(name: &str, addr: SocketAddr, tags: &Tags) -> Result<Handle, String> {
    let options = Options::new(name)
        .bind(addr.to_string())
        .config(Config::local())
        .tags(tags.clone());
    let bound = serf_tokio::bind(options).await;
    bound.map_err(|error| format!("Cannot start {name}: {error}"))
}
