//! A demo cluster: nodes in this process, which can be stopped, restarted and partitioned.

mod network;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use serf_core::{Config, Event, Tags, tags};
use serf_tokio::{Events, Handle, Options};
use tokio::sync::Mutex;

use crate::diagnostics::reachability::{QUERY_NAME, Reporter};
use crate::system::tasks;
use network::{Link, Network};

/// The nodes, with their zone, role and service.
const NODES: [(&str, &str, &str, (&str, &str)); 8] = [
    ("api1", "a", "api", ("svc:api", "9000")),
    ("api2", "b", "api", ("svc:api", "9000")),
    ("cache1", "c", "cache", ("svc:memcached", "11211")),
    ("db1", "a", "db", ("svc:postgres", "5432")),
    ("db2", "b", "db", ("svc:postgres", "5432 out")),
    ("web1", "a", "web", ("svc:web", "8080")),
    ("web2", "b", "web", ("svc:web", "8080")),
    ("web3", "c", "web", ("svc:web", "8080")),
];

/// Nodes on loopback addresses. They end with this process.
#[derive(Debug)]
pub(crate) struct Demo {
    /// The token that authorises stopping and starting nodes.
    pub(crate) token: String,
    /// The address of the agent that shows them.
    agent: SocketAddr,
    nodes: Mutex<BTreeMap<&'static str, Node>>,
    network: Arc<Network>,
}

#[derive(Debug)]
struct Node {
    tags: Tags,
    link: Link,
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
        let network = Arc::<Network>::default();
        for (name, zone, role, service) in NODES {
            let tags = tags::of([("zone", zone), ("role", role), service]);
            let link = network.link(zone);
            let any = SocketAddr::new(agent.ip(), 0);
            let handle = bind(name, any, &tags, link.clone()).await?;
            network.place(handle.bind_addr(), zone);
            let node = Node {
                tags,
                link,
                addr: handle.bind_addr(),
                handle: Some(handle),
            };
            nodes.insert(name, node);
        }
        Ok(Self {
            token,
            agent,
            nodes: Mutex::new(nodes),
            network,
        })
    }

    /// Where the nodes are.
    pub(crate) async fn addrs(&self) -> Vec<String> {
        let nodes = self.nodes.lock().await;
        nodes.values().map(|node| node.addr.to_string()).collect()
    }

    /// Drops the datagrams between the zones `a` and `b`, or passes them again.
    pub(crate) fn set_partitioned(&self, is_partitioned: bool) {
        self.network.set_partitioned(is_partitioned);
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
        let handle = bind(name, node.addr, &node.tags, node.link.clone()).await?;
        let joined = handle.join(&[self.agent.to_string()]).await;
        node.handle = Some(handle);
        joined.map(drop).map_err(|error| error.to_string())
    }
}

fn find<'n>(
    nodes: &'n mut BTreeMap<&'static str, Node>,
    name: &str,
) -> Result<&'n mut Node, String> {
    let known = || NODES.map(|(name, ..)| name).join(", ");
    let unknown = format!("unknown demo node '{name}' (expected one of {})", known());
    nodes.get_mut(name).ok_or(unknown)
}

async fn bind(name: &str, addr: SocketAddr, tags: &Tags, link: Link) -> Result<Handle, String> {
    let options = Options::new(name)
        .bind(addr.to_string())
        .config(Config::local())
        .tags(tags.clone());
    let bound = serf_tokio::bind_over(options, link).await;
    let (handle, events) = bound.map_err(|error| format!("Cannot start {name}: {error}"))?;
    tasks::spawn(report_paths(Reporter::new(handle.clone()), events));
    Ok(handle)
}

/// Answers the query about broken paths as an agent does, until the node stops.
async fn report_paths(reporter: Arc<Reporter>, mut events: Events) {
    while let Some(event) = events.next().await {
        if let Ok(Event::Query(query)) = event
            && *query.name == *QUERY_NAME
        {
            Arc::clone(&reporter).respond(query);
        }
    }
}
