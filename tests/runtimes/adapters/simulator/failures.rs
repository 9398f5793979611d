//! Whatever goes wrong in a service fails its run, with the name of the node.

use std::cell::Cell;
use std::future::{pending, poll_fn};
use std::rc::Rc;
use std::task::Poll;
use std::thread;

use async_channel::bounded;
use futures_lite::future::yield_now;
use serf_sim_runtime::{Handle, Options, Result, Simulation, Sweep, sweep};

use super::{SECOND, assert_mentions, scenario, stateless};

/// Runs `bug` on one of three nodes, and returns the failure's text.
fn failure_of(bug: impl AsyncFn(&Handle) -> Result + 'static) -> String {
    let service = stateless(async move |node| {
        node.sleep(SECOND).await?;
        if node.name() == "node-2" {
            bug(node).await?;
        }
        Ok(node.ended().await?)
    });
    service.run(&scenario(3, ""), 1).unwrap_err().to_string()
}

#[test]
fn a_panic_in_a_detached_task_fails_its_seed_with_the_node_and_the_command() {
    let failure = sweep(3..5, |seed| {
        let service = stateless(async |node| {
            if node.name() == "node-1" {
                node.spawn(async { panic!("out of shards") });
            }
            Ok(())
        });
        service.run(&scenario(3, ""), seed)?;
        Ok(())
    });
    let parts = [
        "of node-1 panicked at ",
        file!(),
        "out of shards",
        "SERF_SEEDS=3 cargo test",
    ];
    assert_mentions(&failure.unwrap_err().to_string(), &parts);
}

#[test]
fn no_service_starts_after_the_first_has_panicked() {
    let starts = Rc::new(Cell::new(0));
    let of_service = Rc::clone(&starts);
    let service = stateless(async move |_| {
        of_service.update(|count| count + 1);
        panic!("printed once")
    });
    service.run(&scenario(20, ""), 1).unwrap_err();
    assert_eq!(starts.get(), 1);
}

#[test]
fn an_error_fails_the_run_even_after_the_service_has_left() {
    let failure = failure_of(async |_| Err("bad input".into()));
    assert_mentions(
        &failure,
        &["at 1.0", "the service of node-2 failed: bad input"],
    );
    let failure = failure_of(async |node| {
        node.leave().await?;
        Err("bad input".into())
    });
    assert_mentions(&failure, &["the service of node-2 failed: bad input"]);
}

#[test]
fn a_future_that_nothing_can_wake_fails_the_run_at_once() {
    let failure = failure_of(async |_| pending().await);
    assert_mentions(
        &failure,
        &["at 1.0", "node-2 waits, and nothing can wake it"],
    );
}

#[test]
fn tasks_that_wait_for_each_other_fail_the_run() {
    let failure = failure_of(async |node| {
        let (to_first, at_first) = bounded::<u8>(1);
        let (to_second, at_second) = bounded(1);
        node.spawn(async move { to_second.send(at_first.recv().await.unwrap()).await });
        node.spawn(async move { to_first.send(at_second.recv().await.unwrap()).await });
        Ok(())
    });
    assert_mentions(&failure, &[file!(), "of node-2 still waits", "deadlocked"]);
}

#[test]
fn a_task_that_never_lets_time_pass_fails_the_run() {
    let failure = failure_of(async |_| {
        loop {
            yield_now().await;
        }
    });
    assert_mentions(
        &failure,
        &["node-2 keeps running without letting time pass"],
    );
}

#[test]
fn a_wake_up_from_another_thread_fails_the_run() {
    let failure = failure_of(async |_| {
        let wake = |cx: &mut std::task::Context<'_>| {
            let waker = cx.waker().clone();
            thread::spawn(|| waker.wake()).join().unwrap();
            Poll::Ready(Ok(()))
        };
        poll_fn(wake).await
    });
    assert_mentions(&failure, &["another thread woke a task"]);
}

#[test]
fn the_bind_of_a_real_runtime_says_what_to_use() {
    let failure = failure_of(async |_| {
        serf_tokio::bind(Options::new("x")).await?;
        Ok(())
    });
    assert_mentions(
        &failure,
        &["node-2", "use the `Handle` that the `Simulation` passes"],
    );
}

#[test]
fn an_invariant_fails_the_run_at_its_time() {
    let service = stateless(async |_| Ok(())).every(7 * SECOND, |cluster| {
        if cluster.elapsed() >= 20 * SECOND {
            return Err("too late".into());
        }
        Ok(())
    });
    let failure = service.run(&scenario(1, ""), 1).unwrap_err();
    assert_mentions(&failure.to_string(), &["at 21.000", "too late"]);
}

#[test]
fn an_invariant_that_never_sees_a_service_fails_the_run() {
    let run = |service: Simulation<Handle>, interval| {
        let checked = service.every(interval, |_| Ok(()));
        checked.run(&scenario(3, ""), 1).unwrap_err().to_string()
    };
    let idle = stateless(async |_| Ok(()));
    assert_mentions(&run(idle, 3600 * SECOND), &["longer than the run"]);

    let start = async |node: Handle| node.ended().await.map(|()| node);
    let stuck = Simulation::new(start, async |_: &Handle| -> Result { Ok(()) });
    assert_mentions(&run(stuck, SECOND), &["no service has started"]);
}

#[test]
fn a_service_that_never_starts_fails_a_run_without_checks() {
    let start = async |node: Handle| node.join_retrying(&["misspelt"], SECOND).await.map(drop);
    let stuck = Simulation::new(start, async |(): &()| -> Result { Ok(()) });
    let failure = stuck.run(&scenario(3, ""), 1).unwrap_err();
    assert_mentions(&failure.found, &["`run` was never called"]);
}

#[test]
fn the_check_after_healing_is_never_skipped() {
    let run = |service: Simulation<Handle>, keys| {
        let checked = service.after_healing(async |_| Err("it has run".into()));
        checked.run(&scenario(3, keys), 1).unwrap_err().to_string()
    };
    let idle = || stateless(async |_| Ok(()));
    assert_mentions(&run(idle(), ""), &["it has run"]);
    let forever = "fault = [{ at = '1s', partition.side = [0] }]";
    assert_mentions(&run(idle(), forever), &["a fault still lasts"]);

    let start = async |node: Handle| node.ended().await.map(|()| node);
    let slow = Simulation::new(start, async |_: &Handle| -> Result { Ok(()) });
    assert_mentions(&run(slow, ""), &["the service of node-0 has not started"]);
}

#[test]
fn the_scenarios_expectations_judge_the_services_traffic() {
    let chatty = stateless(async |node| {
        loop {
            node.user_event("news", &[0; 400], false).await?;
            node.sleep(SECOND).await?;
        }
    });
    let limited = scenario(3, "expect.bytes_per_node_per_second = 500");
    let failure = chatty.run(&limited, 1).unwrap_err().to_string();
    assert_mentions(&failure, &["500 bytes per second at most"]);
}

fn ends_at_once() -> Simulation<Handle> {
    stateless(async |node| {
        node.shutdown().await;
        Ok(())
    })
}

#[test]
fn a_check_of_the_tests_own_records_needs_no_service() {
    let checked = ends_at_once().after_healing(async |_| Ok(()));
    checked.run(&scenario(3, ""), 1).unwrap();
}

#[test]
fn a_check_that_finds_no_service_fails_the_run() {
    let failure = ends_at_once()
        .after_healing(async |cluster| cluster.iter().try_for_each(|_| Err("wrong".into())))
        .run(&scenario(3, ""), 1);
    assert_mentions(&failure.unwrap_err().found, &["no service is running"]);

    let misspelt = stateless(async |_| Ok(())).every(SECOND, |cluster| {
        cluster.get("node1").map_or(Ok(()), |_| Err("wrong".into()))
    });
    let failure = misspelt.run(&scenario(3, ""), 1);
    assert_mentions(
        &failure.unwrap_err().found,
        &["'node1', but no node has that name"],
    );
}

#[test]
fn only_a_sweep_fails_a_check_that_looks_only_for_a_node_that_is_down() {
    let crash = |_| scenario(3, "fault = [{ at = '1ms', crash.nodes = 1 }]");
    let by_name = || {
        stateless(async |_| Ok(())).every(SECOND, |cluster| {
            assert!(cluster.get("node-1").is_none());
            Ok(())
        })
    };
    by_name().run(&crash(0), 0).unwrap();
    let error = Sweep::new(0..1).run(crash, by_name).unwrap_err();
    assert_mentions(&error.to_string(), &["never running", "`Cluster::iter`"]);
    assert!(error.shrunk().is_none());

    let as_advised = || {
        stateless(async |_| Ok(())).every(SECOND, |cluster| {
            assert!(cluster.iter().all(|(node, _)| node.name() != "node-1"));
            Ok(())
        })
    };
    Sweep::new(0..1).run(crash, as_advised).unwrap();
}
