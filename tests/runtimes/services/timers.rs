//! Timers fire in the order of their deadlines, however late the simulator looks at them.

use std::time::Duration;

use serf_sim_runtime::{Handle, Result};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::{MILLISECOND, SECOND, lasting, service};

/// Runs `round` again and again on three nodes, with the slack of the largest clusters.
fn repeat(round: impl AsyncFn(&Handle) -> Result + 'static) {
    let repeating = service(async move |node| {
        loop {
            sleep(up_to(50, node)).await;
            round(node).await?;
        }
    });
    let simulation = repeating.timer_slack(128 * MILLISECOND);
    simulation.run(&lasting("30s", 3, ""), 0).unwrap();
}

fn up_to(millis: u64, node: &Handle) -> Duration {
    Duration::from_millis(node.random() % millis)
}

#[test]
fn the_earlier_of_two_timers_wins() {
    repeat(async |node| {
        let time = 400 * MILLISECOND + up_to(200, node);
        let later = time + 2 * MILLISECOND;
        // Its timer comes just before the others.
        tokio::spawn(sleep(time - 5 * MILLISECOND));
        tokio::select! {
            () = sleep(time) => {}
            () = sleep(later) => panic!("the later timer has won"),
        }
        assert!(timeout(time, sleep(later)).await.is_err());
        Ok(())
    });
}

#[test]
fn what_a_timer_causes_precedes_the_next_timer() {
    repeat(async |_| {
        let (renew, mut renewals) = mpsc::channel(1);
        tokio::spawn(async move {
            sleep(500 * MILLISECOND).await;
            sleep(5 * MILLISECOND).await;
            renew.send(()).await
        });
        tokio::select! {
            biased;
            () = sleep(510 * MILLISECOND) => panic!("the lease has expired"),
            _ = renewals.recv() => Ok(()),
        }
    });
}

#[test]
fn the_order_holds_when_the_node_wakes_the_service() {
    repeat(async |node| {
        let handle = node.clone();
        tokio::spawn(async move { handle.sleep(530 * MILLISECOND).await });
        let work = sleep(520 * MILLISECOND);
        assert!(timeout(500 * MILLISECOND, work).await.is_err());
        Ok(())
    });
}

#[test]
fn all_clocks_of_a_node_show_the_time_of_a_timer() {
    repeat(async |node| {
        for time in [SECOND, 3 * MILLISECOND] {
            let (began, uptime, wall_time) = (Instant::now(), node.uptime(), node.wall_time());
            sleep(time).await;
            let elapsed = began.elapsed();
            assert!(
                (time..=time + 2 * MILLISECOND).contains(&elapsed),
                "{elapsed:?}"
            );
            for other in [
                node.uptime() - uptime,
                node.wall_time().duration_since(wall_time)?,
            ] {
                assert!(elapsed.abs_diff(other) < Duration::from_micros(1));
            }
        }
        Ok(())
    });
}
