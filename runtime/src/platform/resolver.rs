//! Resolves host names.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::pin::Pin;
use std::sync::Arc;
use std::{fmt, io};

/// A pending host name lookup.
pub type Resolving = Pin<Box<dyn Future<Output = io::Result<Vec<SocketAddr>>> + Send>>;

/// A runtime-specific host name resolver.
#[derive(Clone)]
pub struct Resolver(Arc<dyn Fn(String, u16) -> Resolving + Send + Sync>);

impl Resolver {
    /// Creates a resolver that calls `start` with each host and port.
    ///
    /// `start` must spawn the lookup and return immediately. Its future must work on any executor,
    /// because handles can be used from any of them.
    pub fn new(start: impl Fn(String, u16) -> Resolving + Send + Sync + 'static) -> Self {
        Self(Arc::new(start))
    }

    /// Returns the system resolver, running on a blocking thread pool.
    #[must_use]
    pub fn system() -> Self {
        Self::new(|name, port| {
            let found = move || (name, port).to_socket_addrs().map(Iterator::collect);
            Box::pin(blocking::unblock(found))
        })
    }

    pub(crate) fn resolve(&self, name: String, port: u16) -> Resolving {
        self.0(name, port)
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}
