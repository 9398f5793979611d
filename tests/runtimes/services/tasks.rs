//! tokio's tasks and timers on a simulated node, and the life of its process.

use std::future::pending;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use serf_sim_runtime::{Handle, Result, Status, Trial};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, interval, sleep, sleep_until};

use super::{MILLISECOND, SECOND, assert_mentions, lasting, results, scenario, seconds, service};

fn failure_of(main: impl AsyncFn(&Handle) -> Result + 'static) -> String {
    service(main).run(&scenario(1, ""), 0).unwrap_err().found
}

#[test]
fn a_timer_is_never_early_and_only_a_little_late() {
    let done = results(&lasting("30s", 1, ""), 0, async |node| {
        for millis in [0, 1, 7, 30, 250, 1_000, 20_000] {
            let (time, began, uptime) = (millis * MILLISECOND, Instant::now(), node.uptime());
            sleep(time).await;
            let most = time + (time / 4).min(20 * MILLISECOND) + 2 * MILLISECOND;
            assert!(
                (time..=most).contains(&began.elapsed()),
                "{:?}",
                began.elapsed()
            );
            assert!(began.elapsed().abs_diff(node.uptime() - uptime) < Duration::from_micros(1));
        }
        let deadline = Instant::now() + SECOND;
        while Instant::now() <= deadline {
            sleep_until(deadline).await;
        }
        let deadline = Instant::now() + 10 * MILLISECOND;
        while Instant::now() <= deadline {
            sleep(Duration::ZERO).await;
        }
        Ok(())
    });
    assert_eq!(done.len(), 1);
}

#[test]
fn tasks_channels_and_the_handle_work_together() {
    let sums = results(&scenario(1, ""), 0, async |node| {
        let (sender, mut numbers) = mpsc::channel(1);
        let mut tasks = JoinSet::new();
        for number in 1..=3 {
            let (node, sender) = (node.clone(), sender.clone());
            tasks.spawn(async move {
                node.spawn(async move { sleep(number * SECOND).await })
                    .await;
                yield_now().await;
                let doubled = serf_io::task::spawn_blocking(move || 2 * number).await;
                sender.send(doubled.unwrap()).await.unwrap();
            });
        }
        let mut sum = 0;
        loop {
            tokio::select! {
                Some(number) = numbers.recv() => sum += number,
                _ = node.sleep(2 * SECOND) => break,
            }
        }
        tasks.join_all().await;
        Ok(sum)
    });
    assert_eq!(sums, [12]);
}

#[test]
fn blocking_work_takes_time_and_ends_in_any_order() {
    let orders = results(&scenario(1, ""), 0, async |_| {
        let began = Instant::now();
        let (sender, mut ended) = mpsc::unbounded_channel();
        for number in 0..10 {
            let sender = sender.clone();
            serf_io::task::spawn_blocking(move || sender.send(number));
        }
        drop(sender);
        let mut order = Vec::new();
        while ended.recv_many(&mut order, 10).await > 0 {}
        assert!(Instant::now() > began);
        Ok(order)
    });
    assert_eq!(orders[0].len(), 10);
    assert!(!orders[0].is_sorted());
}

#[test]
fn a_run_without_the_flag_of_tokio_says_so() {
    // The warning is printed once in a process.
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", "tasks::a_pause_stops_all_tasks"]);
    let output = test.output().unwrap();
    assert_mentions(&String::from_utf8_lossy(&output.stdout), &["1 passed"]);
    let warns = String::from_utf8_lossy(&output.stderr).contains("--cfg tokio_unstable");
    assert_eq!(warns, !cfg!(tokio_unstable));
}

#[test]
fn a_pause_stops_all_tasks() {
    let pause = "{ at = '2500ms', for = '3s', pause.nodes = 0 }";
    let ticks = results(&scenario(1, pause), 0, async |node| {
        let node = node.clone();
        let task = tokio::spawn(async move {
            let mut clock = interval(SECOND);
            let mut ticks = Vec::new();
            for _ in 0..7 {
                clock.tick().await;
                ticks.push(seconds(&node));
            }
            ticks
        });
        Ok(task.await?)
    });
    assert_eq!(ticks, [[0, 1, 2, 5, 5, 5, 6]]);
}

#[test]
fn a_crash_drops_all_tasks() {
    let token = Arc::new(());
    let held = Arc::downgrade(&token);
    let holding = service(async move |_| {
        let token = Arc::clone(&token);
        tokio::spawn(async move {
            let _token = token;
            pending::<()>().await;
        });
        pending().await
    });
    let checked = holding.every(SECOND, move |cluster| {
        assert_eq!(held.strong_count(), 1 + cluster.iter().count());
        Ok(())
    });
    let crash = "{ at = '2500ms', for = '3s', crash.nodes = 0 }";
    checked.run(&scenario(2, crash), 0).unwrap();
}

#[test]
fn a_panic_in_any_task_or_a_busy_loop_fails_the_run() {
    let failure = failure_of(async |_| {
        tokio::spawn(async { panic!("unobserved") });
        pending().await
    });
    assert_mentions(&failure, &["node-0 panicked at", file!(), "unobserved"]);
    let failure = failure_of(async |_| {
        loop {
            yield_now().await;
        }
    });
    assert_mentions(
        &failure,
        &["node-0 keeps running without letting time pass"],
    );
}

#[test]
fn what_cannot_be_simulated_fails_the_run_with_the_call_to_use() {
    let failure = failure_of(async |_| Ok(tokio::task::spawn_blocking(|| ()).await?));
    assert_mentions(&failure, &["serf_io::task::spawn_blocking", "serf_io::fs"]);
    let failure = failure_of(async |_| {
        tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        Ok(())
    });
    assert_mentions(&failure, &["use `serf_io::net`"]);
    let failure = failure_of(async |_| {
        let real = std::net::TcpListener::bind("127.0.0.1:0")?;
        real.set_nonblocking(true)?;
        serf_io::net::TcpListener::from_std(real)?;
        Ok(())
    });
    assert_mentions(&failure, &["without `from_std`"]);
    let failure = failure_of(async |_| Ok(tokio::signal::ctrl_c().await?));
    assert_mentions(&failure, &["`serf_io::signal`"]);
    let failure = failure_of(async |_| {
        let (_sender, mut receiver) = mpsc::channel::<()>(1);
        serf_io::task::spawn_blocking(move || receiver.blocking_recv()).await?;
        Ok(())
    });
    assert_mentions(&failure, &["must not block: use `tokio::spawn`"]);

    let off_the_nodes = service(async |_| pending().await).after_healing(async |_| {
        serf_io::net::TcpListener::bind("127.0.0.1:0").await?;
        Ok(())
    });
    let failure = off_the_nodes.run(&scenario(1, ""), 0).unwrap_err();
    assert_mentions(&failure.found, &["in a task of `Handle::spawn`"]);
}

#[test]
fn a_restart_waits_for_the_exit_and_kills_a_service_that_ignores_the_request() {
    let restart = "{ at = '2s', restart = { nodes = 0, down = '1s', shutdown = true } }";
    for (handles_stop, restarted_at) in [(true, 6), (false, 3)] {
        let starts = results(&scenario(1, restart), 0, async move |node| {
            let started_at = seconds(node);
            if started_at == 0 && handles_stop {
                node.stop_requested().await?;
                node.shutdown().await;
                sleep(4 * SECOND).await;
            } else if started_at == 0 {
                pending::<()>().await;
            }
            Ok(started_at)
        });
        assert_eq!(starts.last(), Some(&restarted_at));
    }
}

#[test]
fn a_hand_off_that_never_ends_fails_the_run() {
    let stuck = service(async |node| {
        node.stop_requested().await?;
        pending().await
    });
    let leave = scenario(2, "{ at = '1s', leave.nodes = 1 }");
    let failure = stuck.grace_period(SECOND).run(&leave, 0).unwrap_err();
    assert_mentions(&failure.found, &["node-1 has not ended 1s after"]);
}

#[test]
fn nothing_joins_or_leaves_for_the_service() {
    let ignores_stop = service(async |_| pending().await).after_healing(async |cluster| {
        let (peer, _) = cluster.get("node-0").ok_or("it is down")?;
        assert_eq!(
            peer.view().await?.members()["node-1"].status(),
            Status::Failed
        );
        Ok(())
    });
    ignores_stop
        .run(&scenario(2, "{ at = '1s', leave.nodes = 1 }"), 0)
        .unwrap();

    let apart = Trial::parse("lasts = '1s'\ncluster = { nodes = 2, joined = false }").unwrap();
    let failure = service(async |_| pending().await)
        .run(&apart, 0)
        .unwrap_err();
    assert_mentions(&failure.found, &["the service never joins"]);
}
