//! Random faults, alone and in pairs: the explanation names the true members and cause, or says that it cannot tell.
//!
//! Members probe each other in turn over a model of the network. Their meters, the attribution and the sentences are
//! those of the product.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fastrand::Rng;

use super::evidence::{Contact, Evidence, LocalView};
use super::report::{BrokenPath, Report, Udp};
use super::tests::{cluster, name};
use super::{Culprits, Meter, Pace, Reading, Symptoms};
use crate::rpc::protocol::ReachabilityResponse;

const PACE: Pace = Pace {
    interval: Duration::from_secs(1),
    timeout: Duration::from_millis(500),
};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    /// The member loses this share of its packets in each direction.
    Loss(usize, f64),
    /// Its link adds these milliseconds to a round trip.
    Delay(usize, u64),
    /// Its process is paused half of the time.
    Stall(usize),
    Crash(usize),
    /// It has a key that most others lack, and is reached through those that have both.
    Key(usize),
    /// The first two zones cannot exchange datagrams.
    Cut,
}

impl Fault {
    fn draw(random: &mut Rng, member: usize) -> Self {
        match random.u8(0..6) {
            0 => Self::Loss(member, 0.25 + 0.2 * random.f64()),
            1 => Self::Delay(member, random.u64(300..480)),
            2 => Self::Stall(member),
            3 => Self::Crash(member),
            4 => Self::Key(member),
            _ => Self::Cut,
        }
    }

    /// Returns the member and the words for its cause.
    const fn truth(self) -> Option<(usize, [&'static str; 2])> {
        match self {
            Self::Loss(member, _) => Some((member, ["loses packets", "lose packets"])),
            Self::Delay(member, _) => Some((member, ["is slow", "are slow"])),
            Self::Stall(member) => Some((member, ["stalls", "stall."])),
            Self::Crash(member) => Some((member, ["down or cut off"; 2])),
            Self::Key(member) => Some((member, ["gossip key"; 2])),
            Self::Cut => None,
        }
    }
}

struct World {
    size: usize,
    faults: Vec<Fault>,
    /// How long the faults have lasted, in seconds.
    age: u64,
    random: Rng,
}

impl World {
    fn is_cut(&self, from: usize, to: usize) -> bool {
        let zones = [from, to].map(|member| member * 3 / self.size);
        self.faults.iter().any(|fault| match *fault {
            Fault::Cut => zones == [0, 1] || zones == [1, 0],
            Fault::Key(member) => member == from || member == to,
            _ => false,
        })
    }

    fn peers(&self, member: usize) -> Vec<usize> {
        let is_live = |other: &usize| !self.faults.contains(&Fault::Crash(*other));
        let others = (0..self.size).filter(|other| *other != member);
        others.filter(is_live).collect()
    }

    /// Returns the round trip of a probe, unless it gets no direct answer in time.
    fn probe(&mut self, from: usize, to: usize) -> Option<Duration> {
        let mut millis = self.random.u64(1..20);
        let mut is_lost = self.is_cut(from, to) || self.random.f64() < 0.005;
        for fault in self.faults.clone() {
            match fault {
                Fault::Loss(it, loss) if it == from || it == to => {
                    is_lost |= self.random.f64() < loss || self.random.f64() < loss;
                }
                Fault::Delay(it, delay) if it == from || it == to => millis += delay,
                Fault::Stall(it) if it == to && self.random.bool() => {
                    millis += self.random.u64(..2000);
                }
                _ => {}
            }
        }
        (!is_lost && millis < 500).then_some(Duration::from_millis(millis))
    }

    fn symptoms(&mut self, member: usize) -> Option<Symptoms> {
        let mut meter = Meter::new(PACE);
        let peers = self.peers(member);
        let cut = peers.iter().filter(|&&it| self.is_cut(member, it)).count();
        let mut order: Vec<usize> = Vec::new();
        let mut symptoms = None;
        for second in (2..=self.age).step_by(2) {
            let mut times: Vec<Duration> = Vec::new();
            for _ in 0..2 {
                if order.is_empty() {
                    order.clone_from(&peers);
                    self.random.shuffle(&mut order);
                }
                times.extend(self.probe(member, order.pop().unwrap()));
            }
            let is_paused = self.faults.contains(&Fault::Stall(member)) && self.random.f64() < 0.7;
            let now = Duration::from_secs(second);
            let reading = Reading {
                probes: 2,
                missed: 2 - times.len() as u64,
                round_trip: times
                    .iter()
                    .sum::<Duration>()
                    .checked_div(times.len() as u32),
                delay: Duration::from_millis(u64::from(is_paused) * self.random.u64(..2000)),
                peers: peers.len(),
                detours: vec![now - Duration::from_secs(1); cut],
                ..Reading::default()
            };
            symptoms = meter.record(&reading, now);
        }
        symptoms
    }

    /// A lossy path sometimes has a young detour, or fails a round of connections.
    fn report(&mut self, member: usize) -> Report {
        let mut paths = Vec::new();
        for peer in self.peers(member) {
            let is_lossy =
                |it: &Fault| matches!(*it, Fault::Loss(it, _) if it == member || it == peer);
            let mut path = BrokenPath {
                peer: name(peer).to_string(),
                udp: Udp::Stream,
                lacks_tcp: false,
                seconds: self.age as u32,
            };
            if self.is_cut(member, peer) {
                paths.push(path);
            } else if self.faults.iter().any(is_lossy) && self.random.f64() < 0.1 {
                path.seconds = self.random.u32(..12);
                path.lacks_tcp = self.random.bool();
                paths.push(path);
            }
        }
        let key = u16::from(self.faults.contains(&Fault::Key(member))) * (member as u16 + 1);
        Report {
            paths,
            keys: vec![key],
            ..Report::default()
        }
    }

    fn explain(&mut self) -> ReachabilityResponse {
        let mut peers = cluster(self.size, 3);
        let mut symptoms = BTreeMap::new();
        let mut reports = BTreeMap::new();
        for (member, peer) in peers.iter_mut().enumerate() {
            // Without these, a pair of members could be described by a subnet.
            peer.ip = Some([10, 0, 0, 1].into());
            if self.faults.contains(&Fault::Crash(member)) {
                peer.contact = Contact::Failed;
                continue;
            }
            symptoms.extend(self.symptoms(member).map(|it| (name(member), it)));
            reports.insert(name(member), self.report(member));
        }
        let local = LocalView {
            culprits: Culprits::among(&symptoms, reports.len(), false, PACE),
            ..LocalView::default()
        };
        let evidence = Evidence::new(peers, &reports, local);
        super::explain(&evidence, jiff::Timestamp::UNIX_EPOCH)
    }
}

#[test]
fn the_explanation_of_random_faults_is_true() {
    let mut unclear = 0;
    let mut faults_seen = 0;
    for seed in 0..100 {
        let mut random = Rng::with_seed(seed);
        let size = 3 * random.usize(3..7);
        let count = random.usize(0..3);
        let members = random.choose_multiple(0..size, count);
        let faults = Vec::from_iter(members.into_iter().map(|it| Fault::draw(&mut random, it)));
        let mut world = World {
            size,
            faults: faults.clone(),
            age: random.u64(60..150),
            random,
        };
        let response = world.explain();
        let problems = &response.problems;
        let context = format!("seed {seed}: {faults:?} among {size}: {problems:#?}");

        // Each fault is named, or the member is among those that the agent cannot tell apart.
        for (member, words) in faults.iter().filter_map(|fault| fault.truth()) {
            let about = || {
                problems
                    .iter()
                    .filter(|it| it.contains(name(member).as_str()))
            };
            let is_named = about().any(|it| words.iter().any(|word| it.contains(word)));
            assert!(
                is_named || about().any(|it| it.contains("cannot tell")),
                "{context}"
            );
            faults_seen += 1;
            unclear += usize::from(!is_named);
        }
        // Nothing else is blamed.
        let guilty = BTreeSet::from_iter(faults.iter().filter_map(|it| Some(name(it.truth()?.0))));
        for trouble in response
            .troubles
            .iter()
            .filter(|it| it.cause != "broken-paths")
        {
            assert!(guilty.contains(trouble.member.as_str()), "{context}");
        }
        let about_paths = Vec::from_iter(
            problems
                .iter()
                .filter(|it| it.contains("UDP") || it.contains("TCP")),
        );
        let is_cut = faults.contains(&Fault::Cut);
        assert_eq!(about_paths.len(), usize::from(is_cut), "{context}");
        assert!(!is_cut || response.grouped_by == "zone", "{context}");
        assert_eq!(problems.is_empty(), faults.is_empty(), "{context}");
    }
    assert!(20 * unclear < faults_seen, "{unclear} of {faults_seen}");
}

#[test]
fn two_members_cannot_tell_which_of_them_is_lossy() {
    let mut world = World {
        size: 2,
        faults: vec![Fault::Loss(0, 0.3)],
        age: 90,
        random: Rng::with_seed(1),
    };
    let response = world.explain();
    assert!(response.summary.contains("cannot tell"), "{response:?}");
    assert!(response.troubles.is_empty(), "{response:?}");
}

#[test]
fn a_member_behind_a_filter_is_not_called_lossy() {
    let filtered = Symptoms {
        probes: 40,
        missed: 39,
        ..Symptoms::default()
    };
    let culprits = Culprits::among(&BTreeMap::from_iter([(name(0), filtered)]), 6, false, PACE);
    assert_eq!(culprits, Culprits::default());
}

#[test]
fn answers_on_the_detours_of_peers_are_no_loss() {
    let mut meter = Meter::new(PACE);
    for second in (2..200).step_by(2) {
        let reading = Reading {
            probes: 2,
            missed: 1,
            detoured: 1,
            peers: 5,
            ..Reading::default()
        };
        assert_eq!(meter.record(&reading, Duration::from_secs(second)), None);
    }
}

#[test]
fn symptoms_need_time_to_begin_and_end_soon_after_their_cause() {
    let mut meter = Meter::new(PACE);
    let mut shown: Vec<u64> = Vec::new();
    for second in (2..200).step_by(2) {
        let reading = Reading {
            probes: 2,
            missed: u64::from(second <= 100),
            peers: 8,
            ..Reading::default()
        };
        let symptoms = meter.record(&reading, Duration::from_secs(second));
        shown.extend(symptoms.map(|_| second));
    }
    assert_eq!((shown[0], shown[shown.len() - 1]), (32, 128));
}

/// Returns the seconds after which a process says that it stalls, if it does in two minutes. `delay` returns how late
/// it is for a reading that is due at some millisecond.
fn first_stall_symptom(seed: u64, delay: impl Fn(u64) -> u64) -> Option<u64> {
    let mut random = Rng::with_seed(seed);
    let mut meter = Meter::new(PACE);
    let mut now = 0;
    while now < 120_000 {
        let due = now + random.u64(1_500..2_500);
        now = due + delay(due);
        let reading = Reading {
            delay: Duration::from_millis(now - due),
            ..Reading::default()
        };
        if meter.record(&reading, Duration::from_millis(now)).is_some() {
            return Some(now / 1_000);
        }
    }
    None
}

#[test]
fn a_process_that_is_mostly_stopped_says_so_within_half_a_minute() {
    let mostly_stopped = |due: u64| 900_u64.saturating_sub(due % 1_250);
    let times = (0..100).filter_map(|seed| first_stall_symptom(seed, mostly_stopped));
    let in_time = times.filter(|seconds| *seconds < 30).count();
    assert!(in_time >= 90, "{in_time} of 100");
}

#[test]
fn one_pause_is_no_symptom() {
    let paused_once = |due: u64| match due {
        10_000..50_000 => 50_000 - due,
        _ => 0,
    };
    assert_eq!(first_stall_symptom(1, paused_once), None);
}
