//! The trait that an adapter implements, and the tasks that it is given to spawn.
//!
//! A task is plain data rather than a boxed future, so that it is `Send` exactly if the runtime's types
//! are. `event_loop/task.rs` runs it.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Mutex;
use std::time::Duration;
use std::{fmt, io};

use async_channel::{Receiver, Sender};
use futures_lite::future;
use serf_core::{StreamFailure, StreamId};

use super::clock::Clock;
use super::io::{Datagrams, Listener, Stream, Timer};
use super::tasks::{ApplicationTask, Counted};

/// The I/O, timers and task spawning that a node needs.
pub trait Runtime: Clone + 'static {
    /// The UDP socket type.
    type Datagrams: Datagrams;
    /// The TCP listener type.
    type Listener: Listener<Stream = Self::Stream>;
    /// The TCP connection type.
    type Stream: Stream;
    /// The timer type.
    type Timer: Timer;

    /// Registers a bound, non-blocking socket with the runtime.
    ///
    /// # Errors
    /// Returns the I/O error and closes the socket.
    fn datagrams(&self, socket: UdpSocket) -> io::Result<Self::Datagrams>;

    /// Registers a listening, non-blocking socket with the runtime.
    ///
    /// # Errors
    /// Returns the I/O error and closes the socket.
    fn listener(&self, socket: TcpListener) -> io::Result<Self::Listener>;

    /// Connects to an address. Dropping the future cancels the attempt.
    fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>>;

    /// Returns a timer that does not fire until it is set.
    fn timer(&self) -> Self::Timer;

    /// Returns a new clock that matches this runtime's timers. The default is the system clock.
    fn clock(&self) -> Clock {
        Clock::new()
    }

    /// Spawns [`Task::run`] as a detached task. Tasks end on their own, and the event loop waits
    /// for those of the node.
    fn spawn(&self, task: Task<Self>);

    /// Yields, so that the runtime can run other tasks and poll for I/O.
    fn yield_now(&self) -> impl Future<Output = ()> {
        future::yield_now()
    }
}

/// A task for [`Runtime::spawn`]: one that accepts connections, serves a stream, or belongs to the
/// application.
pub struct Task<R: Runtime>(pub(crate) Work<R>);

pub(crate) enum Work<R: Runtime> {
    Node(NodeTask<R>),
    /// The mutex only keeps [`Task`] `Sync`.
    Application(Mutex<ApplicationTask>),
}

impl<R: Runtime> fmt::Debug for Task<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.0 {
            Work::Node(task) if matches!(task.job, Job::Accept(_)) => "Task(accept)",
            Work::Node(_) => "Task(exchange)",
            Work::Application(_) => "Task(application)",
        })
    }
}

pub(crate) struct NodeTask<R: Runtime> {
    pub(crate) job: Job<R>,
    pub(crate) context: Context<R>,
    pub(crate) ended: Receiver<()>,
    pub(crate) counted: Counted,
    /// The node's handles learn of its end only after this is dropped.
    pub(crate) running: Sender<()>,
    /// Declared last, so that it is dropped last.
    pub(crate) alive: Sender<()>,
}

pub(crate) enum Job<R: Runtime> {
    Accept(R::Listener),
    Exchange(Exchange<R::Stream>),
}

/// The context that all tasks share.
pub(crate) struct Context<R: Runtime> {
    pub(crate) runtime: R,
    pub(crate) inputs: Sender<Input<R::Stream>>,
}

/// The task of one stream. The node times out connecting and reading, but cannot see a write stall.
pub(crate) struct Exchange<S> {
    pub(crate) id: StreamId,
    pub(crate) peer: Peer<S>,
    pub(crate) queue: Receiver<Vec<u8>>,
    pub(crate) aborted: Receiver<()>,
    pub(crate) write_timeout: Duration,
}

pub(crate) enum Peer<S> {
    Dialled(SocketAddr),
    Accepted(S),
}

/// A report from a task.
pub(crate) enum Input<S> {
    Accepted(S, SocketAddr),
    AcceptFailed(io::Error),
    Stream(StreamId, Report),
}

/// An owned [`StreamInput`](serf_core::StreamInput).
pub(crate) enum Report {
    Opened,
    Data(Vec<u8>),
    Finished,
    Failed(StreamFailure),
}
