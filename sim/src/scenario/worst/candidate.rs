//! A set of faults within a budget: how one is drawn, changed, simplified and added to a scenario.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use super::ailment::{Ailment, Direction, Kind, LEVELS};
use super::budget::Budget;
use super::figure::Figure;
use crate::rng::below;
use crate::scenario::format::fault::{Fault, Traffic};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// Faults begin and end at the borders of this many slots, which make up the first two thirds of a run.
const SLOTS: usize = 12;

/// Faults begin in the first half of a run, so that there is time to see their effect.
const STARTS: usize = 9;

/// A shorter scenario is extended to this, which leaves time to detect a crash and to recover.
const LEAST_LASTS: Duration = Duration::from_secs(60);

const MAX_STRIKES: usize = 4;

/// Seeds are below this, so that they are easy to type.
const SEEDS: usize = 1_000_000;

/// The scenario that faults are added to, and what they may strike.
#[derive(Debug)]
pub(super) struct Space {
    pub(super) calm: Model,
    budget: Budget,
    /// The members that may be struck.
    members: Vec<usize>,
    /// The nodes of each zone.
    zones: Vec<Vec<usize>>,
    slot: Duration,
}

/// The faults that a search adds to a scenario, and the seed of the run.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Candidate {
    pub(super) seed: u64,
    /// The members and the pairs of zones on which the budget is spent. Strikes refer to their places.
    members: Vec<usize>,
    links: Vec<[usize; 2]>,
    strikes: Vec<Strike>,
}

#[derive(Debug, Clone, PartialEq)]
struct Strike {
    target: Target,
    ailment: Ailment,
    slots: Range<usize>,
}

#[derive(Debug, Clone, PartialEq)]
enum Target {
    Members(Vec<usize>),
    Link(usize),
}

/// Returns a number below `count`.
pub(super) fn index(rng: &mut ChaCha8Rng, count: usize) -> usize {
    below(rng, count as u64) as usize
}

fn one_of<T: Copy>(rng: &mut ChaCha8Rng, all: &[T]) -> T {
    all[index(rng, all.len())]
}

/// Returns `count` of the items, in random order.
fn some_of(rng: &mut ChaCha8Rng, mut all: Vec<usize>, count: usize) -> Vec<usize> {
    Vec::from_iter((0..count).map(|_| all.swap_remove(index(rng, all.len()))))
}

impl Space {
    pub(super) fn new(model: &Model, figure: Figure, budget: Budget) -> Result<Self, Invalid> {
        let model = &Model {
            lasts: model.lasts.max(Span(LEAST_LASTS)),
            ..model.clone()
        };
        let slot = Duration::from_secs(model.lasts.0.as_secs() * 2 / 3 / SLOTS as u64);
        let (calm, victim) = model.prepared_for(figure, slot * SLOTS as u32);
        calm.validate()?;
        let running = 0..model.cluster.nodes - model.cluster.late;
        let members = Vec::from_iter(running.filter(|&node| Some(node) != victim));
        if budget.members >= members.len() {
            let accepted = format!(
                "fewer members than the {} that it can strike",
                members.len()
            );
            return Err(Invalid::new("the budget of faults", budget, &accepted));
        }
        let mut zones = BTreeMap::<String, Vec<usize>>::new();
        for (node, zone) in model.zones().into_iter().enumerate() {
            zones.entry(zone).or_default().push(node);
        }
        zones.remove("");
        let pairs = zones.len() * zones.len().saturating_sub(1) / 2;
        if budget.links > pairs {
            let accepted = format!(
                "at most the {pairs} links between the scenario's zones. Zones come from \
                 `network.regions`, or from a tag of the members such as `zone`"
            );
            return Err(Invalid::new("the budget of faults", budget, &accepted));
        }
        Ok(Self {
            calm,
            budget,
            members,
            zones: zones.into_values().collect(),
            slot,
        })
    }

    /// Returns the scenario with the candidate's faults and seed.
    pub(super) fn scenario(&self, candidate: &Candidate) -> Model {
        let mut model = self.calm.clone();
        model.seed = candidate.seed;
        let strikes = candidate.strikes.iter();
        let faults = strikes.map(|strike| self.fault(candidate, strike));
        model.faults.extend(faults);
        model
    }

    fn fault(&self, candidate: &Candidate, strike: &Strike) -> Fault {
        let (nodes, other) = match &strike.target {
            Target::Members(places) => {
                let mut nodes = Vec::from_iter(places.iter().map(|&it| candidate.members[it]));
                nodes.sort_unstable();
                (Nodes::exactly(&nodes), None)
            }
            Target::Link(place) => {
                let [one, other] =
                    candidate.links[*place].map(|it| Nodes::exactly(&self.zones[it]));
                (one, Some(other))
            }
        };
        Fault {
            at: Span(self.slot * strike.slots.start as u32),
            lasts: Some(Span(self.slot * strike.slots.len() as u32)),
            ..strike.ailment.fault(nodes, other)
        }
    }

    pub(super) fn draw(&self, rng: &mut ChaCha8Rng) -> Candidate {
        let strikes = 1 + index(rng, MAX_STRIKES);
        Candidate {
            seed: index(rng, SEEDS) as u64,
            members: some_of(rng, self.members.clone(), self.budget.members),
            links: Vec::from_iter((0..self.budget.links).map(|_| self.draw_link(rng))),
            strikes: Vec::from_iter((0..strikes).map(|_| self.draw_strike(rng))),
        }
    }

    fn draw_link(&self, rng: &mut ChaCha8Rng) -> [usize; 2] {
        let count = self.zones.len();
        let one = index(rng, count);
        [one, (one + 1 + index(rng, count - 1)) % count]
    }

    fn draw_strike(&self, rng: &mut ChaCha8Rng) -> Strike {
        let Budget { members, links } = self.budget;
        let place = index(rng, members + links);
        let (target, kind) = if place < links {
            (Target::Link(place), one_of(rng, &Kind::OF_LINKS))
        } else {
            let kinds = [&Kind::OF_LINKS[..], &Kind::OF_HOSTS].concat();
            (self.draw_members(rng), one_of(rng, &kinds))
        };
        let ailment = Ailment {
            kind,
            levels: [index(rng, LEVELS), index(rng, LEVELS)],
            direction: draw_direction(rng),
            traffic: draw_traffic(rng),
        };
        Strike {
            target,
            ailment,
            slots: draw_slots(rng),
        }
    }

    /// Draws all members of the budget half of the time, and otherwise some of them.
    fn draw_members(&self, rng: &mut ChaCha8Rng) -> Target {
        let all = self.budget.members;
        let some = 1 + index(rng, all);
        let count = one_of(rng, &[all, some]);
        Target::Members(some_of(rng, Vec::from_iter(0..all), count))
    }

    /// Makes one random change.
    pub(super) fn change(&self, candidate: &mut Candidate, rng: &mut ChaCha8Rng) {
        let count = candidate.strikes.len();
        let nth = index(rng, count);
        let strike = &mut candidate.strikes[nth];
        match index(rng, 10) {
            0 if count < MAX_STRIKES => candidate.strikes.push(self.draw_strike(rng)),
            1 if count > 1 => drop(candidate.strikes.remove(nth)),
            0..=2 => *strike = self.draw_strike(rng),
            3 => strike.slots = draw_slots(rng),
            4 => {
                strike.ailment.direction = draw_direction(rng);
                strike.ailment.traffic = draw_traffic(rng);
            }
            5 => match &mut strike.target {
                Target::Link(place) => candidate.links[*place] = self.draw_link(rng),
                members => *members = self.draw_members(rng),
            },
            6 if self.budget.members > 0 => {
                let other = one_of(rng, &self.members);
                if !candidate.members.contains(&other) {
                    candidate.members[index(rng, self.budget.members)] = other;
                }
            }
            6 | 7 => candidate.seed = index(rng, SEEDS) as u64,
            _ => {
                let level = &mut strike.ailment.levels[one_of(rng, &[0, 0, 1])];
                let moved = level.saturating_add_signed(one_of(rng, &[-2, -1, 1, 2]));
                *level = moved.min(LEVELS - 1);
            }
        }
    }
}

fn draw_direction(rng: &mut ChaCha8Rng) -> Direction {
    use Direction::{Both, Incoming, Outgoing};
    one_of(rng, &[Both, Both, Outgoing, Incoming])
}

fn draw_traffic(rng: &mut ChaCha8Rng) -> Traffic {
    use Traffic::{All, Datagrams, Streams};
    one_of(rng, &[All, All, Datagrams, Streams])
}

/// Draws all slots half of the time, and otherwise some of them.
fn draw_slots(rng: &mut ChaCha8Rng) -> Range<usize> {
    if index(rng, 2) == 0 {
        return 0..SLOTS;
    }
    let start = index(rng, STARTS);
    start..start + 1 + index(rng, SLOTS - start)
}

impl Candidate {
    /// Returns the candidates that are one step simpler, those with fewer faults first.
    pub(super) fn simpler(&self) -> Vec<Self> {
        let mut all = Vec::new();
        for nth in (0..self.strikes.len()).filter(|_| self.strikes.len() > 1) {
            let mut fewer = self.clone();
            fewer.strikes.remove(nth);
            all.push(fewer);
        }
        for (nth, strike) in self.strikes.iter().enumerate() {
            for simpler in strike.simpler() {
                let mut changed = self.clone();
                changed.strikes[nth] = simpler;
                all.push(changed);
            }
        }
        all
    }
}

impl Strike {
    fn simpler(&self) -> Vec<Self> {
        let mut all = Vec::new();
        if let Target::Members(places) = &self.target {
            let (first, second) = places.split_at(places.len() / 2);
            let parts = [first, second, &places[1..], &places[..places.len() - 1]];
            for part in parts.into_iter().filter(|part| !part.is_empty()) {
                let target = Target::Members(part.to_vec());
                all.push(Self {
                    target,
                    ..self.clone()
                });
            }
        }
        if Kind::OF_LINKS.contains(&self.ailment.kind) {
            let (mut both_ways, mut all_traffic) = (self.clone(), self.clone());
            both_ways.ailment.direction = Direction::Both;
            all_traffic.ailment.traffic = Traffic::All;
            all.extend([both_ways, all_traffic]);
        }
        all.dedup();
        all.retain(|simpler| simpler != self);
        all
    }
}
