//! A request to stop reaches a service as a signal.

use std::future::pending;

use serf_io::signal::ctrl_c;
use serf_io::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use super::{SECOND, assert_mentions, results, scenario, seconds, service};

const LEAVE: &str = "{ at = '2s', leave.nodes = 0 }";

#[test]
fn a_request_to_stop_is_one_sigterm() {
    let stopped_at = results(&scenario(1, LEAVE), 0, async |node| {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        terminate.recv().await;
        let stopped_at = seconds(node);
        assert!(timeout(SECOND, interrupt.recv()).await.is_err());
        assert!(timeout(SECOND, terminate.recv()).await.is_err());
        Ok(stopped_at)
    });
    assert_eq!(stopped_at, [2]);
}

#[test]
fn a_service_that_handles_only_sigint_is_killed_unless_the_test_selects_that() {
    let interruptible = || {
        service(async |node| {
            tokio::spawn(ctrl_c()).await??;
            panic!("interrupted after {} s", seconds(node));
        })
    };
    interruptible().run(&scenario(1, LEAVE), 0).unwrap();
    let failure = interruptible()
        .stop_with_sigint()
        .run(&scenario(1, LEAVE), 0);
    assert_mentions(&failure.unwrap_err().found, &["interrupted after 2 s"]);
}

#[test]
fn a_service_that_handles_only_other_signals_is_killed() {
    let ended = results(&scenario(1, LEAVE), 0, async |_| {
        let mut hangup = signal(SignalKind::hangup())?;
        Ok(timeout(5 * SECOND, hangup.recv()).await.is_ok())
    });
    assert!(ended.is_empty(), "{ended:?}");
}

#[test]
fn a_service_that_hangs_after_the_signal_fails_the_run() {
    let stuck = service(async |_| {
        signal(SignalKind::terminate())?.recv().await;
        pending().await
    });
    let failure = stuck.grace_period(SECOND).run(&scenario(1, LEAVE), 0);
    assert_mentions(&failure.unwrap_err().found, &["has not ended 1s after"]);
}
