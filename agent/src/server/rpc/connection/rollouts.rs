//! Commands that run and list staged roll-outs.

use std::sync::Arc;

use tokio::sync::mpsc;

use super::{Connection, Replied, refused};
use crate::rpc::protocol::{self as msg, rollout};
use crate::system::tasks;

/// The records that may wait for the client, before the roll-out does.
const RECORDS_KEPT: usize = 256;

impl Connection {
    pub(super) async fn rollout(&mut self) -> Replied {
        let request: msg::RolloutRequest = self.body().await?;
        let seq = self.subscription_seq()?;
        let msg::RolloutRequest { id, name, .. } = &request;
        match request.action.as_str() {
            rollout::START => self
                .client()
                .asks_to(format_args!("start the roll-out {id:?} of {name:?}")),
            rollout::RESUME => self
                .client()
                .asks_to(format_args!("resume the roll-out {id:?}")),
            rollout::STOP => self
                .client()
                .asks_to(format_args!("stop the roll-out {id:?}")),
            _ => {}
        }
        let agent = Arc::clone(&self.agent);
        self.subscribe(|output, mut stop| async move {
            let (sender, mut records) = mpsc::channel(RECORDS_KEPT);
            // In a task of its own, so that it ends in good order when the client goes.
            tasks::spawn(agent.roll_out(request, sender));
            loop {
                let record = tokio::select! {
                    record = records.recv() => record,
                    _ = &mut stop => None,
                };
                match record {
                    Some(record) => output.send(seq, "", Some(&record)).await?,
                    None => return Ok(()),
                }
            }
        })
        .await
    }

    pub(super) async fn rollouts(&self) -> Replied {
        let rollouts = self.agent.list_rollouts().await.map_err(refused)?;
        self.reply_with("", &msg::RolloutsResponse { rollouts })
            .await
    }
}
