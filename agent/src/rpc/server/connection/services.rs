//! Commands that list and change services.

use std::time::Duration;

use serf_core::Status;
use tokio::task::spawn_blocking;

use super::{Closed, Connection, Then};
use crate::agent::announcer::Registered;
use crate::agent::applied::Applied;
use crate::catalogue::{Snapshot, State};
use crate::rpc::protocol as msg;

const MAX_WAIT: Duration = Duration::from_secs(3600);

impl Connection {
    pub(super) async fn services(&self) -> Result<Then, Closed> {
        let snapshot = match self.agent.catalogue().fresh().await {
            Ok(snapshot) => snapshot,
            Err(stopped) => return self.reply(&stopped.to_string()).await,
        };
        match spawn_blocking(move || list(&snapshot)).await {
            Ok(response) => self.reply_with("", &response).await,
            Err(error) => self.reply(&error.to_string()).await,
        }
    }

    pub(super) async fn service(&mut self) -> Result<Then, Closed> {
        let msg::ServiceRequest { name, out } = self.body().await?;
        let done = self
            .agent
            .announcer
            .set_drain(&name, out.then_some(""))
            .await;
        self.reply_result(done).await
    }

    pub(super) async fn drain(&mut self) -> Result<Then, Closed> {
        let request: msg::DrainRequest = self.body().await?;
        let (announcer, reason) = (
            &self.agent.announcer,
            (!request.undo).then_some(&*request.reason),
        );
        if let Err(error) = announcer.set_drain(&request.name, reason).await {
            return self.reply(&error.to_string()).await;
        }
        match announcer
            .wait_until_applied(Duration::from_millis(request.wait_ms).min(MAX_WAIT))
            .await
        {
            Ok(Applied { members, warnings }) => {
                self.reply_with("", &msg::DrainResponse { members, warnings })
                    .await
            }
            Err(error) => self.reply(&error.to_string()).await,
        }
    }

    pub(super) async fn register_service(&mut self) -> Result<Then, Closed> {
        let msg::RegisterServiceRequest { definition } = self.body().await?;
        match self.agent.announcer.register(definition.as_bytes()).await {
            Ok(Registered { ids, warnings }) => {
                self.reply_with("", &msg::RegisterServiceResponse { ids, warnings })
                    .await
            }
            Err(error) => self.reply(&error.to_string()).await,
        }
    }

    pub(super) async fn deregister_service(&mut self) -> Result<Then, Closed> {
        let msg::DeregisterServiceRequest { id } = self.body().await?;
        let done = self.agent.announcer.deregister(&id).await;
        self.reply_result(done).await
    }

    pub(super) async fn service_heartbeat(&mut self) -> Result<Then, Closed> {
        let msg::ServiceHeartbeatRequest { id, failure } = self.body().await?;
        let done = self
            .agent
            .announcer
            .heartbeat(&id, failure.as_deref())
            .await;
        self.reply_result(done).await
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
