//! The conveniences for services, on every adapter: retried joins, admission, views, streams and tags.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_lite::{StreamExt as _, future};
use serf_runtime::{
    Answer, EndError, Event, EventFilter, Events, JoinError, Key, Keyring, Name, QueryParams,
    SeedFailureReason, Status, Stopped, StreamFailure,
};

use crate::harness::{
    Runtime, cluster, eventually, join, options, rebind, released, sees, start, unhurried, within,
};

pub async fn a_node_that_loses_its_name_ends_with_the_reason<R: Runtime>() {
    let [a, b, _c] = cluster::<R, 3>(["a", "b", "c"]).await;
    let twin = R::bind(unhurried("b")).await.unwrap();
    join::<R>(&twin, &a).await;
    let end = within::<R, _>("it should end", twin.ended()).await;
    let (name, rival) = (b.name().clone(), b.advertise_addr());
    let reason = EndError::NameTaken { name, rival };
    assert_eq!(end, Err(reason.clone()));
    assert!(reason.to_string().contains("has the name 'b' and won"));
    b.leave().await.unwrap();
    assert_eq!(b.ended().await, Ok(()));
    a.shutdown().await;
    assert_eq!(a.ended().await, Ok(()));
}

pub async fn a_join_goes_on_until_a_seed_is_there<R: Runtime>() {
    let early = start::<R>("early").await;
    // Its address is free again, and has no listener.
    let place = start::<R>("place").await;
    let seed = place.bind_addr();
    place.shutdown().await;
    released::<R>(seed).await;
    let refused = early.join_addrs(&[seed]).await.unwrap_err();
    assert!(
        refused.to_string().contains("connection refused"),
        "{refused}"
    );

    let seeds = [seed.to_string()];
    let joining = early.join_retrying(&seeds, Duration::from_millis(20));
    let late = async {
        R::sleep(Duration::from_millis(100)).await;
        rebind::<R>(options("late").bind(seed.to_string())).await.0
    };
    let (joined, late) = within::<R, _>("joining", future::zip(joining, late)).await;
    assert_eq!(joined.unwrap().contacted, [seed]);
    sees::<R>(&late, "early", Status::Alive).await;

    late.shutdown().await;
    let mut attempts = 0;
    let thrice = |_: &JoinError| {
        attempts += 1;
        (attempts < 3).then_some(Duration::ZERO)
    };
    early.join_while(&seeds, false, thrice).await.unwrap_err();
    assert_eq!(attempts, 3);
    let nobody = early.join_retrying::<&str>(&[], Duration::ZERO).await;
    assert!(matches!(nobody, Err(JoinError::Call(_))), "{nobody:?}");
    let joining = early.join_retrying(&["nowhere.invalid"], Duration::from_secs(3600));
    let stopping = async {
        R::sleep(Duration::from_millis(50)).await;
        early.shutdown().await;
    };
    let (joined, ()) = within::<R, _>("giving up", future::zip(joining, stopping)).await;
    assert_eq!(joined.unwrap_err(), JoinError::from(Stopped));
}

pub async fn a_join_with_other_keys_names_them<R: Runtime>() {
    let keys = |fill| Keyring::new(Key::new(&[fill; 32]).unwrap());
    let plain = || options("a");
    let with = |fill| options("a").keyring(keys(fill));
    for (ours, theirs) in [(with(1), with(2)), (with(1), plain()), (plain(), with(1))] {
        let seed = R::bind(theirs).await.unwrap();
        let node = R::bind(ours).await.unwrap();
        let joined = within::<R, _>("joining", node.join_addrs(&[seed.bind_addr()])).await;
        let Err(JoinError::Unreachable(failed)) = joined else {
            panic!("{joined:?}");
        };
        let reason = SeedFailureReason::Exchange(StreamFailure::Undecryptable);
        assert_eq!(failed[0].reason, reason);
    }
}

pub async fn all_events_of_a_burst_arrive<R: Runtime>() {
    const EVENTS: u32 = 1000;
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    let mut events = b.events();
    let sending = async {
        for n in 0..EVENTS {
            a.user_event("invalidate", &n.to_be_bytes(), false)
                .await
                .unwrap();
        }
    };
    let mut heard = BTreeSet::new();
    let listening = async {
        while heard.len() < EVENTS as usize {
            if let Event::User(event) = events.next().await.unwrap().unwrap() {
                heard.insert(event.payload);
            }
        }
    };
    within::<R, _>("all should arrive", future::zip(sending, listening)).await;
}

pub async fn a_refused_node_cannot_join_and_receives_the_reason<R: Runtime>() {
    let picky = options("a").admit(|newcomer| match newcomer.tag("env") {
        Some(env) if env == "test" => Ok(()),
        _ => Err("this is the test cluster".to_owned()),
    });
    let (a, mut at_a) = R::bind_with_events(picky).await.unwrap();
    let b = R::bind(options("b").tag("env", "test")).await.unwrap();
    join::<R>(&b, &a).await;
    sees::<R>(&a, "b", Status::Alive).await;

    let (c, mut at_c) = R::bind_with_events(options("c")).await.unwrap();
    let joined = within::<R, _>("joining", c.join_addrs(&[a.bind_addr()])).await;
    let Err(JoinError::Unreachable(failed)) = joined else {
        panic!("{joined:?}");
    };
    let refused = SeedFailureReason::NotAdmitted("not admitted: this is the test cluster".into());
    assert_eq!(failed[0].reason, refused);
    let listening = async {
        loop {
            if let Event::Declined { reason, .. } = at_c.next().await.unwrap().unwrap() {
                return reason;
            }
        }
    };
    let reason = within::<R, _>("the reason", listening).await;
    assert_eq!(reason, "not admitted: this is the test cluster");
    let listening = async {
        loop {
            if let Event::Excluded { name, why, .. } = at_a.next().await.unwrap().unwrap() {
                return (name, why.to_string());
            }
        }
    };
    let (name, why) = within::<R, _>("the refusal", listening).await;
    assert_eq!(name, "c");
    assert_eq!(why, "it was not admitted: this is the test cluster");
    assert_eq!(a.members().await.unwrap().len(), 2);
    assert_eq!(c.members().await.unwrap().len(), 1);
}

async fn next_message<R: Runtime>(events: &mut Events) -> (Name, Arc<[u8]>) {
    let listening = async {
        loop {
            if let Event::Message { from, payload } = events.next().await.unwrap().unwrap() {
                return (from, payload);
            }
        }
    };
    within::<R, _>("a message should come", listening).await
}

pub async fn a_message_of_any_size_reaches_one_member_or_ends_with_the_reason<R: Runtime>() {
    let [a, b, c] = cluster::<R, 3>(["a", "b", "c"]).await;
    let (mut at_b, mut at_c) = (b.events(), c.events());
    for size in [0, 100, 5_000, 3_000_000] {
        let sent: Vec<u8> = (0..size).map(|n| (n % 251) as u8).collect();
        within::<R, _>("sending", a.send("b", &sent)).await.unwrap();
        let (from, payload) = next_message::<R>(&mut at_b).await;
        assert_eq!((from.as_str(), &payload[..]), ("a", &sent[..]));
    }
    a.send("c", b"x").await.unwrap();
    // It had none of those before.
    assert_eq!(*next_message::<R>(&mut at_c).await.1, *b"x");

    let refused = a.send("nobody", b"x").await.unwrap_err().to_string();
    assert_eq!(refused, "no member 'nobody' is known");
    let refused = a
        .send("b", &vec![0; 9 << 20])
        .await
        .unwrap_err()
        .to_string();
    assert_eq!(refused, "message exceeds limit of 8388608 bytes");
    b.leave().await.unwrap();
    sees::<R>(&a, "b", Status::Left).await;
    let refused = a.send("b", b"x").await.unwrap_err().to_string();
    assert_eq!(refused, "the member 'b' has left");
    // It stops before any peer notices.
    c.shutdown().await;
    let lost = within::<R, _>("giving up", a.send("c", b"x")).await;
    assert!(lost.is_err(), "{lost:?}");
}

pub async fn tasks_that_change_tags_do_not_undo_each_others_changes<R: Runtime>() {
    let a = R::bind(options("a").tag("zone", "a").tag("old", "1"))
        .await
        .unwrap();
    let set = future::zip(a.set_tag("draining", "1"), a.set_tag("version", "2"));
    let (set, removed) = future::zip(set, a.remove_tag("old")).await;
    set.0.and(set.1).and(removed).unwrap();
    let tags = serf_runtime::tags::of([("draining", "1"), ("version", "2"), ("zone", "a")]);
    assert_eq!(a.local().await.unwrap().tags(), tags);
}

pub async fn a_view_follows_the_members<R: Runtime>() {
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    let mut view = a.view().await.unwrap();
    let before = view.members();
    assert_eq!(before["b"].status(), Status::Alive);
    b.set_tag("zone", "x").await.unwrap();
    b.leave().await.unwrap();
    let following = async {
        while view.members()["b"].status() != Status::Left {
            view.changed().await.unwrap();
        }
    };
    within::<R, _>("the view should follow", following).await;
    assert_eq!(view.members()["b"].tag("zone").as_deref(), Some("x"));
    assert_eq!(view.alive(), [a.local().await.unwrap()]);
    assert_eq!(
        before["b"].status(),
        Status::Alive,
        "what was taken stays as it is"
    );

    a.force_leave("b", true).await.unwrap();
    eventually::<R>("it should be forgotten", async || {
        !view.members().contains_key("b")
    })
    .await;
    // The second view is not notified of earlier changes.
    let mut second = a.view().await.unwrap();
    assert!(future::poll_once(second.changed()).await.is_none());
    a.shutdown().await;
    while view.changed().await.is_ok() {}
    assert_eq!(second.changed().await, Err(Stopped));
    assert_eq!(view.members().len(), 1);
}

pub async fn a_panic_in_the_admission_rule_refuses_only_that_newcomer<R: Runtime>() {
    let careless = options("a").admit(|newcomer| {
        newcomer.tag("env").expect("all nodes have this tag");
        Ok(())
    });
    let a = R::bind(careless).await.unwrap();
    let refused = start::<R>("b").await.join_addrs(&[a.bind_addr()]).await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("the admission rule panicked"), "{refused}");
    let c = R::bind(options("c").tag("env", "test")).await.unwrap();
    join::<R>(&c, &a).await;
    sees::<R>(&a, "c", Status::Alive).await;
}

pub async fn every_source_is_a_stream_that_ends_with_the_node<R: Runtime>() {
    let node = R::bind(unhurried("a")).await.unwrap();
    let events = node.subscribe([EventFilter::user_event("deploy")]);
    let mut queries = node.subscribe([EventFilter::query("load")]);
    let changes = node.watch_state("config/").await.unwrap();
    let mut members = node.view().await.unwrap().snapshots();
    let states = node.states().await.unwrap().snapshots();
    assert_eq!(members.next().await.unwrap().len(), 1);

    let answers = node
        .query("load", b"", QueryParams::default())
        .await
        .unwrap();
    let Some(Ok(Event::Query(query))) = queries.next().await else {
        panic!("only queries are selected");
    };
    node.respond(query.key, b"1").await.unwrap();
    let answers: Vec<_> = answers.collect().await;
    assert!(
        matches!(answers[..], [Answer::Response { .. }]),
        "{answers:?}"
    );

    node.user_event("other", b"", false).await.unwrap();
    node.user_event("deploy", b"", false).await.unwrap();
    node.set_state("config/max", "1").await.unwrap();
    node.set_tag("zone", "a").await.unwrap();
    node.shutdown().await;
    let events: Vec<_> = events.collect().await;
    let is_own = |from: &Option<Name>| from.as_ref() == Some(node.name());
    assert!(
        matches!(&events[..], [Ok(Event::User(it))] if is_own(&it.from)),
        "{events:?}"
    );
    assert_eq!(
        changes.map(|it| it.key).collect::<Vec<_>>().await,
        ["config/max"]
    );
    assert!(states.last().await.unwrap().newest("config/max").is_some());
    assert!(members.last().await.unwrap()["a"].tag("zone").is_some());
}
