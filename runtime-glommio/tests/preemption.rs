//! An executor with a node does not sleep for long while it has work, which glommio 0.9 alone does.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use glommio::timer::sleep;
use glommio::{Latency, LocalExecutorBuilder, Shares};
use serf_glommio::{Config, Options};

/// Wakes a task in a queue that is preempted after `slice`. Returns `true` at the first wake that is late.
async fn is_overlooked(slice: Duration) -> bool {
    let latency = Latency::Matters(slice);
    let queue = glommio::executor().create_task_queue(Shares::default(), latency, "hurried");
    let task = async {
        for _ in 0..20 {
            let began = Instant::now();
            sleep(Duration::from_micros(100)).await;
            if began.elapsed() > Duration::from_millis(100) {
                return true;
            }
        }
        false
    };
    glommio::spawn_local_into(task, queue).unwrap().await
}

/// Runs a node whose own timers are far off, until a task has been overlooked once and has run.
async fn outlast_a_lost_wake() {
    let hour = Duration::from_secs(3600);
    let config = Config {
        probe_interval: hour,
        push_pull_interval: hour,
        reconnect_interval: hour,
        reap_interval: hour,
        ..Config::default()
    };
    let options = Options::new("alone").bind("127.0.0.1:0").config(config);
    let node = serf_glommio::bind(options).await.unwrap();
    // A slice that ends before its first task has the effect of a thread that is descheduled.
    let mut slice = Duration::from_micros(200);
    while !slice.is_zero() && !is_overlooked(slice).await {
        slice = slice * 19 / 20;
    }
    node.shutdown().await;
}

#[serf_test_macros::needs(io_uring)]
#[test]
fn a_task_that_glommio_overlooks_runs_although_the_node_is_idle() {
    let (done, finished) = mpsc::channel();
    // A thread may reach a slice that is too short for any task to run, so only one of several must finish.
    for done in vec![done; 4] {
        thread::spawn(move || {
            let executor = serf_glommio::executor(LocalExecutorBuilder::default()).unwrap();
            executor.run(outlast_a_lost_wake());
            let _ = done.send(());
        });
    }
    finished.recv_timeout(Duration::from_secs(20)).unwrap();
}
