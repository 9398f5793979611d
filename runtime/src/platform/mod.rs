//! What a node needs from its surroundings.
//!
//! - `runtime`, `io`, `resolver`, `clock`: what an adapter supplies
//! - `machine`, `sockets`, `advertise`: the host, its sockets and its addresses
//! - `tasks`, `random`: the tasks to spawn, and the application's random numbers

pub(crate) mod advertise;
pub(crate) mod clock;
pub(crate) mod io;
pub(crate) mod machine;
pub(crate) mod random;
pub(crate) mod resolver;
pub(crate) mod runtime;
pub(crate) mod sockets;
pub(crate) mod tasks;
