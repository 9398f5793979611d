//! Key-value state on a runtime with several threads.

use std::time::{Duration, Instant};

use serf_tokio::{Handle, Options, StateChanges, StateScope, StateWrites, bind};

async fn node() -> Handle {
    bind(Options::new("node").bind("127.0.0.1:0"))
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_write_is_visible_when_its_call_returns() {
    let node = node().await;
    let states = node.states().await.unwrap();
    let read = |key| states.newest(key).map(|(_, value)| value.text().to_owned());
    for n in (0..500).map(|n| n.to_string()) {
        node.set_state("ready", &n).await.unwrap();
        assert_eq!(read("ready").as_ref(), Some(&n));
        assert_eq!(node.remove_state("ready").await, Ok(true));
        assert_eq!(read("ready"), None);
        let defaults = [("max".to_owned(), n.clone())];
        node.set_state_defaults(defaults.into()).await.unwrap();
        assert_eq!(read("max"), Some(n));
    }
}

/// Returns the shortest of several rounds, so that a busy machine does not count.
async fn time_until_watched(node: &Handle, changes: &mut StateChanges) -> Duration {
    let mut shortest = Duration::MAX;
    for n in 0..200 {
        let (batch, began) = (StateWrites::new().set("one", n.to_string()), Instant::now());
        node.write_state(StateScope::Cluster, batch).await.unwrap();
        assert_eq!(changes.next().await.unwrap().value, Some(n.to_string()));
        shortest = shortest.min(began.elapsed());
    }
    shortest
}

#[tokio::test]
async fn the_cost_of_a_watched_write_does_not_grow_with_the_keys() {
    let node = node().await;
    let mut changes = node.watch_cluster_state("one").await.unwrap();
    let with_one_key = time_until_watched(&node, &mut changes).await;
    for round in 0..20 {
        let keys = (0..1_000).map(|n| format!("{round}/{n}"));
        let batch = keys.fold(StateWrites::new(), |batch, key| match round % 2 {
            0 => batch.set(key, "x"),
            _ => batch.remove(key),
        });
        node.write_state(StateScope::Cluster, batch).await.unwrap();
    }
    let with_many = time_until_watched(&node, &mut changes).await;
    assert!(
        with_many < 5 * with_one_key,
        "{with_one_key:?}, then {with_many:?}"
    );
}
