//! The part of the suite about peers, networks and programs that misbehave.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::thread;
use std::time::Duration;

use async_channel::bounded;
use futures_lite::future;
use serf_core::Outcome;
use serf_runtime::MemberEventKind::{Failed, Join};
use serf_runtime::{
    Config, Counters, Event, Handle, JoinError, SeedFailureReason, Status, StreamFailure,
};
use serf_turmoil::turmoil::in_simulation;

use crate::harness::{
    Runtime, cluster, eventually, fast, hears, join, member, options, rebind, sees, start, within,
};
use crate::net::{Connection, Datagrams};
use crate::populous::{MEMBERS, exchange_state};
use crate::proxy::{Fault, with_proxies};

/// Runs work that would stall the test's nodes on a thread. In a simulation, it takes no time anyway.
pub(crate) async fn aside<R: Runtime, T: Send + 'static>(
    what: &str,
    work: impl AsyncFnOnce() -> T + Send + 'static,
) -> T {
    if in_simulation() || serf_sim_runtime::conformance::is_running() {
        return within::<R, _>(what, work()).await;
    }
    let (done, result) = bounded(1);
    let thread = thread::spawn(move || {
        let _ = done.send_blocking(future::block_on(work()));
    });
    let result = within::<R, _>(what, result.recv()).await;
    thread.join().unwrap();
    result.unwrap()
}

/// A node that gives up on streams soon.
async fn impatient<R: Runtime>(name: &str) -> Handle {
    let config = Config {
        stream_timeout: Duration::from_millis(300),
        ..fast()
    };
    R::bind(options(name).config(config)).await.unwrap()
}

/// Why joining through this address fails.
async fn join_failure<R: Runtime>(node: &Handle, through: SocketAddr) -> SeedFailureReason {
    let joined = within::<R, _>("joining", node.join(&[through.to_string()])).await;
    match joined {
        Err(JoinError::Unreachable(mut failed)) => failed.remove(0).reason,
        other => panic!("unexpected {other:?}"),
    }
}

pub async fn a_stream_that_stalls_is_given_up_by_both_sides<R: Runtime>() {
    let (a, b) = (impatient::<R>("a").await, impatient::<R>("b").await);
    let timed_out = SeedFailureReason::Exchange(StreamFailure::TimedOut);
    with_proxies(a.advertise_addr(), Fault::Stall, async |proxies| {
        for (n, through) in proxies.into_iter().enumerate() {
            assert_eq!(join_failure::<R>(&b, through).await, timed_out, "proxy {n}");
        }
        eventually::<R>("a should give up waiting for b", async || {
            a.stats().await.unwrap().counters.timed_out_streams >= 2
        })
        .await;
    })
    .await;
    // Their timeouts are short, so on a busy machine this may take several attempts.
    let seeds = [a.advertise_addr().to_string()];
    eventually::<R>("b should get in", async || b.join(&seeds).await.is_ok()).await;
    sees::<R>(&a, "b", Status::Alive).await;
}

pub async fn a_stream_that_is_cut_fails_at_once_and_the_next_works<R: Runtime>() {
    let (a, b) = (start::<R>("a").await, start::<R>("b").await);
    let reset = SeedFailureReason::Exchange(StreamFailure::Reset);
    with_proxies(a.advertise_addr(), Fault::Cut, async |proxies| {
        for (n, through) in proxies.into_iter().enumerate() {
            assert_eq!(join_failure::<R>(&b, through).await, reset, "proxy {n}");
        }
    })
    .await;
    join::<R>(&b, &a).await;
    sees::<R>(&a, "b", Status::Alive).await;
}

pub async fn a_large_state_is_exchanged_both_ways<R: Runtime>() {
    let (a, b) = (start::<R>("a").await, start::<R>("b").await);
    let to = a.bind_addr();
    let outcome = aside::<R, _>("the exchange", move || exchange_state(to)).await;
    let (contacted, failed) = (vec![to], vec![]);
    assert_eq!(outcome, Outcome::Join { contacted, failed });
    assert_eq!(a.members().await.unwrap().len(), MEMBERS + 1);
    // Now from a node of the runtime to another.
    join::<R>(&b, &a).await;
    assert_eq!(b.members().await.unwrap().len(), MEMBERS + 2);
    let received = b.stats().await.unwrap().counters.stream_bytes_received;
    assert!(received > 480 * MEMBERS as u64, "{received}");
}

pub async fn a_subscriber_gets_an_event_for_each_member_of_a_large_cluster<R: Runtime>() {
    let options = options("a").event_capacity(MEMBERS / 4);
    let a = R::bind(options).await.unwrap();
    let (mut events, to) = (a.events(), a.bind_addr());
    let joining = aside::<R, _>("the exchange", move || exchange_state(to));
    let hearing = async {
        let mut joined = 0;
        while joined < MEMBERS {
            let event = events.next().await.unwrap().expect("none is missed");
            joined += usize::from(matches!(
                &event,
                Event::Member(change)
                    if change.kind == Join && change.member.name().starts_with("member-")
            ));
        }
    };
    let hearing = within::<R, _>("the news of all members", hearing);
    future::zip(joining, hearing).await;
}

pub async fn s_49_a_peer_that_drips_is_dropped<R: Runtime>() {
    let a = impatient::<R>("a").await;
    let dripping = Connection::open(a.bind_addr()).await.unwrap();
    // A frame of 1 MiB that trickles in byte by byte.
    dripping.write(b"\xb1\0\0\x10\0").await.unwrap();
    eventually::<R>("a should give up on it", async || {
        let written = dripping.write(b"?").await.map_err(|error| error.kind());
        matches!(
            written,
            Err(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
        )
    })
    .await;
    let counters = a.stats().await.unwrap().counters;
    assert_eq!(counters.timed_out_streams, 1, "{counters:?}");
}

/// Counts all kinds of invalid input that were dropped.
pub(crate) fn refused(counters: &Counters) -> u64 {
    counters.dropped_empty
        + counters.dropped_foreign
        + counters.dropped_corrupt
        + counters.dropped_truncated
        + counters.dropped_malformed
}

pub async fn s_50_what_was_meant_for_a_node_that_is_gone_does_no_harm<R: Runtime>() {
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    let mut events = b.events();
    let addr = a.bind_addr();
    a.shutdown().await;
    // Another node takes over the address while b still probes the old holder.
    let (c, _) = rebind::<R>(options("c").bind(addr.to_string())).await;
    hears::<R>(&mut events, Failed, "a").await;
    eventually::<R>("pings for a should reach c", async || {
        c.stats().await.unwrap().counters.dropped_misdirected >= 1
    })
    .await;
    assert_eq!(c.local().await.unwrap().status(), Status::Alive);
    join::<R>(&c, &b).await;
    sees::<R>(&b, "c", Status::Alive).await;
    sees::<R>(&b, "a", Status::Failed).await;
    assert_eq!(member(&b, "c").await.unwrap().addr(), addr);
}

pub async fn s_38_datagrams_that_cannot_be_sent_are_counted<R: Runtime>() {
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    // A socket of IPv4 cannot send to it.
    let c = options("c").advertise("[2001:db8::1]:7946");
    let c = R::bind(c).await.unwrap();
    join::<R>(&c, &a).await;
    eventually::<R>("sending to c should fail", async || {
        a.stats().await.unwrap().sockets.send_errors >= 1
    })
    .await;
    sees::<R>(&a, "c", Status::Failed).await;
    sees::<R>(&a, "b", Status::Alive).await;
    sees::<R>(&b, "a", Status::Alive).await;
}

pub async fn garbage_is_counted_and_does_no_harm<R: Runtime>() {
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    let before = a.stats().await.unwrap().counters;
    let socket = Datagrams::bind().await;
    for len in [0, 1, 2, 20, 1400, 9000] {
        let noise: Vec<u8> = (0..len).map(|i| (i * 31 % 251) as u8).collect();
        socket.send(&noise, a.bind_addr());
        let stream = Connection::open(a.bind_addr()).await.unwrap();
        // The node may hang up on the way.
        let _ = stream.write(&noise).await;
    }
    eventually::<R>("garbage should be counted", async || {
        let counters = a.stats().await.unwrap().counters;
        let dropped = |c: &Counters| refused(c) + c.failed_streams;
        dropped(&counters) >= dropped(&before) + 5
    })
    .await;
    sees::<R>(&a, "b", Status::Alive).await;
    sees::<R>(&b, "a", Status::Alive).await;
}

pub async fn no_datagram_is_lost_to_calls_that_interrupt_the_wait_for_it<R: Runtime>() {
    let a = start::<R>("a").await;
    let socket = Datagrams::bind().await;
    for sent in 0..500 {
        // Each call wakes the node, which then waits for datagrams anew.
        let dropped = a.stats().await.unwrap().counters.dropped_foreign;
        assert!(dropped <= sent, "{dropped} of {sent}");
        socket.send(b"?", a.bind_addr());
    }
    eventually::<R>("all should come", async || {
        a.stats().await.unwrap().counters.dropped_foreign == 500
    })
    .await;
}

pub async fn idle_connections_do_not_lock_others_out<R: Runtime>() {
    let config = Config {
        max_inbound_streams: 4,
        stream_timeout: Duration::from_millis(300),
        ..fast()
    };
    let a = R::bind(options("a").config(config)).await.unwrap();
    let mut idle = Vec::new();
    for _ in 0..32 {
        idle.push(Connection::open(a.bind_addr()).await.unwrap());
    }
    let b = start::<R>("b").await;
    let seeds = [a.advertise_addr().to_string()];
    eventually::<R>("b should get in", async || b.join(&seeds).await.is_ok()).await;
    eventually::<R>("most should be refused, the others time out", async || {
        let stats = a.stats().await.unwrap();
        stats.sockets.refused_connections >= 1 && stats.counters.timed_out_streams >= 4
    })
    .await;
    for stream in idle {
        let end = within::<R, _>("the stream should be closed", stream.read(&mut [0])).await;
        let end = end.map_err(|error| error.kind());
        assert!(
            matches!(end, Ok(0) | Err(ErrorKind::ConnectionReset)),
            "{end:?}"
        );
    }
}
