//! Reports members that lose packets: in the log, in `serf why`, and as a metric.

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use serf_core::{Config, Event, LossTracker, Name};

use super::story::Stories;
use crate::system::sync::lock;

/// The shortest time between two reports, so that a burst of suspicions is evaluated once.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A [`LossTracker`] with a clock.
#[derive(Debug)]
pub(in crate::agent) struct LossMonitor {
    started: Instant,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    tracker: LossTracker,
    last_report: serf_core::Instant,
    reported: Vec<Name>,
}

impl LossMonitor {
    pub(in crate::agent) fn new(local: Name, config: &Config) -> Self {
        Self {
            started: Instant::now(),
            state: Mutex::new(State {
                tracker: LossTracker::new(local, config),
                last_report: serf_core::Instant::ZERO,
                reported: Vec::new(),
            }),
        }
    }

    /// Records an event, and adds an entry to the history of each lossy member with new misses.
    pub(in crate::agent) fn note(&self, event: &Event, stories: &Stories) {
        let (mut state, now) = self.lock();
        state.tracker.observe(event, now);
        if now.since(state.last_report) < REPORT_INTERVAL {
            return;
        }
        let lossy = state.tracker.lossy(now);
        let window = state.tracker.window();
        for member in &lossy {
            let cause = "it loses packets or stalls";
            let detail = format!(
                ": it missed {} probes from {} members in the last {window:?}",
                member.missed_probes, member.probers
            );
            let new = !state.reported.contains(&member.name);
            if new {
                tracing::warn!(target: "agent", "Member {} is lossy{detail}", member.name);
            }
            if new || member.last_miss > state.last_report {
                stories.add(member.name.clone(), "lossy", cause.to_owned(), detail);
            }
        }
        state.reported = lossy.into_iter().map(|member| member.name).collect();
        state.last_report = now;
    }

    /// Returns the members that are lossy now.
    pub(in crate::agent) fn members(&self) -> Vec<Name> {
        let (state, now) = self.lock();
        let lossy = state.tracker.lossy(now);
        lossy.into_iter().map(|member| member.name).collect()
    }

    fn lock(&self) -> (MutexGuard<'_, State>, serf_core::Instant) {
        let state = lock(&self.state);
        (state, serf_core::Instant::ZERO + self.started.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_keeps_missing_probes_is_reported_until_it_recovers() {
        let config = Config {
            probe_interval: Duration::from_millis(200),
            ..Config::lan()
        };
        let local = Name::new("local").unwrap();
        let mut monitor = LossMonitor::new(local.clone(), &config);
        let stories = Stories::default();
        for (incarnation, accuser) in (2..).zip(["a", "b", "a", "b"]) {
            assert!(monitor.members().is_empty() && stories.of("").is_empty());
            monitor.started -= Duration::from_secs(2);
            let accuser = Name::new(accuser).ok();
            monitor.note(
                &Event::Refuted {
                    accuser,
                    incarnation,
                },
                &stories,
            );
        }
        assert_eq!(monitor.members(), [local]);
        let entry = &stories.of("local")[0];
        assert_eq!(entry.event, "lossy");
        assert!(entry.cause.contains("4 probes from 2 members"), "{entry:?}");
        monitor.started -= Duration::from_secs(24);
        assert!(monitor.members().is_empty());
    }
}
