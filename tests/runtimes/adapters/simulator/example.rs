//! The test that docs/guides/embedding/without-tokio.md shows.

use std::cell::Cell;
use std::time::Duration;

use serf_sim_runtime::{Event, EventFilter, Handle, JoinOptions, Result, View};
use serf_sim_runtime::{Simulation, Sweep, SweepError, all_faults};

/// The service: each instance calls the owner of a random key once a second.
struct Service {
    node: Handle,
    view: View,
    replies: Cell<u32>,
}

impl Service {
    async fn start(node: Handle) -> Result<Self> {
        let server = node.clone();
        let mut requests = node.subscribe([EventFilter::Requests]);
        node.spawn(async move {
            while let Some(Ok(Event::Request(request))) = requests.next().await {
                let _ = server.reply(&request, b"pong").await;
            }
        });
        let seeds = ["node-0", "node-1", "node-2"];
        let retrying = JoinOptions::new().retry(Duration::from_secs(1));
        node.join_with(&seeds, retrying).await?;
        let view = node.view().await?;
        let replies = Cell::new(0);
        Ok(Self {
            node,
            view,
            replies,
        })
    }

    async fn run(&self) -> Result {
        let second = Duration::from_secs(1);
        while self.node.sleep(second).await.is_ok() {
            for owner in self.view.owners(self.node.random().to_le_bytes(), 1) {
                let reply = self.node.request(owner.name(), b"ping", second).await;
                self.replies
                    .update(|count| count + u32::from(reply.is_ok()));
            }
        }
        Ok(())
    }
}

fn simulation() -> Simulation<Service> {
    Simulation::new(Service::start, Service::run).after_healing(async |cluster| {
        for (node, service) in cluster.iter() {
            assert_eq!(service.view.alive().len(), 20, "at {}", node.name());
            assert!(service.replies.get() > 0, "at {}", node.name());
        }
        Ok(())
    })
}

#[test]
fn all_instances_serve_again_after_any_faults() -> Result<(), SweepError> {
    let faults = |seed| all_faults(seed, 20, Duration::from_secs(60));
    Sweep::new(0..3).run(faults, simulation)
}
