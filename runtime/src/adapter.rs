//! The event loop and the traits for adding a runtime.
//!
//! An adapter implements [`Runtime`] and the socket and timer traits. Its `bind` calls [`start`]
//! and spawns [`EventLoop::run`]. There are no `Send` bounds: the loop's future is `Send` if the
//! runtime's types are. Its `attach` calls [`attach`] in the same way.
//!
//! An adapter for a simulated network also implements [`Simulated`], and calls [`start_simulated`].
//!
//! To write a custom loop, use [`Driver`], which needs no timer or sockets. Without a runtime, use
//! `serf_core::Node`.

pub use crate::command::{Command, Commands};
pub use crate::driver::{Driver, Io};
pub use crate::event_loop::EventLoop;
pub use crate::platform::clock::Clock;
pub use crate::platform::io::{Datagrams, Listener, Stream, Timer};
pub use crate::platform::resolver::{Resolver, Resolving};
pub use crate::platform::runtime::{Runtime, Task};
pub use crate::platform::sockets::{Sockets, canonical, sendable, stream_failure};
pub use crate::platform::tasks::tasks;
pub use crate::start::attach::attach;
pub use crate::start::{Bound, Simulated, Started, start, start_simulated};
pub use serf_core::{Instant, StreamId, StreamInput};
