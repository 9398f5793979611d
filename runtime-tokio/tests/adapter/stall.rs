//! A blocked thread must not cause suspicions of peers.

use std::time::Duration;

use serf_tokio::{Config, Handle, Options, Status};
use tokio::runtime::{Builder, Runtime};

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

async fn start(name: &str, addr: &str) -> Handle {
    let config = Config {
        probe_interval: Duration::from_millis(200),
        probe_timeout: Duration::from_millis(150),
        push_pull_interval: Duration::ZERO,
        ..Config::local()
    };
    let options = Options::new(name).bind(addr).config(config);
    serf_tokio::bind(options).await.unwrap()
}

#[test]
fn acks_that_came_during_a_stall_are_read_before_timers_fire() {
    // The peer has a thread of its own and answers all the time.
    let (addr_sender, addr_receiver) = std::sync::mpsc::channel();
    let (finish, finished) = tokio::sync::oneshot::channel::<()>();
    let peer = std::thread::spawn(move || {
        runtime().block_on(async {
            let b = start("b", "127.84.0.2:0").await;
            addr_sender.send(b.bind_addr()).unwrap();
            let _ = finished.await;
            b.shutdown().await;
        });
    });
    let seed = addr_receiver.recv().unwrap().to_string();
    runtime().block_on(async {
        let a = start("a", "127.84.0.1:0").await;
        let joined = a.join(&[seed]).await.unwrap();
        assert_eq!(joined.contacted.len(), 1);
        let stats = async || a.stats().await.unwrap();
        for _ in 0..5 {
            // This task resumes after the node's next ping, and blocks the thread until the ack is
            // in the socket and overdue.
            let before = stats().await.counters.probes;
            while stats().await.counters.probes == before {}
            std::thread::sleep(Duration::from_millis(400));
            // The command wakes the node before tokio polls the sockets. Unless the node reads its
            // socket directly, the probe enters its indirect stage. A dial would not show that, because
            // the node also dials to answer the peer's search for a path.
            let stats = stats().await;
            assert_eq!(stats.counters.failed_probes, 0);
            assert_eq!(stats.counters.probes_saved_by_helpers, 0);
        }
        let members = a.members().await.unwrap();
        assert!(members.iter().all(|m| m.status() == Status::Alive));
        a.shutdown().await;
    });
    finish.send(()).unwrap();
    peer.join().unwrap();
}
