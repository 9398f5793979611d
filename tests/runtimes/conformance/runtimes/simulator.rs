//! The simulator's engine, with a host for each address.

use std::time::Duration;

use serf_runtime::{BindError, Events, Handle, Options};
use serf_sim_runtime::conformance;

use crate::Runtime;

/// A world on the thread of the test.
#[derive(Debug)]
pub enum Simulator {}

impl Runtime for Simulator {
    fn run(test: impl Future<Output = ()> + 'static) {
        conformance::run(1, test);
    }

    async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
        conformance::bind_with_events(options).await
    }

    async fn bind(options: Options) -> Result<Handle, BindError> {
        Ok(Self::bind_with_events(options).await?.0)
    }

    async fn sleep(duration: Duration) {
        conformance::sleep(duration).await;
    }
}
