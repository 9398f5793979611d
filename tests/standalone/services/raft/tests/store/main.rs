//! Three servers and three clients on hosts of their own, none of which uses Serf.

mod clients;
mod history;

use std::sync::Arc;
use std::time::Duration;

use serf_raft_store::Bug;
use serf_raft_store::server::Server;
use serf_sim_runtime::{
    Cluster, FaultKind, Faults, Handle, Program, Result, Simulation, Sweep, SweepError, Trial,
    happened,
};

use crate::clients::{Client, Shared};

const SERVERS: [&str; 3] = ["server-1", "server-2", "server-3"];
const SECOND: Duration = Duration::from_secs(1);

/// How long a client may take for its last calls, after the faults.
const RECOVERY: Duration = Duration::from_secs(30);

const FAILOVER: &str = "a failover";
const TWO_LEADERS: &str = "a deposed leader beside its successor";
const SEEN_WRITE: &str = "a write with an unknown outcome that a read has seen";
const UNSEEN_WRITE: &str = "a write with an unknown outcome that no read has seen";

fn faults(seed: u64) -> Trial {
    let faults = Faults::new(120 * SECOND)
        .hosts("client", 3)
        .hosts("server", SERVERS.len())
        .spare("client")
        // Raft does not allow a server to return with an empty disk.
        .without(&[FaultKind::LostDisk, FaultKind::Leave]);
    // The last check waits for a leader by itself, so it needs no calm minute.
    faults.draw(seed).with(&[("lasts", "125s")]).unwrap()
}

fn simulation(bug: Option<Bug>) -> Simulation<Server> {
    let shared = Arc::<Shared>::default();
    let of_clients = Arc::clone(&shared);
    let start_client = async move |host| -> Result<Client> {
        let shared = Arc::clone(&of_clients);
        Ok(Client { host, shared })
    };
    let start = async move |host: Handle| Server::start(host.name(), &SERVERS, bug).await;
    Simulation::new(start, Server::run)
        .without_serf()
        .supervisor(SECOND)
        .program(
            "client",
            Program::new(start_client, Client::run).without_serf(),
        )
        .on_tokio()
        .simulate_std()
        .every(SECOND / 2, note_leaders())
        .after_healing(async move |cluster| {
            let mut has_recovered = true;
            for (host, client) in cluster.program::<Client>("client").iter() {
                let finishing = host.spawn(client.clone().finish());
                has_recovered &= matches!(host.timeout(RECOVERY, finishing).await, Ok(Some(())));
            }
            for is_seen in shared.history().unknown_writes() {
                happened(if is_seen { SEEN_WRITE } else { UNSEEN_WRITE });
            }
            shared.history().check()?;
            if !has_recovered {
                return Err("the store does not answer after the faults".into());
            }
            Ok(())
        })
}

/// Returns a check that asserts nothing, but shows whether the faults have tested an election.
fn note_leaders() -> impl FnMut(&Cluster<Server>) -> Result {
    let mut first = None;
    move |servers| {
        let leaders = servers.iter().filter(|(_, it)| it.leads_in().is_some());
        for (nth, (host, _)) in leaders.enumerate() {
            if first.get_or_insert(host.name().clone()) != host.name() {
                happened(FAILOVER);
            }
            if nth > 0 {
                happened(TWO_LEADERS);
            }
        }
        Ok(())
    }
}

#[test]
fn the_correct_store_is_linearizable() -> Result<(), SweepError> {
    let events = [FAILOVER, TWO_LEADERS, SEEN_WRITE, UNSEEN_WRITE];
    let sweep = events
        .into_iter()
        .fold(Sweep::new(0..300), Sweep::sometimes);
    sweep.run(faults, || simulation(None))
}

/// Returns the error of a sweep with this bug, whose shrunk scenario fails with it and passes without.
fn find(bug: Bug) -> SweepError {
    let sweep = Sweep::new(0..100).run(faults, || simulation(Some(bug)));
    let error = sweep.expect_err("no seed has found the bug");
    println!("{error}");
    let (shrunk, seed) = error.shrunk().expect("the failure does not repeat");
    let drawn = faults(error.failure().seed);
    assert!(shrunk.to_toml().len() < drawn.to_toml().len());
    assert!(Sweep::replay(shrunk, seed, || simulation(Some(bug))).is_err());
    Sweep::replay(shrunk, seed, || simulation(None)).unwrap();
    error
}

#[test]
fn a_stale_read_from_a_deposed_leader_is_found_and_shrunk() {
    let error = find(Bug::LocalReads);
    assert!(error.failure().reason.contains("not linearizable"));
}

#[test]
fn a_vote_that_is_not_synced_is_found_and_shrunk() {
    let error = find(Bug::UnsyncedVote);
    assert!(error.shrunk().unwrap().0.to_toml().contains("power"));
}
