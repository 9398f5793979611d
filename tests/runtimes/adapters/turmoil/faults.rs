//! The fault generator and the sweep.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use serf_turmoil::turmoil::net::UdpSocket;
use serf_turmoil::{RandomFaults, builder, sweep, turmoil};
use tokio::time::{sleep, timeout};

/// The starts of hosts "a" and "b", and the seconds in which "b" received nothing from "a".
fn trace(seed: u64, configure: fn(RandomFaults) -> RandomFaults) -> (Vec<Duration>, Vec<Duration>) {
    let (starts, silences) = (Rc::new(RefCell::new(vec![])), Rc::new(RefCell::new(vec![])));
    let now = || turmoil::sim_elapsed().unwrap();
    let mut sim = builder(seed).build();
    for name in ["a", "b"] {
        let logs = (starts.clone(), silences.clone());
        sim.host(name, move || {
            let (starts, silences) = logs.clone();
            async move {
                starts.borrow_mut().push(now());
                let socket = UdpSocket::bind("0.0.0.0:1").await?;
                loop {
                    if name == "a" {
                        socket.send_to(b"", "b:1").await?;
                        sleep(Duration::from_millis(700)).await;
                    } else if timeout(Duration::from_secs(1), socket.recv_from(&mut []))
                        .await
                        .is_err()
                    {
                        silences.borrow_mut().push(now());
                    }
                }
            }
        });
    }
    let faults = RandomFaults::new(seed, ["a", "b"]).duration(Duration::from_secs(200));
    let mut steps = 0;
    let count = |_: &mut turmoil::Sim<'_>| {
        steps += 1;
        Ok(())
    };
    configure(faults).run_with(&mut sim, count).unwrap();
    assert_eq!((steps, sim.elapsed().as_secs()), (200, 260));
    assert!(sim.is_host_running("a") && sim.is_host_running("b"));
    (starts.take(), silences.take())
}

#[test]
fn a_seed_repeats_its_faults_and_they_all_end() {
    let traces = [1, 2, 3, 1].map(|seed| trace(seed, |it| it));
    assert_eq!(traces[0], traces[3]);
    assert_ne!(traces[0], traces[1]);
    for (starts, silences) in traces {
        assert!(starts.len() > 2 && !silences.is_empty());
        assert!(starts.iter().chain(&silences).all(|at| at.as_secs() < 203));
    }
}

#[test]
fn each_kind_of_fault_can_be_selected() {
    let effects = |configure| {
        let (starts, silences) = trace(1, configure);
        (starts.len() > 2, !silences.is_empty())
    };
    assert_eq!(
        effects(|it| it.crashes(false).partitions(false).max_loss(0.0)),
        (false, false)
    );
    assert_eq!(
        effects(|it| it.crashes(false).partitions(false)),
        (false, true)
    );
    assert_eq!(effects(|it| it.crashes(false).max_loss(0.0)), (false, true));
    assert!(effects(|it| it.partitions(false).max_loss(0.0)).0);
}

#[test]
fn a_sweep_reports_a_panic_with_the_command_that_repeats_it() {
    let failure = sweep(0..10, |seed| {
        assert!(seed < 3, "too large: {seed}");
        Ok(())
    });
    assert_eq!(
        format!("{:?}", failure.unwrap_err()),
        "seed 3 failed: too large: 3\nrepeat it with: SERF_SEEDS=3 cargo test -p serf-tests -- \
         --include-ignored --nocapture --exact \
         turmoil::faults::a_sweep_reports_a_panic_with_the_command_that_repeats_it"
    );
}
