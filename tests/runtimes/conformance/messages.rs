//! Direct messages, requests and restarts, on every adapter.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_lite::future::{or, poll_once};
use serf_runtime::{
    Cause, Config, Event, EventFilter, Events, Handle, MemberEventKind, Options, RequestError,
    SendError, StreamFailure,
};

use crate::harness::{Runtime, eventually, hears, options, rebind, within};
use crate::net::occupy;

/// Returns options with which no member is declared failed during a test.
pub(crate) fn patient(name: &str) -> Options {
    options(name).config(Config {
        probe_interval: Duration::from_secs(60),
        ..Config::lan()
    })
}

pub(crate) async fn joined<R: Runtime>(options: Options, seed: &Handle) -> Handle {
    let node = R::bind(options).await.unwrap();
    node.join_addrs(&[seed.bind_addr()]).await.unwrap();
    node
}

async fn next_message<R: Runtime>(events: &mut Events) -> Vec<u8> {
    loop {
        let event = within::<R, _>("a message should come", events.next()).await;
        if let Ok(Event::Message { payload, .. }) = event.unwrap() {
            return payload.to_vec();
        }
    }
}

/// Awaits futures concurrently, and returns their outputs in the order of completion.
pub(crate) async fn all<T>(futures: impl Iterator<Item: Future<Output = T>>) -> Vec<T> {
    let mut pending = Vec::from_iter(futures.map(Box::pin));
    let mut outputs = Vec::new();
    poll_fn(|cx| {
        pending.retain_mut(|it| it.as_mut().poll(cx).map(|it| outputs.push(it)).is_pending());
        match pending.is_empty() {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    })
    .await;
    outputs
}

/// Sends `count` messages at once, all of which must succeed.
pub(crate) async fn burst(sender: &Handle, to: &str, payload: &[u8], count: usize) {
    let results = all((0..count).map(|_| sender.send(to, payload))).await;
    results.into_iter().for_each(Result::unwrap);
}

pub async fn every_acknowledged_message_reaches_a_slow_application<R: Runtime>() {
    let receiver = R::bind(Options {
        event_capacity: 1,
        ..patient("receiver")
    })
    .await
    .unwrap();
    let mut events = receiver.events();
    let sender = joined::<R>(patient("sender"), &receiver).await;
    for _ in 0..16 {
        burst(&sender, "receiver", b"job", 64).await;
        receiver.set_state("noise", "").await.unwrap();
    }
    let full = SendError::Unacknowledged(StreamFailure::QueueFull);
    assert_eq!(sender.send("receiver", &[0; 2_000]).await, Err(full));
    for _ in 0..1_024 {
        assert_eq!(next_message::<R>(&mut events).await, b"job");
    }
    sender.send("receiver", b"more").await.unwrap();
    assert_eq!(next_message::<R>(&mut events).await, b"more");
}

pub async fn a_burst_of_large_messages_arrives_whole<R: Runtime>() {
    let receiver = R::bind(patient("receiver")).await.unwrap();
    let sender = joined::<R>(patient("sender"), &receiver).await;
    within::<R, _>("the burst", burst(&sender, "receiver", &[1; 20_000], 200)).await;
    let counters = receiver.stats().await.unwrap().counters;
    assert_eq!((counters.messages, counters.refused_streams), (200, 0));
}

pub async fn a_hung_member_blocks_no_other_and_dropped_sends_free_their_slots<R: Runtime>() {
    let sender = R::bind(patient("sender")).await.unwrap();
    let _well = joined::<R>(patient("well"), &sender).await;
    let hung = joined::<R>(patient("hung"), &sender).await;
    hung.shutdown().await;
    let mut mute = None;
    eventually::<R>("the address should be free", async || {
        mute = occupy(hung.bind_addr()).await.ok();
        mute.is_some()
    })
    .await;
    for sent in 1..=300 {
        assert_eq!(poll_once(sender.send("hung", b"request")).await, None);
        assert_eq!(sender.stats().await.unwrap().counters.messages_sent, sent);
    }
    sender.send("well", b"request").await.unwrap();
}

pub async fn a_node_with_a_fixed_seed_can_restart<R: Runtime>() {
    let peer = R::bind(patient("peer")).await.unwrap();
    let mut events = peer.events();
    let mut options = patient("node").seed([7; 32]);
    for run in ["first", "second", "third"] {
        let (node, _) = rebind::<R>(options.clone()).await;
        options.bind = node.bind_addr().to_string();
        node.set_state("run", run).await.unwrap();
        node.join_addrs(&[peer.bind_addr()]).await.unwrap();
        node.send("peer", run.as_bytes()).await.unwrap();
        assert_eq!(next_message::<R>(&mut events).await, run.as_bytes());
        eventually::<R>("the new state should arrive", async || {
            peer.state("node")
                .await
                .unwrap()
                .is_some_and(|it| it.get("run") == Some(run))
        })
        .await;
        node.shutdown().await;
    }
}

pub async fn a_request_gets_its_reply_or_an_error_with_the_cause<R: Runtime>() {
    let server = R::bind(patient("server")).await.unwrap();
    let client = joined::<R>(patient("client"), &server).await;
    let mut default = server.events();
    let request = async |payload: &[u8], timeout| {
        within::<R, _>("the request", client.request("server", payload, timeout)).await
    };
    let unanswered = |why| Err(RequestError::Unanswered(why));
    assert_eq!(
        request(b"", Duration::MAX).await,
        unanswered(StreamFailure::NoHandler)
    );

    let mut requests = server.subscribe([EventFilter::Requests]);
    // An application never receives the requests of agents.
    assert_eq!(
        request(b"\xff\x00serf-agent\x00\x9d\xc1\x7efailed\n", Duration::MAX).await,
        unanswered(StreamFailure::NoHandler)
    );
    let brief = Duration::from_millis(50);
    assert_eq!(
        request(b"", brief).await,
        unanswered(StreamFailure::TimedOut)
    );
    let echo = async {
        while let Some(Ok(Event::Request(request))) = requests.next().await {
            assert_eq!(request.from, "client");
            server.reply(&request, &request.payload).await.unwrap();
        }
        panic!("only requests are selected");
    };
    let ask = async {
        for size in [0, 2_000, 3_000_000] {
            let payload = vec![7; size];
            assert!(*request(&payload, Duration::MAX).await.unwrap() == *payload);
        }
    };
    or(echo, ask).await;
    let refused = request(&vec![0; 9 << 20], brief).await.unwrap_err();
    assert_eq!(
        refused.to_string(),
        "message exceeds limit of 8388608 bytes"
    );

    server.shutdown().await;
    while let Some(event) = default.next().await {
        assert!(!matches!(event, Ok(Event::Request(_))));
    }
}

pub async fn a_quick_restart_is_an_update_with_a_new_run_id<R: Runtime>() {
    let peer = R::bind(patient("peer")).await.unwrap();
    let options = patient("node").seed([7; 32]);
    let first = joined::<R>(options.clone(), &peer).await;
    let (view, mut events) = (peer.view().await.unwrap(), peer.events());
    let first_id = view.members()["node"].run_id();
    first.shutdown().await;

    let (second, mut own) = rebind::<R>(options.bind(first.bind_addr().to_string())).await;
    let id = hears::<R>(&mut own, MemberEventKind::Join, "node")
        .await
        .member
        .run_id();
    second.join_addrs(&[peer.bind_addr()]).await.unwrap();
    let update = hears::<R>(&mut events, MemberEventKind::Update, "node").await;
    assert_eq!(
        (update.cause, update.member.run_id()),
        (Cause::Restarted, id)
    );
    assert!(id.is_some() && id != first_id && id == view.members()["node"].run_id());
}

pub async fn requests_wait_for_a_slot_and_time_out_meanwhile<R: Runtime>() {
    const CALLS: u32 = 600;
    let server = R::bind(patient("server")).await.unwrap();
    let mut requests = server.subscribe([EventFilter::Requests]);
    let client = joined::<R>(patient("client"), &server).await;
    let ask = async |n: u32, timeout| {
        let reply = client.request("server", &n.to_be_bytes(), timeout).await;
        reply.map(|it| assert_eq!(*it, n.to_be_bytes()))
    };
    let mut replies = within::<R, _>("the requests", async {
        let echo = async {
            while let Some(Ok(Event::Request(request))) = requests.next().await {
                server.reply(&request, &request.payload).await.unwrap();
            }
            panic!("only requests are selected");
        };
        or(echo, all((0..CALLS).map(|n| ask(n, Duration::MAX)))).await
    })
    .await;
    replies.dedup();
    assert_eq!(replies, [Ok(())]);

    // Nothing replies any more, so these keep all 256 slots.
    let blocking = async {
        let replies = all((0..256).map(|n| ask(n, Duration::MAX))).await;
        panic!("{replies:?}");
    };
    let sent = async || client.stats().await.unwrap().counters.messages_sent;
    let waiting = async {
        let full = u64::from(CALLS) + 256;
        eventually::<R>("the slots should fill", async || sent().await == full).await;
        let late = within::<R, _>("the timeout", ask(0, Duration::from_millis(50))).await;
        assert_eq!(late, Err(RequestError::Unanswered(StreamFailure::TimedOut)));
        assert_eq!(sent().await, full);
    };
    or(blocking, waiting).await;
}
