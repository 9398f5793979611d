//! Requests about what the agent saves. Agents before version 0.1.4, and HashiCorp's, refuse them and
//! close the connection.

use super::*;

impl Client {
    /// Lists or purges the events that wait for the agent's handlers.
    ///
    /// # Errors
    /// Fails, with the purge in effect until a restart, if the agent cannot save it. HashiCorp's agents
    /// and versions before 0.1.4 lack this command.
    pub async fn queue(
        &self,
        request: &msg::QueueRequest,
    ) -> Result<msg::QueueResponse, ClientError> {
        self.fetch(command::QUEUE, Some(request)).await
    }

    /// Waits until the agent's key-value state is on its disk. Returns at once if it has no snapshot.
    ///
    /// # Errors
    /// Fails if the write fails or takes more than five seconds. The agent keeps retrying. HashiCorp's
    /// agents and versions before 0.1.4 lack this command.
    pub async fn save_state(&self) -> Result<(), ClientError> {
        let answered = self
            .exchange(command::SAVE_STATE, None, Body::Never)
            .await?;
        answered.into_result().map(drop)
    }
}
