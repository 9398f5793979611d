//! Requests about staged roll-outs. Agents before version 0.1.6, and HashiCorp's, refuse them and close the
//! connection.

use super::*;

/// The records that may wait for the caller. A roll-out sends about ten a second.
const RECORDS_KEPT: usize = 1 << 16;

impl Client {
    /// Starts, checks, resumes, stops or inspects a roll-out. Each record is a [`RolloutRecord`](msg::RolloutRecord),
    /// and the last one has the result. Stopping the subscription, or disconnecting, interrupts the roll-out.
    ///
    /// # Errors
    /// Fails if the token is read-only. Any other refusal is the result in the last record.
    pub async fn rollout(
        &self,
        request: &msg::RolloutRequest,
    ) -> Result<Subscription, ClientError> {
        self.begin(command::ROLLOUT, request, RECORDS_KEPT).await
    }

    /// Lists the latest roll-outs, newest first.
    ///
    /// # Errors
    /// Fails if the agent is stopping.
    pub async fn rollouts(&self) -> Result<Vec<msg::RolloutSummary>, ClientError> {
        let response: msg::RolloutsResponse = self.fetch(command::ROLLOUTS, None).await?;
        Ok(response.rollouts)
    }
}
