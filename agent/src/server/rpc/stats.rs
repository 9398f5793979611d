//! The numbers that `stats` answers with.

use std::collections::BTreeMap;

use serf_core::{Dissemination, GossipReason, Member};
use serf_tokio::Stopped;

use crate::agent::Agent;
use crate::cluster::catch_up::Phase;
use crate::rpc::protocol::Stats;

/// The inputs of the statistics.
pub(super) struct Numbers {
    node: serf_tokio::Stats,
    local: Member,
    members: Vec<Member>,
    has_coordinate: bool,
    event_handlers: BTreeMap<String, String>,
    tasks: usize,
    phase: Phase,
    /// The codes of the conditions of the network.
    network: Vec<&'static str>,
    signature_cluster: Option<String>,
}

/// Reads the statistics from the node.
pub(super) async fn collect(agent: &Agent) -> Result<Numbers, Stopped> {
    let local = agent.handle.local().await?;
    let coordinate = agent.handle.coordinate(local.name().as_str()).await?;
    let runtime = tokio::runtime::Handle::current();
    let node = agent.handle.stats().await?;
    let conditions = agent.network_conditions(&node);
    Ok(Numbers {
        network: conditions.iter().map(|condition| condition.code).collect(),
        node,
        local,
        members: agent.handle.members().await?,
        has_coordinate: coordinate.is_some(),
        event_handlers: agent.handlers.list(),
        phase: agent.catch_up().phase(),
        tasks: runtime.metrics().num_alive_tasks(),
        signature_cluster: agent.verifier.policy().map(|policy| policy.cluster.clone()),
    })
}

impl Numbers {
    /// Returns the statistics, under the sections and names that scripts expect.
    pub(super) fn sections(self) -> Stats {
        let Self { node, local, .. } = self;
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        let arch = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "x86" => "386",
            "aarch64" => "arm64",
            other => other,
        };
        let runtime = section(&[
            ("arch", &arch),
            ("cpu_count", &cpus),
            ("goroutines", &self.tasks),
            ("max_procs", &1),
            ("os", &std::env::consts::OS),
            ("version", &concat!("serf-", env!("CARGO_PKG_VERSION"))),
        ]);
        let mut serf = section(&[
            ("encrypted", &node.encrypted),
            ("event_queue", &node.queues.events.depth),
            ("event_time", &node.event_time),
            ("failed", &node.failed),
            ("health_score", &node.health_score),
            ("intent_queue", &node.queues.intents.depth),
            ("left", &node.left),
            ("member_time", &node.member_time),
            ("members", &node.members),
            ("query_queue", &node.queues.queries.depth),
            ("query_time", &node.query_time),
        ]);
        // The key is absent if coordinates are off.
        if self.has_coordinate {
            let resets = node.coordinate_resets.to_string();
            serf.insert("coordinate_resets".to_owned(), resets);
        }
        // A small cluster has neither key, so that its output equals that of HashiCorp's agent.
        match &node.dissemination {
            Dissemination::Gossip(GossipReason::SmallCluster) => {}
            Dissemination::Gossip(reason) => {
                serf.insert("gossip_fallback".to_owned(), reason.as_str().to_owned());
            }
            Dissemination::Batches { root } => {
                serf.insert("root".to_owned(), root.to_string());
            }
            _ => {}
        }
        let mut agent = section(&[("name", &local.name())]);
        if let Some(cluster) = self.signature_cluster {
            agent.insert("signature_cluster".to_owned(), cluster);
        }
        if self.phase.is_behind() {
            agent.insert("phase".to_owned(), self.phase.as_str().to_owned());
        }
        if !self.network.is_empty() {
            agent.insert("network".to_owned(), self.network.join(", "));
        }
        let others = self.members.iter();
        let wires = others
            .filter(|member| member.name() != local.name())
            .map(|member| (member.name().to_string(), member.wire().to_string()));
        let versions = self.members.iter();
        let versions = versions.map(|member| (member.name().to_string(), member.release()));
        [
            ("agent", agent),
            ("event_handlers", self.event_handlers),
            ("runtime", runtime),
            ("serf", serf),
            ("tags", local.tags()),
            ("versions", versions.collect()),
            // An extension: the wire format that this agent uses for each member.
            ("wire", wires.collect()),
        ]
        .into_iter()
        .map(|(name, section)| (name.to_owned(), section))
        .collect()
    }
}

fn section(values: &[(&str, &dyn ToString)]) -> BTreeMap<String, String> {
    values
        .iter()
        .map(|(key, value)| ((*key).to_owned(), value.to_string()))
        .collect()
}
