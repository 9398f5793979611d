//! The faults that wait for a call of a host's application, and the decision whether one strikes.

#![cfg_attr(
    not(feature = "internal"),
    allow(dead_code, unreachable_pub, reason = "only an application makes calls")
)]

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A call of an application to its operating system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// A write to a file.
    Write,
    /// A sync of a file or a directory.
    Sync,
    /// A rename.
    Rename,
    /// A write to a connection, a datagram, or a message through the node.
    Send,
    /// The lookup of a name.
    Lookup,
    /// The acceptance of a connection that waits.
    Accept,
}

/// The moment at which a fault can strike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// The call has had no effect yet.
    Before(Call),
    /// The call has had its effect, and has not returned.
    After(Call),
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (when, call) = match self {
            Self::Before(call) => ("before", call),
            Self::After(call) => ("after", call),
        };
        let call = match call {
            Call::Write => "a write",
            Call::Sync => "a sync",
            Call::Rename => "a rename",
            Call::Send => "a send",
            Call::Lookup => "a lookup",
            Call::Accept => "an accept",
        };
        write!(f, "just {when} {call}")
    }
}

/// What a fault does when it strikes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The process is killed.
    Crash,
    /// The host loses its power.
    PowerOff,
    /// The disk becomes full.
    FullDisk,
    /// The call fails.
    Error,
}

impl Effect {
    /// Returns `true` if it ends the process.
    #[must_use]
    pub fn is_fatal(self) -> bool {
        matches!(self, Self::Crash | Self::PowerOff)
    }
}

impl fmt::Display for Effect {
    /// Writes a phrase of which the host is the subject.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Crash => "crashed",
            Self::PowerOff => "lost its power",
            Self::FullDisk => "ran out of disk space",
            Self::Error => "got an error",
        })
    }
}

/// What a fault does at any of its hosts.
#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) from: Instant,
    pub(crate) until: Instant,
    pub(crate) point: Point,
    pub(crate) effect: Effect,
    /// The duration of the effect, unless that reaches `until`.
    pub(crate) lasts: Option<Duration>,
    pub(crate) skip: u32,
    /// The calls that have matched, at all of its hosts.
    pub(crate) calls: AtomicU64,
    pub(crate) chance: f64,
    pub(crate) times: u32,
    /// Whether a power loss tears the last write.
    pub(crate) tears: bool,
    /// The hosts that a call of any of them strikes together. It is empty if each is struck alone.
    pub(crate) together: Vec<usize>,
}

/// A fault at one host.
#[derive(Debug, Clone)]
struct Trap {
    rule: Arc<Rule>,
    /// The seed of its chances.
    seed: u64,
    /// The calls that have matched at this host.
    calls: u64,
    strikes: u32,
}

impl Trap {
    fn is_armed(&self, now: Instant) -> bool {
        let rule = &*self.rule;
        (rule.from..rule.until).contains(&now) && self.strikes < rule.times
    }

    fn springs(&mut self, point: Point, now: Instant) -> bool {
        let rule = &*self.rule;
        if !self.is_armed(now) || rule.point != point {
            return false;
        }
        self.calls += 1;
        let random = xxh3_64_with_seed(&self.calls.to_le_bytes(), self.seed) as u32;
        let is_chosen = f64::from(random) <= rule.chance * f64::from(u32::MAX);
        let springs = rule.calls.fetch_add(1, Relaxed) >= u64::from(rule.skip) && is_chosen;
        self.strikes += u32::from(springs);
        springs
    }
}

/// The faults that wait for the calls of one host.
#[derive(Debug, Clone, Default)]
pub struct Traps {
    waiting: Vec<Trap>,
    /// The simulated time of the calls.
    pub(crate) now: Instant,
    /// The faults that have struck, and that the world has yet to apply.
    pub(crate) sprung: Vec<Arc<Rule>>,
}

impl Traps {
    /// Counts a call, and returns the effect of the fault that strikes it, if one does.
    pub fn meet(&mut self, point: Point) -> Option<Effect> {
        let now = self.now;
        let mut waiting = self.waiting.iter_mut();
        let rule = waiting.find_map(|trap| trap.springs(point, now).then_some(&trap.rule))?;
        self.sprung.push(Arc::clone(rule));
        Some(rule.effect)
    }

    pub(crate) fn is_any_armed(&self, now: Instant) -> bool {
        self.waiting.iter().any(|trap| trap.is_armed(now))
    }

    pub(crate) fn add(&mut self, rule: Arc<Rule>, seed: u64) {
        self.waiting.push(Trap {
            rule,
            seed,
            calls: 0,
            strikes: 0,
        });
    }

    /// Counts a strike that a call of another host has caused.
    pub(crate) fn count_strike(&mut self, rule: &Arc<Rule>) {
        for trap in &mut self.waiting {
            trap.strikes += u32::from(Arc::ptr_eq(&trap.rule, rule));
        }
    }
}
