//! Streams: one task each, which copies bytes between its socket and the loop.

use std::collections::BTreeMap;
use std::fmt;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use async_channel::{Receiver, Sender, bounded, unbounded};
use futures_lite::StreamExt as _;
use futures_lite::future::or;
use serf_core::{Instant, Params, StreamFailure, StreamId, StreamInput};
use tracing::debug;

use crate::adapter::{Listener as _, Runtime, Stream, Timer as _};
use crate::driver::Driver;
use crate::portable::ApplicationTask;
use crate::sockets::{canonical, stream_failure};
use crate::tasks::Counted;

/// The size of one read.
const CHUNK: usize = 16 * 1024;

/// The capacity of the input queue. When it is full, tasks stop reading.
const INPUTS: usize = 16;

/// The backoff after a failed accept, which would repeat at once without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a closed stream waits for the peer to close. Closing with unread bytes resets the
/// connection, and the peer could lose the last write.
const LINGER: Duration = Duration::from_secs(1);

/// A report from a task.
pub(crate) enum Input<S> {
    Accepted(S, SocketAddr),
    AcceptFailed(io::Error),
    Stream(StreamId, Report),
}

/// An owned [`StreamInput`].
pub(crate) enum Report {
    Opened,
    Data(Vec<u8>),
    Finished,
    Failed(StreamFailure),
}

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
    /// Bytes that the node may write to one stream.
    max_written: usize,
    /// The timeout of each phase of an exchange.
    phase: Duration,
}

struct Open {
    /// Closing it makes the task flush and close the stream.
    writes: Sender<Vec<u8>>,
    /// Signals the task to close the stream without flushing.
    abort: Sender<()>,
    /// The total bytes queued for writing, which also bounds the backlog.
    written: usize,
}

impl<R: Runtime> Streams<R> {
    pub(crate) fn new(runtime: R, listener: R::Listener, params: &Params) -> Self {
        let (sender, inputs) = bounded(INPUTS);
        Self {
            tasks: Tasks::new(runtime, sender),
            listener: Some(listener),
            open: BTreeMap::new(),
            inputs: Box::pin(inputs),
            max_tasks: 2 * params.max_inbound_streams,
            max_written: 2 * params.max_stream_message,
            phase: params.stream_timeout,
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
                debug!(%error, "accepting a connection failed");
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

    pub(crate) fn write(&mut self, id: StreamId, bytes: &[u8], driver: &mut Driver) {
        let Some(stream) = self.open.get_mut(&id) else {
            return;
        };
        stream.written = stream.written.saturating_add(bytes.len());
        if stream.written > self.max_written {
            driver.counters.overflowed_streams += 1;
            driver.stream(id, StreamInput::Failed(StreamFailure::Other));
            self.close(id, true);
            return;
        }
        // A task that has ended has reported why.
        let _ = stream.writes.try_send(bytes.to_vec());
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
        // The node times out each phase, except for writing the reply on an inbound stream.
        let phases = match peer {
            Peer::Dialled(_) => 3,
            Peer::Accepted(_) => 2,
        };
        self.tasks.spawn(Job::Exchange(Exchange {
            id,
            peer,
            queue,
            aborted,
            lifetime: phases * self.phase,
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
}

impl<R: Runtime> Tasks<R> {
    fn new(runtime: R, inputs: Sender<Input<R::Stream>>) -> Self {
        let (end, ended) = bounded(1);
        let (alive, gone) = bounded(1);
        Self {
            runtime,
            inputs,
            end,
            ended,
            alive,
            gone,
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

/// A task for [`Runtime::spawn`]: one that accepts connections, serves a stream, or belongs to the
/// application.
pub struct Task<R: Runtime>(Work<R>);

enum Work<R: Runtime> {
    Node(NodeTask<R>),
    /// The mutex only keeps [`Task`] `Sync`.
    Application(Mutex<ApplicationTask>),
}

impl<R: Runtime> Task<R> {
    pub(crate) fn application(task: ApplicationTask) -> Self {
        Self(Work::Application(Mutex::new(task)))
    }

    /// Runs the task until it completes. A task of the node also ends when the node stops.
    pub async fn run(self) {
        match self.0 {
            Work::Node(task) => task.run().await,
            Work::Application(task) => {
                let task = task.into_inner().unwrap_or_else(PoisonError::into_inner);
                task.future.await;
            }
        }
    }
}

struct NodeTask<R: Runtime> {
    job: Job<R>,
    context: Context<R>,
    ended: Receiver<()>,
    counted: Counted,
    /// Declared last, so that it is dropped last.
    alive: Sender<()>,
}

enum Job<R: Runtime> {
    Accept(R::Listener),
    Exchange(Exchange<R::Stream>),
}

impl<R: Runtime> NodeTask<R> {
    async fn run(self) {
        let Self {
            job,
            context,
            ended,
            counted,
            alive,
        } = self;
        let ended = closed(ended);
        match job {
            Job::Accept(mut listener) => {
                or(ended, context.accept(&mut listener)).await;
                listener.close().await;
            }
            Job::Exchange(exchange) => or(ended, exchange.run(&context)).await,
        }
        drop((context, counted));
        drop(alive);
    }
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

/// Completes when the sender is dropped.
async fn closed(end: Receiver<()>) {
    let _ = end.recv().await;
}

/// Completes on a signal, and never if the sender is just dropped.
async fn signalled(receiver: Receiver<()>) {
    if receiver.recv().await.is_err() {
        pending::<()>().await;
    }
}

/// The context that all tasks share.
struct Context<R: Runtime> {
    runtime: R,
    inputs: Sender<Input<R::Stream>>,
}

impl<R: Runtime> Context<R> {
    async fn report(&self, input: Input<R::Stream>) {
        // The loop receives for as long as the task runs.
        let _ = self.inputs.send(input).await;
    }

    async fn sleep(&self, duration: Duration) {
        let mut timer = self.runtime.timer();
        timer.set(self.runtime.clock().to_system(Instant::ZERO + duration));
        timer.fired().await;
    }

    /// Returns the future's output, or `None` on timeout.
    async fn within<T>(&self, duration: Duration, future: impl Future<Output = T>) -> Option<T> {
        let late = async {
            self.sleep(duration).await;
            None
        };
        or(async { Some(future.await) }, late).await
    }

    /// Accepts connections until it is cancelled.
    async fn accept(&self, listener: &mut R::Listener) {
        loop {
            match listener.accept().await {
                Ok((socket, from)) => self.report(Input::Accepted(socket, from)).await,
                Err(error) => {
                    self.report(Input::AcceptFailed(error)).await;
                    self.sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// The task of one stream.
struct Exchange<S> {
    id: StreamId,
    peer: Peer<S>,
    queue: Receiver<Vec<u8>>,
    aborted: Receiver<()>,
    lifetime: Duration,
}

enum Peer<S> {
    Dialled(SocketAddr),
    Accepted(S),
}

impl<S: Stream> Exchange<S> {
    async fn run<R: Runtime<Stream = S>>(self, context: &Context<R>) {
        let Self {
            id,
            peer,
            queue,
            aborted,
            lifetime,
        } = self;

        let exchange = async {
            let socket = match peer {
                Peer::Accepted(socket) => socket,
                Peer::Dialled(to) => {
                    let socket = context.runtime.connect(to).await?;
                    context.report(Input::Stream(id, Report::Opened)).await;
                    socket
                }
            };
            copy(&socket, queue, context, id).await
        };
        let exchange = async {
            let failure = match context.within(lifetime, exchange).await {
                Some(Ok(())) => return,
                Some(Err(error)) => stream_failure(&error),
                None => StreamFailure::TimedOut,
            };
            context
                .report(Input::Stream(id, Report::Failed(failure)))
                .await;
        };
        or(signalled(aborted), exchange).await;
    }
}

/// Copies in both directions until the queue is closed and flushed.
async fn copy<R: Runtime>(
    socket: &R::Stream,
    queue: Receiver<Vec<u8>>,
    context: &Context<R>,
    id: StreamId,
) -> io::Result<()> {
    let reading = async {
        loop {
            let mut chunk = vec![0; CHUNK];
            let len = socket.read(&mut chunk).await?;
            if len == 0 {
                context.report(Input::Stream(id, Report::Finished)).await;
                return io::Result::Ok(());
            }
            chunk.truncate(len);
            context.report(Input::Stream(id, Report::Data(chunk))).await;
        }
    };
    let writing = async {
        while let Ok(bytes) = queue.recv().await {
            let mut rest = &bytes[..];
            while !rest.is_empty() {
                match socket.write(rest).await? {
                    0 => return Err(io::ErrorKind::WriteZero.into()),
                    written => rest = &rest[written..],
                }
            }
        }
        socket.finish().await
    };
    let mut writing = pin!(writing);
    // True if reading ended first.
    let first = or(async { reading.await.map(|()| true) }, async {
        writing.as_mut().await.map(|()| false)
    });
    if first.await? {
        return writing.await;
    }
    let mut rest = [0; 1024];
    let peer_closes = async { while matches!(socket.read(&mut rest).await, Ok(1..)) {} };
    context.within(LINGER, peer_closes).await;
    Ok(())
}
