//! Threads for the node and for serving clients, so that none of them delays another.

use std::{future, io, thread};

use rustix::process::{Resource, getrlimit, setrlimit};
use socket2::SockRef;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};

/// The number of open files at which all listeners reach their full connection limits.
const WANTED_DESCRIPTORS: u64 = 4096;

/// Connections that the kernel queues for a listener.
const BACKLOG: i32 = 1024;

/// Starts a runtime on a new thread, which runs until the process exits.
pub(crate) fn spawn(name: &str) -> io::Result<Handle> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new()
        .name(name.to_owned())
        .spawn(move || runtime.block_on(future::pending::<()>()))?;
    Ok(handle)
}

/// As [`spawn`], and moves `listener` to the new runtime.
pub(crate) fn start(name: &str, listener: TcpListener) -> io::Result<(Handle, TcpListener)> {
    SockRef::from(&listener).listen(BACKLOG)?;
    let listener = listener.into_std()?;
    let handle = spawn(name)?;
    let _context = handle.enter();
    Ok((handle.clone(), TcpListener::from_std(listener)?))
}

/// Raises the soft limit on open files to 4096 if the hard limit allows, and returns how many of
/// these 4096 are available. Listeners take fixed shares, so clients cannot use up the node's.
pub(crate) fn descriptors() -> usize {
    let capped = |limit: Option<u64>| limit.unwrap_or(u64::MAX).min(WANTED_DESCRIPTORS);
    let mut limit = getrlimit(Resource::Nofile);
    let soft = capped(limit.current);
    let hard = capped(limit.maximum);
    limit.current = Some(hard);
    if soft < hard && setrlimit(Resource::Nofile, limit).is_ok() {
        return hard as usize;
    }
    soft as usize
}
