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
//! - `disk`, `file`: the calls to its disk; the handle to an open file
//! - `volume`, `journal`: the tree of that disk; the changes of names that are not durable
//! - `inode`, `content`, `pages`: a file apart from its name; its current and durable bytes; sparse bytes
//! - `strikes`, `notes`: the faults at its calls; its record for the explanation of a failure

mod content;
mod disk;
mod errno;
mod file;
mod host;
mod inode;
mod journal;
mod listener;
mod notes;
mod pages;
mod ports;
mod probes;
mod signals;
mod stream;
mod strikes;
mod tcp;
mod udp;
mod unconnected;
mod volume;

pub(crate) use self::file::OpenFile;
pub use self::host::{Ending, Host, Names, Scope, Setup, TemporaryFailure};
pub(crate) use self::inode::{Access, Status};
pub(crate) use self::listener::Listener;
pub use self::notes::{Note, Topic};
pub(crate) use self::signals::Handler;
pub use self::signals::StopSignal;
pub(crate) use self::stream::Stream;
pub(crate) use self::tcp::Options;
pub(crate) use self::udp::Datagrams;
pub(crate) use self::unconnected::Unconnected;
pub(crate) use self::volume::Volume;
