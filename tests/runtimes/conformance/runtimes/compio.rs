//! compio, with io_uring where the kernel allows it.

use std::time::Duration;

use serf_runtime::{BindError, Events, Handle, Options};

use crate::Runtime;

/// A runtime of compio on the thread of the test.
#[derive(Debug)]
pub enum Compio {}

impl Runtime for Compio {
    fn run(test: impl Future<Output = ()>) {
        let runtime = compio::runtime::Runtime::new().expect("compio starts");
        runtime.block_on(test);
        // compio frees a cancelled wait only when it polls. One that is left keeps the runtime's event descriptor open.
        runtime.poll_with(Some(Duration::ZERO));
    }

    async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
        serf_compio::bind_with_events(options).await
    }

    async fn bind(options: Options) -> Result<Handle, BindError> {
        serf_compio::bind(options).await
    }

    async fn sleep(duration: Duration) {
        compio::time::sleep(duration).await;
    }
}

/// The same with compio 0.17, which the programs of earlier releases use.
#[derive(Debug)]
pub enum OlderCompio {}

impl Runtime for OlderCompio {
    fn run(test: impl Future<Output = ()>) {
        let runtime = compio_0_17::runtime::Runtime::new().expect("compio starts");
        runtime.block_on(test);
        runtime.poll_with(Some(Duration::ZERO));
    }

    async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
        serf_compio::bind_with_events(options).await
    }

    async fn bind(options: Options) -> Result<Handle, BindError> {
        serf_compio::bind(options).await
    }

    async fn sleep(duration: Duration) {
        compio_0_17::time::sleep(duration).await;
    }
}
