//! Periodic samples of the whole cluster's state.

use std::time::Duration;

use serf_core::Instant;

use super::views::FailureViews;
use crate::hosts::State;
use crate::world::{Truth, World};

/// The state of the whole cluster at one moment, and its traffic since the one before.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    /// The time, in seconds.
    pub at: f64,
    /// The number of running nodes.
    pub running: usize,
    /// The number of running nodes with the correct count of live members.
    pub agreeing: usize,
    /// Bytes per second that a node sent in datagrams and streams, on average over all nodes.
    pub bytes: f64,
    /// Bytes per second sent by the busiest node.
    pub most_bytes: f64,
    /// Datagrams per second that a node sent, on average over all nodes.
    pub datagrams: f64,
    /// Datagrams per second sent by the busiest node.
    pub most_datagrams: f64,
    /// How widely each member is marked as failed. Above 128 nodes, neighbours share a cell.
    pub members: Vec<Cell>,
    /// The fraction of members that each node lists as failed, in the same cells.
    pub observers: Vec<f32>,
}

/// The mean fraction of running nodes that list a cell's members as failed, or have reaped them while
/// they ran.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Cell {
    /// The part for members that are down, paused or have left.
    pub rightly: f32,
    /// The part for running members.
    pub wrongly: f32,
}

/// The maximum number of cells per sample.
const CELLS: usize = 128;

/// The maximum number of samples. Beyond it, adjacent pairs are merged.
const MAX_SAMPLES: usize = 480;

#[derive(Debug)]
pub(super) struct Samples {
    all: Vec<Sample>,
    /// The nodes in the order of the cells, or nothing for the order of their indices.
    pub(super) order: Vec<usize>,
    /// Samples are kept after the first of these times, and until the second.
    period: (Instant, Option<Instant>),
    step: Duration,
    next: Instant,
    last: Instant,
    /// Bytes and datagrams that each node had sent at the last sample.
    sent: Vec<(u64, u64)>,
}

impl Default for Samples {
    fn default() -> Self {
        Self {
            all: Vec::new(),
            order: Vec::new(),
            period: (Instant::ZERO, None),
            step: Duration::from_secs(1),
            next: Instant::ZERO + Duration::from_secs(1),
            last: Instant::ZERO,
            sent: Vec::new(),
        }
    }
}

impl Samples {
    pub(super) fn all(&self) -> &[Sample] {
        &self.all
    }

    pub(super) fn due(&self, now: Instant) -> bool {
        now >= self.next && self.period.1.is_none_or(|until| now <= until)
    }

    /// Limits the samples to a period. One is taken before it, so that the first covers only its own second.
    #[cfg(feature = "internal")]
    pub(super) fn limit(&mut self, from: Instant, until: Instant) {
        let whole_seconds = Duration::from_secs(from.since(Instant::ZERO).as_secs());
        self.next = self.next.max(Instant::ZERO + whole_seconds);
        self.period = (from, Some(until));
    }

    pub(super) fn take(&mut self, world: &World, views: &mut FailureViews) {
        let now = world.now();
        let passed = now.since(self.last).as_secs_f64();
        let (running, agreeing) = Truth::of(world).matching(world);
        let mut sample = Sample {
            at: super::seconds(now),
            running,
            agreeing,
            ..Sample::default()
        };
        self.traffic(world, passed, &mut sample);
        cells(world, &self.order, views, running, &mut sample);
        if now > self.period.0 {
            self.all.push(sample);
        }
        if self.all.len() > MAX_SAMPLES {
            self.step *= 2;
            self.all = self.all.chunks(2).map(merged).collect();
        }
        self.last = now;
        self.next = now + self.step;
    }

    fn traffic(&mut self, world: &World, passed: f64, sample: &mut Sample) {
        self.sent.resize(world.len(), (0, 0));
        let mut bytes = 0;
        let mut datagrams = 0;
        let mut most_bytes = 0;
        let mut most_datagrams = 0;
        for (node, sent) in self.sent.iter_mut().enumerate() {
            let usage = world.host_usage(node);
            let total = usage.datagram_bytes_sent + usage.stream_bytes_sent;
            let before = std::mem::replace(sent, (total, usage.datagrams_sent));
            let more = total - before.0;
            let packets = usage.datagrams_sent - before.1;
            bytes += more;
            datagrams += packets;
            most_bytes = most_bytes.max(more);
            most_datagrams = most_datagrams.max(packets);
        }
        let rate = |count: u64, nodes: usize| count as f64 / passed.max(1e-9) / nodes.max(1) as f64;
        sample.bytes = rate(bytes, world.len());
        sample.most_bytes = rate(most_bytes, 1);
        sample.datagrams = rate(datagrams, world.len());
        sample.most_datagrams = rate(most_datagrams, 1);
    }
}

fn cells(
    world: &World,
    order: &[usize],
    views: &mut FailureViews,
    running: usize,
    sample: &mut Sample,
) {
    let nodes = world.len();
    let count = world.len().min(CELLS);
    let observers = running.max(1) as f32;
    for cell in 0..count {
        let range = cell * nodes / count..(cell + 1) * nodes / count;
        let size = range.len() as f32;
        let mut value = Cell::default();
        let mut of = 0.0;
        for node in range.map(|place| order.get(place).copied().unwrap_or(place)) {
            if matches!(world.state(node), State::Down | State::Left) {
                views.forget(node);
            }
            let (about, held) = views.take_most(node);
            let share = (about as f32 / observers).min(1.0) / size;
            match world.state(node) {
                State::Running => value.wrongly += share,
                _ => value.rightly += share,
            }
            of += held as f32 / nodes as f32 / size;
        }
        sample.members.push(value);
        sample.observers.push(of);
    }
}

/// Merges two samples: the later time, the mean traffic, and the worse of all other values.
fn merged(pair: &[Sample]) -> Sample {
    let [one, other] = pair else {
        return pair[0].clone();
    };
    let share = |it: &Sample| it.agreeing as f64 / it.running.max(1) as f64;
    let worse = match share(one) < share(other) {
        true => one,
        false => other,
    };
    let most = |one: f32, other: f32| one.max(other);
    Sample {
        at: other.at,
        running: worse.running,
        agreeing: worse.agreeing,
        bytes: (one.bytes + other.bytes) / 2.0,
        most_bytes: one.most_bytes.max(other.most_bytes),
        datagrams: (one.datagrams + other.datagrams) / 2.0,
        most_datagrams: one.most_datagrams.max(other.most_datagrams),
        members: std::iter::zip(&one.members, &other.members)
            .map(|(one, other)| Cell {
                rightly: most(one.rightly, other.rightly),
                wrongly: most(one.wrongly, other.wrongly),
            })
            .collect(),
        observers: std::iter::zip(&one.observers, &other.observers)
            .map(|(one, other)| most(*one, *other))
            .collect(),
    }
}
