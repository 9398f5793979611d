//! Commands that list and change services.

use std::time::Duration;

use serf_core::Status;

use super::{Connection, Replied, refused};
use crate::cluster::catalogue::{Snapshot, State};
use crate::rpc::protocol as msg;

const MAX_WAIT: Duration = Duration::from_secs(3600);

impl Connection {
    pub(super) async fn services(&self) -> Replied {
        self.agent.catch_up().settled().await;
        let snapshot = self.agent.catalogue().fresh().await.map_err(refused)?;
        let listed = move || (String::new(), list(&snapshot));
        self.reply_aside(listed).await
    }

    pub(super) async fn service(&mut self) -> Replied {
        let msg::ServiceRequest { name, out } = self.body().await?;
        self.client().asks_to_drain(&name, out);
        let done = self.agent.announcer.set_drain(&name, out.then_some(""));
        self.reply_result(done.await).await
    }

    pub(super) async fn drain(&mut self) -> Replied {
        let request: msg::DrainRequest = self.body().await?;
        self.client().asks_to_drain(&request.name, !request.undo);
        let reason = (!request.undo).then_some(&*request.reason);
        let drained = self.agent.announcer.set_drain(&request.name, reason).await;
        drained.map_err(refused)?;
        let limit = Duration::from_millis(request.wait_ms).min(MAX_WAIT);
        let applied = self
            .agent
            .announcer
            .wait_for_drain(!request.undo, limit)
            .await;
        self.reply_with("", &applied.map_err(refused)?).await
    }

    pub(super) async fn register_service(&mut self) -> Replied {
        let msg::RegisterServiceRequest { definition } = self.body().await?;
        self.client.asks_to_register(definition.as_bytes());
        let registered = self.agent.announcer.register(definition.as_bytes()).await;
        self.reply_with("", &registered.map_err(refused)?).await
    }

    pub(super) async fn deregister_service(&mut self) -> Replied {
        let msg::DeregisterServiceRequest { id } = self.body().await?;
        self.client.asks_to_deregister(&id);
        let done = self.agent.announcer.deregister(&id).await;
        self.reply_result(done).await
    }

    pub(super) async fn service_heartbeat(&mut self) -> Replied {
        let msg::ServiceHeartbeatRequest { id, failure } = self.body().await?;
        let done = self.agent.announcer.heartbeat(&id, failure.as_deref());
        if done.await.map_err(refused)? {
            self.client.has_reported(&id, failure.is_none());
        }
        self.reply().await
    }
}

fn list(snapshot: &Snapshot) -> msg::ServicesResponse {
    let mut instances = Vec::new();
    for host in snapshot
        .directory
        .hosts
        .iter()
        .filter(|it| it.status != Status::Left)
    {
        for it in &host.instances {
            let address = host.addr_of(it).to_string();
            let mut entry =
                msg::ServiceInstance::new(it, address, &host.name, host.status.as_str());
            if host.is_preserved() && it.state == State::Up {
                "still listed by self-preservation".clone_into(&mut entry.reason);
            }
            instances.push(entry);
        }
    }
    msg::ServicesResponse { instances }
}
