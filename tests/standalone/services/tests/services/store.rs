//! The axum service keeps what it has confirmed, unless it lacks a sync.

use std::cell::RefCell;
use std::path::Path;
use std::rc::Rc;

use hyper::{Method, StatusCode};
use serf_services::address_of;
use serf_services::store::{self, Receipt};
use serf_sim_runtime::{Handle, Result, Simulation, Stopped, Sweep, SweepError, Trial, all_faults};

use crate::{SECOND, find, seeds};

fn faults(seed: u64) -> Trial {
    all_faults(seed, 10, 40 * SECOND)
}

fn simulation(syncs: bool) -> Simulation<Handle> {
    let receipts = Rc::new(RefCell::new(Vec::new()));
    let of_clients = Rc::clone(&receipts);
    let run = async move |node: &Handle| {
        let keep = |receipt| of_clients.borrow_mut().push(receipt);
        store::run(node, &seeds(), Path::new("keys.log"), syncs, keep).await
    };
    let service = Simulation::new(async |node| Ok::<_, Stopped>(node), run).on_tokio();
    service.after_healing(async move |cluster| {
        let (client, _) = cluster.get("node-0").ok_or("it is down")?;
        let receipts = receipts.take();
        assert!(receipts.len() > 300, "{} keys", receipts.len());
        for receipt in receipts {
            look_up(client, receipt).await?;
        }
        Ok(())
    })
}

async fn look_up(client: &Handle, Receipt { key, holder, disk }: Receipt) -> Result {
    let members = client.view().await?.members();
    let addr = address_of(&members[holder.as_str()]).ok_or("it has no port")?;
    let asking = client.spawn(async move { store::call(addr, Method::GET, &key).await });
    let (status, its_disk) = asking
        .await
        .ok_or("no answer")?
        .map_err(|error| error.to_string())?;
    if status != StatusCode::OK && its_disk == disk {
        return Err(format!("a confirmed key is missing at {holder}").into());
    }
    Ok(())
}

#[test]
fn no_confirmed_key_is_lost_under_any_faults() -> Result<(), SweepError> {
    Sweep::new(0..30).run(faults, || simulation(true))
}

#[test]
fn a_sweep_finds_the_missing_sync() {
    let buggy = || simulation(false);
    let file = find(
        Sweep::new(0..100),
        faults,
        buggy,
        simulation(true),
        "is missing",
    );
    assert!(file.contains("power_off"));
}
