//! Requests that list and register services. HashiCorp's agents refuse them and close the connection.

use super::*;

impl Client {
    /// Returns the service instances of all members that have not left.
    ///
    /// # Errors
    /// Fails if the agent does not support the command; it then closes the connection.
    pub async fn services(&self) -> Result<Vec<msg::ServiceInstance>, ClientError> {
        let response: msg::ServicesResponse = self.fetch(command::SERVICES, None).await?;
        Ok(response.instances)
    }

    /// Drains or restores an instance, a service or the whole host, and optionally waits for the cluster.
    ///
    /// # Errors
    /// Fails if the agent has no such instance. Also fails, with the change in effect, if it cannot be
    /// saved or a live member does not apply it in time.
    pub async fn drain(
        &self,
        request: &msg::DrainRequest,
    ) -> Result<msg::DrainResponse, ClientError> {
        self.fetch(command::DRAIN, Some(request)).await
    }

    /// Registers the instances that `definition` describes in JSON, replacing those with the same ids.
    ///
    /// # Errors
    /// Fails, and registers nothing, if a definition is invalid, has a command check, uses the id of a
    /// configured instance, or exceeds the agent's capacity.
    pub async fn register_service(
        &self,
        definition: &str,
    ) -> Result<msg::RegisterServiceResponse, ClientError> {
        let definition = definition.to_owned();
        let request = msg::RegisterServiceRequest { definition };
        self.fetch(command::REGISTER_SERVICE, Some(&request)).await
    }

    /// Removes an instance that was registered at run time.
    ///
    /// # Errors
    /// Fails if the agent has no such instance, or has it from its configuration.
    pub async fn deregister_service(&self, id: &str) -> Result<(), ClientError> {
        let request = msg::DeregisterServiceRequest { id: id.to_owned() };
        self.execute(command::DEREGISTER_SERVICE, &request).await
    }

    /// Reports to the TTL checks of an instance: `None` if it is healthy, or else the reason.
    ///
    /// # Errors
    /// Fails if the agent has no such instance, or it has no TTL check.
    pub async fn service_heartbeat(
        &self,
        id: &str,
        failure: Option<&str>,
    ) -> Result<(), ClientError> {
        let id = id.to_owned();
        let failure = failure.map(str::to_owned);
        let request = msg::ServiceHeartbeatRequest { id, failure };
        self.execute(command::SERVICE_HEARTBEAT, &request).await
    }
}
