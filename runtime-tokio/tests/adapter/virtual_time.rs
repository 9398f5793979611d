//! A cluster under tokio's paused clock.

use std::time::Duration;

use serf_tokio::{Handle, Options};

#[tokio::test(start_paused = true)]
async fn a_crash_is_noticed_within_ten_minutes_that_take_no_time() {
    let mut nodes: Vec<Handle> = Vec::new();
    for n in 0..10 {
        let options = Options::new(format!("web-{n}")).bind("127.0.0.1:0");
        let node = serf_tokio::bind(options).await.unwrap();
        if let Some(first) = nodes.first() {
            node.join_addrs(&[first.bind_addr()]).await.unwrap();
        }
        nodes.push(node);
    }
    nodes.pop().unwrap().shutdown().await;

    tokio::time::sleep(Duration::from_secs(600)).await;
    for node in nodes {
        let stats = node.stats().await.unwrap();
        assert_eq!((stats.alive, stats.failed), (9, 1));
        // A node would spin if its clock differed from its timers'.
        assert!(stats.sockets.wakes < 60_000, "{}", stats.sockets.wakes);
    }
}
