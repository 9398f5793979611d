//! A timer, a task or a thread that the simulator does not control fails the run, with the call to use instead.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::{Arc, Barrier};
use std::task::Poll;
use std::thread;

use futures_lite::future::or;
use serf_sim_runtime::{Handle, Result, Sweep};

use super::{SECOND, assert_mentions, scenario, stateless};

fn failure_of(service: impl AsyncFn(&Handle) -> Result + 'static) -> String {
    stateless(service)
        .run(&scenario(5, ""), 1)
        .unwrap_err()
        .found
}

async fn spawns_on_tokio(_: &Handle) -> Result {
    tokio::spawn(async {});
    Ok(())
}

#[test]
fn tokios_panics_say_what_to_use() {
    assert_mentions(
        &failure_of(spawns_on_tokio),
        &["do not add a runtime", "Handle::spawn"],
    );
    let failure = failure_of(async |_| {
        tokio::time::sleep(SECOND).await;
        Ok(())
    });
    assert_mentions(&failure, &["do not add a runtime", "Handle::sleep"]);
    let failure = failure_of(async |_| Ok(tokio::runtime::Handle::try_current().map(drop)?));
    assert_mentions(&failure, &["do not add a runtime"]);
}

#[tokio::test]
async fn inside_tokio_a_run_is_refused_and_a_sweep_gives_the_true_result() {
    assert_mentions(
        &failure_of(spawns_on_tokio),
        &["instead of `#[tokio::test]`"],
    );

    let calm = |_| scenario(2, "");
    Sweep::new(0..1)
        .run(calm, || stateless(async |_| Ok(())))
        .unwrap();
    let error = Sweep::new(0..1).run(calm, || stateless(spawns_on_tokio));
    assert_mentions(&error.unwrap_err().to_string(), &["do not add a runtime"]);
}

#[test]
fn a_timer_of_smol_fails_the_run_although_it_never_fires() {
    let failure = failure_of(async |node| {
        let timer = async {
            smol::Timer::after(3600 * SECOND).await;
        };
        or(node.stopped(), timer).await;
        Ok(())
    });
    assert_mentions(&failure, &["thread", "Handle::sleep"]);
}

#[test]
fn a_thread_that_still_runs_or_has_panicked_fails_the_run() {
    let barrier = Arc::new(Barrier::new(6));
    let of_service = Arc::clone(&barrier);
    let failure = failure_of(async move |_| {
        let barrier = Arc::clone(&of_service);
        thread::spawn(move || barrier.wait());
        Ok(())
    });
    barrier.wait();
    assert_mentions(&failure, &["has started a thread", "Handle::spawn"]);

    let failure = failure_of(async |_| {
        let _ = thread::spawn(|| panic!("unnoticed")).join();
        Ok(())
    });
    assert_mentions(&failure, &["has started a thread"]);
}

#[test]
fn a_thread_with_a_name_of_its_own_fails_the_run() {
    let failure = failure_of(async |_| {
        let named = thread::Builder::new().name("worker".to_owned());
        let _ = named.spawn(|| panic!("unnoticed"))?.join();
        Ok(())
    });
    assert_mentions(&failure, &["has started a thread"]);
}

#[test]
fn a_runtime_that_ends_with_its_service_fails_the_run() {
    let failure = failure_of(async |node| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let _runtime = builder.worker_threads(1).build()?;
        Ok(node.ended().await?)
    });
    assert_mentions(&failure, &["has started a thread", "Handle::spawn"]);
}

#[test]
fn a_task_on_an_older_runtime_fails_a_sweep_although_it_never_calls_its_node() {
    let older = tokio::runtime::Runtime::new().unwrap();
    let simulation = || {
        let older = older.handle().clone();
        stateless(async move |node| {
            let node = node.clone();
            older.spawn(async move {
                tokio::time::sleep(3600 * SECOND).await;
                node.user_event("heartbeat", b"", false).await
            });
            Ok(())
        })
    };
    let error = Sweep::new(0..1).run(|_| scenario(2, ""), simulation);
    assert_mentions(
        &error.unwrap_err().to_string(),
        &["a handle of node-0 outlives the run", "Handle::spawn"],
    );
}

#[test]
fn a_waker_that_the_test_keeps_is_no_failure() {
    let wakers = Rc::new(RefCell::new(Vec::new()));
    let kept = Rc::clone(&wakers);
    let service = stateless(async move |_| {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        kept.borrow_mut().push(waker);
        Ok(())
    });
    service.run(&scenario(2, ""), 1).unwrap();
    assert_eq!(wakers.borrow().len(), 2);
}

#[test]
fn a_seed_repeats_although_tokios_watch_wakes_in_a_random_order() {
    let watching = || {
        stateless(async |node| {
            let (sender, receiver) = tokio::sync::watch::channel(());
            for number in 0..20 {
                let handle = node.clone();
                let mut receiver = receiver.clone();
                node.spawn(async move {
                    receiver.changed().await.unwrap();
                    handle.user_event("woken", &[number], false).await
                });
            }
            node.sleep(SECOND).await?;
            Ok(sender.send(())?)
        })
    };
    Sweep::new(0..1).run(|_| scenario(1, ""), watching).unwrap();
}
