//! Hosts, their network, coordinators with the product's schedule, and an operator who disturbs them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;

use super::super::messages::{Call, Purpose, Reply, Stage, Status, Step, Terms, TurnOptions};
use super::super::plan::{BatchSize, Options};
use super::super::schedule::{Ending, Host, Next, Schedule};
use super::super::tally::{Failure, Tally, apply_verdicts};
use super::super::view::View;
use super::machine::{Machine, OPERATOR, Release, Service};
use crate::discovery::service::WHOLE_HOST;

pub(super) const SERVICES: [&str; 3] = ["web", "db", "exporter"];

/// A roll-out, as the cluster's keys have it.
pub(super) struct Rollout {
    step: Step,
    pub(super) terms: Terms,
    pub(super) options: Options,
    verdicts: Vec<Failure>,
    attempts: u64,
}

struct Attempt {
    number: u64,
    began: u64,
    schedule: Schedule,
}

/// How a command has ended.
pub(super) struct Report {
    pub(super) ending: Ending,
    pub(super) stages: Vec<Stage>,
}

impl Report {
    pub(super) fn is_success(&self) -> bool {
        self.ending == Ending::Finished && !self.stages.iter().any(|it| it.is_failure())
    }
}

pub(super) struct World {
    pub(super) random: Rng,
    pub(super) machines: Vec<Machine>,
    /// The chance of each kind of disturbance, in each second.
    pub(super) fault_rate: f64,
    /// The hosts of each batch that has started.
    pub(super) batches: Vec<Vec<usize>>,
    /// The most hosts that have been down at once.
    pub(super) most_down: usize,
    zones: usize,
    releases: BTreeMap<String, Release>,
    /// Requests that are still in the network, each with its host.
    delayed: Vec<(usize, Call)>,
    now: u64,
}

fn name(index: usize) -> String {
    format!("n{index:02}")
}

impl World {
    /// Draws hosts that offer different services or none, of which some are down from the start.
    pub(super) fn draw(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let size = random.usize(1..9);
        let machine = |_| {
            let mut machine = Machine::default();
            machine.has_store = random.u8(..4) > 0;
            for name in SERVICES {
                let mut service = Service::default();
                service.is_broken = random.u8(..6) == 0;
                machine
                    .services
                    .extend(random.bool().then_some((name, service)));
            }
            machine
        };
        let mut world = Self {
            machines: (0..size).map(machine).collect(),
            zones: random.usize(1..4),
            random,
            fault_rate: 0.0,
            batches: Vec::new(),
            most_down: 0,
            releases: BTreeMap::new(),
            delayed: Vec::new(),
            now: 0,
        };
        world.tick();
        world
    }

    /// Draws the options of a roll-out of `handler`, which has a good release.
    pub(super) fn draw_rollout(&mut self, handler: &str) -> Rollout {
        let random = &mut self.random;
        let pause = Duration::from_secs(random.u64(0..3) * 4);
        let options = Options {
            canary: random.usize(1..3),
            batch: match random.bool() {
                true => BatchSize::Count(random.usize(1..8)),
                false => BatchSize::Percent(random.usize(1..=100)),
            },
            stop_after: random.choice([1, 1, 2, 3]).unwrap(),
            pause,
            turn: TurnOptions {
                drain: random.bool(),
                timeout: Some(Duration::from_secs(8)),
                wait: Duration::from_secs(12),
                watch: pause,
                ..TurnOptions::default()
            },
        };
        let named = (random.u8(..3) == 0).then(|| SERVICES[0].to_owned());
        let terms = Terms {
            services: BTreeSet::from_iter(named),
            restart: random.u8(..4) == 0 && self.machines.iter().all(|it| it.has_store),
        };
        let number = self.releases.len();
        let step = Step {
            id: format!("r{number}"),
            name: handler.to_owned(),
            ..Step::default()
        };
        let startup = random.u64(0..4);
        let release = Release {
            number,
            defect: None,
            startup,
        };
        self.releases.insert(step.id.clone(), release);
        Rollout {
            step,
            terms,
            options,
            verdicts: Vec::new(),
            attempts: 0,
        }
    }

    pub(super) fn release(&mut self, rollout: &Rollout) -> &mut Release {
        self.releases.get_mut(&rollout.step.id).unwrap()
    }

    pub(super) fn zone(&self, index: usize) -> usize {
        index * self.zones / self.machines.len()
    }

    fn happens(&mut self) -> bool {
        self.random.f64() < self.fault_rate
    }

    fn view(&self) -> View {
        let machines = self.machines.iter().enumerate();
        machines
            .map(|(index, it)| (name(index), it.sight()))
            .collect()
    }

    fn ask(&mut self, index: usize, call: &Call) -> Option<Reply> {
        let machine = &mut self.machines[index];
        machine.is_reachable().then(|| machine.answer(call))
    }

    /// Lets a second pass for the hosts, the network and the operator.
    fn tick(&mut self) {
        self.now += 1;
        for machine in &mut self.machines {
            machine.tick(self.now, &self.releases, self.random.bool());
        }
        let down = self.machines.iter().filter(|it| !it.is_reachable());
        self.most_down = self.most_down.max(down.count());
        for kind in 0..4 {
            if !self.happens() {
                continue;
            }
            let index = self.random.usize(..self.machines.len());
            let seconds = self.random.u64(0..20);
            let drain = self
                .random
                .choice([WHOLE_HOST, SERVICES[0]])
                .unwrap()
                .to_owned();
            let machine = &mut self.machines[index];
            match kind {
                0 => machine.crash(seconds),
                1 => machine.cut_off_until = self.now + seconds,
                2 => drop(machine.drains.insert(drain, OPERATOR.to_owned())),
                _ => drop(machine.drains.remove(&drain)),
            }
        }
        if self.random.u8(..8) == 0
            && let Some((index, call)) = self.delayed.pop()
        {
            self.ask(index, &call);
        }
    }

    /// Lets time pass without faults, until every host has ended its turn on its own.
    pub(super) fn settle(&mut self) {
        let fault_rate = std::mem::take(&mut self.fault_rate);
        let deadline = self.now + 2000;
        while !(self.delayed.is_empty() && self.machines.iter().all(Machine::is_idle)) {
            assert!(self.now < deadline, "a turn does not end");
            self.tick();
        }
        self.fault_rate = fault_rate;
    }

    fn enrol(&mut self, rollout: &mut Rollout) -> Attempt {
        let purpose = if rollout.attempts == 0 {
            Purpose::Start
        } else {
            Purpose::Resume
        };
        rollout.attempts += 1;
        let call = Call::Enrol {
            step: rollout.step.clone(),
            signature: String::new(),
            attempt: rollout.attempts,
            purpose,
            terms: rollout.terms.clone(),
        };
        let mut hosts = Vec::new();
        for index in 0..self.machines.len() {
            let (status, is_enrolled) = match self.ask(index, &call) {
                Some(Reply::Status(status)) => (status, true),
                Some(Reply::Forgotten) => (Status::forgotten(), false),
                _ => (Status::new(Stage::Unreachable, ""), false),
            };
            let mut host = Host::new(name(index), self.zone(index).to_string(), status, None);
            if !is_enrolled {
                host.set_aside(purpose);
            }
            hosts.push(host);
        }
        apply_verdicts(&mut hosts, &rollout.verdicts);
        let coordinator = name(self.random.usize(..=self.machines.len()));
        let (options, terms) = (rollout.options.clone(), rollout.terms.clone());
        Attempt {
            number: rollout.attempts,
            began: self.now,
            schedule: Schedule::new(hosts, options, terms, &coordinator),
        }
    }

    /// Lets a coordinator act once.
    fn coordinate(&mut self, rollout: &mut Rollout, attempt: &mut Attempt) -> Option<Report> {
        let now = Duration::from_secs(self.now - attempt.began);
        let schedule = &mut attempt.schedule;
        for index in 0..self.machines.len() {
            let Some(call) = schedule.request(index, &rollout.step.id, attempt.number) else {
                continue;
            };
            if self.happens() {
                self.delayed.push((index, call));
                schedule.on_silence(index, "late", now);
                continue;
            }
            match self.ask(index, &call) {
                Some(reply) if !self.happens() => schedule.on_reply(index, reply, now),
                _ => schedule.on_silence(index, "lost", now),
            }
        }
        let next = schedule.advance(&self.view(), now);
        if attempt.number == rollout.attempts {
            rollout.verdicts = Tally::of(&schedule.hosts).verdicts().cloned().collect();
        }
        match next {
            Next::Wait(_) => None,
            Next::Start(batch) => {
                self.check_minimums(rollout, &batch.hosts);
                self.batches.push(batch.hosts);
                None
            }
            Next::End(ending) => {
                let stages = schedule.hosts.iter().map(|it| it.status.stage).collect();
                Some(Report { ending, stages })
            }
        }
    }

    fn check_minimums(&self, rollout: &Rollout, batch: &[usize]) {
        for (service, &minimum) in &rollout.options.turn.minimums {
            let serving = (0..self.machines.len()).filter(|&it| self.machines[it].serves(service));
            let (taken, remaining): (Vec<_>, Vec<_>) = serving.partition(|it| batch.contains(it));
            assert!(taken.is_empty() || remaining.len() >= minimum);
        }
    }

    /// Starts or resumes a roll-out, and returns the report of each command, that of the last one last. Commands are
    /// interrupted and stopped, and resumed also while the earlier one still runs.
    pub(super) fn run(&mut self, rollout: &mut Rollout) -> Vec<Report> {
        let deadline = self.now + 2000;
        let mut attempt = self.enrol(rollout);
        let mut earlier: Option<Attempt> = None;
        let mut reports = Vec::new();
        loop {
            assert!(self.now < deadline, "it does not end");
            self.tick();
            if rollout.attempts < 5 && self.happens() {
                if self.random.u8(..4) == 0 {
                    let now = Duration::from_secs(self.now - attempt.began);
                    attempt.schedule.stop("operator".to_owned(), now);
                    let stop = Call::Stop {
                        id: rollout.step.id.clone(),
                    };
                    (0..self.machines.len()).for_each(|index| drop(self.ask(index, &stop)));
                }
                let interrupted = std::mem::replace(&mut attempt, self.enrol(rollout));
                earlier = self.random.bool().then_some(interrupted);
            }
            if let Some(report) = earlier.as_mut().and_then(|it| self.coordinate(rollout, it)) {
                reports.push(report);
                earlier = None;
            }
            if let Some(report) = self.coordinate(rollout, &mut attempt) {
                reports.push(report);
                return reports;
            }
        }
    }
}
