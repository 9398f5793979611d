//! The part of the suite that is about the operating system: socket buffers and options, address
//! families, the resolver and threads. Simulated runtimes do not run it.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::io::{ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use async_channel::bounded;
use futures_lite::future;
use serf_runtime::MemberEventKind::{Failed, Join};
use serf_runtime::{Config, Event, Handle, Status};

use crate::harness::{
    Runtime, cluster, eventually, fast, hears, join, loopback, member, options, sees, start, within,
};
use crate::populous::{MEMBERS, first_words, populous};
use crate::trouble::{aside, refused};

pub async fn s_49_a_peer_that_does_not_read_is_dropped<R: Runtime>() {
    // Long enough to read half a megabyte on a busy machine.
    let config = Config {
        stream_timeout: Duration::from_secs(2),
        ..fast()
    };
    let a = R::bind(options("a").config(config)).await.unwrap();
    let to = a.bind_addr();
    let mut stuck = aside::<R, _>("an exchange", async move || {
        let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None);
        let socket = socket.unwrap();
        // The response exceeds the socket buffers of both sides.
        socket.set_recv_buffer_size(4096).unwrap();
        // Built before connecting, so that it does not count against the stream timeout.
        let request = first_words(&mut populous(), to);
        socket.connect(&to.into()).unwrap();
        let mut stream = TcpStream::from(socket);
        stream.write_all(&request).unwrap();
        stream
    })
    .await;
    eventually::<R>("the state should be taken", async || {
        a.members().await.unwrap().len() > MEMBERS
    })
    .await;
    // Whatever is written to a connection that the other side has closed is answered with a reset.
    eventually::<R>("a should give up on its reader", async || {
        let written = stuck.write(b"?").map_err(|error| error.kind());
        matches!(
            written,
            Err(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
        )
    })
    .await;
    let b = start::<R>("b").await;
    join::<R>(&b, &a).await;
}

/// Sends datagrams to an address as fast as it can, until it is dropped.
struct Flood {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Flood {
    fn begin(to: SocketAddr) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            let socket = UdpSocket::bind((loopback(), 0)).unwrap();
            let noise: Vec<u8> = (0..=255).cycle().take(1400).collect();
            for len in (0..noise.len()).cycle() {
                if stopped.load(Ordering::Relaxed) {
                    return;
                }
                // Sends may fail while the address has no listener.
                let _ = socket.send_to(&noise[..len], to);
            }
        });
        Self {
            stop,
            thread: Some(thread),
        }
    }
}

impl Drop for Flood {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

pub async fn s_48_a_node_starts_and_joins_under_a_flood_of_datagrams<R: Runtime>() {
    let a = start::<R>("a").await;
    let addr = SocketAddr::from((loopback(), 7946));
    // It begins before there is a node.
    let flood = Flood::begin(addr);
    let b = R::bind(options("b").bind(addr.to_string())).await.unwrap();
    join::<R>(&b, &a).await;
    // Its timers still fire, and commands are answered.
    eventually::<R>("probes under the flood", async || {
        b.stats().await.unwrap().counters.probes >= 5
    })
    .await;
    let counters = b.stats().await.unwrap().counters;
    assert!(refused(&counters) > 0, "{counters:?}");
    drop(flood);
    sees::<R>(&a, "b", Status::Alive).await;
    sees::<R>(&b, "a", Status::Alive).await;
    let gone = within::<R, _>("leaving", b.leave()).await;
    assert!(gone.unwrap().complete);
}

pub async fn s_48_a_handler_that_blocks_delays_no_node_and_misses_nothing<R: Runtime>() {
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    let (mut slow, mut quick) = (a.events(), a.events());
    let (release, released) = std::sync::mpsc::channel::<()>();
    let (begun, began) = bounded(1);
    let handler = thread::spawn(move || {
        let mut names = Vec::new();
        while let Some(event) = future::block_on(slow.next()) {
            let Event::User(event) = event.expect("nothing is lost") else {
                continue;
            };
            if names.is_empty() {
                begun.send_blocking(()).unwrap();
                // The handler of the first event blocks until the test releases it.
                let _ = released.recv();
            }
            names.push(event.name.to_string());
        }
        names
    });
    let sent: Vec<String> = (0..20).map(|i| format!("event-{i}")).collect();
    for (i, name) in sent.iter().enumerate() {
        b.user_event(name, b"", false).await.unwrap();
        let hearing = async {
            loop {
                if let Some(Ok(Event::User(event))) = quick.next().await {
                    return event.name.to_string();
                }
            }
        };
        assert_eq!(&within::<R, _>("an event", hearing).await, name);
        if i == 0 {
            within::<R, _>("the handler", began.recv()).await.unwrap();
        }
    }
    let probes = a.stats().await.unwrap().counters.probes;
    eventually::<R>("a should go on probing", async || {
        a.stats().await.unwrap().counters.probes >= probes + 3
    })
    .await;
    sees::<R>(&b, "a", Status::Alive).await;
    drop(release);
    a.shutdown().await;
    assert_eq!(handler.join().unwrap(), sent);
}

/// Makes the node's UDP socket report unreachable peers, as some systems do by default. Returns
/// `false` if that is not supported.
#[cfg(target_os = "linux")]
fn report_refusals(node: &Handle, whether: bool) -> bool {
    use nix::sys::socket::{setsockopt, sockopt::Ipv4RecvErr};
    use rustix::process::{PidfdFlags, PidfdGetfdFlags, getpid, pidfd_getfd, pidfd_open};

    let this = pidfd_open(getpid(), PidfdFlags::empty()).unwrap();
    let mut found = false;
    for entry in std::fs::read_dir("/proc/self/fd").unwrap() {
        let number = entry.unwrap().file_name().into_string().unwrap();
        let number = number.parse().unwrap();
        let Ok(file) = pidfd_getfd(&this, number, PidfdGetfdFlags::empty()) else {
            continue;
        };
        let socket = socket2::SockRef::from(&file);
        let bound = socket.local_addr().ok().and_then(|addr| addr.as_socket());
        let datagrams = socket.r#type().ok() == Some(socket2::Type::DGRAM);
        if datagrams && bound == Some(node.bind_addr()) {
            setsockopt(&file, Ipv4RecvErr, &whether).unwrap();
            found = true;
        }
    }
    assert!(found, "no socket at {}", node.bind_addr());
    true
}

#[cfg(not(target_os = "linux"))]
fn report_refusals(_node: &Handle, _whether: bool) -> bool {
    false
}

pub async fn s_38_refusals_that_the_socket_reports_are_counted_and_the_node_goes_on<R: Runtime>() {
    let [a, b, c] = cluster::<R, 3>(["a", "b", "c"]).await;
    let reported = report_refusals(&a, true);
    c.shutdown().await;
    eventually::<R>("a should be told that nobody is there", async || {
        let sockets = a.stats().await.unwrap().sockets;
        !reported || sockets.receive_errors + sockets.send_errors >= 3
    })
    .await;
    sees::<R>(&a, "c", Status::Failed).await;
    report_refusals(&a, false);
    let before = a.stats().await.unwrap();
    eventually::<R>("a should go on probing, and be answered", async || {
        let stats = a.stats().await.unwrap();
        stats.counters.probes >= before.counters.probes + 5
    })
    .await;
    let mut events = b.events();
    a.user_event("still here", b"", false).await.unwrap();
    let hearing = async {
        while !matches!(events.next().await, Some(Ok(Event::User(event))) if &*event.name == "still here")
        {
        }
    };
    within::<R, _>("an event of a", hearing).await;
    sees::<R>(&a, "b", Status::Alive).await;
    sees::<R>(&b, "a", Status::Alive).await;
}

pub async fn a_name_is_resolved_to_all_its_addresses<R: Runtime>() {
    let a = R::bind(options("a").bind("127.0.0.1:0")).await.unwrap();
    let b = start::<R>("b").await;
    // On many machines this also resolves to `::1`, which has no listener.
    let seed = format!("localhost:{}", a.bind_addr().port());
    let joined = within::<R, _>("joining", b.join(&[seed])).await.unwrap();
    assert_eq!(joined.contacted, [a.bind_addr()]);
    sees::<R>(&a, "b", Status::Alive).await;
}

pub async fn a_cluster_runs_over_ipv6<R: Runtime>() {
    let a = R::bind(options("a").bind("[::1]:0")).await.unwrap();
    let b = R::bind(options("b").bind("[::1]:0")).await.unwrap();
    let mut events = a.events();
    join::<R>(&b, &a).await;
    hears::<R>(&mut events, Join, "b").await;
    assert_eq!(member(&a, "b").await.unwrap().addr(), b.bind_addr());
    b.shutdown().await;
    hears::<R>(&mut events, Failed, "b").await;
}

pub async fn a_node_bound_to_both_families_talks_to_ipv4<R: Runtime>() {
    let a = options("a").bind("[::]:0").advertise("127.0.0.1");
    let a = R::bind(a).await.unwrap();
    let b = start::<R>("b").await;
    let mut events = a.events();
    join::<R>(&b, &a).await;
    hears::<R>(&mut events, Join, "b").await;
    // Both the probes of each and the answers of the other get through.
    for node in [&a, &b] {
        eventually::<R>("some probes", async || {
            node.stats().await.unwrap().counters.probes >= 5
        })
        .await;
    }
    sees::<R>(&a, "b", Status::Alive).await;
    sees::<R>(&b, "a", Status::Alive).await;
    assert_eq!(a.stats().await.unwrap().sockets.send_errors, 0);
    b.shutdown().await;
    hears::<R>(&mut events, Failed, "b").await;
}

pub async fn a_node_bound_to_every_address_is_reached_over_ipv6<R: Runtime>() {
    let a = options("a").bind("0.0.0.0:0").advertise("[::1]");
    let a = R::bind(a).await.unwrap();
    let b = R::bind(options("b").bind("[::1]:0")).await.unwrap();
    join::<R>(&b, &a).await;
    sees::<R>(&a, "b", Status::Alive).await;
    sees::<R>(&b, "a", Status::Alive).await;
}
