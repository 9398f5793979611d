//! Draws faults from a seed, applies them to a simulation, and heals it.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use turmoil::Sim;

use crate::run_for;

/// The time between two draws, which is also how often [`RandomFaults::run_with`] calls back.
const STEP: Duration = Duration::from_secs(1);

/// Random partitions, packet loss, crashes and restarts, followed by a phase without faults.
///
/// The same seed draws the same faults. Each is printed with its time, which a test shows if it fails.
/// Faults overlap, and last from a second to tens of seconds, so that some go undetected. All hosts can be
/// down at once.
///
/// ```
/// use serf_turmoil::{JoinOptions, Options, RandomFaults};
///
/// let (mut sim, hosts) = (serf_turmoil::builder(7).build(), ["a", "b", "c"]);
/// for name in hosts {
///     sim.host(name, move || async move {
///         let node = serf_turmoil::bind(Options::new(name)).await?;
///         let retrying = JoinOptions::new().retry(std::time::Duration::from_secs(1));
///         node.join_with(&hosts, retrying).await?;
///         Ok(node.ended().await?)
///     });
/// }
/// RandomFaults::new(7, hosts).max_loss(0.0).run(&mut sim).unwrap();
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct RandomFaults {
    seed: u64,
    hosts: Vec<String>,
    duration: Duration,
    settle: Duration,
    partitions: bool,
    crashes: bool,
    max_loss: f64,
}

impl RandomFaults {
    /// Prepares 60 s of all kinds of faults among `hosts`, and 60 s to settle. Other hosts are unaffected.
    pub fn new(seed: u64, hosts: impl IntoIterator<Item: Into<String>>) -> Self {
        Self {
            seed,
            hosts: hosts.into_iter().map(Into::into).collect(),
            duration: Duration::from_secs(60),
            settle: Duration::from_secs(60),
            partitions: true,
            crashes: true,
            max_loss: 0.2,
        }
    }

    /// Sets the length of the phase with faults, rounded up to seconds.
    pub fn duration(self, duration: Duration) -> Self {
        Self { duration, ..self }
    }

    /// Sets how long the simulation runs after it is healed.
    pub fn settle(self, settle: Duration) -> Self {
        Self { settle, ..self }
    }

    /// Sets whether the hosts are partitioned.
    pub fn partitions(self, partitions: bool) -> Self {
        Self { partitions, ..self }
    }

    /// Sets whether hosts crash and restart.
    pub fn crashes(self, crashes: bool) -> Self {
        Self { crashes, ..self }
    }

    /// Sets the highest `fail_rate` of the links, 0.2 by default.
    ///
    /// # Panics
    /// Panics unless it is between 0 and 1.
    pub fn max_loss(self, max_loss: f64) -> Self {
        assert!(
            (0.0..=1.0).contains(&max_loss),
            "max_loss is {max_loss}, expected 0 to 1"
        );
        Self { max_loss, ..self }
    }

    /// Runs both phases. Afterwards every crashed host has restarted, and the links between the hosts
    /// have no partition or loss.
    ///
    /// # Errors
    /// Fails if a host or client returns an error.
    ///
    /// # Panics
    /// Panics if one of the hosts was not added with [`Sim::host`].
    pub fn run(self, sim: &mut Sim<'_>) -> turmoil::Result {
        self.run_with(sim, |_| Ok(()))
    }

    /// Like [`run`](Self::run), but calls `step` after each second of the first phase, to submit work or
    /// to check an invariant.
    ///
    /// # Errors
    /// Also fails if `step` does.
    pub fn run_with<'a>(
        self,
        sim: &mut Sim<'a>,
        mut step: impl FnMut(&mut Sim<'a>) -> turmoil::Result,
    ) -> turmoil::Result {
        let hosts = self.hosts;
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        let mut below = |bound: usize| rng.next_u32() as usize % bound;
        let end = sim.elapsed() + self.duration;
        let mut side = Vec::new();
        let mut down = Vec::new();
        while sim.elapsed() < end && !hosts.is_empty() {
            let host = hosts[below(hosts.len())].as_str();
            // On average, a partition lasts 10 s and a crash at least 8 s.
            match below(40) {
                0..2 if self.partitions => {
                    side = hosts
                        .iter()
                        .filter(|it| *it == host || below(3) == 0)
                        .collect();
                    partition(sim, &hosts, &side);
                }
                2..4 if !side.is_empty() => {
                    side.clear();
                    partition(sim, &hosts, &side);
                }
                4..8 if self.max_loss > 0.0 => {
                    let rate = self.max_loss * [0.0, 0.0, 0.25, 1.0][below(4)];
                    set_loss(sim, &hosts, rate);
                }
                8..11 if self.crashes && !down.contains(&host) => {
                    println!("{:>7.1?} crash {host}", sim.elapsed());
                    sim.crash(host);
                    down.push(host);
                }
                11..13 if self.crashes && !down.contains(&host) => restart(sim, host),
                13..18 if !down.is_empty() => restart(sim, down.remove(below(down.len()))),
                _ => {}
            }
            run_for(sim, STEP)?;
            step(sim)?;
        }
        partition(sim, &hosts, &[]);
        set_loss(sim, &hosts, 0.0);
        for host in down {
            restart(sim, host);
        }
        run_for(sim, self.settle)
    }
}

fn pairs(hosts: &[String]) -> impl Iterator<Item = (&String, &String)> {
    let later = |(n, a)| hosts.iter().skip(n + 1).map(move |b| (a, b));
    hosts.iter().enumerate().flat_map(later)
}

/// Separates `side` from the other hosts, and repairs all other links.
fn partition(sim: &Sim<'_>, hosts: &[String], side: &[&String]) {
    match side {
        [] => println!("{:>7.1?} no partition", sim.elapsed()),
        _ => println!("{:>7.1?} partition {side:?} from the rest", sim.elapsed()),
    }
    for (a, b) in pairs(hosts) {
        match side.contains(&a) == side.contains(&b) {
            true => sim.repair(&**a, &**b),
            false => sim.partition(&**a, &**b),
        }
    }
}

fn set_loss(sim: &mut Sim<'_>, hosts: &[String], rate: f64) {
    println!("{:>7.1?} loss {rate}", sim.elapsed());
    for (a, b) in pairs(hosts) {
        sim.set_link_fail_rate(&**a, &**b, rate);
    }
}

fn restart(sim: &mut Sim<'_>, host: &str) {
    println!("{:>7.1?} restart {host}", sim.elapsed());
    sim.bounce(host);
}
