//! HTML reports and charts of simulated Serf clusters.
//!
//! The `serf-sim` command and `serf-sim-runtime` share this crate, which has no stable API. A page is
//! one file with inline SVG, and works without scripts.
//!
//! `run` is the report of one run. It is built from `chart`, which draws every chart of the project,
//! `html`, and `table`, which formats numbers for pages and for the terminal.

#![cfg(feature = "internal")]
#![forbid(unsafe_code)]

pub mod beside;
pub mod chart;
pub mod harm;
pub mod html;
pub mod inevitability;
pub mod names;
mod run;
pub mod sides;
pub mod table;
pub mod withheld;

pub use run::{
    Page, Samples, Variation, Zoom, distributions, distributions_with_remarks, variations,
};
