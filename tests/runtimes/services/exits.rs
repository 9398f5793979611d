//! A process that ends by itself fails the run, unless it has a supervisor or may exit.

use std::cell::RefCell;
use std::future::pending;
use std::rc::Rc;

use serf_io::fs;
use serf_sim_runtime::{Handle, Result, Simulation, Sweep};
use tokio::time::sleep;

use super::{SECOND, assert_mentions, scenario, seconds};

fn strict(main: impl AsyncFn(&Handle) -> Result + 'static) -> Simulation<Handle> {
    Simulation::new(async |node| -> Result<Handle> { Ok(node) }, main)
}

/// Returns the seconds at which a supervised process started. Its first one ends after a second, with `ending`.
fn starts(is_on_tokio: bool, faults: &str, ending: fn() -> Result) -> Vec<u64> {
    let starts = Rc::new(RefCell::new(Vec::new()));
    let of_service = Rc::clone(&starts);
    let mut simulation = strict(async move |node| {
        of_service.borrow_mut().push(seconds(node));
        if seconds(node) > 0 {
            return Ok(node.ended().await?);
        }
        node.sleep(SECOND).await?;
        ending()
    });
    if is_on_tokio {
        simulation = simulation.on_tokio();
    }
    let supervised = simulation.supervisor(2 * SECOND);
    supervised.run(&scenario(1, faults), 0).unwrap();
    starts.take()
}

#[test]
fn an_exit_fails_the_run_and_names_the_process() {
    let returns = strict(async |node| {
        if node.name() == "node-1" {
            return Ok(());
        }
        pending().await
    });
    let failure = returns.on_tokio().run(&scenario(3, ""), 0).unwrap_err();
    assert_mentions(&failure.found, &["node-1 has exited", "`supervisor`"]);
}

#[test]
fn a_service_cannot_excuse_its_own_exit() {
    let leaves = strict(async |node| Ok(node.leave().await.map(drop)?));
    let asks_itself = strict(async |node| {
        node.request_stop();
        sleep(SECOND).await;
        Ok(())
    });
    for service in [leaves, asks_itself] {
        let failure = service.on_tokio().run(&scenario(1, ""), 0).unwrap_err();
        assert_mentions(&failure.found, &["node-0 has exited"]);
    }
}

#[test]
fn an_exit_that_the_scenario_or_a_check_has_asked_for_is_no_failure() {
    let obedient = || {
        let service = strict(async |node| {
            node.stop_requested().await?;
            Ok(node.leave().await.map(drop)?)
        });
        service.on_tokio()
    };
    let leave = scenario(2, "{ at = '1s', leave.nodes = 1 }");
    obedient().run(&leave, 0).unwrap();
    let asking = obedient().every(SECOND, |cluster| {
        cluster.iter().for_each(|(node, _)| node.request_stop());
        Ok(())
    });
    asking.run(&scenario(1, ""), 0).unwrap();
}

#[test]
fn a_check_after_healing_can_stop_a_node_and_so_end_its_process() {
    let service = strict(async |node| Ok(node.ended().await?)).on_tokio();
    let stopping = service.after_healing(async |cluster| {
        let (first, _) = cluster.get("node-0").ok_or("it is down")?;
        let (second, _) = cluster.get("node-1").ok_or("it is down")?;
        first.leave().await?;
        Ok(second.sleep(SECOND).await?)
    });
    stopping.run(&scenario(2, ""), 0).unwrap();
}

#[test]
fn a_sweep_fails_if_a_service_has_stopped_its_node_before_the_checks() {
    let leaving = || {
        let service = strict(async |node| {
            if node.name() == "node-1" {
                node.leave().await?;
            }
            Ok(())
        });
        service.after_healing(async |_| Ok(()))
    };
    let calm = |_| scenario(2, "");
    let error = Sweep::new(0..1).run(calm, leaving).unwrap_err();
    assert_mentions(&error.to_string(), &["node-1 has stopped its node"]);
    let allowed = || leaving().allow_exit();
    Sweep::new(0..1).run(calm, allowed).unwrap();
}

#[test]
fn a_supervisor_restarts_a_process_that_returns_or_fails() {
    for is_on_tokio in [true, false] {
        assert_eq!(starts(is_on_tokio, "", || Ok(())), [0, 3]);
        assert_eq!(starts(is_on_tokio, "", || Err("broken".into())), [0, 3]);
    }
}

#[test]
fn a_supervisor_does_not_start_a_host_that_a_fault_keeps_down() {
    for fault in ["power_off", "crash"] {
        let fault = format!("{{ at = '2s', for = '4s', {fault}.nodes = 0 }}");
        assert_eq!(starts(true, &fault, || Ok(())), [0, 6]);
    }
}

#[test]
fn a_restarted_process_has_its_files_and_is_back_for_the_check() {
    let late_failure = strict(async |_| {
        if fs::try_exists("has-failed").await? {
            pending::<()>().await;
        }
        sleep(9 * SECOND).await;
        fs::write("has-failed", "").await?;
        Err("broken".into())
    });
    let supervised = late_failure.on_tokio().supervisor(5 * SECOND);
    let checked = supervised.after_healing(async |cluster| {
        assert_eq!(cluster.iter().count(), 1);
        Ok(())
    });
    checked.run(&scenario(1, ""), 0).unwrap();
}

#[test]
fn a_supervisor_hides_neither_a_panic_nor_a_process_that_never_recovers() {
    let failure_of = |service: Simulation<Handle>| {
        let supervised = service.on_tokio().supervisor(SECOND);
        supervised.run(&scenario(1, ""), 0).unwrap_err().found
    };
    let panics = strict(async |_| panic!("corrupt"));
    assert_mentions(&failure_of(panics), &["corrupt"]);
    let fails = strict(async |_| Err("unreadable".into()));
    assert_mentions(&failure_of(fails), &["node-0 failed: unreadable"]);
}
