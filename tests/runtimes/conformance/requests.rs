//! Requests under overload and across leaves and restarts, on every adapter.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::{or, zip};
use serf_runtime::{
    Config, Event, EventFilter, Events, Handle, JoinOptions, Options, Request, RequestError,
    SendError, Sharing, StreamFailure,
};

use crate::harness::{Runtime, eventually, options, rebind, within};
use crate::messages::{all, burst, joined, patient};

const BRIEF: Duration = Duration::from_millis(50);
const LONG: Duration = Duration::from_secs(20);

/// Returns options with which only a prompt answer ends a call: a second attempt would come after the test's patience.
fn unrepeating(name: &str) -> Options {
    options(name).config(Config {
        probe_interval: Duration::from_secs(120),
        probe_timeout: Duration::from_secs(40),
        gossip_interval: Duration::from_millis(10),
        ..Config::lan()
    })
}

/// Returns options with which a leave is quick, and no member is declared failed.
fn leaving(name: &str, broadcast_timeout: Duration) -> Options {
    options(name).config(Config {
        probe_interval: Duration::from_secs(60),
        gossip_interval: Duration::from_millis(10),
        leave_propagate_delay: Duration::ZERO,
        broadcast_timeout,
        ..Config::lan()
    })
}

/// Starts a server with a subscription to requests, and a client.
async fn pair<R: Runtime>(options: impl Fn(&str) -> Options) -> (Handle, Events, Handle) {
    let server = R::bind(options("server")).await.unwrap();
    let requests = server.subscribe([EventFilter::Requests]);
    let client = joined::<R>(options("client"), &server).await;
    (server, requests, client)
}

async fn next_request<R: Runtime>(requests: &mut Events) -> Request {
    match within::<R, _>("a request should come", requests.next()).await {
        Some(Ok(Event::Request(request))) => request,
        other => panic!("{other:?}"),
    }
}

async fn has_received<R: Runtime>(server: &Handle, count: u64) {
    eventually::<R>("the requests should arrive", async || {
        server.stats().await.unwrap().counters.messages == count
    })
    .await;
}

/// Lets a request expire unread at the server, which has received `earlier` ones.
async fn expire_one<R: Runtime>(client: &Handle, server: &Handle, earlier: u64) {
    let reply = client.request("server", b"expired", BRIEF).await;
    assert_eq!(reply, unanswered(StreamFailure::TimedOut));
    has_received::<R>(server, earlier + 1).await;
    server.sleep(BRIEF).await.unwrap();
}

fn unanswered(why: StreamFailure) -> Result<Arc<[u8]>, RequestError> {
    Err(RequestError::Unanswered(why))
}

pub async fn a_handler_gets_no_expired_request_and_knows_its_deadline<R: Runtime>() {
    let (server, mut requests, client) = pair::<R>(patient).await;
    expire_one::<R>(&client, &server, 0).await;
    let serve = async {
        let request = next_request::<R>(&mut requests).await;
        assert_eq!(*request.payload, *b"fresh");
        server.sleep(BRIEF).await.unwrap();
        // On turmoil, only a task on the node's host can read its clock.
        let (handle, copy) = (server.clone(), request.clone());
        let left = server.spawn(async move { handle.time_left(&copy) }).await;
        assert!(
            (LONG / 2..=LONG - BRIEF).contains(&left.unwrap()),
            "{left:?}"
        );
        server.reply(&request, b"").await.unwrap();
    };
    let (reply, ()) = zip(client.request("server", b"fresh", LONG), serve).await;
    reply.unwrap();
}

pub async fn an_overloaded_server_refuses_at_once<R: Runtime>() {
    const WAITING: u64 = 250;
    let (server, _requests, client) = pair::<R>(unrepeating).await;
    let waiting = async {
        let ask = |_| client.request("server", b"", Duration::MAX);
        panic!("{:?}", all((0..WAITING).map(ask)).await);
    };
    let refused = async {
        has_received::<R>(&server, WAITING).await;
        expire_one::<R>(&client, &server, WAITING).await;
        // At one read in 50 ms or less, the queue takes longer than this.
        client.request("server", b"", LONG / 2).await
    };
    assert_eq!(
        or(waiting, refused).await,
        unanswered(StreamFailure::QueueFull)
    );
}

pub async fn messages_that_no_subscriber_selects_block_no_request<R: Runtime>() {
    let (server, mut requests, client) = pair::<R>(unrepeating).await;
    for _ in 0..16 {
        within::<R, _>("the burst", burst(&client, "server", b"hint", 64)).await;
    }
    let refused = within::<R, _>("the refusal", client.send("server", b"hint")).await;
    let full = SendError::Unacknowledged(StreamFailure::QueueFull);
    assert_eq!(refused, Err(full));

    let serve = async {
        let request = next_request::<R>(&mut requests).await;
        server.reply(&request, b"").await.unwrap();
    };
    let (reply, ()) = zip(client.request("server", b"", LONG), serve).await;
    reply.unwrap();
}

/// Only for simulators, because a real node on another thread may be in the middle of a turn.
pub async fn a_message_is_accepted_as_soon_as_there_is_room<R: Runtime>() {
    let (server, _, client) = pair::<R>(unrepeating).await;
    for _ in 0..16 {
        within::<R, _>("the burst", burst(&client, "server", b"hint", 64)).await;
    }
    // Lets the last acks arrive, since any input would make the server look for room.
    R::sleep(10 * BRIEF).await;
    let mut messages = server.subscribe([EventFilter::Messages]);
    let hint = within::<R, _>("a message should wait", messages.next()).await;
    assert!(matches!(hint, Some(Ok(Event::Message { .. }))), "{hint:?}");
    let sent = within::<R, _>("the receipt", client.send("server", b"hint")).await;
    sent.unwrap();
}

pub async fn a_leave_first_delivers_its_replies<R: Runtime>() {
    const SIZE: usize = 4 << 20;
    let (server, mut requests, client) = pair::<R>(|name| leaving(name, LONG)).await;
    let serve = async {
        let request = next_request::<R>(&mut requests).await;
        server.reply(&request, &vec![7; SIZE]).await.unwrap();
        within::<R, _>("the leave", server.leave()).await.unwrap()
    };
    let (reply, left) = zip(client.request("server", b"", LONG), serve).await;
    assert_eq!(reply.map(|it| it.len()), Ok(SIZE));
    assert!(left.complete);
}

pub async fn a_leave_that_reaches_no_member_is_incomplete<R: Runtime>() {
    let (server, _, client) = pair::<R>(|name| leaving(name, 10 * BRIEF)).await;
    server.shutdown().await;
    let left = within::<R, _>("the leave", client.leave()).await.unwrap();
    assert!(!left.complete);
}

pub async fn a_request_ends_when_its_server_restarts<R: Runtime>() {
    let (server, mut requests, client) = pair::<R>(unrepeating).await;
    let restart = async {
        next_request::<R>(&mut requests).await;
        // The request's receipt travels with this message at the latest.
        server.send("client", b"").await.unwrap();
        server.shutdown().await;
        let again = unrepeating("server").bind(server.bind_addr().to_string());
        let (again, _) = rebind::<R>(again).await;
        let seeds = [client.bind_addr().to_string()];
        again.join_with(&seeds, JoinOptions::new()).await.unwrap();
        again
    };
    let call = client.request("server", b"", Duration::MAX);
    let (reply, _server) = within::<R, _>("the call should end", zip(call, restart)).await;
    assert_eq!(reply, unanswered(StreamFailure::MemberGone));
}

pub async fn a_request_ends_when_its_subscription_is_dropped<R: Runtime>() {
    let (server, requests, client) = pair::<R>(unrepeating).await;
    let give_up = async {
        has_received::<R>(&server, 1).await;
        drop(requests);
    };
    let call = client.request("server", b"", Duration::MAX);
    let (reply, ()) = within::<R, _>("the call should end", zip(call, give_up)).await;
    assert_eq!(reply, unanswered(StreamFailure::NoHandler));
}

pub async fn a_dropped_request_is_withdrawn_unless_it_has_been_sent<R: Runtime>() {
    const SLOTS: u64 = 256;
    let (server, _, client) = pair::<R>(unrepeating).await;
    // No request reaches a server that is down, so they wait on the link or for a slot.
    server.shutdown().await;
    let calls = async {
        let ask = |_| client.request("server", &[0; 500], Duration::MAX);
        panic!("{:?}", all((0..300).map(ask)).await);
    };
    let give_up = eventually::<R>("the slots should fill", async || {
        client.stats().await.unwrap().counters.messages_sent == SLOTS
    });
    or(calls, give_up).await;
    eventually::<R>("the requests should end", async || {
        client.stats().await.unwrap().counters.failed_messages >= SLOTS
    })
    .await;
    // The datagrams that have left must not find the next server.
    R::sleep(BRIEF).await;

    let again = unrepeating("server").bind(server.bind_addr().to_string());
    let (server, _) = rebind::<R>(again).await;
    let mut requests = server.subscribe([EventFilter::Requests]);
    let seeds = [client.bind_addr().to_string()];
    server.join_with(&seeds, JoinOptions::new()).await.unwrap();
    let serve = async {
        let request = next_request::<R>(&mut requests).await;
        assert!(*request.payload == *b"wanted", "a dropped request has come");
        server.reply(&request, b"").await.unwrap();
    };
    let (reply, ()) = zip(client.request("server", b"wanted", LONG), serve).await;
    reply.unwrap();
    assert_eq!(server.stats().await.unwrap().counters.messages, 1);
}

pub async fn each_request_goes_to_one_of_the_subscribers_that_share_them<R: Runtime>() {
    let (server, _, client) = pair::<R>(patient).await;
    let by_key = Sharing::by_key(3, |_, payload| u64::from(payload[0]) * 2);
    for (sharing, expected) in [(Sharing::in_turn(3), [0, 1, 2, 0]), (by_key, [0, 2, 1, 0])] {
        let mut shared = server.subscribe_shared([EventFilter::Requests], sharing);
        for (number, subscriber) in (0..).zip(expected) {
            let payload = [number];
            let serve = async {
                // A copy of an earlier request would come first.
                let request = next_request::<R>(&mut shared[subscriber]).await;
                server.reply(&request, &request.payload).await.unwrap();
            };
            let (reply, ()) = zip(client.request("server", &payload, LONG), serve).await;
            assert_eq!(*reply.unwrap(), payload);
        }
    }
}

pub async fn a_subscriber_that_is_stuck_gets_no_request_while_another_waits<R: Runtime>() {
    let (server, _, client) = pair::<R>(patient).await;
    let shared = server.subscribe_shared([EventFilter::Requests], Sharing::in_turn(2));
    let [_stuck, mut working] = shared.try_into().unwrap();
    for _ in 0..4 {
        let serve = async {
            let request = next_request::<R>(&mut working).await;
            server.reply(&request, b"").await.unwrap();
        };
        // The subscriber waits before the request is sent.
        let ((), reply) = zip(serve, client.request("server", b"", LONG)).await;
        reply.unwrap();
    }
}
