//! The command that describes the cluster to the simulator.

use std::sync::Arc;

use super::{Connection, Replied, refused};
use crate::cluster::distance;
use crate::diagnostics::scenario::{self, Cluster, Observed};
use crate::rpc::protocol as msg;
use crate::system::sync::lock;

impl Connection {
    pub(super) async fn scenario(&self) -> Replied {
        let node = &self.agent.handle;
        let setup = self.server.setup.borrow().clone();
        let found = lock(&self.agent.seeds).clone();
        let seeds = scenario::resolve_seeds(&setup, found, node.bind_addr().port()).await;

        let turn = Arc::clone(&self.server.searches).acquire_owned().await;
        let is_behind = self.agent.catch_up().phase().is_behind();
        let members = node.members().await.map_err(refused)?;
        let names: Vec<_> = members.iter().map(|it| it.name().to_string()).collect();
        let coordinates = distance::coordinates(node, &names).await;
        let local = node.name().to_string();
        self.reply_aside(move || {
            let _turn = turn;
            let observe = |member: &serf_core::Member| Observed {
                member: member.into(),
                release: member.release(),
                coordinate: coordinates
                    .get(member.name().as_str())
                    .map(msg::Coordinate::from),
            };
            let cluster = Cluster {
                local,
                local_is_hashicorp: false,
                is_behind,
                members: members.iter().map(observe).collect(),
                seeds,
            };
            (
                String::new(),
                scenario::of_cluster(&setup, cluster, Vec::new()),
            )
        })
        .await
    }
}
