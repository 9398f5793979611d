//! Ordinary tokio services on simulated nodes, with the sockets and files of `serf-io`.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

mod damage;
mod escapes;
mod exits;
mod files;
mod like_linux;
mod options;
mod programs;
mod signals;
mod sockets;
mod standard_library;
mod strikes;
mod tasks;
mod timers;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use serf_sim_runtime::{Handle, Result, Simulation, Trial};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

/// Returns ten seconds in a joined cluster, with these faults.
fn scenario(nodes: usize, faults: &str) -> Trial {
    lasting("10s", nodes, faults)
}

fn lasting(time: &str, nodes: usize, faults: &str) -> Trial {
    let cluster = format!("cluster = {{ nodes = {nodes}, joined = true }}");
    Trial::parse(&format!("lasts = '{time}'\n{cluster}\nfault = [{faults}]")).unwrap()
}

/// Returns a service that consists of this `main`.
fn service(main: impl AsyncFn(&Handle) -> Result + 'static) -> Simulation<Handle> {
    let simulation = Simulation::new(async |node| -> Result<Handle> { Ok(node) }, main);
    simulation
        .on_tokio()
        .allow_exit()
        .timer_slack(20 * MILLISECOND)
}

/// Runs a service, and returns the results of those processes whose `main` has returned one.
fn results<T: 'static>(
    scenario: &Trial,
    seed: u64,
    main: impl AsyncFn(&Handle) -> Result<T> + 'static,
) -> Vec<T> {
    let results = Rc::new(RefCell::new(Vec::new()));
    let of_service = Rc::clone(&results);
    let collecting = service(async move |node| {
        let result = main(node).await?;
        of_service.borrow_mut().push(result);
        Ok(())
    });
    collecting.run(scenario, seed).unwrap();
    results.take()
}

/// Returns the simulated seconds. A world begins on the hour.
fn seconds(node: &Handle) -> u64 {
    let time = node.wall_time().duration_since(UNIX_EPOCH).unwrap();
    time.as_secs() % 3600
}

#[track_caller]
fn assert_mentions(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{text:?} should mention {part:?}");
    }
}
