//! An instance of a service.

use std::net::IpAddr;

use serf_core::Tags;

/// Whether an instance may receive traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Up,
    /// A check fails.
    Down,
    /// An operator has drained it.
    Out,
    /// Its member has failed or left.
    Failed,
}

/// One instance of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Instance {
    /// The name of the service: a DNS label in lower case.
    pub(crate) service: String,
    /// Unique on its member. The name of the service by default.
    pub(crate) id: String,
    /// Its own address, if it is not that of the member.
    pub(crate) address: Option<IpAddr>,
    pub(crate) port: u16,
    pub(crate) tags: Vec<String>,
    pub(crate) meta: Tags,
    /// Its relative share of the traffic, at least 1.
    pub(crate) weight: u16,
    pub(crate) state: State,
    /// Why it is not up; may be empty.
    pub(crate) reason: String,
}

impl Instance {
    /// Returns an instance that is up and has default values.
    pub(crate) fn new(service: &str, port: u16) -> Self {
        Self {
            service: service.to_owned(),
            id: service.to_owned(),
            address: None,
            port,
            tags: Vec::new(),
            meta: Tags::new(),
            weight: 1,
            state: State::Up,
            reason: String::new(),
        }
    }
}
