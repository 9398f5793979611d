//! TCP proxies that break a stream in the middle.

use std::future::pending;
use std::net::SocketAddr;

use futures_lite::future::{or, zip};

use crate::net::{Connection, Listener};

/// What happens to a stream at its breaking point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Nothing more is forwarded in that direction, and nothing is closed.
    Stall,
    /// Both sides are closed.
    Cut,
}

/// Runs `test` with three proxies for `to`. They break a stream before the request, inside the request
/// and inside the response.
pub(crate) async fn with_proxies(
    to: SocketAddr,
    fault: Fault,
    test: impl AsyncFnOnce([SocketAddr; 3]),
) {
    let listeners = [
        Listener::bind().await,
        Listener::bind().await,
        Listener::bind().await,
    ];
    let proxy = |n: usize, limits| serve(&listeners[n], to, limits, fault);
    let all = usize::MAX;
    let proxies = or(
        proxy(0, [0, all]),
        or(proxy(1, [20, all]), proxy(2, [all, 20])),
    );
    or(test(listeners.each_ref().map(Listener::addr)), proxies).await;
}

/// Forwards connections up to a number of bytes in each direction. Never returns.
///
/// A node that is cut off tries again in the other wire format, so there can be a second connection.
async fn serve(listener: &Listener, to: SocketAddr, [request, response]: [usize; 2], fault: Fault) {
    loop {
        let client = listener.accept().await;
        let server = Connection::open(to).await.unwrap();
        let there = copy(&client, &server, request, fault);
        let back = copy(&server, &client, response, fault);
        match fault {
            Fault::Stall => {
                zip(there, back).await;
                pending::<()>().await;
            }
            Fault::Cut => or(there, back).await,
        }
        zip(client.finish(), server.finish()).await;
    }
}

/// Returns when `limit` bytes have been forwarded, and never if the stream ends before.
async fn copy(from: &Connection, to: &Connection, mut limit: usize, fault: Fault) {
    let mut chunk = vec![0; limit.min(4096)];
    while limit > 0 {
        let len = chunk.len().min(limit);
        let len = from.read(&mut chunk[..len]).await.unwrap_or(0);
        if len == 0 || to.write(&chunk[..len]).await.is_err() {
            // When one side gives up on a stalled stream, the other must not notice.
            if fault == Fault::Cut {
                to.finish().await;
            }
            pending::<()>().await;
        }
        limit -= len;
    }
}
