//! Key-value state, on every adapter.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::time::Duration;

use serf_runtime::{CallError, CommandError, StateChanges, StateScope, StateWrites, Stopped};

use crate::harness::{Runtime, cluster, eventually, join, options, start, within};

/// The next change, as member, key and value.
async fn next<R: Runtime>(changes: &mut StateChanges) -> (String, String, Option<String>) {
    let change = within::<R, _>("a change should come", changes.next()).await;
    let change = change.unwrap();
    (change.member.to_string(), change.key, change.value)
}

fn change(member: &str, key: &str, value: Option<&str>) -> (String, String, Option<String>) {
    (member.into(), key.into(), value.map(Into::into))
}

pub async fn peers_read_and_watch_the_state_of_a_node<R: Runtime>() {
    let [a, b] = cluster::<R, 2>(["a", "b"]).await;
    b.set_state("config/max", "10").await.unwrap();
    b.set_state("load", "0.4").await.unwrap();
    let mut changes = a.watch_state("config/").await.unwrap();
    assert_eq!(
        next::<R>(&mut changes).await,
        change("b", "config/max", Some("10"))
    );
    let version = a.set_state("config/max", "20").await.unwrap();
    assert_eq!(
        next::<R>(&mut changes).await,
        change("a", "config/max", Some("20"))
    );
    let states = b.states().await.unwrap();
    eventually::<R>("b should hear of it", async || {
        let newest = states.newest("config/max");
        newest.is_some_and(|(name, value)| name == "a" && value.version() == version)
    })
    .await;

    assert_eq!(b.remove_state("config/max").await, Ok(true));
    assert_eq!(b.remove_state("config/max").await, Ok(false));
    assert_eq!(
        next::<R>(&mut changes).await,
        change("b", "config/max", None)
    );
    // A watcher may skip a short-lived value, so the lease is shortened only after it was seen.
    for (millis, value) in [(3_600_000, Some("1")), (50, None)] {
        let ttl = Duration::from_millis(millis);
        b.set_state_for("config/lease", "1", ttl).await.unwrap();
        assert_eq!(
            next::<R>(&mut changes).await,
            change("b", "config/lease", value)
        );
    }

    let late = start::<R>("late").await;
    join::<R>(&late, &a).await;
    eventually::<R>("who joins late should hear of it", async || {
        let state = late.state("b").await.unwrap();
        state.is_some_and(|state| state.get("load") == Some("0.4"))
    })
    .await;

    assert_eq!(a.state("nobody").await.unwrap(), None);
    let refused = a.set_state("large", "x".repeat(100_000)).await;
    assert!(matches!(
        refused,
        Err(CallError::Refused(CommandError::StateTooLarge { .. }))
    ));
    a.shutdown().await;
    assert_eq!(changes.next().await, Err(Stopped));
}

pub async fn a_restarted_node_has_its_state_again<R: Runtime>() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("snapshot");
    let with_snapshot = || options("a").snapshot(&path);
    let a = R::bind(with_snapshot()).await.unwrap();
    let version = a.set_state("max", "10").await.unwrap();
    let ttl = Duration::from_secs(3600);
    a.set_state_for("lease", "1", ttl).await.unwrap();
    a.shutdown().await;
    let a = R::bind(with_snapshot()).await.unwrap();
    let state = a.state("a").await.unwrap().unwrap();
    let values: Vec<_> = state.iter().collect();
    assert_eq!(values.len(), 1);
    assert_eq!((values[0].0, values[0].1.text()), ("max", "10"));
    assert_eq!(values[0].1.version(), version);
}

pub async fn a_join_brings_the_state_and_its_clock<R: Runtime>() {
    let old = start::<R>("old").await;
    let batch = StateWrites::new().set_bytes("ring", b"\xff\0");
    let version = old.write_state(StateScope::Both, batch).await.unwrap();
    for options in [options("new"), options("selective").admit(|_| Ok(()))] {
        let new = R::bind(options).await.unwrap();
        new.join_addrs(&[old.bind_addr()]).await.unwrap();
        let states = new.states().await.unwrap();
        assert_eq!(
            &*states.all()["old"].value("ring").unwrap().bytes(),
            b"\xff\0"
        );
        assert!(states.cluster().get("ring").is_some());
        assert!(new.set_state("other", "").await.unwrap() > version);
    }
}

pub async fn cluster_keys_outlive_their_writer_and_a_restart<R: Runtime>() {
    let dir = tempfile::tempdir().unwrap();
    let with_snapshot = || options("a").snapshot(dir.path().join("snapshot"));
    let (a, writer) = (
        R::bind(with_snapshot()).await.unwrap(),
        start::<R>("writer").await,
    );
    join::<R>(&writer, &a).await;
    let mut changes = a.watch_cluster_state("max").await.unwrap();
    writer.set_state("local", "1").await.unwrap();
    writer
        .write_state(StateScope::Both, StateWrites::new().set("max", "20"))
        .await
        .unwrap();
    assert_eq!(
        next::<R>(&mut changes).await,
        change("writer", "max", Some("20"))
    );
    let states = a.states().await.unwrap();
    eventually::<R>("the local key should arrive", async || {
        states.newest("local").is_some()
    })
    .await;
    writer.leave().await.unwrap();
    eventually::<R>("it should go with its owner", async || {
        states.newest("local").is_none()
    })
    .await;
    a.shutdown().await;

    let a = R::bind(with_snapshot()).await.unwrap();
    let defaults = ["max", "min"].map(|key| (key.to_owned(), "1".to_owned()));
    a.set_state_defaults(defaults.into()).await.unwrap();
    let states = a.states().await.unwrap();
    assert_eq!(states.newest("max").unwrap().1.text(), "20");
    assert_eq!(states.newest("min").unwrap().1.text(), "1");
    a.write_state(StateScope::Cluster, StateWrites::new().remove("max"))
        .await
        .unwrap();
    assert_eq!(states.newest("max"), None);
}
