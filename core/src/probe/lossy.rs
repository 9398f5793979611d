//! Identifying members that lose packets, from the suspicions that they cause.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::config::Config;
use crate::event::{Event, MemberEventKind};
use crate::member::Name;
use crate::time::{Instant, nanos};

/// The length of a period, in probe intervals.
const PROBES_PER_PERIOD: u32 = 10;

/// Periods for which a missed probe is remembered.
const WINDOW_PERIODS: u32 = 12;

/// Periods in which a member must have missed probes. One short outage touches at most two.
const MIN_PERIODS: usize = 4;

/// Missed probes remembered at once.
const MAX_MISSES: usize = 2048;

/// Identifies members that keep missing probes without failing.
///
/// Suspicions reach every node, so each can do this from its own [`Event`]s, without extra traffic.
/// A missed probe implicates both the prober and its target. It is charged to the one that is
/// involved in more of them, so a lossy prober does not make its targets look lossy. A member that
/// stalls repeatedly looks the same as one that loses packets.
#[derive(Debug, Clone)]
pub struct LossTracker {
    local: Name,
    period: Duration,
    /// Oldest first.
    misses: VecDeque<Miss>,
}

#[derive(Debug, Clone)]
struct Miss {
    at: Instant,
    prober: Name,
    target: Name,
}

/// A member that a [`LossTracker`] has identified.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LossyMember {
    /// The member's name.
    pub name: Name,
    /// How many probes it missed within the [window](LossTracker::window).
    pub missed_probes: usize,
    /// How many different members sent these probes; at least two.
    pub probers: usize,
    /// When it last missed one.
    pub last_miss: Instant,
}

impl LossTracker {
    /// Creates a tracker for the events of the node named `local`.
    #[must_use]
    pub fn new(local: Name, config: &Config) -> Self {
        Self {
            local,
            period: config.probe_interval.saturating_mul(PROBES_PER_PERIOD),
            misses: VecDeque::new(),
        }
    }

    /// Returns how far back the tracker looks: 120 probe intervals. It keeps at most the latest
    /// 2,048 missed probes.
    #[must_use]
    pub const fn window(&self) -> Duration {
        self.period.saturating_mul(WINDOW_PERIODS)
    }

    /// Records an event of the local node. Pass all of them, in order.
    pub fn observe(&mut self, event: &Event, now: Instant) {
        let (prober, target) = match event {
            Event::Suspected { member, by } => (by, member.name()),
            Event::Refuted {
                accuser: Some(by), ..
            } => (by, &self.local),
            Event::DatagramsLost { member } => (&self.local, member.name()),
            Event::Member(change) if change.kind == MemberEventKind::Failed => {
                // The member has really failed, so its last missed probe is no evidence of packet loss.
                let name = change.member.name();
                if let Some(last) = self.misses.iter().rposition(|miss| miss.target == *name) {
                    self.misses.remove(last);
                }
                return;
            }
            _ => return,
        };
        if self.misses.len() == MAX_MISSES {
            self.misses.pop_front();
        }
        self.misses.push_back(Miss {
            at: now,
            prober: prober.clone(),
            target: target.clone(),
        });
    }

    /// Returns the lossy members, sorted by name. The local node can be one of them.
    #[must_use]
    pub fn lossy(&self, now: Instant) -> Vec<LossyMember> {
        let recent = || {
            self.misses
                .iter()
                .filter(|miss| now.since(miss.at) <= self.window())
        };
        let mut involved = BTreeMap::<&Name, usize>::new();
        for name in recent().flat_map(|miss| [&miss.prober, &miss.target]) {
            *involved.entry(name).or_default() += 1;
        }
        let mut charged = BTreeMap::<&Name, Vec<&Miss>>::new();
        for miss in recent().filter(|miss| involved[&miss.target] > involved[&miss.prober]) {
            charged.entry(&miss.target).or_default().push(miss);
        }
        charged
            .values()
            .filter_map(|misses| self.judge(misses))
            .collect()
    }

    /// Judges one member by the misses charged to it.
    fn judge(&self, misses: &[&Miss]) -> Option<LossyMember> {
        let period = nanos(self.period).max(1);
        let periods: BTreeSet<_> = misses
            .iter()
            .map(|miss| miss.at.as_nanos() / period)
            .collect();
        let probers: BTreeSet<_> = misses.iter().map(|miss| &miss.prober).collect();
        let last = misses.last()?;
        (periods.len() >= MIN_PERIODS && probers.len() > 1).then(|| LossyMember {
            name: last.target.clone(),
            missed_probes: misses.len(),
            probers: probers.len(),
            last_miss: last.at,
        })
    }
}
