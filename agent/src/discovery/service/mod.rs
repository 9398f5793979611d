//! The service instances of this agent.
//!
//! - `definition`: what operators write
//! - `check`, `http`, `tls`: probes; `failure`: why one failed; `health`, `entry`: what their results mean
//! - `registry`: all instances, the tasks that check them, and the services file; `drains`: those that
//!   are out of service
//! - `heartbeats`: the results of TTL checks, in the store
//! - `announcement`: the tags and records that other members see

mod announcement;
mod check;
mod definition;
mod drains;
mod entry;
mod error;
mod failure;
mod health;
mod heartbeats;
mod http;
mod registry;
mod tls;

pub(crate) use announcement::{Announcement, ENTRY_OVERHEAD_BYTES, check_capacity, widest_tags};
pub(crate) use definition::{Definition, Origin, Service, normalize, parse, validate};
pub(crate) use drains::{ROLLOUT_DRAIN, WHOLE_HOST};
pub(crate) use error::ServiceError;
pub(crate) use registry::{Drained, Evidence, Services};
