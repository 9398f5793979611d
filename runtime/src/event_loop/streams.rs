//! The loop's side of a node's streams. Each has a task, which it reaches through channels.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use async_channel::{Receiver, Sender, bounded, unbounded};
use futures_lite::StreamExt as _;
use serf_core::{StreamFailure, StreamId, StreamInput};
use tracing::debug;

use crate::api::end::Running;
use crate::driver::Driver;
use crate::platform::runtime::{
    Context, Exchange, Input, Job, NodeTask, Peer, Report, Runtime, Task, Work,
};
use crate::platform::sockets::canonical;
use crate::platform::tasks::Counted;

/// Log filters name this target, so it does not follow the module's path.
const TARGET: &str = "serf_runtime::streams";

/// The capacity of the input queue. When it is full, tasks stop reading.
const INPUTS: usize = 16;

/// All streams of a node, and the task that accepts them.
pub(crate) struct Streams<R: Runtime> {
    tasks: Tasks<R>,
    /// Taken by [`listen`](Self::listen).
    listener: Option<R::Listener>,
    /// The streams that the node has not closed. Ordered, because dropping one wakes its task.
    open: BTreeMap<StreamId, Open>,
    inputs: Pin<Box<Receiver<Input<R::Stream>>>>,
    /// The number of tasks at which connections are refused. It includes closed streams that are
    /// still flushing.
    max_tasks: usize,
    /// Bytes that the node may write to one stream before its task has taken them all.
    max_written: usize,
    /// How long a socket may accept no bytes.
    write_timeout: Duration,
}

struct Open {
    /// Closing it makes the task flush and close the stream.
    writes: Sender<Vec<u8>>,
    /// Signals the task to close the stream without flushing.
    abort: Sender<()>,
    /// The bytes queued since the queue was last empty, which bounds the backlog.
    written: usize,
}

impl<R: Runtime> Streams<R> {
    pub(crate) fn new(runtime: R, listener: R::Listener, driver: &Driver) -> Self {
        let params = driver.params();
        let (sender, inputs) = bounded(INPUTS);
        Self {
            tasks: Tasks::new(runtime, sender, driver.running()),
            listener: Some(listener),
            open: BTreeMap::new(),
            inputs: Box::pin(inputs),
            max_tasks: 2 * params.max_inbound_streams,
            max_written: 2 * params.max_stream_message,
            // A full socket accepts more only once much of its buffer has been sent.
            write_timeout: 2 * params.stream_timeout,
        }
    }

    /// Starts accepting connections.
    pub(crate) fn listen(&mut self) {
        if let Some(listener) = self.listener.take() {
            self.tasks.spawn(Job::Accept(listener));
        }
    }

    pub(crate) async fn next(&mut self) -> Option<Input<R::Stream>> {
        self.inputs.next().await
    }

    pub(crate) fn try_next(&self) -> Option<Input<R::Stream>> {
        self.inputs.try_recv().ok()
    }

    /// Passes an input to the node, unless its stream has been closed.
    pub(crate) fn handle(&mut self, input: Input<R::Stream>, driver: &mut Driver) {
        match input {
            Input::Accepted(socket, from) => self.accepted(socket, from, driver),
            Input::AcceptFailed(error) => {
                driver.counters.accept_errors += 1;
                debug!(target: TARGET, %error, "accepting a connection failed");
            }
            Input::Stream(id, report) if self.open.contains_key(&id) => match report {
                Report::Opened => driver.stream(id, StreamInput::Opened),
                Report::Data(bytes) => driver.stream(id, StreamInput::Data(&bytes)),
                Report::Finished => driver.stream(id, StreamInput::Finished),
                Report::Failed(failure) => {
                    self.open.remove(&id);
                    driver.stream(id, StreamInput::Failed(failure));
                }
            },
            Input::Stream(..) => {}
        }
    }

    fn accepted(&mut self, socket: R::Stream, from: SocketAddr, driver: &mut Driver) {
        if self.tasks.count() > self.max_tasks {
            driver.counters.refused_connections += 1;
        } else if let Some(id) = driver.accept(from) {
            self.open(id, Peer::Accepted(socket));
        }
    }

    pub(crate) fn dial(&mut self, id: StreamId, to: SocketAddr) {
        self.open(id, Peer::Dialled(canonical(to)));
    }

    pub(crate) fn write(&mut self, id: StreamId, bytes: Vec<u8>, driver: &mut Driver) {
        let Some(stream) = self.open.get_mut(&id) else {
            return;
        };
        if stream.writes.is_empty() {
            stream.written = 0;
        }
        stream.written = stream.written.saturating_add(bytes.len());
        if stream.written > self.max_written {
            driver.counters.overflowed_streams += 1;
            driver.stream(id, StreamInput::Failed(StreamFailure::Other));
            self.close(id, true);
            return;
        }
        // A task that has ended has reported why.
        let _ = stream.writes.try_send(bytes);
    }

    pub(crate) fn close(&mut self, id: StreamId, abort: bool) {
        if let Some(stream) = self.open.remove(&id)
            && abort
        {
            let _ = stream.abort.try_send(());
        }
    }

    /// Ends all tasks and waits until they have ended.
    pub(crate) async fn shutdown(self) {
        drop(self.inputs);
        self.tasks.end().await;
    }

    fn open(&mut self, id: StreamId, peer: Peer<R::Stream>) {
        let (writes, queue) = unbounded();
        let (abort, aborted) = bounded(1);
        self.tasks.spawn(Job::Exchange(Exchange {
            id,
            peer,
            queue,
            aborted,
            write_timeout: self.write_timeout,
        }));
        let stream = Open {
            writes,
            abort,
            written: 0,
        };
        self.open.insert(id, stream);
    }
}

/// Spawns, counts and stops a node's tasks.
struct Tasks<R: Runtime> {
    runtime: R,
    inputs: Sender<Input<R::Stream>>,
    /// Dropping it stops all tasks, each of which holds a receiver.
    end: Sender<()>,
    ended: Receiver<()>,
    /// Each task holds a clone, which it drops last.
    alive: Sender<()>,
    gone: Receiver<()>,
    running: Running,
}

impl<R: Runtime> Tasks<R> {
    fn new(runtime: R, inputs: Sender<Input<R::Stream>>, running: Running) -> Self {
        let (end, ended) = bounded(1);
        let (alive, gone) = bounded(1);
        Self {
            runtime,
            inputs,
            end,
            ended,
            alive,
            gone,
            running,
        }
    }

    fn count(&self) -> usize {
        self.alive.sender_count() - 1
    }

    fn spawn(&self, job: Job<R>) {
        self.runtime.spawn(Task(Work::Node(NodeTask {
            job,
            context: Context {
                runtime: self.runtime.clone(),
                inputs: self.inputs.clone(),
            },
            ended: self.ended.clone(),
            counted: Counted::new(),
            running: self.running.clone(),
            alive: self.alive.clone(),
        })));
    }

    async fn end(self) {
        let Self {
            end, alive, gone, ..
        } = self;
        drop((end, alive));
        // The channel closes when the last task ends.
        let _ = gone.recv().await;
    }
}
