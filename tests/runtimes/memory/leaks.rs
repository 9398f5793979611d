//! Stopped nodes leak no task, socket or thread. This needs its own binary, because those are
//! counted per process.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

use std::fs;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use serf_runtime::adapter::tasks;
use serf_tests::runtimes::{Compio, ManyThreads, Mixed, OneThread, Smol};
use serf_tests::{Runtime, eventually, options};

/// Open files and threads of this process.
fn held() -> (usize, usize) {
    let count = |dir| fs::read_dir(dir).unwrap().count();
    (count("/proc/self/fd"), count("/proc/self/task"))
}

fn assert_closed(addr: SocketAddr) {
    UdpSocket::bind(addr).expect("the UDP port should be free");
    let refused = TcpStream::connect(addr).expect_err("nobody should listen");
    assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
}

/// Nodes that end in every way, with streams in every state.
async fn nodes_come_and_go<R: Runtime>() {
    let a = R::bind(options("a")).await.unwrap();
    let b = R::bind(options("b")).await.unwrap();
    let c = R::bind(options("c")).await.unwrap();
    let seeds = [a.advertise_addr().to_string()];
    for node in [&b, &c] {
        let joined = node.join(&seeds).await.unwrap();
        assert_eq!(joined.failed, []);
    }
    // One connection is silent, and one has sent part of a message.
    let silent = TcpStream::connect(a.bind_addr()).unwrap();
    let mut talking = TcpStream::connect(a.bind_addr()).unwrap();
    talking.write_all(&[0xb1, 100, 0, 0]).unwrap();
    eventually::<R>("both should be accepted", async || {
        a.stats().await.unwrap().sockets.streams_accepted >= 4
    })
    .await;
    // Three event loops, three accept tasks and the two connections.
    assert!(tasks() >= 8, "{} tasks are counted", tasks());
    // A join to an unresponsive peer is in flight.
    let deaf = UdpSocket::bind((serf_tests::loopback(), 0)).unwrap();
    let deaf = std::net::TcpListener::bind(deaf.local_addr().unwrap()).unwrap();
    let to = [deaf.local_addr().unwrap().to_string()];
    let dialled = b.stats().await.unwrap().sockets.streams_dialled;
    let stopping = async {
        eventually::<R>("b should dial", async || {
            b.stats().await.unwrap().sockets.streams_dialled > dialled
        })
        .await;
        b.shutdown().await;
    };
    let (joined, ()) = futures_lite::future::zip(b.join(&to), stopping).await;
    assert!(joined.is_err());
    c.leave().await.unwrap();
    assert_closed(c.bind_addr());
    a.shutdown().await;
    assert_closed(a.bind_addr());
    drop((silent, talking));
    for node in [a, b, c] {
        node.stopped().await;
    }
    assert_eq!(tasks(), 0, "tasks are left");
}

/// `kept`: files that the runtime itself leaves open whenever it ends.
fn leaves_nothing<R: Runtime>(runtime: &'static str, kept: usize) {
    // Warm up the runtime's process-wide resources.
    R::run(nodes_come_and_go::<R>());
    let outside = held();
    R::run(async move {
        // Warm up the resources of each instance.
        nodes_come_and_go::<R>().await;
        let before = settled::<R>((0, 0)).await;
        for _ in 0..3 {
            nodes_come_and_go::<R>().await;
        }
        let inside = settled::<R>(before).await;
        assert!(
            inside.0 <= before.0 && inside.1 <= before.1,
            "{runtime}: {before:?} files and threads, then {inside:?}"
        );
    });
    let mut after = held();
    for _ in 0..1000 {
        if after.0 <= outside.0 + kept && after.1 <= outside.1 {
            return;
        }
        // Idle pool threads exit after a while.
        std::thread::sleep(Duration::from_millis(10));
        after = held();
    }
    panic!("{runtime}: {outside:?} files and threads, then {after:?}");
}

/// Returns the resources in use once they are at most `wanted`, or after a timeout.
async fn settled<R: Runtime>(wanted: (usize, usize)) -> (usize, usize) {
    let mut least = held();
    for _ in 0..100 {
        if least.0 <= wanted.0 && least.1 <= wanted.1 {
            break;
        }
        R::sleep(Duration::from_millis(10)).await;
        let (files, threads) = held();
        least = (least.0.min(files), least.1.min(threads));
    }
    least
}

#[test]
fn nodes_that_have_stopped_leave_no_task_no_socket_and_no_thread() {
    leaves_nothing::<OneThread>("tokio", 0);
    leaves_nothing::<ManyThreads>("tokio with several threads", 0);
    leaves_nothing::<Smol>("smol", 0);
    leaves_nothing::<Compio>("compio", 0);
    // An executor of glommio 0.9 never closes the event descriptor by which other threads wake it.
    #[cfg(feature = "glommio")]
    if serf_tests::runtimes::glommio_runs() {
        leaves_nothing::<serf_tests::runtimes::Glommio>("glommio", 1);
    }
    leaves_nothing::<Mixed<0>>("all", 1);
}
