//! A handle that is local to one executor.

use std::marker::PhantomData;
use std::ops::Deref;
use std::rc::Rc;

use serf_runtime::Handle;

/// A handle whose timers and tasks run on the current executor. Clones are cheap and refer to the same node.
///
/// It has all the methods of [`Handle`], but is not `Send`. They may need the same thread, so
/// blocking that thread on one of these methods deadlocks. Use [`remote`](Self::remote) for other
/// threads.
///
/// ```compile_fail
/// fn moves_to_another_thread<T: Send>() {}
/// moves_to_another_thread::<serf_glommio::LocalHandle>();
/// ```
#[derive(Debug, Clone)]
pub struct LocalHandle {
    handle: Handle,
    /// Not `Send`.
    here: PhantomData<Rc<()>>,
}

impl LocalHandle {
    pub(crate) fn new(handle: Handle) -> Self {
        Self {
            handle,
            here: PhantomData,
        }
    }

    /// Returns a handle that can be used from any thread or runtime. Its timers and tasks stay on this executor.
    ///
    /// The node runs as long as its executor does and a handle of either kind exists.
    #[must_use]
    pub fn remote(&self) -> Handle {
        self.handle.clone()
    }
}

impl Deref for LocalHandle {
    type Target = Handle;

    fn deref(&self) -> &Handle {
        &self.handle
    }
}
