//! Messages that list, register and drain services, and render templates.

use std::collections::BTreeMap;

use crate::cluster::catalogue::Instance;
use crate::rpc::codec::records;

records! {
    /// An instance of a service.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct ServiceInstance {
        /// The name of the service.
        "Service" => service: String,
        /// Its IP address and port.
        "Address" => address: String,
        /// `up`, `down` or `out`; or the status of its member, if that is not `alive`.
        "State" => state: String,
        /// The name of its member.
        "Node" => node: String,
        /// Its id, which is unique on that member.
        "ID" => id: String,
        /// Its own tags.
        "Tags" => tags: Vec<String>,
        /// Its metadata.
        "Meta" => meta: BTreeMap<String, String>,
        /// Its relative share of the traffic, at least 1.
        "Weight" => weight: u16,
        /// Why it is not up; may be empty.
        "Reason" => reason: String,
    }

    /// Response to `services`.
    #[non_exhaustive]
    pub struct ServicesResponse {
        /// The instances of all members that have not left.
        "Instances" => instances: Vec<ServiceInstance>,
    }

    /// Body of `drain`.
    #[non_exhaustive]
    pub struct DrainRequest {
        /// The id of an instance, the name of a service, or `*` for the whole host.
        "Name" => name: String,
        /// Whether to undo the drain.
        "Undo" => undo: bool,
        /// Why it is drained; cut to 160 bytes.
        "Reason" => reason: String,
        /// How long to wait for every live member to apply the change, up to an hour; 0 does not wait.
        "WaitMillis" => wait_ms: u64,
    }

    /// Response to `drain`.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct DrainResponse {
        /// The number of members that have confirmed the change; 0 without a wait.
        "Members" => members: u64,
        /// Messages that name the members that cannot confirm it, or have failed meanwhile.
        "Warnings" => warnings: Vec<String>,
    }

    /// Body of `register-service`.
    #[non_exhaustive]
    pub struct RegisterServiceRequest {
        /// One or more service definitions in JSON.
        "Definition" => definition: String,
    }

    /// Response to `register-service`.
    #[non_exhaustive]
    #[derive(serde::Serialize)]
    pub struct RegisterServiceResponse {
        /// The ids of the registered instances.
        "IDs" => ids: Vec<String>,
        /// A message for each key that was ignored.
        "Warnings" => warnings: Vec<String>,
    }

    /// Body of `deregister-service`.
    #[non_exhaustive]
    pub struct DeregisterServiceRequest {
        /// The id of the instance.
        "ID" => id: String,
    }

    /// Body of `service-heartbeat`.
    #[non_exhaustive]
    pub struct ServiceHeartbeatRequest {
        /// The id of the instance.
        "ID" => id: String,
        /// Why it is unhealthy; nil if it is healthy.
        "Failure" => failure: Option<String>,
    }

    /// Body of `service`.
    pub struct ServiceRequest {
        /// Name of the service.
        "Name" => name: String,
        /// Whether to drain the service; `false` restores it.
        "Out" => out: bool,
    }

    /// Body of `render`.
    pub struct RenderRequest {
        /// The name that error messages use, such as the template's file name.
        "Name" => name: String,
        /// The template.
        "Template" => template: String,
    }

    /// Response to `render`.
    pub struct RenderResponse {
        /// The rendered text.
        "Text" => text: String,
    }
}

impl ServiceInstance {
    /// Describes an instance of the member `node`, which has `status`.
    pub(crate) fn new(instance: &Instance, address: String, node: &str, status: &str) -> Self {
        let state = match status {
            "alive" => instance.state.as_str(),
            status => status,
        };
        Self {
            service: instance.service.clone(),
            address,
            state: state.to_owned(),
            node: node.to_owned(),
            id: instance.id.clone(),
            tags: instance.tags.clone(),
            meta: instance.meta.clone(),
            weight: instance.weight,
            reason: instance.reason.clone(),
        }
    }
}
