//! Without a fault, the protocol needs none of its fallbacks.
//!
//! Retransmission, repair and push/pull hide most bugs in the paths that they back up, so checks of
//! the final result miss them. This check watches for the fallbacks themselves.
//!
//! - `activity`: what nodes do between two samples
//! - `promptness`: how soon work has its effect

mod activity;
mod promptness;

use std::time::Duration;

use serf_core::{Event, Instant, MemberEventKind, Name};

use self::activity::Sample;
use self::promptness::Promptness;
use super::ledger::uses_tree;
use super::{Check, Observation, Tally, Truth, Wants, What};
use crate::world::World;

/// Probe intervals after which a cluster has recovered from a fault, or finished its work. A node
/// with the worst health score needs 45.
const RECOVERY_PROBES: u32 = 60;

/// Probe intervals after which a cluster that has had no fault is calm.
const STARTUP_PROBES: u32 = 10;

/// Checks how a *calm* cluster behaves: one whose links have only added latency, and whose nodes
/// have been healthy and in agreement, for 60 probe intervals.
///
/// - Each node probes once per interval, and no probe fails.
/// - On the broadcast tree, work takes effect within a few round trips, commands succeed, and
///   nothing is dropped or, on short links, retransmitted.
/// - After 60 intervals without work, nodes send only pings and acks, and have equal views.
#[derive(Debug, Clone, Default)]
pub struct Calm {
    /// When the cluster was last seen not to be calm, or its membership changed.
    unsettled: Instant,
    period: Option<Period>,
    promptness: Promptness,
    /// An effect since the last glance that came too late.
    late: Option<String>,
    violation: Option<String>,
    calm_seconds: u64,
    idle_seconds: u64,
}

/// A calm period.
#[derive(Debug, Clone)]
struct Period {
    conditions: Conditions,
    start: Sample,
    /// The start of the part without work.
    idle: Option<Sample>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Conditions {
    /// The longest one-way latency.
    pub(super) latency: Duration,
    /// Whether all nodes use the broadcast tree.
    tree: bool,
}

/// Returns the conditions if nothing is wrong at this moment.
fn conditions(world: &World) -> Option<Conditions> {
    conditions_apart_from_views(world).filter(|_| Truth::of(world).numbers_match(world))
}

/// Returns the conditions if the links are lossless and all nodes can talk to each other.
pub(super) fn conditions_apart_from_views(world: &World) -> Option<Conditions> {
    let latency = world.network().lossless_latency(&world.params)?;
    // A node may address a peer with any key that the peer has used.
    let keyring = |node| world.node(node)?.keyring();
    let first = world.running().next()?;
    let regular = |node: usize| {
        let host = &world.hosts[node];
        host.translated.is_none()
            && !host.refused
            && !host.is_queue_full()
            && keyring(node) == keyring(first)
    };
    let is_calm = world.running().all(regular) && !world.has_name_conflicts();
    is_calm.then(|| Conditions {
        latency,
        tree: (0..world.len()).all(|node| uses_tree(world, node)),
    })
}

fn is_running(world: &World, name: &Name) -> bool {
    world.index_of(name).and_then(|it| world.node(it)).is_some()
}

impl Calm {
    fn judge(&mut self, world: &World, conditions: Conditions) -> Result<(), String> {
        let now = Sample::of(world);
        let period = self.period.get_or_insert_with(|| Period {
            conditions,
            start: now.clone(),
            idle: None,
        });
        self.calm_seconds += 1;
        period.start.judge_calm(&now, conditions, world)?;
        let busy_until = self.promptness.busy_until().max(self.unsettled);
        if world.now() < busy_until + RECOVERY_PROBES * world.params.probe_interval {
            period.idle = None;
            return Ok(());
        }
        self.idle_seconds += 1;
        let idle = period.idle.get_or_insert_with(|| now.clone());
        idle.judge_idle(&now, conditions, world)
    }
}

impl Check for Calm {
    fn name(&self) -> &'static str {
        "a calm cluster needs no fallback"
    }

    fn wants(&self) -> Wants {
        Wants::EVENTS | Wants::SENT | Wants::QUERIES | Wants::DEEDS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let unsettles = match seen.what {
            What::Network(_) => true,
            What::Done(_) => seen.world.hosts[seen.node].disturbed == seen.at,
            // A failure must not end the period before its cause is judged.
            What::Event(Event::Member(change)) => match change.kind {
                MemberEventKind::Join => true,
                // A node can learn much later that a failed member has left, and gossips that.
                MemberEventKind::Leave => !is_running(seen.world, change.member.name()),
                _ => false,
            },
            _ => false,
        };
        if unsettles {
            (self.unsettled, self.period) = (seen.at, None);
        }
        let conditions = self.period.as_ref().map(|period| period.conditions);
        let verdict = self.promptness.observe(seen, conditions);
        // Some faults are not observed, so the next glance decides whether the period still lasts.
        self.late = self.late.take().or(verdict.err());
        Ok(())
    }

    fn glance(&mut self, world: &World) {
        let late = self.late.take().map_or(Ok(()), Err);
        let (Some(quiet), Some(conditions)) = (world.quiet_since(), conditions(world)) else {
            (self.unsettled, self.period) = (world.now(), None);
            return;
        };
        let faultless = world.faults().iter().all(|(_, count)| count == 0);
        let probes = if faultless {
            STARTUP_PROBES
        } else {
            RECOVERY_PROBES
        };
        if world.now() < self.unsettled.max(quiet) + probes * world.params.probe_interval {
            self.period = None;
        } else if let Err(violation) = late.and(self.judge(world, conditions)) {
            self.violation.get_or_insert(violation);
        }
    }

    fn look(&mut self, _world: &World) -> Result<(), String> {
        self.violation.take().map_or(Ok(()), Err)
    }

    fn tally(&self) -> Tally {
        vec![
            ("calm seconds", self.calm_seconds),
            ("idle seconds", self.idle_seconds),
            ("effects held to a few round trips", self.promptness.judged),
            ("most percent of that time", self.promptness.peak_percent),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::Config;

    use super::*;
    use crate::Failure;

    /// Runs five nodes, of which the last has `config` although the check expects the defaults.
    fn run(config: Config) -> Result<World, Failure> {
        let mut world = World::builder(1).nodes(4).check(Calm::default()).build();
        let node = world.add();
        world.hosts[node].params = serf_core::Params::new(config).unwrap();
        world.start(node);
        world.join_all_through(0);
        world.run_for(Duration::from_secs(20))?;
        world.user_event(0, "deploy", b"1").unwrap();
        world.run_for(Duration::from_secs(70))?;
        Ok(world)
    }

    #[test]
    fn a_healthy_cluster_is_judged_and_passes() {
        let world = run(Config::lan()).unwrap();
        let tally = world.find_check::<Calm>().unwrap().tally();
        assert!(tally[..3].iter().all(|(_, count)| *count > 0), "{tally:?}");
    }

    #[test]
    fn probes_that_need_helpers_fail() {
        let impatient = Config {
            probe_timeout: Duration::from_millis(1),
            ..Config::lan()
        };
        let found = run(impatient).err().unwrap().found;
        assert!(found.contains("probes_saved_by_helpers"), "{found}");
    }
}
