//! The operating system of a simulated host. This is the interface of `serf-sim-runtime`, and not meant for others.
//!
//! A [`Host`] has no access to the world. The simulator tells it the time, passes packets in, and takes packets out.
//!
//! - `host`: the state of one process, its timers, and which host is the current one
//! - `ports`, `errno`: the addresses of sockets; the errors of Linux
//! - `tcp`, `probes`: the connections of a host; how it asks after their peers
//! - `unconnected`, `stream`, `listener`: the handles to its TCP sockets
//! - `udp`: its datagram sockets
//! - `signals`: how it is asked to stop
//! - `volume`, `content`, `file`: the tree of its disk; the bytes of one file; the handle to that

mod content;
mod errno;
mod file;
mod host;
mod listener;
mod ports;
mod probes;
mod signals;
mod stream;
mod tcp;
mod udp;
mod unconnected;
mod volume;

pub(crate) use self::content::Status;
pub(crate) use self::file::OpenFile;
pub use self::host::{Ending, Host, Names, Scope, Setup};
pub(crate) use self::listener::Listener;
pub(crate) use self::signals::{Handler, INTERRUPT};
pub(crate) use self::stream::Stream;
pub(crate) use self::tcp::Options;
pub(crate) use self::udp::Datagrams;
pub(crate) use self::unconnected::Unconnected;
pub(crate) use self::volume::{Access, Volume};
