//! Lifeguard blames the right side for a failed probe, and confirms a real failure.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Event, Instant, Member, MemberEventKind, Node};

use super::{Check, Deed, Observation, Tally, Views, Wants, What, calm, suspicions};
use crate::world::World;

/// Probe intervals without a disturbance that must precede a lone failure.
const QUIET_PROBES: u32 = 10;

/// The chance that no other node probes a member for this many intervals is about 10⁻⁸.
const CONFIRMATION_PROBES: u32 = 18;

/// Helpers send nacks from this gossip protocol version on.
const NACK_SINCE: u8 = 4;

/// Checks Lifeguard's local health score and its confirmations.
///
/// - A node that receives no datagram during a failed probe raises its score.
/// - After a *lone failure*, in which one node of a healthy cluster on a lossless network stops, no
///   other node raises its score, because all nacks arrive.
/// - A lone failure is confirmed by other nodes, so no suspicion of it lasts the maximum timeout.
#[derive(Debug, Clone, Default)]
pub struct Lifeguard {
    probers: BTreeMap<usize, Prober>,
    disturbed: Instant,
    failure: Option<LoneFailure>,
    violation: Option<String>,
    blamed_probes: u64,
    lone_failures: u64,
}

/// A node's counters when it last waited.
#[derive(Debug, Clone, Copy, Default)]
struct Prober {
    score: u8,
    probes: u64,
    failed_probes: u64,
    /// The datagrams that it had received when its current probe began.
    received_before_probe: u64,
}

#[derive(Debug, Clone, Default)]
struct LoneFailure {
    node: usize,
    /// When each other node began to suspect it.
    suspected: BTreeMap<usize, Instant>,
    /// What went wrong since the last glance, which decides whether the rules still applied.
    blamed: Option<usize>,
    unconfirmed: Option<(usize, Duration)>,
}

impl Lifeguard {
    fn on_wait(&mut self, seen: &Observation<'_>, node: &Node) -> Result<(), String> {
        let (counters, score) = (node.counters(), node.health_score());
        let prober = self.probers.entry(seen.node).or_default();
        let before = *prober;
        (prober.score, prober.probes) = (score, counters.probes);
        prober.failed_probes = counters.failed_probes;
        if counters.probes != before.probes {
            prober.received_before_probe = counters.datagrams_received;
        }
        if score > before.score
            && let Some(failure) = &mut self.failure
        {
            failure.blamed.get_or_insert(seen.node);
        }
        if counters.failed_probes == before.failed_probes
            || counters.datagrams_received != before.received_before_probe
            || before.score + 1 >= seen.world.hosts[seen.node].params.awareness_max
            || names_are_claimed(seen.world)
        {
            return Ok(());
        }
        self.blamed_probes += 1;
        if score <= before.score {
            return Err(format!(
                "node {} received nothing during a failed probe, but its health score is still \
                 {score}",
                seen.node
            ));
        }
        Ok(())
    }

    /// Follows the lone failure. Returns `false` if the event shows some other problem.
    fn on_event(&mut self, seen: &Observation<'_>, event: &Event) -> bool {
        let (member, failed) = match event {
            Event::Suspected { member, .. } => (member, false),
            Event::Member(it) if it.kind == MemberEventKind::Update => return true,
            Event::Member(it) => (&it.member, it.kind == MemberEventKind::Failed),
            Event::Refuted { .. } | Event::KeyringChanged => return false,
            _ => return true,
        };
        let failure = self.failure.as_mut();
        let Some(failure) = failure.filter(|it| seen.world.name(it.node) == member.name()) else {
            return false;
        };
        let began = *failure.suspected.entry(seen.node).or_insert(seen.at);
        let lasted = seen.at.since(began);
        if failed && unconfirmed_timeout(seen.world).is_some_and(|it| lasted >= it) {
            failure.unconfirmed.get_or_insert((seen.node, lasted));
        }
        true
    }
}

/// Returns `true` if a name may be claimed from a second address. Probes of it blame no node.
fn names_are_claimed(world: &World) -> bool {
    let faults = world.faults();
    faults.moves + faults.shared_names + faults.taken_addresses + faults.renames > 0
}

/// Returns almost the maximum suspicion timeout, if confirmations are all but certain to shorten it.
fn unconfirmed_timeout(world: &World) -> Option<Duration> {
    let params = &world.params;
    let timeout = |count| suspicions::timeout(params, world.running().count() + 1, count);
    let applies = params.lifeguard.suspicion
        && params.retransmit_mult > 1
        && timeout(1) < timeout(0).mul_f64(0.9)
        && timeout(0) >= CONFIRMATION_PROBES * params.probe_interval;
    applies.then(|| timeout(0).mul_f64(0.95))
}

/// Returns `true` if each probe has helpers, and all of their nacks arrive in time.
fn nacks_arrive(world: &World, latency: Duration) -> bool {
    let params = &world.params;
    let indirect_stage = params.probe_interval.saturating_sub(params.probe_timeout);
    let sends_nacks = |node: &Node| node.local().versions().protocol_max >= NACK_SINCE;
    let mut nodes = world.running().filter_map(|node| world.node(node));
    params.lifeguard.probe
        && params.indirect_checks > 0
        && params.max_helper_probes >= world.len()
        // A helper waits for four fifths of the stage.
        && 2 * latency <= indirect_stage / 6
        && world.running().count() > 1
        && nodes.all(sends_nacks)
}

/// Returns `true` if there is one cluster, whose views are wrong about no node but `failed`.
fn is_only_problem(world: &World, views: &Views, failed: usize) -> bool {
    let is_failed = |member: &Member| member.name() == world.name(failed);
    let mut wrong = views.wrong.iter();
    wrong.all(|view| view.missing.is_empty() && view.surplus.iter().all(is_failed))
        && world.running().all(|node| world.is_together(node, failed))
}

impl Check for Lifeguard {
    fn name(&self) -> &'static str {
        "Lifeguard blames the right side"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::WAITS | Wants::DEEDS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let world = seen.world;
        let disturbs = match seen.what {
            What::Waits { .. } => {
                let node = world.node(seen.node);
                return node.map_or(Ok(()), |node| self.on_wait(seen, node));
            }
            What::Started { .. } => {
                self.probers.remove(&seen.node);
                true
            }
            What::Event(event) => !self.on_event(seen, event),
            What::Done(deed) => deed == Deed::Crash || world.hosts[seen.node].disturbed == seen.at,
            What::Network(_) => true,
            _ => false,
        };
        if disturbs {
            let quiet = self.disturbed + QUIET_PROBES * world.params.probe_interval < seen.at;
            let is_lone = quiet && matches!(seen.what, What::Done(Deed::Crash));
            self.failure = is_lone.then(|| LoneFailure {
                node: seen.node,
                ..LoneFailure::default()
            });
            self.disturbed = seen.at;
        }
        Ok(())
    }

    fn glance(&mut self, world: &World) {
        let Some(mut failure) = self.failure.take() else {
            return;
        };
        let conditions = calm::conditions_apart_from_views(world);
        let (Some(_), Some(conditions)) = (world.quiet_since(), conditions) else {
            return;
        };
        let (views, name) = (Views::of(world), world.name(failure.node));
        if !is_only_problem(world, &views, failure.node) {
            return;
        }
        if let Some(node) = failure.blamed.take()
            && nacks_arrive(world, conditions.latency)
        {
            let found = format!("node {node} raised its health score although only {name} failed");
            self.violation.get_or_insert(found);
        }
        if let Some((node, lasted)) = failure.unconfirmed {
            let found = format!("node {node} suspected {name} for {lasted:?} without confirmation");
            self.violation.get_or_insert(found);
        }
        if views.agree() {
            self.lone_failures += 1;
        } else {
            self.failure = Some(failure);
        }
    }

    fn look(&mut self, _world: &World) -> Result<(), String> {
        self.violation.take().map_or(Ok(()), Err)
    }

    fn tally(&self) -> Tally {
        vec![
            ("probes that raised a score", self.blamed_probes),
            ("lone failures", self.lone_failures),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Config, Params};

    use super::*;
    use crate::{Cut, Failure};

    /// Applies a fault to one of eight nodes. The check expects the defaults, and the nodes have
    /// `config`.
    fn run(config: Config, fault: fn(&mut World)) -> Result<Tally, Failure> {
        let builder = World::builder(1).params(Params::new(config).unwrap());
        let builder = builder.nodes(8).joined().unchecked();
        let mut world = builder.check(Lifeguard::default()).build();
        world.params = Params::new(Config::lan()).unwrap();
        for node in 0..8 {
            world.hosts[node].params = world.params.clone();
        }
        world.run_for(Duration::from_secs(20))?;
        fault(&mut world);
        world.run_for(Duration::from_secs(60))?;
        Ok(world.tallies().remove(0).1)
    }

    fn power_off(world: &mut World) {
        world.power_off(7);
    }

    fn isolate(world: &mut World) {
        world.cut(Cut::between([7], 0..7));
    }

    #[test]
    fn the_defaults_are_judged_and_pass() {
        assert!(run(Config::lan(), isolate).unwrap()[0].1 > 0);
        assert_eq!(run(Config::lan(), power_off).unwrap()[1].1, 1);
    }

    #[test]
    fn each_rule_fails_without_its_mechanism() {
        let no_score = Config {
            awareness_max: 1,
            ..Config::lan()
        };
        let no_nacks = Config {
            indirect_checks: 0,
            ..Config::lan()
        };
        let no_confirmations = Config {
            suspicion_mult: 30,
            ..Config::lan()
        };
        let cases: [(_, fn(&mut World), _); 3] = [
            (no_score, isolate, "is still 0"),
            (no_nacks, power_off, "raised its health score"),
            (no_confirmations, power_off, "without confirmation"),
        ];
        for (config, fault, problem) in cases {
            let found = run(config, fault).unwrap_err().found;
            assert!(found.contains(problem), "{found}");
        }
    }
}
