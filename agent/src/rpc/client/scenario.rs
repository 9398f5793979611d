//! The request for a scenario.

use super::*;

impl Client {
    /// Describes the agent's settings and its live members as a scenario for `serf-sim`.
    ///
    /// # Errors
    /// Agents before version 0.1.4, and HashiCorp's, refuse the request and close the connection.
    pub async fn scenario(&self) -> Result<msg::ScenarioResponse, ClientError> {
        self.fetch(command::SCENARIO, None).await
    }
}
