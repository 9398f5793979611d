//! Roll-outs under random faults: the product's schedule and ledgers, over a model of hosts and their network.
//!
//! Hosts crash with and without a store, are cut off, and fail their steps. Requests are lost and arrive late.
//! Coordinators crash and are resumed, also while the earlier one still runs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;

use super::ledger::Ledger;
use super::messages::{Purpose, Reply, Stage, Status, Step, TurnOptions};
use super::plan::{BatchSize, MAX_DURATION, Options};
use super::schedule::{Ending, Host, Next, Schedule};
use super::view::{Rank, Sight, View};

const ID: &str = "r1";
const SERVICE: &str = "web";

fn step(id: &str) -> Step {
    Step {
        id: id.to_owned(),
        ..Step::default()
    }
}

fn name(index: usize) -> String {
    format!("n{index:02}")
}

#[derive(Default)]
struct Machine {
    ledger: Ledger,
    has_store: bool,
    is_step_failing: bool,
    is_drained: bool,
    /// Until when it is down or cut off.
    away_until: u64,
    runs: u32,
    has_succeeded: bool,
}

impl Machine {
    fn stage(&self) -> Option<Stage> {
        self.ledger.get(ID).map(|record| record.status.stage)
    }

    /// Takes its turn one stage further.
    fn work(&mut self) {
        let next = match self.stage() {
            Some(Stage::Preparing) => {
                self.is_drained = true;
                self.runs += 1;
                Stage::Running
            }
            Some(Stage::Running) if self.is_step_failing => Stage::Failed,
            Some(Stage::Running) => Stage::Checking,
            Some(Stage::Checking) => {
                self.is_drained = false;
                self.has_succeeded = true;
                Stage::Succeeded
            }
            _ => return,
        };
        self.ledger.get_mut(ID).unwrap().status.stage = next;
    }

    fn restart(&mut self) {
        if self.has_store {
            let saved = serde_json::to_vec(&self.ledger).unwrap();
            self.ledger = serde_json::from_slice(&saved).unwrap();
            self.ledger.recover();
        } else {
            self.ledger = Ledger::default();
            self.is_drained = false;
        }
    }

    fn start(&mut self, attempt: u64, options: &TurnOptions) -> Reply {
        match self.ledger.start(ID, attempt, options, 0) {
            Ok(_) => self.ledger.status(ID),
            Err(refusal) => refusal,
        }
    }
}

struct Attempt {
    number: u64,
    schedule: Schedule,
}

struct World {
    random: Rng,
    machines: Vec<Machine>,
    zones: usize,
    options: Options,
    /// The chance of each kind of fault, in each second.
    fault_rate: f64,
    now: u64,
    /// Starts that are still in the network: the host and the attempt.
    delayed: Vec<(usize, u64)>,
    batches: Vec<Vec<usize>>,
}

impl World {
    fn draw(seed: u64, fault_rate: f64, failure_rate: f64) -> Self {
        let mut random = Rng::with_seed(seed);
        let size = random.usize(1..20);
        let machine = |_| Machine {
            has_store: random.bool(),
            is_step_failing: random.f64() < failure_rate,
            ..Machine::default()
        };
        let machines = (0..size).map(machine).collect();
        let options = Options {
            canary: random.usize(0..3),
            batch: match random.bool() {
                true => BatchSize::Count(random.usize(1..8)),
                false => BatchSize::Percent(random.usize(1..=100)),
            },
            stop_after: random.usize(1..4),
            pause: Duration::from_secs(random.u64(0..3)),
            turn: TurnOptions {
                wait: Duration::from_secs(10),
                minimums: BTreeMap::from_iter([(SERVICE.to_owned(), random.usize(0..size))]),
                ..TurnOptions::default()
            },
        };
        Self {
            zones: random.usize(1..4),
            random,
            machines,
            options,
            fault_rate,
            now: 0,
            delayed: Vec::new(),
            batches: Vec::new(),
        }
    }

    fn happens(&mut self) -> bool {
        self.random.f64() < self.fault_rate
    }

    fn zone(&self, index: usize) -> usize {
        index * self.zones / self.machines.len()
    }

    fn is_away(&self, index: usize) -> bool {
        self.now < self.machines[index].away_until
    }

    fn enrol(&mut self, number: u64, purpose: Purpose) -> Attempt {
        let mut hosts = Vec::new();
        for index in 0..self.machines.len() {
            let is_away = self.is_away(index);
            let ledger = &mut self.machines[index].ledger;
            let reply = (!is_away).then(|| ledger.enrol(&step(ID), None, number, purpose, 0));
            let is_enrolled = matches!(reply, Some(Reply::Status(_)));
            let status = match reply {
                Some(Reply::Status(status)) => status,
                Some(Reply::Forgotten) => Status::forgotten(),
                _ => Status::new(Stage::Unreachable, ""),
            };
            let mut host = Host::new(name(index), self.zone(index).to_string(), status);
            if !is_enrolled {
                host.set_aside(purpose);
            }
            hosts.push(host);
        }
        let schedule = Schedule::new(hosts, self.options.clone());
        Attempt { number, schedule }
    }

    fn view(&self) -> View {
        let sight = |(index, machine): (usize, &Machine)| {
            let instances = BTreeMap::from_iter([(SERVICE.to_owned(), 1)]);
            let sight = Sight {
                serving: BTreeMap::from_iter(
                    instances
                        .clone()
                        .into_iter()
                        .filter(|_| !machine.is_drained),
                ),
                offered: instances,
                is_reliable: !self.is_away(index),
                trouble: self.is_away(index).then(|| "away".to_owned()),
                rank: Rank::Normal,
            };
            (name(index), sight)
        };
        self.machines.iter().enumerate().map(sight).collect()
    }

    /// Lets a second pass for the hosts and the network.
    fn tick(&mut self) {
        self.now += 1;
        for index in 0..self.machines.len() {
            if self.random.bool() {
                self.machines[index].work();
            }
        }
        for is_crash in [true, false] {
            if self.happens() {
                let index = self.random.usize(..self.machines.len());
                self.machines[index].away_until = self.now + self.random.u64(0..20);
                if is_crash {
                    self.machines[index].restart();
                }
            }
        }
        if self.random.u8(..8) == 0
            && let Some((index, attempt)) = self.delayed.pop()
        {
            self.machines[index].start(attempt, &self.options.turn);
        }
    }

    /// Lets a coordinator act once, and checks each batch that it starts.
    fn coordinate(&mut self, attempt: &mut Attempt) -> Option<Ending> {
        let now = Duration::from_secs(self.now);
        for index in 0..self.machines.len() {
            if !attempt.schedule.hosts[index].status.stage.is_active() {
                continue;
            }
            if self.happens() {
                self.delayed.push((index, attempt.number));
            }
            if self.is_away(index) || self.happens() {
                attempt.schedule.on_silence(index, "lost", now);
            } else {
                let reply = self.machines[index].start(attempt.number, &self.options.turn);
                attempt.schedule.on_reply(index, reply);
            }
        }
        let failures = attempt.schedule.count(Stage::is_failure);
        let active = attempt.schedule.count(Stage::is_active);
        match attempt.schedule.advance(&self.view(), now) {
            Next::End(ending) => return Some(ending),
            Next::Wait(_) => {}
            Next::Start(batch) => {
                assert!(active == 0 && failures < self.options.stop_after);
                self.check_batch(&batch);
                self.batches.push(batch);
            }
        }
        None
    }

    fn check_batch(&self, batch: &[usize]) {
        let stays = |index: &usize| {
            !batch.contains(index) && !self.machines[*index].is_drained && !self.is_away(*index)
        };
        let remaining = (0..self.machines.len()).filter(stays).count();
        let takes_any = batch.iter().any(|&index| !self.machines[index].is_drained);
        assert!(!takes_any || remaining >= self.options.turn.minimums[SERVICE]);
        let zones = BTreeSet::from_iter(batch.iter().map(|&index| self.zone(index)));
        assert_eq!(zones.len(), 1);
        let proven = self.machines.iter().filter(|it| it.has_succeeded).count();
        assert!(proven >= self.options.canary || batch.len() <= self.options.canary);
        let limit = match self.options.batch {
            BatchSize::Count(count) => count,
            BatchSize::Percent(percent) => (self.machines.len() * percent).div_ceil(100),
        };
        assert!(batch.len() <= limit.max(self.options.canary));
    }

    /// Runs the roll-out until an attempt that is not interrupted ends.
    fn run(&mut self) -> (Ending, Schedule) {
        let mut attempt = self.enrol(1, Purpose::Start);
        let mut earlier: Option<Attempt> = None;
        loop {
            assert!(self.now < 5000, "it does not end");
            self.tick();
            if attempt.number < 5 && self.happens() {
                let resumed = self.enrol(attempt.number + 1, Purpose::Resume);
                let interrupted = std::mem::replace(&mut attempt, resumed);
                earlier = self.random.bool().then_some(interrupted);
            }
            earlier.take_if(|earlier| self.coordinate(earlier).is_some());
            if let Some(ending) = self.coordinate(&mut attempt) {
                return (ending, attempt.schedule);
            }
        }
    }
}

#[test]
fn under_faults_no_step_runs_twice_and_the_report_is_true() {
    let mut stages = BTreeSet::new();
    for seed in 0..300 {
        println!("seed {seed}");
        let mut world = World::draw(seed, 0.03, 0.05);
        let (ending, schedule) = world.run();
        world.fault_rate = 0.0;
        (0..100).for_each(|_| world.tick());
        for (host, machine) in schedule.hosts.iter().zip(&world.machines) {
            assert!(machine.runs <= 1);
            let stage = host.status.stage;
            stages.insert(stage.as_str());
            assert!(stage != Stage::Succeeded || machine.has_succeeded);
            assert!(stage != Stage::Failed || machine.is_step_failing);
            assert!(stage != Stage::Excluded || machine.runs == 0);
            assert!(stage != Stage::Waiting || ending != Ending::Finished);
            // A host ends its drain without a coordinator, unless its step went wrong.
            let went_wrong = matches!(machine.stage(), Some(Stage::Failed | Stage::Restarted));
            assert_eq!(machine.is_drained, went_wrong);
        }
    }
    for stage in [
        "succeeded",
        "failed",
        "restarted",
        "unreachable",
        "unhealthy",
    ] {
        assert!(stages.contains(stage), "no host was {stage}");
    }
}

#[test]
fn without_faults_every_host_runs_once_zone_by_zone() {
    for seed in 0..100 {
        let mut world = World::draw(seed, 0.0, 0.0);
        let (ending, schedule) = world.run();
        assert_eq!(ending, Ending::Finished, "seed {seed}");
        assert_eq!(schedule.count(|it| it != Stage::Succeeded), 0);
        assert!(world.machines.iter().all(|machine| machine.runs == 1));
        assert!(world.batches.iter().map(|it| world.zone(it[0])).is_sorted());
    }
}

#[test]
fn a_bad_release_reaches_only_the_canary_also_if_it_is_resumed() {
    for seed in 0..100 {
        let mut world = World::draw(seed, 0.0, 1.0);
        world.options.canary = 1;
        world.options.stop_after = 1;
        assert_eq!(world.run().0, Ending::Failures);
        let mut resumed = world.enrol(2, Purpose::Resume);
        assert_eq!(world.coordinate(&mut resumed), Some(Ending::Failures));
        assert_eq!(world.machines.iter().map(|it| it.runs).sum::<u32>(), 1);
    }
}

#[test]
fn a_host_starts_only_for_the_latest_enrolment_while_it_lasts() {
    let options = TurnOptions::default();
    let mut ledger = Ledger::default();
    ledger.enrol(&step(ID), None, 1, Purpose::Start, 0);
    let altered = Step {
        payload: "other".to_owned(),
        ..step(ID)
    };
    for (step, purpose) in [(altered, Purpose::Resume), (step(ID), Purpose::Start)] {
        let reply = ledger.enrol(&step, None, 9, purpose, 0);
        assert!(matches!(reply, Reply::Refused(_)), "{reply:?}");
    }
    ledger.release(ID, 1);
    assert_eq!(ledger.start(ID, 1, &options, 0), Ok(false));
    ledger.enrol(&step(ID), None, 2, Purpose::Resume, 0);
    assert_eq!(ledger.start(ID, 1, &options, 0), Err(Reply::Superseded));
    assert_eq!(ledger.start(ID, 2, &options, 25 * 3600), Ok(false));
    ledger.enrol(&step(ID), None, 3, Purpose::Resume, 0);
    assert_eq!(ledger.start(ID, 3, &options, 0), Ok(true));
    let other = ledger.enrol(&step("r2"), None, 4, Purpose::Start, 0);
    assert!(matches!(other, Reply::Refused(_)), "{other:?}");
}

#[test]
fn a_host_limits_the_durations_that_it_receives() {
    let lasting = |time: Duration| TurnOptions {
        grace: time,
        timeout: Some(time),
        wait: time,
        ..TurnOptions::default()
    };
    let mut ledger = Ledger::default();
    ledger.enrol(&step(ID), None, 1, Purpose::Start, 0);
    assert_eq!(ledger.start(ID, 1, &lasting(Duration::MAX), 0), Ok(true));
    assert_eq!(ledger.get(ID).unwrap().options, lasting(MAX_DURATION));
}
