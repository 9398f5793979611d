//! The request for a diagnosis of the network.

use super::*;

impl Client {
    /// Asks all members for their broken paths, and returns what explains them. It takes up to 10 s.
    ///
    /// # Errors
    /// Agents before version 0.1.5, and HashiCorp's, refuse the request and close the connection.
    pub async fn reachability(&self) -> Result<msg::ReachabilityResponse, ClientError> {
        self.fetch(command::REACHABILITY, None).await
    }
}
