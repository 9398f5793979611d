//! Accepts connections and bounds the resources that they hold.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt as _, Either, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, mpsc, watch};
use tokio::time::{sleep, timeout};

use super::answer::{Answer, STALLED};
use super::limits::READ_TIMEOUT;
use super::probes::HEALTH_PATHS;
use super::routes::{REACHABILITY, Server, answer};
use crate::agent::reports::audit::Client;
use crate::system::connection_limit::ConnectionLimit;
use crate::system::tasks;

/// How long a request may wait for its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// How long a connection must be idle before it may be closed in favour of a new one.
const IDLE_GRACE: Duration = Duration::from_secs(1);

/// The size limit of a request head, in bytes.
const MAX_HEAD: usize = 8192;

/// The pause after a failed accept, such as for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts connections forever. Past the limit, they wait in the listen queue.
pub(super) async fn accept(listener: TcpListener, server: Arc<Server>) {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let permit = server.limits.connections.acquire().await;
                tasks::spawn(serve(
                    stream,
                    Client::new("HTTP", peer),
                    Arc::clone(&server),
                    permit,
                ));
            }
            Err(error) => {
                tracing::error!(target: "agent", "Failed to accept HTTP client: {error}");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve(
    stream: TcpStream,
    client: Client,
    server: Arc<Server>,
    permit: OwnedSemaphorePermit,
) {
    // Nagle's algorithm would hold back the small parts of a stream.
    let _ = stream.set_nodelay(true);
    let connections = &server.limits.connections;
    let (streams, mut streaming) = mpsc::channel(1);
    let (busy, activity) = watch::channel(false);
    let service = service_fn(|request| async {
        busy.send_replace(true);
        let Answer { mut reply, work } = respond(request, &client, &server).await;
        busy.send_replace(false);
        if connections.is_full() {
            let close = HeaderValue::from_static("close");
            reply.headers_mut().insert(CONNECTION, close);
        }
        if let Some(work) = work {
            let _ = streams.send(work).await;
        }
        Ok::<_, Infallible>(reply)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(READ_TIMEOUT)
        .max_buf_size(MAX_HEAD)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    let work = tokio::select! {
        biased;
        _ = &mut connection => return,
        Some(work) = streaming.recv() => work,
        () = expired(activity, connections) => return,
    };
    // A stream counts against its own limit.
    drop(permit);
    tokio::select! {
        _ = &mut connection => {}
        () = work => drop(timeout(READ_TIMEOUT, connection).await),
    }
}

/// Returns when a connection has stalled, or is idle while another waits to be accepted.
async fn expired(mut activity: watch::Receiver<bool>, connections: &ConnectionLimit) {
    loop {
        let busy = *activity.borrow_and_update();
        let evicted = async {
            sleep(IDLE_GRACE).await;
            connections.evicted(false).await;
        };
        tokio::select! {
            biased;
            Ok(()) = activity.changed() => {}
            () = sleep(if busy { REQUEST_TIMEOUT } else { STALLED }) => return,
            () = evicted, if !busy => return,
        }
    }
}

/// Answers a request. Listings take turns; health checks and writes do not queue behind them.
async fn respond(request: Request<Incoming>, client: &Client, server: &Server) -> Answer {
    let path = request.uri().path();
    // A diagnosis is small, and must not hold up listings and metrics while it waits for members.
    if request.method() == Method::POST || HEALTH_PATHS.contains(&path) || path == REACHABILITY {
        return answer(request, client, server).await;
    }
    let permit = Arc::clone(&server.limits.responses).acquire_owned().await;
    let mut answer = answer(request, client, server).await;
    if let Either::Left(body) = answer.reply.body_mut() {
        let Ok(content) = std::mem::take(body).collect().await;
        *body = Full::new(Bytes::from_owner(Buffered {
            content: content.to_bytes(),
            _permit: permit.expect("the semaphore is never closed"),
        }));
    }
    answer
}

/// A response body that holds its permit until it has been written.
struct Buffered {
    content: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Buffered {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}
