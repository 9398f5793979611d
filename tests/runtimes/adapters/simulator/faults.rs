//! What the simulator's faults do to a service.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serf_sim_runtime::{Cause, Event, EventFilter, Handle, Result, Simulation, random_faults};

use super::{SECOND, scenario, stateless};

/// Returns the uptimes, in seconds, at which node 1 wakes up from sleeps of ten seconds.
fn wake_ups(fault: &str) -> Vec<u64> {
    let times = Rc::new(RefCell::new(Vec::new()));
    let log = times.clone();
    let service = stateless(async move |node| {
        while node.name() == "node-1" && log.borrow().len() < 4 {
            node.sleep(10 * SECOND).await?;
            log.borrow_mut().push(node.uptime().as_secs());
        }
        Ok(())
    });
    let keys = format!("fault = [{{ at = '15s', for = '12s', {fault} }}]");
    service.run(&scenario(3, &keys), 1).unwrap();
    times.take()
}

#[test]
fn a_pause_suspends_the_service_and_a_restart_runs_it_again() {
    assert_eq!(wake_ups("partition.side = [1]"), [10, 20, 30, 40]);
    assert_eq!(wake_ups("pause.nodes = [1]"), [10, 27, 37, 47]);
    for stop in ["crash", "power_off", "leave"] {
        assert_eq!(wake_ups(&format!("{stop}.nodes = [1]")), [10, 10, 20, 30]);
    }
}

#[test]
fn a_crash_drops_the_tasks_and_the_state_without_running_them() -> Result {
    let token = Arc::new(());
    let held = Arc::downgrade(&token);
    let start = async move |node: Handle| -> Result<_> {
        let in_task = Arc::clone(&token);
        let handle = node.clone();
        node.spawn(async move {
            handle.stopped().await;
            assert_ne!(handle.name(), "node-1");
            drop(in_task);
        });
        Ok(Arc::clone(&token))
    };
    Simulation::new(start, async |_: &Arc<()>| -> Result { Ok(()) })
        .every(4 * SECOND, move |cluster| {
            let running = if cluster.elapsed() < 10 * SECOND {
                3
            } else {
                2
            };
            assert_eq!(cluster.iter().count(), running);
            assert_eq!(held.strong_count(), 1 + 2 * running);
            Ok(())
        })
        .run(
            &scenario(3, "fault = [{ at = '10s', crash.nodes = [1] }]"),
            1,
        )?;
    Ok(())
}

#[test]
fn a_restarted_service_finds_its_keys_only_with_a_snapshot() -> Result {
    for (back, expected) in [("snapshot", "xx"), ("empty", "x")] {
        let count_starts = stateless(async |node| {
            let state = node.state(node.name()).await?;
            let starts = state.as_ref().and_then(|it| it.get("starts"));
            node.set_state("starts", format!("{}x", starts.unwrap_or_default()))
                .await?;
            Ok(())
        });
        let crash = format!("crash = {{ nodes = [1], back = '{back}' }}");
        let keys = format!("fault = [{{ at = '10s', for = '5s', {crash} }}]");
        count_starts
            .after_healing(async move |cluster| {
                let (peer, _) = cluster.get("node-0").ok_or("it is down")?;
                let state = peer.state("node-1").await?.ok_or("no state")?;
                assert_eq!(state.get("starts"), Some(expected));
                Ok(())
            })
            .run(&scenario(3, &keys), 1)?;
    }
    Ok(())
}

#[test]
fn peers_notice_the_first_restart_of_a_node_that_began_joined() -> Result {
    let start = async |node: Handle| -> Result<_> { Ok((node, Cell::new(0))) };
    let run = async |(node, restarts): &(Handle, Cell<u32>)| -> Result {
        let mut events = node.subscribe([EventFilter::Members]);
        while let Some(Ok(Event::Member(change))) = events.next().await {
            restarts.update(|count| count + u32::from(change.cause == Cause::Restarted));
        }
        Ok(())
    };
    let keys = "fault = [{ at = '10s', for = '100ms', crash.nodes = [0, 1] }]";
    Simulation::new(start, run)
        .after_healing(async |cluster| {
            let (_, (_, restarts)) = cluster.get("node-4").ok_or("it is down")?;
            assert_eq!(restarts.get(), 2);
            Ok(())
        })
        .run(&scenario(5, keys), 1)?;
    Ok(())
}

#[test]
fn a_service_with_seeds_gets_no_help_to_find_its_cluster() {
    let run = |seed: &'static str| {
        let service = stateless(async move |node| Ok(node.set_seeds(&[seed], false).await?));
        let keys = "fault = [{ at = '10s', for = '20s', leave.nodes = [2] }]";
        let checked = service.after_healing(async |_| Ok(()));
        checked.run(&scenario(3, keys), 1)
    };
    run("node-0").unwrap();
    let failure = run("misspelt").unwrap_err();
    assert!(failure.to_string().contains("cluster"), "{failure}");
}

#[test]
fn the_handles_clocks_are_those_of_its_host() -> Result {
    let keys = "fault = [{ at = '1s', wall_clock = { nodes = [1], ahead = '30s' } }]";
    stateless(async |_| Ok(()))
        .every(10 * SECOND, |cluster| {
            let [(right, _), (ahead, _)] = Vec::from_iter(cluster.iter())[..] else {
                panic!("there are two nodes");
            };
            assert_eq!(ahead.uptime(), cluster.elapsed());
            assert_eq!(ahead.wall_time(), right.wall_time() + 30 * SECOND);
            Ok(())
        })
        .run(&scenario(2, keys), 1)?;
    Ok(())
}

#[test]
fn random_faults_have_every_kind_and_fit_any_cluster() -> Result {
    let mut kinds = BTreeSet::new();
    for seed in 0..24 {
        let nodes = [1, 2, 3, 12][seed as usize % 4];
        let drawn = random_faults(seed, nodes, Duration::from_secs(40));
        assert_eq!(serf_sim_runtime::Trial::parse(&drawn.to_toml())?, drawn);
        let service = stateless(async |_| Ok(())).after_healing(async move |cluster| {
            assert_eq!(cluster.iter().count(), nodes);
            Ok(())
        });
        service.run(&drawn, seed)?;
        let text = drawn.to_toml();
        let all = [
            "partition",
            "network",
            "pause",
            "power_off",
            "crash",
            "leave",
            "restart",
        ];
        kinds.extend(
            all.into_iter()
                .filter(|it| text.contains(&format!("fault.{it}"))),
        );
    }
    assert_eq!(kinds.len(), 7, "{kinds:?}");
    Ok(())
}
