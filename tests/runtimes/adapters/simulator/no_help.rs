//! The simulator does nothing for a service that production would not do.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_lite::future::{block_on, zip};
use serf_sim_runtime::files::{Store, Transaction};
use serf_sim_runtime::{Handle, Result, Status, Trial, all_faults};

use super::{SECOND, assert_mentions, scenario, stateless};

const DISKS: &str = "deployment.snapshots = 'all'";
const SHUTDOWN: &str = "{ at = '10s', restart = { nodes = 1, down = '1ms', shutdown = true } }";

fn save(store: &Store, number: u32) {
    let mut transaction = Transaction::new();
    transaction.put("app/numbers", "last", number.to_string());
    store.write(transaction);
}

fn saved(store: &Store) -> u32 {
    let value = store.load("app/numbers").into_values().next();
    value.map_or(0, |it| String::from_utf8(it).unwrap().parse().unwrap())
}

async fn store_of(node: &Handle) -> Result<Store> {
    Ok(node.save_state().await?.ok_or("no store")?)
}

/// Returns in how many of 20 seeds a power loss takes a confirmed number.
fn losses(confirms_early: bool) -> usize {
    let text = "lasts = '2s'\ncluster.nodes = 1\nfault = [{ at = '1s', for = '1ms', power_off.nodes = 0 }]";
    let scenario = Trial::parse(&format!("{text}\n{DISKS}")).unwrap();
    let is_lost = |&seed: &u64| {
        let confirmed = Cell::new(0);
        let service = stateless(async move |node| {
            let store = store_of(node).await?;
            if saved(&store) < confirmed.get() {
                return Err("a confirmed number is lost".into());
            }
            for number in saved(&store) + 1.. {
                save(&store, number);
                confirmed.set(if confirms_early { number } else { number - 1 });
                store.flush().await?;
                confirmed.set(number);
                node.sleep(SECOND / 100).await?;
            }
            Ok(())
        });
        service.run(&scenario, seed).is_err()
    };
    (0..20).filter(is_lost).count()
}

#[test]
fn a_power_loss_can_strike_during_a_flush() {
    assert_ne!(losses(true), 0);
    assert_eq!(losses(false), 0);
}

#[test]
fn other_tasks_run_during_a_flush_unless_its_caller_blocks() {
    let service = stateless(async |node| {
        let store = store_of(node).await?;
        let is_flushed = Cell::new(false);
        let flush = async {
            store.flush().await.unwrap();
            is_flushed.set(true);
        };
        let other = async {
            node.sleep(Duration::from_micros(100)).await.unwrap();
            assert!(!is_flushed.get());
        };
        zip(flush, other).await;
        Ok(block_on(store.flush())?)
    });
    service.run(&scenario(1, DISKS), 0).unwrap();
}

#[test]
fn a_hand_off_that_outlasts_its_grace_period_fails_the_run() {
    for has_left in [false, true] {
        let service = stateless(async move |node| {
            let jobs = tokio::sync::Mutex::new(());
            node.stop_requested().await?;
            if has_left {
                node.leave().await?;
            }
            let _held = jobs.lock().await;
            drop(jobs.lock().await);
            Ok(())
        });
        let failure = service.run(&scenario(3, &format!("fault = [{SHUTDOWN}]")), 0);
        let parts = [
            "at 40.0",
            "node-1 has not ended 30s after it was asked to stop",
        ];
        assert_mentions(&failure.unwrap_err().to_string(), &parts);
    }
}

#[test]
fn a_service_that_returns_has_exited_and_nobody_leaves_for_it() {
    for (leaves, status) in [(true, Status::Left), (false, Status::Failed)] {
        let service = stateless(async move |node| {
            node.stop_requested().await?;
            if leaves {
                node.leave().await?;
            }
            Ok(())
        });
        let checked = service.after_healing(async move |cluster| {
            let (peer, _) = cluster.get("node-0").ok_or("it is down")?;
            assert_eq!(peer.view().await?.members()["node-1"].status(), status);
            Ok(())
        });
        let faults = "fault = [{ at = '10s', leave.nodes = 1 }]";
        checked.run(&scenario(3, faults), 0).unwrap();
    }
}

#[test]
fn a_restart_waits_for_the_exit_which_flushes_nothing() {
    for flushes in [true, false] {
        let found = Rc::new(Cell::new(0));
        let of_service = Rc::clone(&found);
        let service = stateless(async move |node| {
            let store = store_of(node).await?;
            of_service.set(saved(&store));
            node.stop_requested().await?;
            node.shutdown().await;
            for number in 1..=20 {
                save(&store, number);
                if flushes {
                    store.flush().await?;
                }
            }
            Ok(())
        });
        let keys = format!("{DISKS}\nfault = [{SHUTDOWN}]");
        service.run(&scenario(2, &keys), 0).unwrap();
        assert_eq!(found.get(), if flushes { 20 } else { 0 });
    }
}

#[test]
fn nobody_makes_up_for_a_join_that_fails() {
    let late = "late = 1, joined = true }\nfault = [{ at = '1s', join.nodes = 2 }]";
    for (cluster, sizes) in [
        ("cold = true }", vec![1]),
        (late, vec![1, 2]),
        ("joined = true }", vec![3]),
    ] {
        let seen = Rc::new(RefCell::new(BTreeSet::new()));
        let of_service = Rc::clone(&seen);
        let service = stateless(async move |node| {
            node.join(&["nod-0"]).await.unwrap_err();
            node.sleep(10 * SECOND).await?;
            let size = node.members().await?.len();
            of_service.borrow_mut().insert(size);
            Ok(())
        });
        let text = format!("lasts = '20s'\ncluster = {{ nodes = 3, {cluster}");
        let failure = service.run(&Trial::parse(&text).unwrap(), 0).unwrap_err();
        assert_mentions(&failure.found, &["no join has succeeded"]);
        assert_eq!(Vec::from_iter(seen.take()), sizes);
    }
}

#[test]
fn a_loop_of_sleeps_of_no_time_ends() {
    let service = stateless(async |node| {
        let deadline = node.uptime() + SECOND;
        while node.uptime() <= deadline {
            node.sleep(deadline.saturating_sub(node.uptime())).await?;
        }
        Ok(())
    });
    service.run(&scenario(1, ""), 0).unwrap();
}

#[test]
fn the_default_faults_fill_disks_change_addresses_and_stop_the_whole_cluster() {
    let files = String::from_iter((0..100).map(|seed| all_faults(seed, 6, 60 * SECOND).to_toml()));
    for part in [
        "[fault.full_disk]",
        "[fault.move]",
        "[fault.restart]\nnodes = \"all\"",
        "[fault.power_off]\nnodes = \"all\"",
    ] {
        assert!(files.contains(part), "{part}");
    }
}
