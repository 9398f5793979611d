//! Handles on other executors than their node's, and the end of an executor, on every real runtime.

use std::future::pending;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::pin::pin;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use futures_lite::future::{block_on, or, poll_once};
use serf_runtime::{
    EndError, Event, EventFilter, Handle, RequestError, Stopped, StreamFailure, TimeoutError,
};
use serf_tests::{Executor, options};

const PAUSE: Duration = Duration::from_millis(10);
const PATIENCE: Duration = Duration::from_secs(30);

/// Awaits a future, and panics on a timeout. The timer needs no executor.
async fn within<T>(future: impl Future<Output = T>) -> T {
    let give_up = async {
        smol::Timer::after(PATIENCE).await;
        panic!("waited {PATIENCE:?} in vain");
    };
    or(future, give_up).await
}

/// A process that another test is spawning briefly holds every socket, so this retries.
fn assert_free(addr: SocketAddr) {
    let give_up = Instant::now() + PATIENCE;
    while UdpSocket::bind(addr).is_err() || TcpListener::bind(addr).is_err() {
        assert!(Instant::now() < give_up, "{addr} is still bound");
        thread::sleep(PAUSE);
    }
}

fn a_core_works_while_the_thread_of_its_node_is_blocked<E: Executor>() {
    let (sender, started) = mpsc::channel();
    let (unblock, blocked) = mpsc::channel::<()>();
    let host = thread::spawn(move || {
        E::block_on(async {
            let node = E::start(options("a")).await;
            let mut requests = node.subscribe([EventFilter::Requests]);
            let caller = node.clone();
            let call = node.spawn(async move { caller.request("a", b"", PATIENCE).await });
            let Some(Ok(Event::Request(request))) = requests.next().await else {
                panic!("only requests are selected");
            };
            let view = node.view().await.unwrap();
            sender.send((node.clone(), view, request)).unwrap();
            let _ = blocked.recv();
            assert_eq!(*call.await.unwrap().unwrap(), *b"done");
        });
    });
    let (node, view, request) = started.recv().unwrap();
    E::block_on(within(async {
        let node = E::attach(&node);
        node.sleep(PAUSE).await.unwrap();
        let elapsed = node.timeout(PAUSE, pending::<()>()).await;
        assert_eq!(elapsed, Err(TimeoutError::Elapsed));
        let task = node.clone().spawn(async { thread::current().id() });
        assert_eq!(task.await, Some(thread::current().id()));
        let unanswered = RequestError::Unanswered(StreamFailure::TimedOut);
        assert_eq!(node.request("a", b"", PAUSE).await, Err(unanswered));
        assert_eq!(view.owners("key", 1)[0].name(), "a");
        node.reply(&request, b"done").await.unwrap();
    }));
    drop(unblock);
    host.join().unwrap();
}

fn the_wait_for_a_blocked_node_counts_against_the_timeout_of_a_request<E: Executor>() {
    let (sender, started) = mpsc::channel();
    let (unblock, blocked) = mpsc::channel::<()>();
    let host = thread::spawn(move || {
        E::block_on(within(async {
            let node = E::start(options("a")).await;
            let mut requests = node.subscribe([EventFilter::Requests]);
            sender.send(node.clone()).unwrap();
            let _ = blocked.recv();
            let Some(Ok(Event::Request(request))) = requests.next().await else {
                panic!("only requests are selected");
            };
            assert_eq!(*request.payload, *b"patient");
            assert!(request.timeout <= PATIENCE - PAUSE);
            assert_eq!(node.stats().await.unwrap().counters.messages_sent, 1);
        }));
    });
    let node = started.recv().unwrap();
    E::block_on(within(async {
        let node = E::attach(&node);
        let unanswered = RequestError::Unanswered(StreamFailure::TimedOut);
        assert_eq!(node.request("a", b"hasty", PAUSE).await, Err(unanswered));
        let mut call = pin!(node.request("a", b"patient", PATIENCE));
        assert_eq!(poll_once(call.as_mut()).await, None);
        thread::sleep(2 * PAUSE);
        drop(unblock);
        host.join().unwrap();
    }));
}

fn every_handle_reports_the_end_of_the_executor<E: Executor>() {
    let (sender, started) = mpsc::channel::<Handle>();
    let (attached, is_attached) = async_channel::bounded(1);
    let core = thread::spawn(move || {
        let node = started.recv().unwrap();
        E::block_on(within(async {
            let node = E::attach(&node);
            let mut view = node.view().await.unwrap();
            attached.send(()).await.unwrap();
            assert_eq!(node.sleep(Duration::MAX).await, Err(Stopped));
            assert_eq!(node.ended().await, Err(EndError::Interrupted));
            assert_eq!(view.changed().await, Err(Stopped));
        }));
    });
    // The thread outlives the executor.
    let (node, task) = E::block_on(async {
        let node = E::start(options("a")).await;
        let task = node.spawn(pending::<()>());
        sender.send(node.clone()).unwrap();
        is_attached.recv().await.unwrap();
        (node, task)
    });
    block_on(within(async {
        assert_eq!(node.ended().await, Err(EndError::Interrupted));
        assert_eq!(node.members().await, Err(Stopped));
        assert_eq!(node.events().next().await, None);
        assert_eq!(task.await, None);
    }));
    assert_free(node.bind_addr());
    core.join().unwrap();
}

fn a_handle_outlives_the_executor_that_it_was_attached_to<E: Executor>() {
    E::block_on(within(async {
        let node = E::start(options("a")).await;
        let attach = || E::block_on(async { E::attach(&node) });
        let orphan = thread::scope(|scope| scope.spawn(attach).join().unwrap());
        orphan.sleep(PAUSE).await.unwrap();
        assert_eq!(orphan.spawn(async { 7 }).await, Some(7));
    }));
}

macro_rules! on {
    ($module:ident: $executor:ident, needs $needs:tt) => {
        mod $module {
            on!(@each $executor, $needs:
                a_core_works_while_the_thread_of_its_node_is_blocked
                the_wait_for_a_blocked_node_counts_against_the_timeout_of_a_request
                every_handle_reports_the_end_of_the_executor
                a_handle_outlives_the_executor_that_it_was_attached_to
            );
        }
    };
    (@each $executor:ident, $needs:tt: $($test:ident)*) => {
        $(
            #[serf_test_macros::needs $needs]
            #[test]
            fn $test() {
                super::$test::<serf_tests::runtimes::$executor>();
            }
        )*
    };
}

on!(on_tokio: OneThread, needs());
on!(on_smol: Smol, needs());
on!(on_compio: Compio, needs());
#[cfg(feature = "glommio")]
on!(on_glommio: Glommio, needs(io_uring));
