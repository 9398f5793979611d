//! The failure detector's timeouts, confirmations and health score follow Lifeguard.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serf_core::{
    Cause, Dissemination, Event, Instant, MemberEvent, MemberEventKind, Name, Node, Params,
};

use super::lone_failure::{LoneFailure, timeout};
use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::rows::grown;
use crate::world::{Duty, Excuse, World};

/// The number of nodes that are followed.
const FOLLOWED_NODES: usize = 16;

/// With more suspects than this, a node does not wait for `refusal_timeout` to verify one.
const FEW_SUSPECTS: usize = 32;

/// The verification pings that a node may send within one round, which outlasts `probe_timeout`, besides one for each suspect.
const SPARE_PINGS: u64 = 16;

/// Checks the duration of suspicions against a model of Lifeguard, at the first 16 nodes.
///
/// - No member fails before `refusal_timeout` or the minimum timeout, whichever is shorter.
/// - A node sends at most 16 verification pings per round, plus one for each of its suspects.
/// - If one node of a [steady](super::Calm) world stops, no suspicion of it outlasts the maximum
///   timeout. If its host is silent too, the first verdict takes the full timeout for its number of
///   confirmations.
#[derive(Debug, Clone, Default)]
pub struct Suspicions {
    /// By observer, suspect and incarnation.
    open: BTreeMap<(usize, Name, u32), OpenSuspicion>,
    /// By node.
    rounds: [Round; FOLLOWED_NODES],
    /// By node: whether it has had a root since it started.
    has_had_root: [bool; FOLLOWED_NODES],
    lone: LoneFailure,
    judged: u64,
    judged_in_full: u64,
}

#[derive(Debug, Clone, Copy)]
struct OpenSuspicion {
    /// The observer's local time, and the size of its cluster then.
    began: Instant,
    size: usize,
    accuser: Option<usize>,
}

/// The verification pings of one node within a probe timeout.
#[derive(Debug, Clone, Default)]
struct Round {
    /// The node's local time.
    began: Instant,
    pings_before: u64,
    pings: u64,
    /// The members that the node has suspected at any time in the round.
    suspects: BTreeSet<Name>,
}

impl Round {
    /// Judges the pings of a node that has handled its input.
    fn judge(&mut self, index: usize, node: &Node, now: Instant) -> Verdict {
        let has_ended = now.since(self.began) > node.params().probe_timeout;
        if has_ended {
            self.began = now;
            self.pings_before = self.pings;
        }
        self.pings = node.counters().verification_pings;
        let limit = SPARE_PINGS + self.suspects.len() as u64;
        if self.pings > self.pings_before + limit {
            bail!("node {index} sent over {limit} verification pings in one round");
        }
        if has_ended {
            let is_suspect = |name: &Name| node.member(name).is_some_and(|it| it.suspected());
            self.suspects.retain(is_suspect);
        }
        Ok(())
    }
}

impl Suspicions {
    fn on_verdict(&mut self, seen: &Observation<'_>, event: &MemberEvent) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        let name = event.member.name();
        let host = &world.hosts[node];
        let params = &world.hosts[node].params;
        let is_first = self.lone.is_first_verdict(world, &event.member);
        let key = (node, name.clone(), event.member.incarnation());
        let applies = params.lifeguard.suspicion && !host.leaving;
        let Some(suspicion) = self.open.remove(&key).filter(|_| applies) else {
            return Ok(());
        };
        let OpenSuspicion { began, size, .. } = suspicion;
        let is_lone = self.lone.applies(world);
        let has_had_batch = |node: &Node| node.counters().batches > 0;
        let has_batches = world.node(node).is_some_and(has_had_batch);
        // In a large cluster, the timer runs from the first failed probe, which only its prober sees. A root gets
        // the prober's verdict in a report, and so may never have received a batch. Nor may a prober that has just joined.
        let is_timed_elsewhere = has_batches
            || self.has_had_root[node]
            || matches!(event.cause, Cause::Declared { .. })
                && world.nodes().any(|it| has_had_batch(it.1));
        let (shortest, excuse) = match &event.cause {
            _ if is_timed_elsewhere => (Duration::ZERO, Some(Excuse::Batches)),
            Cause::SuspicionExpired { accusers } if is_first => {
                self.judged_in_full += 1;
                (
                    timeout(params, size, accusers.len().saturating_sub(1)),
                    None,
                )
            }
            _ if params.refusal_timeout.is_zero() => (timeout(params, 1, 0), None),
            _ if size > FEW_SUSPECTS => (Duration::ZERO, Some(Excuse::ManySuspects)),
            _ => (timeout(params, 1, 0).min(params.refusal_timeout), None),
        };
        // The last round of pings can begin at the deadline.
        let limit = |params: &Params| timeout(params, size, 0) + 3 * params.probe_timeout;
        let mut longest = limit(params);
        if has_batches && is_lone {
            // Other nodes may time the suspicion. A minority with a longer timeout must not delay it.
            let mut limits = Vec::from_iter(world.hosts.iter().map(|it| limit(&it.params)));
            limits.sort_unstable();
            longest = longest.max(limits[limits.len() / 2]);
            // But if one of that minority has noticed the failure, the others begin only with their own probe.
            if let Some(accuser) = suspicion.accuser {
                let with_next_probe = longest + CONFIRMATION_PROBES * params.probe_interval;
                longest = limit(&world.hosts[accuser].params).clamp(longest, with_next_probe);
            }
        }
        let lasted = host.clock.local(seen.at).since(began);
        self.judged += 1;
        // The node rounds the scale and the timeout down.
        let is_early =
            !world.excuses(Duty::ShortestSuspicion, excuse) && lasted < shortest.mul_f64(0.99);
        let excuse = (!is_lone).then_some(Excuse::OtherFaults);
        let is_late = !world.excuses(Duty::LongestSuspicion, excuse) && lasted > longest;
        if is_early || is_late {
            bail!("node {node} failed {name} after {lasted:?}, not {shortest:?} to {longest:?}");
        }
        Ok(())
    }
}

impl Check for Suspicions {
    describe! { "suspicions last as long as their timeout", STARTED | EVENTS | WAITS | OPERATIONS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        self.lone.observe(seen);
        let world = seen.world;
        let index = seen.node;
        let now = || world.hosts[index].clock.local(seen.at);
        match (seen.what, self.rounds.get_mut(index)) {
            (What::Started { .. }, Some(round)) => {
                *round = Round::default();
                self.has_had_root[index] = false;
                self.open.retain(|key, _| key.0 != index);
            }
            (What::Event(Event::Suspected { member, by }), Some(round)) => {
                round.suspects.insert(member.name().clone());
                let key = (index, member.name().clone(), member.incarnation());
                let suspicion = OpenSuspicion {
                    began: now(),
                    size: world.node(index).map_or(0, Node::alive_count),
                    accuser: world.index_of(by),
                };
                self.open.insert(key, suspicion);
            }
            (What::Event(Event::Member(it)), _) if it.kind == MemberEventKind::Failed => {
                self.on_verdict(seen, it)?;
            }
            (What::Waits { .. }, Some(round)) => {
                if let Some(node) = world.node(index) {
                    round.judge(index, node, now())?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.lone.sample(world);
        for (index, node) in world.nodes().take_while(|it| it.0 < FOLLOWED_NODES) {
            if !self.has_had_root[index] {
                self.has_had_root[index] =
                    matches!(node.dissemination(), Dissemination::Batches { .. });
            }
        }
    }

    fn tally(&self) -> Tally {
        vec![
            ("suspicions timed", self.judged),
            ("suspicions held to the full timeout", self.judged_in_full),
        ]
    }
}

/// The chance that no other node probes a member for this many intervals is about 10⁻⁸.
const CONFIRMATION_PROBES: u32 = 18;

/// Helpers send nacks from this gossip protocol version on.
const NACK_SINCE: u8 = 4;

/// Checks Lifeguard's local health score and its confirmations.
///
/// - A node that receives nothing during a failed probe raises its score.
/// - If one node of a [steady](super::Calm) world stops, no other node raises its score, because
///   all nacks arrive. Other nodes confirm the suspicion before its maximum timeout.
#[derive(Debug, Clone, Default)]
pub struct Lifeguard {
    /// By node.
    probers: Vec<Prober>,
    lone: LoneFailure,
    blamed_probes: u64,
}

/// A node's counters when it last waited.
#[derive(Debug, Clone, Copy, Default)]
struct Prober {
    score: u8,
    probes: u64,
    failed_probes: u64,
    /// The bytes that it had received when its current probe began.
    received_before_probe: u64,
}

impl Lifeguard {
    fn on_wait(&mut self, world: &World, index: usize, node: &Node) -> Verdict {
        let counters = node.counters();
        let score = node.health_score();
        // Nacks can also arrive over a stream.
        let received = counters.datagram_bytes_received + counters.stream_bytes_received;
        let prober = grown(&mut self.probers, index);
        let before = *prober;
        prober.score = score;
        prober.probes = counters.probes;
        prober.failed_probes = counters.failed_probes;
        if counters.probes != before.probes {
            prober.received_before_probe = received;
        }
        if score > before.score && self.lone.applies(world) && nacks_arrive(world, node) {
            bail!("node {index} raised its health score although only one node failed");
        }
        // Worlds in which a node has moved are left out: a failed probe of a name that is claimed from a second
        // address does not raise the health score.
        if counters.failed_probes > before.failed_probes
            && received == before.received_before_probe
            && before.score + 1 < world.hosts[index].params.awareness_max
            && world.hosts.iter().all(|host| !host.moved)
        {
            self.blamed_probes += 1;
            if score <= before.score {
                bail!("node {index} received nothing in a probe, but its score is still {score}");
            }
        }
        Ok(())
    }
}

/// Returns `true` if each probe of a node has helpers, and all of their nacks arrive in time.
fn nacks_arrive(world: &World, prober: &Node) -> bool {
    let params = &world.params;
    let indirect_stage = params.probe_interval.saturating_sub(params.probe_timeout);
    let sends_nacks = |(_, node): (_, &Node)| node.local().versions().protocol_max >= NACK_SINCE;
    params.lifeguard.probe
        && params.indirect_checks > 0
        && params.max_helper_probes >= world.len()
        // A helper waits for four fifths of the stage.
        && 2 * world.network.longest_latency() <= indirect_stage / 6
        && prober.alive_count() > 2
        && world.nodes().all(sends_nacks)
}

impl Check for Lifeguard {
    describe! { "Lifeguard blames the right side", STARTED | EVENTS | WAITS | OPERATIONS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        self.lone.observe(seen);
        let world = seen.world;
        let index = seen.node;
        let node = world.hosts.get(index).and_then(|it| it.node.as_deref());
        match (seen.what, node) {
            (What::Started { .. }, _) => *grown(&mut self.probers, index) = Prober::default(),
            (What::Waits { .. }, Some(node)) => self.on_wait(world, index, node)?,
            (What::Event(Event::Member(event)), Some(node))
                if event.kind == MemberEventKind::Failed =>
            {
                let MemberEvent { member, cause, .. } = event;
                let params = &world.hosts[index].params;
                let timeout = |count| timeout(params, node.alive_count() + 1, count);
                // A node that follows another's verdict needs no confirmation.
                if self.lone.is_first_verdict(world, member)
                    && let Cause::SuspicionExpired { accusers } = cause
                    && (params.lifeguard.suspicion && params.retransmit_mult > 1)
                    && (accusers.len() < 2 && timeout(1) < timeout(0))
                    && timeout(0) >= CONFIRMATION_PROBES * params.probe_interval
                {
                    bail!("node {index} failed {} without confirmation", member.name());
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.lone.sample(world);
    }

    fn tally(&self) -> Tally {
        vec![
            ("probes that raised a score", self.blamed_probes),
            ("lone failures", self.lone.count),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Config;

    use super::*;
    use crate::check::tests::misconfigured;
    use crate::{Cut, Failure};

    fn suspect_one(config: Config) -> Result<Tally, Failure> {
        let mut world = misconfigured(config, Suspicions::default());
        world.power_off(7);
        world.run_for(Duration::from_secs(60))?;
        Ok(world.tallies().remove(0).1)
    }

    #[test]
    fn suspicions_must_be_neither_shorter_nor_longer_than_configured() {
        let tally = suspect_one(Config::lan()).unwrap();
        assert!(tally.iter().all(|(_, count)| *count > 0), "{tally:?}");
        for suspicion_mult in [2, 40] {
            let config = Config {
                suspicion_mult,
                ..Config::lan()
            };
            let found = suspect_one(config).unwrap_err().found;
            assert!(found.contains("failed node-7 after"), "{found}");
        }
    }

    fn run(config: Config, fault: fn(&mut World)) -> Result<Tally, Failure> {
        let mut world = misconfigured(config, Lifeguard::default());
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
