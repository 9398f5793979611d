//! The life of a service: its first events, its grace period, and what survives its end.

use std::cell::RefCell;
use std::rc::Rc;

use futures_lite::future::block_on;
use serf_sim_runtime::files::{Store, Transaction};
use serf_sim_runtime::{
    Event, EventFilter, Handle, Result, StateScope, StateWrites, is_crashing, sweep,
};

use super::{SECOND, assert_mentions, scenario, stateless};

/// Returns the simulated seconds. A world begins on the hour.
fn seconds(node: &Handle) -> u64 {
    node.wall_time()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_secs()
        % 3600
}

/// Asks node 1 to stop at 10 s, with 20 s of grace. Returns when it starts again, and whether it has handed over.
fn restart(faults: &str, takes: u32) -> (u64, bool) {
    let seen = Rc::new(RefCell::new((0, false)));
    let of_service = Rc::clone(&seen);
    let service = stateless(async move |node| {
        of_service.borrow_mut().0 = seconds(node);
        node.stop_requested().await?;
        node.sleep(takes * SECOND).await?;
        node.send("node-0", b"my work").await?;
        of_service.borrow_mut().1 = true;
        Ok(())
    });
    let checked = service
        .grace_period(20 * SECOND)
        .after_healing(async |cluster| {
            assert_eq!(cluster.iter().count(), 3);
            Ok(())
        });
    checked
        .run(&scenario(3, &format!("fault = [{faults}]")), 1)
        .unwrap();
    seen.take()
}

const SHUTDOWN: &str = "{ at = '10s', restart = { nodes = 1, down = '5s', shutdown = true } }";

#[test]
fn a_graceful_restart_waits_for_the_hand_over_until_the_grace_period_ends() {
    assert_eq!(restart(SHUTDOWN, 1), (15, true));
    assert_eq!(restart(SHUTDOWN, 12), (22, true));
    let hindered = format!("{SHUTDOWN}, {{ at = '11s', for = '9s', partition.side = 1 }}");
    assert_eq!(restart(&hindered, 25), (30, false));
    assert_eq!(
        restart("{ at = '10s', for = '15s', leave.nodes = 1 }", 1),
        (25, true)
    );
}

#[test]
fn other_faults_strike_during_a_grace_period() {
    let power_loss = format!("{SHUTDOWN}, {{ at = '17s', for = '20s', power_off.nodes = 1 }}");
    assert_eq!(restart(&power_loss, 12), (37, false));
    let pause = format!("{SHUTDOWN}, {{ at = '9s', for = '7s', pause.nodes = 1 }}");
    assert_eq!(restart(&pause, 2), (18, true));
}

#[test]
fn an_error_in_the_hand_over_fails_the_run() {
    let service = stateless(async |node| {
        node.stop_requested().await?;
        Err("no heir".into())
    });
    let failure = service.run(&scenario(3, &format!("fault = [{SHUTDOWN}]")), 1);
    assert_mentions(&failure.unwrap_err().found, &["node-1 failed: no heir"]);
}

fn put(store: &Store, key: &str) {
    let mut transaction = Transaction::new();
    transaction.put("app/jobs", key, "");
    store.write(transaction);
}

/// Does all that it can when a crash drops it.
struct LastWords(Handle, Store);

impl Drop for LastWords {
    fn drop(&mut self) {
        if is_crashing() {
            put(&self.1, "dropped");
            let _ = block_on(self.1.flush());
            let _ = block_on(self.0.set_state("key", "dropped"));
            self.0.spawn(async { panic!("it runs after its end") });
            panic!("dropped without a hand-over");
        }
    }
}

/// Returns what a lone node finds after these faults, which strike just after its last writes.
fn survivors(faults: &str) -> Vec<String> {
    let found = Rc::new(RefCell::new(Vec::new()));
    let of_service = Rc::clone(&found);
    let service = async move |node: &Handle| -> Result {
        let store = node.save_state().await?.ok_or("no store")?;
        if seconds(node) > 0 {
            let key = node.states().await?.newest("key").map(|_| "key".to_owned());
            let rows = store
                .load("app/jobs")
                .into_keys()
                .flat_map(String::from_utf8);
            of_service.borrow_mut().extend(rows.chain(key));
            return Ok(());
        }
        let _guard = LastWords(node.clone(), store.clone());
        put(&store, "early");
        node.sleep(10 * SECOND - SECOND / 100).await?;
        // A periodic save follows the first write, and so none follows the second.
        node.set_state("other", "").await?;
        node.write_state(StateScope::Both, StateWrites::new().set("key", "7"))
            .await?;
        put(&store, "flushed");
        if node
            .save_state()
            .await?
            .ok_or("no store")?
            .flush()
            .await
            .is_err()
        {
            of_service.borrow_mut().push("(refused)".to_owned());
        }
        put(&store, "late");
        Ok(node.ended().await?)
    };
    let scenario = scenario(
        1,
        &format!("deployment.snapshots = 'all'\nfault = [{faults}]"),
    );
    sweep(0..1, |seed| {
        stateless(service.clone()).run(&scenario, seed)?;
        Ok(())
    })
    .unwrap();
    found.take()
}

#[test]
fn exactly_what_has_reached_the_disk_survives() {
    let power_loss = "{ at = '10s', for = '5s', power_off.nodes = 0 }";
    assert_eq!(survivors(power_loss), ["early", "flushed", "key"]);

    let full = format!("{power_loss}, {{ at = '5s', for = '7s', full_disk.nodes = 0 }}");
    assert_eq!(survivors(&full), ["(refused)", "early"]);

    let shutdown = "{ at = '10s', restart = { nodes = 0, down = '5s', shutdown = true } }";
    assert_eq!(survivors(shutdown), ["early", "flushed", "late", "key"]);

    let lost_disk = "{ at = '10s', for = '5s', crash = { nodes = 0, back = 'empty' } }";
    assert!(survivors(lost_disk).is_empty());
}

/// Returns in how many of ten seeds a key survives a power loss that comes `millis` after it was saved.
fn survivals(millis: u32, flushes: bool) -> usize {
    let faults = "fault = [{ at = '10300ms', for = '5s', power_off.nodes = 0 }]";
    let scenario = scenario(1, &format!("deployment.snapshots = 'all'\n{faults}"));
    let count = Rc::new(RefCell::new(0));
    for seed in 0..10 {
        let count = Rc::clone(&count);
        let service = stateless(async move |node| {
            if seconds(node) > 0 {
                let has_key = node.states().await?.newest("key").is_some();
                *count.borrow_mut() += usize::from(has_key);
                return Ok(());
            }
            node.sleep((10_300 - millis) * SECOND / 1000).await?;
            node.set_state("key", "7").await?;
            let store = node.save_state().await?.ok_or("no store")?;
            if flushes {
                store.flush().await?;
            }
            Ok(())
        });
        service.run(&scenario, seed).unwrap();
    }
    count.take()
}

#[test]
fn a_saved_key_is_safe_only_after_a_flush_or_the_stores_delay() {
    assert_eq!(survivals(1, true), 10);
    assert_eq!(survivals(101, false), 10);
    assert!(survivals(1, false) < 10);
}

#[test]
fn a_joined_cluster_introduces_each_peer_once_whenever_the_service_joins() {
    // The seconds before it subscribes, and from then until it joins.
    for (before, until_join) in [(0, Some(0)), (0, Some(3)), (3, Some(0)), (0, None)] {
        let service = stateless(async move |node| {
            node.sleep(before * SECOND).await?;
            let mut events = node.subscribe([EventFilter::Members]);
            let mut view = node.view().await?;
            if let Some(delay) = until_join {
                node.sleep(delay * SECOND).await?;
                node.join(&["node-0"]).await?;
            }
            node.timeout(SECOND, view.changed()).await??;
            let mut names = vec![node.name().clone()];
            while let Ok(Some(Ok(Event::Member(join)))) = node.timeout(SECOND, events.next()).await
            {
                names.push(join.member.name().clone());
            }
            names.sort();
            assert_eq!(names, ["node-0", "node-1", "node-2"]);
            Ok(())
        });
        service.run(&scenario(3, ""), 1).unwrap();
    }
}
