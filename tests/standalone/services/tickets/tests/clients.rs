// tests/clients.rs
use std::cell::RefCell;
use std::collections::BTreeSet;

use serf_io::net::TcpListener;
use serf_sim_runtime::{FaultKind, Faults, Program, Result, Simulation, Sweep, happened};
use tickets::{SECOND, serve, take};

fn simulation() -> Simulation<TcpListener> {
    let taken = RefCell::new(BTreeSet::new());
    let client = async move |_: &()| -> Result {
        let mut has_failed = false;
        loop {
            tokio::time::sleep(SECOND / 2).await;
            let Ok(ticket) = take("server".to_owned()).await else {
                has_failed = true;
                continue;
            };
            assert!(taken.borrow_mut().insert(ticket), "{ticket} came twice");
            if has_failed {
                happened("a ticket after an outage");
            }
        }
    };
    let clients = Program::new(async |_| -> Result { Ok(()) }, client).without_serf();
    Simulation::new(async |_| TcpListener::bind("0.0.0.0:80").await, serve)
        .on_tokio()
        .simulate_std()
        .without_serf()
        .supervisor(SECOND)
        .program("client", clients)
}

#[test]
fn no_ticket_is_given_out_twice() -> Result {
    let faults = Faults::new(60 * SECOND)
        .host("server")
        .hosts("client", 2)
        .spare("client")
        .without(&[FaultKind::LostDisk, FaultKind::Leave]);
    let sweep = Sweep::new(0..30).sometimes("a ticket after an outage");
    Ok(sweep.run(|seed| faults.draw(seed), simulation)?)
}
