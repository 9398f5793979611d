//! Service discovery: checks this agent's services, and lets programs find those of the cluster.
//!
//! - `service`: this agent's instances and their health checks
//! - `template`: files that are rendered from the catalogue
//! - `dns`: a DNS server that answers from the catalogue

pub(crate) mod dns;
pub(crate) mod service;
pub(crate) mod template;
