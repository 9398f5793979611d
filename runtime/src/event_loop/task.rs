//! Runs the tasks beside the loop: one accepts connections, and one for each stream copies its bytes.

use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use async_channel::Receiver;
use futures_lite::future::or;
use serf_core::{Config, Instant, StreamId};

use crate::platform::io::{Listener as _, Stream, Timer as _};
use crate::platform::runtime::{
    Context, Exchange, Input, Job, NodeTask, Peer, Report, Runtime, Task, Work,
};
use crate::platform::sockets::stream_failure;
use crate::platform::tasks::ApplicationTask;

/// The size of a stream's read buffer, which doubles whenever a read fills it. Most streams carry a ping, and the
/// node need not copy a large message that arrives in one read.
const MIN_READ: usize = 4 * 1024;
const MAX_READ: usize = 128 * 1024;

/// The backoff after a failed accept, which would repeat at once without free file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long a closed stream waits for the peer to close. Closing with unread bytes resets the
/// connection, and the peer could lose the last write.
const LINGER: Duration = Duration::from_secs(1);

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

impl<R: Runtime> NodeTask<R> {
    async fn run(self) {
        let Self {
            job,
            context,
            ended,
            counted,
            running,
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
        drop((context, counted, running));
        drop(alive);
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

    async fn io_within<T>(
        &self,
        duration: Duration,
        operation: impl Future<Output = io::Result<T>>,
    ) -> io::Result<T> {
        let result = self.within(duration, operation).await;
        result.ok_or(io::ErrorKind::TimedOut)?
    }

    /// Writes a message, unless the peer stalls for `timeout` or reads below the minimum rate.
    async fn write_all(
        &self,
        socket: &R::Stream,
        mut rest: &[u8],
        timeout: Duration,
    ) -> io::Result<()> {
        let longest = timeout + Duration::from_secs(rest.len() as u64) / Config::MIN_STREAM_RATE;
        let writing = async {
            while !rest.is_empty() {
                match self.io_within(timeout, socket.write(rest)).await? {
                    0 => return Err(io::ErrorKind::WriteZero.into()),
                    written => rest = &rest[written..],
                }
            }
            Ok(())
        };
        self.io_within(longest, writing).await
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

impl<S: Stream> Exchange<S> {
    async fn run<R: Runtime<Stream = S>>(self, context: &Context<R>) {
        let Self {
            id,
            peer,
            queue,
            aborted,
            write_timeout,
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
            copy(&socket, queue, context, id, write_timeout).await
        };
        let exchange = async {
            if let Err(error) = exchange.await {
                let failure = Report::Failed(stream_failure(&error));
                context.report(Input::Stream(id, failure)).await;
            }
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
    write_timeout: Duration,
) -> io::Result<()> {
    let reading = async {
        let mut buffer = vec![0; MIN_READ];
        loop {
            let len = socket.read(&mut buffer).await?;
            if len == 0 {
                context.report(Input::Stream(id, Report::Finished)).await;
                return io::Result::Ok(());
            }
            let chunk = buffer[..len].to_vec();
            if len == buffer.len() {
                buffer.resize(MAX_READ.min(2 * len), 0);
            }
            context.report(Input::Stream(id, Report::Data(chunk))).await;
        }
    };
    let writing = async {
        while let Ok(bytes) = queue.recv().await {
            context.write_all(socket, &bytes, write_timeout).await?;
        }
        context.io_within(write_timeout, socket.finish()).await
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
