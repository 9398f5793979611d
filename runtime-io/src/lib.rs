//! tokio's sockets, names and files, for a service that is tested on Serf's simulator.
//!
//! Write `serf_io::net` for `tokio::net`, and `serf_io::fs` for `tokio::fs`. In production these modules export
//! tokio's own types.
//!
//! A build that includes `serf-sim-runtime` with its feature `tokio`, as your tests do, gets types of the same
//! shape instead. On a simulated node they use that node's network and disk, and anywhere else they call tokio. They
//! lack the methods that need a descriptor, such as `from_std`, and the rarer options of the operating system.

#![forbid(unsafe_code)]

#[cfg(feature = "internal")]
mod either;
#[cfg(feature = "internal")]
pub mod fs;
mod keepalive;
#[cfg(feature = "internal")]
pub mod net;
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

/// Work that would block its thread.
pub mod task {
    #[cfg(not(feature = "internal"))]
    pub use tokio::task::spawn_blocking;

    /// Like [`tokio::task::spawn_blocking`]. On a simulated node the work is an ordinary task, and takes no time.
    #[cfg(feature = "internal")]
    #[track_caller]
    pub fn spawn_blocking<F, R>(work: F) -> tokio::task::JoinHandle<R>
    where
        F: FnOnce() -> R + Send + 'static,
        R: Send + 'static,
    {
        match crate::simulated::Host::current() {
            Some(_) => tokio::spawn(async { work() }),
            None => tokio::task::spawn_blocking(work),
        }
    }
}

/// The program that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
