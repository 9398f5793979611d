//! Compares each node's copy of the key-value states with a plain model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serf_core::{Event, Instant, MemberEventKind, Name, NodeState, StateBatch, StateScope};

use super::ledger::uses_native_wire;
use super::{Check, Observation, Tally, Wants, What, sees_alive, settled, settling_time};
use crate::world::World;

/// Checks per-node key-value state against a map to which the same writes are applied.
///
/// - After every change, a node's copy of a member's state equals the result of some prefix of that
///   member's writes, and the prefix never shrinks. A restart begins a new sequence of writes.
/// - A batch is visible whole or not at all.
/// - A value with a TTL does not disappear early.
/// - Between healthy nodes, every write and expiry is visible within the
///   [settling time](super::settling_time), even while writes continue. This does not apply to the
///   memberlist wire format, or once the states exceed `state_total_limit`.
///
/// Scenarios with `state` work enable this check. Elsewhere, add it with
/// [`Builder::check`](crate::Builder::check).
#[derive(Debug, Clone, Default)]
pub struct KeyValues {
    /// By member: one history for each process that wrote under its name.
    histories: BTreeMap<Name, Vec<History>>,
    /// Observers and members whose copy has changed and is yet to be compared.
    changed: BTreeSet<(usize, Name)>,
    comparisons: u64,
}

#[derive(Debug, Clone)]
struct History {
    /// The node and its start count.
    process: (usize, u64),
    /// The empty map, then the map after each write.
    models: Vec<(Instant, Model)>,
    /// By observer: the shortest prefix that explains what it has shown so far.
    prefixes: BTreeMap<usize, usize>,
    /// The number of writes that were held to the settling time.
    converged: usize,
}

type Model = BTreeMap<Arc<str>, Value>;

#[derive(Debug, Clone)]
struct Value {
    text: Arc<str>,
    written: Instant,
    ttl: Option<Duration>,
}

/// Returns `true` if `copy` equals `model`, apart from values that may have expired.
fn explains(model: &Model, copy: &NodeState, world: &World) -> bool {
    // A drifting clock runs at most twice as fast.
    let speed = if world.faults().clock_drifts > 0 {
        2
    } else {
        1
    };
    let may_expire = |value: &Value| {
        value
            .ttl
            .is_some_and(|ttl| value.written + ttl / speed <= world.now())
    };
    copy.iter().all(|(key, _)| model.contains_key(key))
        && model.iter().all(|(key, value)| {
            copy.get(key)
                .map_or_else(|| may_expire(value), |text| *text == *value.text)
        })
}

fn describe(copy: &NodeState) -> String {
    let entries = copy
        .iter()
        .take(8)
        .map(|(key, value)| format!("{key}={:.12}", value.text()));
    format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
}

impl KeyValues {
    fn write(&mut self, seen: &Observation<'_>, batch: &StateBatch) {
        let process = (seen.node, seen.world.hosts[seen.node].starts);
        let histories = self
            .histories
            .entry(seen.world.name(seen.node).clone())
            .or_default();
        let known = histories.iter().position(|it| it.process == process);
        let index = known.unwrap_or_else(|| {
            histories.push(History {
                process,
                models: vec![Default::default()],
                prefixes: BTreeMap::new(),
                converged: 0,
            });
            histories.len() - 1
        });
        let models = &mut histories[index].models;
        let mut model = models[models.len() - 1].1.clone();
        for (key, text, ttl) in batch.iter() {
            match text {
                Some(text) => model.insert(
                    key.into(),
                    Value {
                        text: text.into(),
                        written: seen.at,
                        ttl,
                    },
                ),
                None => model.remove(key),
            };
        }
        models.push((seen.at, model));
    }

    fn compare(
        &mut self,
        world: &World,
        node: usize,
        member: &Name,
        copy: &NodeState,
    ) -> Result<(), String> {
        self.comparisons += 1;
        let histories = self.histories.entry(member.clone()).or_default();
        let restarted = world.has_name_conflicts()
            || world
                .index_of(member)
                .is_none_or(|owner| world.hosts[owner].starts > 1);
        if copy.iter().next().is_none() && (restarted || histories.is_empty()) {
            return Ok(());
        }
        for history in histories.iter_mut().rev() {
            let prefix = history.prefixes.entry(node).or_default();
            if let Some(more) = history.models[*prefix..]
                .iter()
                .position(|(_, model)| explains(model, copy, world))
            {
                *prefix += more;
                return Ok(());
            }
        }
        let models = || histories.iter().flat_map(|it| &it.models).map(|it| &it.1);
        let written = |key: &str, text: &str| {
            models().any(|model| model.get(key).is_some_and(|it| *it.text == *text))
        };
        let problem = if !copy.iter().all(|(key, value)| written(key, value.text())) {
            "has a value that was never written"
        } else if models().any(|model| explains(model, copy, world)) {
            "is older than what it showed before"
        } else {
            "has a later write without an earlier one"
        };
        Err(format!(
            "node {node}'s copy of the state of {member} {problem}: {}",
            describe(copy)
        ))
    }
}

impl Check for KeyValues {
    fn name(&self) -> &'static str {
        "key-value writes become visible in order"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::SENT | Wants::EVENTS | Wants::WAITS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let (world, node) = (seen.world, seen.node);
        let forget = |history: &mut History| {
            history.prefixes.remove(&node);
        };
        match seen.what {
            What::Wrote { scope, batch } if scope != StateScope::Cluster => self.write(seen, batch),
            What::Started { .. } => self.histories.values_mut().flatten().for_each(forget),
            What::Event(Event::Member(change)) if change.kind == MemberEventKind::Reap => {
                self.histories
                    .get_mut(change.member.name())
                    .into_iter()
                    .flatten()
                    .for_each(forget);
            }
            What::Event(Event::StateChanged { member }) => {
                self.changed.insert((node, member.clone()));
            }
            // Only a waiting node may be inspected. It always waits before another node acts.
            What::Waits { .. } => {
                while let Some((node, member)) = self.changed.pop_first() {
                    if let Some(copy) = world.node(node).and_then(|it| it.state(&member)) {
                        self.compare(world, node, &member, &copy)?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        let states = world
            .running()
            .filter_map(|node| world.node(node)?.own_state());
        let fits =
            states.map(|state| state.size()).sum::<usize>() <= world.params.state_total_limit;
        let Some(bound) = settling_time(&world.params, world.len()).filter(|_| fits) else {
            return Ok(());
        };
        let native = |node: &usize| uses_native_wire(world, *node);
        let nodes: Vec<usize> = settled(world).iter().filter(native).collect();
        let overdue = |at: Instant| at + bound < world.now();
        let unwritten = [Default::default()];
        for &owner in &nodes {
            let (member, process) = (world.name(owner), (owner, world.hosts[owner].starts));
            let Some(histories) = self.histories.get_mut(member) else {
                continue;
            };
            // The writes of earlier processes must be gone, which the same comparison shows.
            for earlier in histories.iter_mut().filter(|it| it.process != process) {
                earlier.converged = earlier.models.len() - 1;
            }
            let current = histories.iter_mut().find(|it| it.process == process);
            let models = current.map_or(&unwritten[..], |history| {
                history.converged = history.models[1..].partition_point(|(at, _)| overdue(*at));
                &history.models[history.converged..]
            });
            for &node in nodes.iter().filter(|&&node| sees_alive(world, node, owner)) {
                let copy = world
                    .node(node)
                    .and_then(|it| it.state(member))
                    .unwrap_or_default();
                let lingers = |(key, value): (&Arc<str>, &Value)| {
                    value.ttl.is_some_and(|ttl| overdue(value.written + ttl))
                        && copy.get(key).is_some()
                };
                if !models
                    .iter()
                    .rev()
                    .any(|(_, model)| explains(model, &copy, world) && !model.iter().any(lingers))
                {
                    return Err(format!(
                        "node {node}'s copy of the state of {member} is more than {bound:?} behind: {}",
                        describe(&copy)
                    ));
                }
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let sum = |count: fn(&History) -> usize| {
            self.histories.values().flatten().map(count).sum::<usize>() as u64
        };
        vec![
            ("writes", sum(|it| it.models.len() - 1)),
            ("writes judged for convergence", sum(|it| it.converged)),
            ("copies compared", self.comparisons),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::LamportTime;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    /// Returns a world, and a model in which its node 0 made writes that it never really made.
    fn model(writes: &[(&str, Option<&str>)], ttl: Option<Duration>) -> (World, KeyValues) {
        let world = World::builder(1).nodes(2).joined().build();
        let mut check = KeyValues::default();
        for &(key, value) in writes {
            let batch = &match value {
                Some(value) => StateBatch::new().set(key, value).ttl(ttl),
                None => StateBatch::new().remove(key),
            };
            let seen = Observation {
                at: world.now(),
                node: 0,
                what: What::Wrote {
                    scope: StateScope::Local,
                    batch,
                },
                world: &world,
            };
            assert_eq!(check.observe(&seen), Ok(()));
        }
        (world, check)
    }

    fn problem(check: &mut KeyValues, world: &World, copy: &[(&str, &str)]) -> String {
        let copy = copy
            .iter()
            .map(|&(key, text)| (key.to_owned(), text.to_owned(), LamportTime::ZERO));
        check
            .compare(world, 1, world.name(0), &copy.collect())
            .err()
            .unwrap_or_default()
    }

    #[test]
    fn only_growing_prefixes_of_the_writes_pass() {
        let (world, mut check) = model(
            &[
                ("a", Some("1")),
                ("b", Some("2")),
                ("a", None),
                ("c", Some("3")),
            ],
            None,
        );
        let mut problem = |copy: &[_]| problem(&mut check, &world, copy);
        assert!(problem(&[("a", "9")]).contains("never written"));
        assert!(problem(&[("c", "3")]).contains("without an earlier one"));
        assert_eq!(problem(&[("b", "2")]), "");
        assert!(problem(&[("a", "1"), ("b", "2")]).contains("is older"));
    }

    #[test]
    fn a_value_expires_neither_early_nor_late() {
        let (mut world, mut check) = model(&[("a", Some("1"))], Some(MINUTE));
        world.set_state(0, "a", "1", None).expect("running");
        assert_eq!(problem(&mut check, &world, &[("a", "1")]), "");
        assert_ne!(problem(&mut check, &world, &[]), "");
        world.run_for(3 * MINUTE).expect("no fault");
        assert_eq!(problem(&mut check, &world, &[]), "");
        assert_eq!(check.look(&world), Ok(()));
        world.run_for(MINUTE).expect("no fault");
        assert!(check.look(&world).is_err());
    }

    #[test]
    fn a_write_that_never_arrives_fails() {
        let (mut world, mut check) = model(&[("a", Some("1"))], None);
        assert_eq!(check.look(&world), Ok(()));
        world.run_for(3 * MINUTE).expect("no fault");
        assert!(check.look(&world).is_err_and(|it| it.contains("behind")));
    }
}
