//! Judges a cluster while a network fault lasts.
//!
//! - `graph`: which nodes can reach each other, and so what they must think of each other
//! - `arrivals`: follows each piece of work to the nodes that should get it
//! - `steady`: what counts as a change of the network
//! - `settles`: the check

mod arrivals;
mod graph;
mod settles;
mod steady;

pub(crate) use arrivals::{Arrivals, Journey};
pub(crate) use graph::Graph;
pub(crate) use settles::Settles;
