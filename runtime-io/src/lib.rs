//! tokio's sockets, names and files, for a service that is tested on Serf's simulator.
//!
//! Write `serf_io::net` for `tokio::net`, and likewise for `fs`, `signal` and `task`. In production these modules export
//! tokio's own types.
//!
//! A build that includes `serf-sim-runtime` with its feature `tokio`, as your tests do, gets types of the same
//! shape instead. On a simulated node they use that node's network and disk, and anywhere else they call tokio. They
//! lack the methods that need a descriptor, such as `into_std`, and the rarer options of the operating system.
//!
//! # Examples
//!
//! A server and its client. An error of `accept` concerns one connection or one moment, so the loop goes on:
//!
//! ```
//! use serf_io::net::{TcpListener, TcpStream};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! async fn serve(listener: TcpListener) {
//!     loop {
//!         match listener.accept().await {
//!             Ok((mut stream, _)) => drop(tokio::spawn(async move { stream.write_u32(7).await })),
//!             Err(_) => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
//!         }
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> std::io::Result<()> {
//! let listener = TcpListener::bind("127.0.0.1:0").await?;
//! let addr = listener.local_addr()?;
//! tokio::spawn(serve(listener));
//! assert_eq!(TcpStream::connect(addr).await?.read_u32().await?, 7);
//! # Ok(()) }
//! ```
//!
//! A file that is replaced whole or not at all, at whichever call the process is killed or the power is lost:
//!
//! ```
//! use std::path::Path;
//!
//! use serf_io::fs::{self, File};
//! use tokio::io::AsyncWriteExt;
//!
//! async fn save(directory: &Path, state: &[u8]) -> std::io::Result<()> {
//!     let mut file = File::create(directory.join("state.new")).await?;
//!     file.write_all(state).await?;
//!     // A write returns before it is done, and `sync_all` would not report its error.
//!     file.flush().await?;
//!     file.sync_all().await?;
//!     fs::rename(directory.join("state.new"), directory.join("state")).await?;
//!     File::open(directory).await?.sync_all().await
//! }
//!
//! # #[cfg(not(unix))] fn main() {}
//! # #[cfg(unix)]
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> std::io::Result<()> {
//! # let directory = &std::env::temp_dir().join(format!("serf-io-{}", std::process::id()));
//! fs::create_dir_all(directory).await?;
//! save(directory, b"term 7").await?;
//! assert_eq!(fs::read(directory.join("state")).await?, b"term 7");
//! # fs::remove_dir_all(directory).await }
//! ```
//!
//! A process that finishes its work when its supervisor stops it:
//!
//! ```no_run
//! # #[cfg(unix)]
//! # async fn run() -> std::io::Result<()> {
//! # async fn serve() {}
//! # async fn hand_over() {}
//! use serf_io::signal::unix::{SignalKind, signal};
//!
//! let mut terminate = signal(SignalKind::terminate())?;
//! tokio::select! {
//!     () = serve() => {}
//!     _ = terminate.recv() => hand_over().await,
//! }
//! # Ok(()) }
//! ```

#![forbid(unsafe_code)]

#[cfg(feature = "internal")]
mod either;
#[cfg(feature = "internal")]
pub mod fs;
mod keepalive;
#[cfg(feature = "internal")]
pub mod net;
#[cfg(feature = "internal")]
pub mod signal;
#[cfg(feature = "internal")]
pub mod simulated;

/// TCP and UDP sockets, and names.
#[cfg(not(feature = "internal"))]
pub mod net {
    pub use tokio::net::{
        TcpListener, TcpSocket, TcpStream, ToSocketAddrs, UdpSocket, lookup_host, tcp,
    };

    pub use crate::keepalive::set_keepalive;
}

/// Files and directories.
#[cfg(not(feature = "internal"))]
pub mod fs {
    pub use std::fs::{FileType, Metadata};

    pub use tokio::fs::{
        DirEntry, File, OpenOptions, ReadDir, canonicalize, copy, create_dir, create_dir_all,
        metadata, read, read_dir, read_to_string, remove_dir, remove_dir_all, remove_file, rename,
        set_permissions, try_exists, write,
    };
}

/// The signals of the process.
#[cfg(not(feature = "internal"))]
pub mod signal {
    pub use tokio::signal::ctrl_c;
    #[cfg(unix)]
    pub use tokio::signal::unix;
}

/// The items of [`tokio::task`], of which a simulation replaces only `spawn_blocking`.
pub mod task {
    pub use tokio::task::*;

    /// Like [`tokio::task::spawn_blocking`]. On a simulated node the work is an ordinary task, which first waits for up
    /// to 200 µs. It must not block on a channel, a lock or a future of tokio.
    #[cfg(feature = "internal")]
    #[track_caller]
    pub fn spawn_blocking<F, R>(work: F) -> JoinHandle<R>
    where
        F: FnOnce() -> R + Send + 'static,
        R: Send + 'static,
    {
        match crate::simulated::Host::current() {
            Some(host) => spawn(async move {
                host.reach_pool().await;
                work()
            }),
            None => tokio::task::spawn_blocking(work),
        }
    }
}

/// The program that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
