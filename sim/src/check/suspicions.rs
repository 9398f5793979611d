//! Suspicions last as long as `docs/failure-detection.md` says.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serf_core::{Cause, Event, Instant, MemberEvent, MemberEventKind, Name, Node, Params, Status};

use super::{Check, Deed, Observation, Tally, Wants, What};
use crate::world::World;

/// The number of nodes that are followed.
const FOLLOWED_NODES: usize = 16;

/// With more suspects than this, a node does not wait for `refusal_timeout` to verify one.
const FEW_SUSPECTS: usize = 32;

/// The verification pings that a node may send within one round, which outlasts `probe_timeout`.
const MAX_VERIFICATION_PINGS: u64 = 32;

/// Checks the duration of suspicions against a model of Lifeguard, at the first 16 nodes.
///
/// - No member fails before `refusal_timeout` or the minimum timeout, whichever is shorter.
/// - Without a refused connection or an earlier verdict, the first failure of a member takes the
///   full timeout for its number of confirmations.
/// - Time in which the observer was paused does not count towards either.
/// - A suspect that answers no ping fails by the maximum timeout.
/// - A node sends at most 32 verification pings per round.
#[derive(Debug, Clone, Default)]
pub struct Suspicions {
    observers: [Observer; FOLLOWED_NODES],
    /// Members that some node has seen fail, leave or being claimed. That shortens a suspicion.
    reported: BTreeSet<Name>,
    /// The number of refused connections, and when it last grew.
    refusals: (u64, Instant),
    judged: u64,
    judged_in_full: u64,
}

#[derive(Debug, Clone, Default)]
struct Observer {
    open: BTreeMap<Name, Open>,
    /// Suspects, with their incarnations, since the node last waited.
    new: Vec<(Name, u32)>,
    live_members: usize,
    /// True if a member has come or gone since the node last waited.
    members_changed: bool,
    probes: u64,
    health: u8,
    /// The health score that scaled the interval of the latest probe, or a higher one.
    probe_health: u8,
    paused_at: Option<Instant>,
    pings: PingRate,
}

/// Counts a node's verification pings in consecutive windows.
#[derive(Debug, Clone, Default)]
struct PingRate {
    window_start: Instant,
    before_window: u64,
    total: u64,
}

impl PingRate {
    /// Takes the counter's new value. Returns the pings of the current window if they are too many.
    fn excess(&mut self, total: u64, window: Duration, now: Instant) -> Option<u64> {
        if now.since(self.window_start) > window {
            (self.window_start, self.before_window) = (now, self.total);
        }
        self.total = total;
        Some(total - self.before_window).filter(|&pings| pings > MAX_VERIFICATION_PINGS)
    }
}

/// A running suspicion.
#[derive(Debug, Clone)]
struct Open {
    began: Instant,
    incarnation: u32,
    live_members: usize,
    verification_acks: u64,
    /// The time by which the observer's pauses must extend it.
    stalled: Duration,
}

/// Returns the suspicion timeout for a cluster size and a number of confirmations.
pub(super) fn timeout(params: &Params, live_members: usize, confirmations: usize) -> Duration {
    let scale = libm::log10(live_members as f64).max(1.0);
    let min = (params.probe_interval * params.suspicion_mult).mul_f64(scale);
    let wanted = params.suspicion_mult.saturating_sub(2) as usize;
    if wanted == 0 || live_members < wanted + 2 {
        return min;
    }
    let confirmed = libm::log(confirmations as f64 + 1.0) / libm::log(wanted as f64 + 1.0);
    let max = min * params.suspicion_max_mult;
    max - (max - min).mul_f64(confirmed.min(1.0))
}

impl Observer {
    fn on_wait(&mut self, node: &Node, now: Instant) {
        let live_members = node.alive_count();
        // If the number changed with the same input, it is unknown which one the node used.
        let known = !std::mem::take(&mut self.members_changed) && live_members == self.live_members;
        for (name, incarnation) in self.new.drain(..).filter(|_| known) {
            let open = Open {
                began: now,
                incarnation,
                live_members,
                verification_acks: node.counters().verification_acks,
                stalled: Duration::ZERO,
            };
            self.open.insert(name, open);
        }
        if self.probes != node.counters().probes {
            self.probe_health = self.health.max(node.health_score());
        }
        (self.live_members, self.health) = (live_members, node.health_score());
        self.probes = node.counters().probes;
    }

    fn on_resume(&mut self, params: &Params, now: Instant) {
        let Some(paused_at) = self.paused_at.take() else {
            return;
        };
        // A node measures a stall from its next timer, which is at most one scaled probe away.
        let health = self.health.max(self.probe_health);
        let unnoticed = params.probe_interval * (u32::from(health) + 1);
        let stall = now.since(paused_at).saturating_sub(unnoticed);
        if stall >= params.probe_interval {
            self.open.values_mut().for_each(|it| it.stalled += stall);
        }
    }
}

fn refusals(world: &World) -> u64 {
    world.faults().refused_streams + world.faults().rejected_streams
}

impl Suspicions {
    /// Returns the shortest time after which a suspicion may end with this event.
    fn shortest(
        &mut self,
        open: &Open,
        event: &MemberEvent,
        params: &Params,
        world: &World,
    ) -> Option<Duration> {
        let timeout = |confirmations| timeout(params, open.live_members, confirmations);
        let faults = world.faults();
        let no_evidence = !self.reported.contains(event.member.name())
            && faults.forged_datagrams + faults.restores + faults.snapshots == 0
            && refusals(world) == self.refusals.0
            && (self.refusals.0 == 0 || self.refusals.1 + timeout(0) < open.began);
        match &event.cause {
            Cause::SuspicionExpired { accusers } if no_evidence => {
                self.judged_in_full += 1;
                Some(timeout(accusers.len().checked_sub(1)?))
            }
            _ if params.refusal_timeout.is_zero() => Some(timeout(usize::MAX)),
            _ if open.live_members > FEW_SUSPECTS => None,
            _ => Some(timeout(usize::MAX).min(params.refusal_timeout)),
        }
    }

    fn on_change(&mut self, seen: &Observation<'_>, event: &MemberEvent) -> Result<(), String> {
        let (name, host) = (event.member.name(), &seen.world.hosts[seen.node]);
        let open = self.observers.get_mut(seen.node).and_then(|observer| {
            observer.members_changed |= event.kind != MemberEventKind::Update;
            observer.new.retain(|(other, _)| other != name);
            observer.open.remove(name)
        });
        let Some(open) = open.filter(|open| {
            event.kind == MemberEventKind::Failed
                && open.incarnation == event.member.incarnation()
                && host.params.lifeguard.suspicion
                && !host.leaving
                && seen.world.faults().clock_drifts == 0
        }) else {
            return Ok(());
        };
        let Some(shortest) = self.shortest(&open, event, &host.params, seen.world) else {
            return Ok(());
        };
        self.judged += 1;
        let (lasted, stalled) = (seen.at.since(open.began), open.stalled);
        // The node rounds the scale and the timeout down.
        if lasted < stalled + shortest.mul_f64(0.99) {
            return Err(format!(
                "node {} marked {name} as failed after {lasted:?}, of which it was paused for \
                 {stalled:?}; the timeout is {shortest:?}",
                seen.node
            ));
        }
        Ok(())
    }
}

impl Check for Suspicions {
    fn name(&self) -> &'static str {
        "suspicions last as long as their timeout"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::WAITS | Wants::DEEDS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match (seen.what, self.observers.get_mut(seen.node)) {
            (What::Event(Event::Member(event)), _) => {
                self.on_change(seen, event)?;
                if event.member.status() != Status::Alive {
                    self.reported.insert(event.member.name().clone());
                }
            }
            (What::Event(Event::NameConflict { holder, .. }), _) => {
                self.reported.insert(holder.name().clone());
            }
            (What::Started { .. }, Some(observer)) => *observer = Observer::default(),
            (What::Event(Event::Suspected { member, .. }), Some(observer)) => {
                observer.open.remove(member.name());
                let suspect = (member.name().clone(), member.incarnation());
                observer.new.push(suspect);
            }
            (What::Waits { .. }, Some(observer)) => {
                if let Some(node) = seen.world.node(seen.node) {
                    observer.on_wait(node, seen.at);
                    let now = seen.world.hosts[seen.node].clock.local(seen.at);
                    let (total, window) = (
                        node.counters().verification_pings,
                        node.params().probe_timeout,
                    );
                    if let Some(pings) = observer.pings.excess(total, window, now) {
                        let node = seen.node;
                        return Err(format!(
                            "node {node} sent {pings} verification pings within {window:?}"
                        ));
                    }
                }
            }
            (What::Done(Deed::Pause), Some(observer)) => {
                observer.paused_at.get_or_insert(seen.at);
            }
            (What::Done(Deed::Resume), Some(observer)) => {
                observer.on_resume(&seen.world.hosts[seen.node].params, seen.at);
            }
            _ => {}
        }
        Ok(())
    }

    fn glance(&mut self, world: &World) {
        if refusals(world) != self.refusals.0 {
            self.refusals = (refusals(world), world.now());
        }
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        for (index, observer) in self.observers.iter_mut().enumerate().take(world.len()) {
            let (host, Some(node)) = (&world.hosts[index], world.node(index)) else {
                continue;
            };
            // A refutation causes no event.
            observer.open.retain(|name, open| {
                node.member(name)
                    .is_some_and(|it| it.incarnation() == open.incarnation)
            });
            for (name, open) in &observer.open {
                // The last round of pings can begin at the deadline, and the clock be slow.
                let longest = timeout(&host.params, open.live_members, 0).mul_f64(1.02)
                    + 3 * host.params.probe_timeout;
                if host.is_healthy()
                    && host.disturbed < open.began
                    && node.counters().verification_acks == open.verification_acks
                    && world.now().since(open.began) > longest
                {
                    return Err(format!(
                        "node {index} has suspected {name} for more than {longest:?}"
                    ));
                }
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("suspicions timed", self.judged),
            ("suspicions held to the full timeout", self.judged_in_full),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Config;

    use super::*;
    use crate::Failure;

    /// Powers off one of eight nodes. The check expects the defaults, and the nodes have `config`.
    fn run(config: Config) -> Result<World, Failure> {
        let builder = World::builder(1).params(Params::new(config).unwrap());
        let builder = builder.nodes(8).joined().unchecked();
        let mut world = builder.check(Suspicions::default()).build();
        for node in 0..8 {
            world.hosts[node].params = Params::new(Config::lan()).unwrap();
        }
        world.power_off(7);
        world.run_for(Duration::from_secs(60))?;
        Ok(world)
    }

    #[test]
    fn suspicions_must_be_neither_shorter_nor_longer_than_configured() {
        let tally = run(Config::lan()).unwrap().tallies().remove(0).1;
        assert!(tally.iter().all(|(_, count)| *count > 0), "{tally:?}");
        for (suspicion_mult, problem) in [(2, "marked node-7 as failed"), (40, "has suspected")] {
            let config = Config {
                suspicion_mult,
                ..Config::lan()
            };
            let found = run(config).err().unwrap().found;
            assert!(found.contains(problem), "{found}");
        }
    }

    #[test]
    fn verification_pings_are_limited_per_window() {
        let (mut rate, window) = (PingRate::default(), Duration::from_secs(1));
        let at = |millis| Instant::ZERO + Duration::from_millis(millis);
        assert_eq!(rate.excess(32, window, at(0)), None);
        assert_eq!(rate.excess(64, window, at(1_001)), None);
        assert_eq!(rate.excess(65, window, at(2_000)), Some(33));
    }
}
