//! A runtime that is chosen when a test starts, so that the suite is compiled once for all runtimes.

use std::cell::Cell;
use std::pin::Pin;
use std::time::Duration;

use serf_runtime::{BindError, Events, Handle, Options};

use crate::Runtime;

/// Passes each call on to the runtime that [`Chosen::set`] has named on this thread.
#[derive(Debug)]
pub struct Chosen;

type Boxed<T> = Pin<Box<dyn Future<Output = T>>>;
type Binding<T> = Boxed<Result<T, BindError>>;

/// The functions of one [`Runtime`].
#[derive(Clone, Copy)]
struct Functions {
    name: &'static str,
    run: fn(Boxed<()>),
    bind_with_events: fn(Options) -> Binding<(Handle, Events)>,
    bind: fn(Options) -> Binding<Handle>,
    skip: fn(usize),
    sleep: fn(Duration) -> Boxed<()>,
}

thread_local! {
    /// Those of the test that runs on this thread.
    static FUNCTIONS: Cell<Option<Functions>> = const { Cell::new(None) };
}

impl Chosen {
    /// Chooses the runtime of the test that runs on this thread.
    pub fn set<R: Runtime>() {
        FUNCTIONS.set(Some(Functions {
            name: R::name(),
            run: R::run,
            bind_with_events: |options| Box::pin(R::bind_with_events(options)),
            bind: |options| Box::pin(R::bind(options)),
            skip: R::skip,
            sleep: |duration| Box::pin(R::sleep(duration)),
        }));
    }
}

fn functions() -> Functions {
    FUNCTIONS.get().expect("this thread has chosen a runtime")
}

impl Runtime for Chosen {
    fn name() -> &'static str {
        functions().name
    }

    fn run(test: impl Future<Output = ()> + 'static) {
        // The box also keeps an unoptimised executor from copying the future many times on the stack.
        (functions().run)(Box::pin(test));
    }

    async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
        (functions().bind_with_events)(options).await
    }

    async fn bind(options: Options) -> Result<Handle, BindError> {
        (functions().bind)(options).await
    }

    fn skip(nodes: usize) {
        (functions().skip)(nodes);
    }

    async fn sleep(duration: Duration) {
        (functions().sleep)(duration).await;
    }
}
