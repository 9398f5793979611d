//! Round trips through the postmortem: simulate an incident, record it, reconstruct it from the
//! journals, and compare the faults and the failures.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serf_core::{Config, Params};
use serf_sim::postmortem::{Postmortem, Witness};
use serf_sim::scenario::{self, Nodes};
use serf_sim::{Cut, Traffic, World};

/// Three seeds in each build, and others with `SEEDS=10..100 cargo test`.
#[allow(clippy::disallowed_methods, reason = "only selects the seeds")]
fn seeds() -> Range<u64> {
    let text = std::env::var("SEEDS").unwrap_or("0..3".to_owned());
    let (from, to) = text.split_once("..").unwrap();
    from.parse().unwrap()..to.parse().unwrap()
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Drop,
    Reject,
    DropFrom,
    RejectFrom,
    DropDatagrams,
    Crash,
    PowerOff,
    Pause,
}

/// A fault of some nodes, and its duration in seconds. `None` outlasts the journals.
type Fault = (Kind, &'static [usize], Option<u64>);

/// A cluster in which some nodes record journals.
struct Cluster {
    world: World,
    recorded: Vec<usize>,
    /// The journals of processes that have ended.
    journals: Vec<Vec<u8>>,
}

impl Cluster {
    fn new(seed: u64, nodes: usize, loss: f64, recorded: &[usize]) -> Self {
        Self::with_config(seed, nodes, loss, recorded, Config::lan())
    }

    fn with_config(seed: u64, nodes: usize, loss: f64, recorded: &[usize], config: Config) -> Self {
        let builder = World::builder(seed).params(Params::new(config).unwrap());
        let mut world = builder.loss(loss).unchecked().build();
        for node in 0..nodes {
            world.add();
            if recorded.contains(&node) {
                world.record(node);
            }
            world.start(node);
        }
        world.join_all_through(0);
        let mut cluster = Self {
            world,
            recorded: recorded.to_vec(),
            journals: Vec::new(),
        };
        cluster.wait(60);
        cluster
    }

    fn wait(&mut self, seconds: u64) {
        self.world.run_for(Duration::from_secs(seconds)).unwrap();
    }

    /// Injects a fault and waits for the recovery. Returns when the fault began.
    fn suffer(&mut self, (kind, nodes, lasts): Fault) -> f64 {
        let began = self.world.now().as_nanos() as f64 / 1e9;
        let world = &mut self.world;
        let side = nodes.iter().copied();
        let others = (0..world.len()).filter(|node| !nodes.contains(node));
        match kind {
            Kind::Drop => _ = world.cut(Cut::between(side, others)),
            Kind::Reject => _ = world.cut(Cut::between(side, others).refusing()),
            Kind::DropFrom => _ = world.cut(Cut::one_way(side, others)),
            Kind::RejectFrom => _ = world.cut(Cut::one_way(side, others).refusing()),
            Kind::DropDatagrams => {
                world.cut(Cut::between(side, others).only(Traffic::Datagrams));
            }
            Kind::Crash => side.for_each(|node| world.crash(node)),
            Kind::PowerOff => side.for_each(|node| world.power_off(node)),
            Kind::Pause => side.for_each(|node| world.pause(node)),
        }
        if let Some(seconds) = lasts {
            self.wait(seconds);
            self.world.heal_all();
            for node in nodes {
                if matches!(kind, Kind::Crash | Kind::PowerOff) {
                    self.journals
                        .extend(self.world.journal(*node).map(<[u8]>::to_vec));
                    self.world.restore(*node);
                }
                self.world.resume(*node);
            }
        }
        self.wait(90);
        began
    }

    fn postmortem(&self) -> Postmortem {
        let current = self
            .recorded
            .iter()
            .map(|node| self.world.journal(*node).unwrap());
        let journals = current.chain(self.journals.iter().map(Vec::as_slice));
        Postmortem::of(
            journals
                .map(|it| Witness::read(it, Vec::new()).unwrap().0)
                .collect(),
        )
    }

    /// Translates node numbers to those of a reconstruction, which follow the order of names.
    fn renumbered(&self, nodes: &[usize]) -> Nodes {
        let name = |node| self.world.name(node);
        let rank = |node: &usize| {
            (0..self.world.len())
                .filter(|it| name(*it) < name(*node))
                .count()
        };
        let ranks: BTreeSet<usize> = nodes.iter().map(rank).collect();
        Nodes::these(&Vec::from_iter(ranks))
    }
}

fn kind_and_nodes(fault: &scenario::Fault) -> (Kind, Nodes) {
    if let Some(it) = &fault.partition {
        let kind = match (it.one_way, it.refuse) {
            (false, false) if it.traffic == scenario::Traffic::Datagrams => Kind::DropDatagrams,
            (false, false) => Kind::Drop,
            (false, true) => Kind::Reject,
            (true, false) => Kind::DropFrom,
            (true, true) => Kind::RejectFrom,
        };
        return (kind, it.side.clone());
    }
    let crash = fault.crash.clone().map(|it| (Kind::Crash, it.nodes));
    let power_off = fault.power_off.clone().map(|it| (Kind::PowerOff, it.nodes));
    let pause = fault.pause.clone().map(|it| (Kind::Pause, it.nodes));
    crash.or(power_off).or(pause).unwrap()
}

/// An incident: the cluster size, the background loss, the nodes with journals, and the faults.
type Incident<'a> = (usize, f64, &'a [usize], &'a [Fault]);

/// Asserts that each incident survives the round trip with every seed.
fn assert_round_trips(incidents: &[Incident<'_>]) {
    let mut failures = String::new();
    for incident in incidents {
        for seed in seeds() {
            if let Err(problem) = round_trip(seed, *incident) {
                failures += &format!("seed {seed}, {incident:?}: {problem}\n");
            }
        }
    }
    assert!(failures.is_empty(), "\n{failures}");
}

fn round_trip(seed: u64, (nodes, loss, recorded, faults): Incident<'_>) -> Result<(), String> {
    let config = Config {
        // Pings over TCP would keep blocked datagrams from causing any failure.
        stream_ping: faults.iter().all(|it| it.0 != Kind::DropDatagrams),
        ..Config::lan()
    };
    let mut cluster = Cluster::with_config(seed, nodes, loss, recorded, config);
    let starts: Vec<f64> = faults.iter().map(|it| cluster.suffer(*it)).collect();
    let found = cluster.postmortem();
    let run = found.reproduce().unwrap();
    let scenario = &run.scenario;
    let described = found.faults();
    let require = |holds: bool, what: &str| match holds {
        true => Ok(()),
        false => Err(format!("wrong {what}: {described:?}")),
    };
    require(scenario.cluster.nodes == nodes, "cluster size")?;
    require(scenario.faults.len() == faults.len(), "number of faults")?;
    for (nth, fault) in scenario.faults.iter().enumerate() {
        let ((kind, side, lasts), start) = (faults[nth], starts[nth]);
        let inferred = kind_and_nodes(fault);
        // It takes a connection attempt by a recorded node to tell these two apart.
        let undecided = matches!(kind, Kind::Crash | Kind::PowerOff)
            && recorded.len() < nodes
            && described[nth].contains("crash or power loss");
        require(inferred.0 == kind || undecided, "kind")?;
        require(inferred.1 == cluster.renumbered(side), "nodes")?;

        let from = found.scenario_start() + fault.at.0.as_secs_f64();
        require((from - start).abs() < START_ERROR, "start")?;
        let seen_from_both_sides = recorded.iter().any(|it| side.contains(it))
            && recorded.iter().any(|it| !side.contains(it));
        let allowed = if seen_from_both_sides {
            END_ERROR
        } else {
            ONE_SIDED_END_ERROR
        };
        let ends_match = match (fault.lasts, lasts) {
            (Some(span), Some(seconds)) => {
                (from + span.0.as_secs_f64() - start - seconds as f64).abs() < allowed
            }
            (span, seconds) => span.is_none() && seconds.is_none(),
        };
        require(ends_match, "end")?;
    }
    let estimate = scenario.network.loss.0;
    require(
        (estimate - loss).abs() <= loss / 2.0,
        &format!("loss {estimate}"),
    )?;
    if faults.iter().any(|it| it.0 == Kind::DropDatagrams) {
        // Members flap at random, so no two runs have the same failures.
        let matching = run.failures.len() - run.missing() - run.extra();
        return require(matching > 0, "failures");
    }
    let differences = run
        .failures
        .iter()
        .filter(|it| it.recorded.is_none() || it.simulated.is_none());
    require(
        run.reproduces(),
        &format!("failures {:?}", Vec::from_iter(differences)),
    )
}

/// Seconds. Without its journal, a fault shows only when the member is next probed.
const START_ERROR: f64 = 5.0;

/// Seconds. The end of a partition shows only when a member next tries to cross it.
const END_ERROR: f64 = 10.0;

/// Seconds. One side's journals may show no attempt for a whole `reconnect_interval`.
const ONE_SIDED_END_ERROR: f64 = 30.0;

const ALL: &[usize] = &[0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
const ZONE: &[usize] = &[2, 5, 7];
const BOTH_SIDES: &[usize] = &[0, 1, 2, 5];
const OUTSIDE: &[usize] = &[0, 1, 3];

#[test]
fn a_partition_keeps_its_sides_and_times_and_whether_it_rejects() {
    for kind in [Kind::Drop, Kind::Reject] {
        let fault = &[(kind, ZONE, Some(30))];
        assert_round_trips(&[
            (10, 0.0, ALL, fault),
            (10, 0.0, BOTH_SIDES, fault),
            (10, 0.0, OUTSIDE, fault),
            (10, 0.0, &[2, 5], fault),
        ]);
    }
}

#[test]
fn a_partition_can_be_long_or_outlast_the_journals() {
    assert_round_trips(&[
        (10, 0.0, BOTH_SIDES, &[(Kind::Reject, ZONE, None)]),
        (10, 0.0, ALL, &[(Kind::Drop, &[5], Some(90))]),
    ]);
}

#[test]
fn a_one_way_partition_keeps_its_direction() {
    assert_round_trips(&[
        (10, 0.0, BOTH_SIDES, &[(Kind::DropFrom, ZONE, Some(30))]),
        (10, 0.0, BOTH_SIDES, &[(Kind::RejectFrom, ZONE, Some(30))]),
        (
            10,
            0.0,
            OUTSIDE,
            &[(Kind::DropFrom, &[0, 1, 3, 4, 6, 8, 9], Some(30))],
        ),
    ]);
}

#[test]
fn connections_do_not_end_a_partition_that_blocks_only_datagrams() {
    let fault = &[(Kind::DropDatagrams, ZONE, Some(60))];
    assert_round_trips(&[(10, 0.0, ALL, fault), (10, 0.0, BOTH_SIDES, fault)]);
}

#[test]
fn members_without_journals_are_placed_on_the_right_side() {
    let zone = &[3, 4, 11, 12, 13, 20, 21, 25, 26, 29];
    assert_round_trips(&[(30, 0.0, &[0, 1, 3, 4], &[(Kind::Reject, zone, Some(40))])]);
}

#[test]
fn crashes_power_loss_and_pauses_are_told_apart() {
    assert_round_trips(&[
        (10, 0.0, ALL, &[(Kind::Crash, ZONE, Some(30))]),
        (10, 0.0, BOTH_SIDES, &[(Kind::Crash, ZONE, Some(30))]),
        (10, 0.0, OUTSIDE, &[(Kind::Crash, ZONE, Some(30))]),
        (10, 0.0, ALL, &[(Kind::PowerOff, &[5], None)]),
        (10, 0.0, BOTH_SIDES, &[(Kind::PowerOff, ZONE, Some(30))]),
        (10, 0.0, OUTSIDE, &[(Kind::PowerOff, ZONE, Some(30))]),
        (10, 0.0, BOTH_SIDES, &[(Kind::Pause, ZONE, Some(30))]),
        (10, 0.0, OUTSIDE, &[(Kind::Pause, ZONE, Some(30))]),
    ]);
}

#[test]
fn successive_faults_stay_apart() {
    let faults = [
        (Kind::Crash, &[9][..], None),
        (Kind::Reject, ZONE, Some(30)),
        (Kind::Drop, &[1, 4], Some(30)),
    ];
    assert_round_trips(&[(10, 0.0, BOTH_SIDES, &faults)]);
}

#[test]
fn background_loss_is_measured_beside_a_partition() {
    assert_round_trips(&[(10, 0.05, ALL, &[(Kind::Reject, ZONE, Some(30))])]);
}

#[test]
fn a_partition_without_failures_is_not_mistaken_for_loss() {
    for seed in seeds() {
        let cut = Cut::between(0..5, 5..10);
        for (cut, seconds) in [
            (cut.clone().refusing(), 2),
            (cut.only(Traffic::Datagrams), 60),
        ] {
            let mut cluster = Cluster::new(seed, 10, 0.0, ALL);
            cluster.world.cut_for(cut, Duration::from_secs(seconds));
            cluster.wait(90);
            let found = cluster.postmortem();
            assert_eq!(
                (found.cases(), found.loss()),
                (&[][..], Some(0.0)),
                "seed {seed}"
            );
            assert!(!found.reproduce().unwrap().reproduces());
        }
    }
}

#[test]
fn failures_that_only_the_simulation_has_are_extra() {
    // Node 5 has a much longer suspicion timeout than the first witness,
    // whose settings the scenario gives to all nodes.
    let mut cluster = Cluster::new(0, 10, 0.0, &[0, 5]);
    let mut config = Config::lan();
    config.suspicion_mult = 30;
    config.refusal_timeout = Duration::ZERO;
    cluster.world.set_params(5, Params::new(config).unwrap());
    cluster.world.crash(5);
    cluster.world.restore(5);
    cluster.wait(60);
    cluster.suffer((Kind::Drop, &[5, 7], Some(25)));
    let run = cluster.postmortem().reproduce().unwrap();
    assert!(
        run.extra() > 0 && run.missing() == 0 && !run.reproduces(),
        "{run:?}"
    );
}
