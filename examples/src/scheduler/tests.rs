//! The scheduler's production code on the simulator.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serf_sim_runtime::{Cluster, FaultKind, Handle, Result, Simulation, Sweep, SweepError, Trial};
use serf_sim_runtime::{all_faults, faults_of, is_crashing};

use super::{Bug, Progress, Scheduler};

const NODES: usize = 5;
const SEEDS: [&str; 3] = ["node-0", "node-1", "node-2"];

/// For how long there are faults and new jobs.
const BUSY: Duration = Duration::from_secs(40);

/// The interval between jobs, and their delay.
const INTERVAL: Duration = Duration::from_millis(200);
const DELAY: Duration = Duration::from_secs(10);

/// Allows for drifting clocks, and for the ledger's clock, which advances by one interval at a time.
const TOLERANCE: Duration = Duration::from_millis(500);

/// Several round trips on the simulator's network.
const TIMEOUT: Duration = Duration::from_millis(15);

/// What the clients and the workers have seen.
#[derive(Default)]
struct Ledger {
    now: Duration,
    jobs: BTreeMap<u64, Job>,
}

#[derive(Default)]
struct Job {
    due: Duration,
    is_confirmed: bool,
    holders: BTreeSet<String>,
    has_run: bool,
    /// Whether it was abandoned, or a process that had it was killed.
    may_be_lost: bool,
}

type Shared = Arc<Mutex<Ledger>>;

/// Writes what one process does into the ledger.
struct Witness {
    name: String,
    ledger: Shared,
    accepted: Vec<u64>,
}

impl Witness {
    fn note(&mut self, id: u64, progress: Progress) {
        let mut ledger = self.ledger.lock().unwrap();
        let now = ledger.now;
        let job = ledger.jobs.get_mut(&id).unwrap();
        match progress {
            Progress::Accepted => {
                self.accepted.push(id);
                job.holders.insert(self.name.clone());
            }
            Progress::Due => {
                assert!(
                    job.due <= now + TOLERANCE,
                    "job {id} ran {:?} early",
                    job.due - now
                );
                job.has_run = true;
            }
            Progress::Abandoned => job.may_be_lost = true,
        }
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        if is_crashing()
            && let Ok(mut ledger) = self.ledger.lock()
        {
            for id in &self.accepted {
                ledger.jobs.get_mut(id).unwrap().may_be_lost = true;
            }
        }
    }
}

/// Submits a job to the next instance, as a client would.
fn submit(cluster: &Cluster<Scheduler>, shared: &Shared) {
    let mut ledger = shared.lock().unwrap();
    ledger.now = cluster.elapsed();
    let instances = Vec::from_iter(cluster.iter());
    if ledger.now > BUSY || instances.is_empty() {
        return;
    }
    let (node, scheduler) = instances[ledger.jobs.len() % instances.len()];
    let id = ledger.jobs.len() as u64;
    ledger.jobs.entry(id).or_default().due = cluster.elapsed() + DELAY;

    let scheduler = scheduler.clone();
    let shared = Arc::clone(shared);
    node.spawn(async move {
        if let Some(holder) = scheduler.submit(id, DELAY).await {
            let mut ledger = shared.lock().unwrap();
            let job = ledger.jobs.get_mut(&id).unwrap();
            assert!(job.holders.contains(&holder), "{holder} never had job {id}");
            job.is_confirmed = true;
        }
    });
}

fn simulation(bug: Option<Bug>, ledger: Shared) -> Simulation<Scheduler> {
    let of_workers = Arc::clone(&ledger);
    let of_clients = Arc::clone(&ledger);
    let start = async move |node: Handle| {
        let witness = Mutex::new(Witness {
            name: node.name().to_string(),
            ledger: Arc::clone(&of_workers),
            accepted: Vec::new(),
        });
        let notify = move |id, progress| witness.lock().unwrap().note(id, progress);
        Scheduler::start(node, &SEEDS, TIMEOUT, bug, notify).await
    };
    Simulation::new(start, Scheduler::run)
        .every(INTERVAL, move |cluster| {
            submit(cluster, &of_clients);
            Ok(())
        })
        .after_healing(async move |_| {
            let jobs = &ledger.lock().unwrap().jobs;
            assert!(jobs.values().any(|job| job.has_run), "no job has run");
            let is_lost = |job: &Job| job.is_confirmed && !job.has_run && !job.may_be_lost;
            match jobs.iter().find(|(_, job)| is_lost(job)) {
                Some((id, _)) => Err(format!("job {id} was lost").into()),
                None => Ok(()),
            }
        })
}

#[test]
fn no_job_is_lost_or_early_under_any_faults() -> Result<(), SweepError> {
    Sweep::new(0..8).run(
        |seed| all_faults(seed, NODES, BUSY),
        || simulation(None, Shared::default()),
    )
}

#[test]
fn every_job_survives_a_rolling_restart() -> Result {
    let scenario = Trial::parse(
        r#"
        lasts = "90s"
        cluster.nodes = 5
        fault = [{ at = "5s", restart = { nodes = "all", down = "7s", leave = true } }]
        "#,
    )?;
    let ledger = Shared::default();
    simulation(None, Arc::clone(&ledger)).run(&scenario, 0)?;
    let jobs = &ledger.lock().unwrap().jobs;
    assert!(jobs.values().all(|job| !job.may_be_lost));
    assert!(jobs.values().any(|job| job.holders.len() > 1));
    Ok(())
}

/// Sweeps until a bug shows this symptom, and returns the shrunk scenario as a file.
fn find(bug: Bug, kinds: &[FaultKind], symptom: &str) -> String {
    let buggy = || simulation(Some(bug), Shared::default());
    let faults = |seed| faults_of(kinds, seed, NODES, BUSY);
    let error = Sweep::new(0..100).run(faults, buggy).unwrap_err();
    println!("{error}");

    let (shrunk, seed) = error.shrunk().unwrap();
    let file = shrunk.to_toml();
    assert!((1..=2).contains(&file.matches("[[fault]]").count()));
    let kept = Trial::parse(&file).unwrap();
    assert!(
        buggy()
            .run(&kept, seed)
            .unwrap_err()
            .found
            .contains(symptom)
    );
    simulation(None, Shared::default())
        .run(&kept, seed)
        .unwrap();
    file
}

#[test]
fn a_sweep_finds_the_bug_in_the_hand_over() {
    let file = find(Bug::AcceptsWhileStopping, FaultKind::ALL, "was lost");
    assert!(file.contains("leave") || file.contains("shutdown"));
}

#[test]
fn a_sweep_finds_the_trust_in_wall_clocks() {
    let file = find(Bug::TrustsWallClocks, FaultKind::ALL, "early");
    assert!(file.contains("wall_clock"));
}

#[test]
fn a_sweep_finds_the_bug_that_needs_one_path_to_fail() {
    // A lost packet or a slow link can also delay just one path, so this sweep may find that first.
    find(Bug::StandbyClaimsTheJob, FaultKind::ALL, "never had");

    let kinds = [
        FaultKind::PartialPartition,
        FaultKind::WrongClock,
        FaultKind::ClockDrift,
    ];
    let file = find(Bug::StandbyClaimsTheJob, &kinds, "never had");
    assert!(file.contains("partition") && file.contains("other"));
}
