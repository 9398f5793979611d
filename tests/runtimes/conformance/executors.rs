//! The real runtimes as executors that begin and end, for the tests and the benchmark of several cores.

use std::cell::RefCell;
use std::sync::Arc;

use serf_runtime::{Handle, Options};

use crate::runtimes::{OneThread, Smol};

/// A runtime that has an executor for each thread.
pub trait Executor: 'static {
    /// Runs a future on a new executor on this thread, and then drops the executor with its tasks.
    fn block_on<T>(future: impl Future<Output = T>) -> T;

    /// Starts a node on the current executor.
    fn start(options: Options) -> impl Future<Output = Handle>;

    /// The adapter's `attach`.
    fn attach(node: &Handle) -> Handle;
}

impl Executor for OneThread {
    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_all().build().unwrap().block_on(future)
    }

    async fn start(options: Options) -> Handle {
        serf_tokio::bind(options).await.unwrap()
    }

    fn attach(node: &Handle) -> Handle {
        serf_tokio::attach(node)
    }
}

thread_local! {
    static SMOL: RefCell<Arc<smol::Executor<'static>>> = RefCell::default();
}

impl Executor for Smol {
    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let output = smol::block_on(SMOL.with_borrow(Arc::clone).run(future));
        SMOL.take();
        output
    }

    async fn start(options: Options) -> Handle {
        let executor = SMOL.with_borrow(Arc::clone);
        serf_smol::bind_on(executor, options).await.unwrap()
    }

    fn attach(node: &Handle) -> Handle {
        serf_smol::attach_on(&SMOL.with_borrow(Arc::clone), node)
    }
}

#[cfg(unix)]
impl Executor for crate::runtimes::Compio {
    fn block_on<T>(future: impl Future<Output = T>) -> T {
        compio::runtime::Runtime::new().unwrap().block_on(future)
    }

    async fn start(options: Options) -> Handle {
        serf_compio::bind(options).await.unwrap()
    }

    fn attach(node: &Handle) -> Handle {
        serf_compio::attach(node)
    }
}

#[cfg(all(feature = "glommio", target_os = "linux"))]
impl Executor for crate::runtimes::Glommio {
    fn block_on<T>(future: impl Future<Output = T>) -> T {
        let small = glommio::LocalExecutorBuilder::default().io_memory(64 << 10);
        serf_glommio::executor(small).unwrap().run(future)
    }

    async fn start(options: Options) -> Handle {
        serf_glommio::bind(options).await.unwrap().remote()
    }

    fn attach(node: &Handle) -> Handle {
        serf_glommio::attach(node).remote()
    }
}
