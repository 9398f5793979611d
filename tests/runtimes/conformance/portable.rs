//! The handle's timers, tasks, clocks and random numbers, on every adapter.

#![allow(missing_docs, reason = "the names of the tests say it")]

use std::future::{pending, ready};
use std::time::{Duration, SystemTime};

use futures_lite::future::zip;
use serf_runtime::{Handle, Stopped, TimeoutError};

use crate::harness::{Runtime, options, start, within};

const PAUSE: Duration = Duration::from_millis(30);

/// Sleeps and times out. Returns how long that took, and the wall time afterwards.
async fn measure(node: Handle) -> (Duration, SystemTime) {
    let before = node.uptime();
    node.sleep(PAUSE).await.unwrap();
    let elapsed = node.timeout(PAUSE, pending::<()>()).await;
    assert_eq!(elapsed, Err(TimeoutError::Elapsed));
    (node.uptime() - before, node.wall_time())
}

pub async fn sleeps_and_timeouts_follow_the_nodes_clock<R: Runtime>() {
    let node = start::<R>("a").await;
    // On turmoil, only a task on the node's host can read its clocks.
    let measured = node.spawn(measure(node.clone()));
    let (took, wall_time) = within::<R, _>("the pauses", measured).await.unwrap();
    assert!(took >= 2 * PAUSE, "{took:?}");
    let year_2024 = SystemTime::UNIX_EPOCH + Duration::from_secs(1_704_067_200);
    assert!(wall_time > year_2024);
    assert_eq!(node.timeout(Duration::ZERO, ready(7)).await, Ok(7));

    let forever = zip(
        node.sleep(Duration::MAX),
        node.timeout(Duration::MAX, pending::<()>()),
    );
    let leaving = node.timeout(Duration::MAX, node.leave());
    let (interrupted, left) = within::<R, _>("the end", zip(forever, leaving)).await;
    assert_eq!(interrupted, (Err(Stopped), Err(TimeoutError::Stopped)));
    assert!(matches!(left, Ok(Ok(_))), "{left:?}");
}

pub async fn a_spawned_task_runs_and_outlives_its_node<R: Runtime>() {
    let node = start::<R>("a").await;
    let handle = node.clone();
    let task = node.spawn(async move {
        let nested = handle.spawn(ready(7)).await;
        handle.shutdown().await;
        nested
    });
    assert_eq!(within::<R, _>("the task", task).await, Some(Some(7)));
    assert_eq!(within::<R, _>("refusing", node.spawn(ready(8))).await, None);
}

pub async fn random_numbers_follow_from_the_seed<R: Runtime>() {
    let draw = async |options| {
        let node = R::bind(options).await.unwrap();
        [node.random(), node.random()]
    };
    let first = draw(options("a").seed([7; 32])).await;
    assert_ne!(first[0], first[1]);
    assert_eq!(first, draw(options("b").seed([7; 32])).await);
    assert_ne!(draw(options("c")).await, draw(options("c")).await);
}
