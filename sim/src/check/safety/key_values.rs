//! Compares each node's copy of the key-value states with a plain model.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{Event, Instant, MemberEventKind, Name, NodeState, StateScope, StateWrites};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// Checks per-node key-value state against a map to which the same writes are applied.
///
/// - After every change, a node's copy of a member's state equals the result of some prefix of that
///   member's writes, and the prefix never shrinks. A restart begins a new sequence of writes.
/// - The writes of one call are visible together or not at all.
/// - A value with a TTL does not disappear early.
/// - Once the world has converged, every write and expiry is visible within the
///   [settling time](crate::check::settling_time), even while writes continue. This does not apply to the
///   memberlist wire format, or once the states exceed `state_total_limit`.
///
/// Scenarios with `state` work enable this check. Elsewhere, add it with
/// [`Builder::check`](crate::Builder::check).
#[derive(Debug, Clone, Default)]
pub struct KeyValues {
    /// By member: one history for each process that wrote under its name.
    histories: BTreeMap<Name, BTreeMap<Process, History>>,
    comparisons: u64,
}

#[derive(Debug, Clone, Default)]
struct History {
    /// The empty map, then the map after each write.
    models: Vec<(Instant, Model)>,
    /// By observer: the shortest prefix that explains what it has shown so far.
    prefixes: BTreeMap<usize, usize>,
    /// The number of writes that were held to the settling time.
    converged: usize,
}

/// A start time, a node and its start count.
type Process = (Instant, usize, u64);

fn process(world: &World, node: usize) -> Process {
    (world.hosts[node].started, node, world.hosts[node].starts)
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
    let speed = 1 + u32::from(world.faults().clock_drifts > 0);
    let age = |value: &Value| world.now().since(value.written);
    let matches = |(key, value): (&Arc<str>, &Value)| match copy.get(key) {
        Some(text) => *text == *value.text,
        None => value.ttl.is_some_and(|ttl| ttl / speed <= age(value)),
    };
    copy.iter().all(|(key, _)| model.contains_key(key)) && model.iter().all(matches)
}

fn summary(copy: &NodeState) -> String {
    let first = copy.iter().take(8);
    let entries = first.map(|(key, value)| format!("{key}={:.12}", value.text()));
    format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
}

impl KeyValues {
    fn write(&mut self, seen: &Observation<'_>, batch: &StateWrites) {
        let name = seen.world.name(seen.node).clone();
        let histories = self.histories.entry(name).or_default();
        let history = histories.entry(process(seen.world, seen.node));
        let models = &mut history.or_default().models;
        models.resize_with(models.len().max(1), Default::default);
        let mut model = models[models.len() - 1].1.clone();
        let written = seen.at;
        for (key, text, ttl) in batch.iter() {
            match text.map(Arc::from) {
                Some(text) => model.insert(key.into(), Value { text, written, ttl }),
                None => model.remove(key),
            };
        }
        models.push((seen.at, model));
    }

    fn compare(&mut self, world: &World, node: usize, member: &Name, copy: &NodeState) -> Verdict {
        self.comparisons += 1;
        let histories = self.histories.entry(member.clone()).or_default();
        let owner = world.index_of(member);
        let first_run = owner.is_some_and(|it| world.hosts[it].starts == 1);
        let may_be_reset = !first_run || world.directory.has_conflicts || histories.is_empty();
        if copy.iter().next().is_none() && may_be_reset {
            return Ok(());
        }
        for history in histories.values_mut().rev() {
            let prefix = history.prefixes.entry(node).or_default();
            let mut later = history.models[*prefix..].iter();
            if let Some(more) = later.position(|(_, model)| explains(model, copy, world)) {
                *prefix += more;
                return Ok(());
            }
        }
        let models = || histories.values().flat_map(|it| &it.models).map(|it| &it.1);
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
        let copy = summary(copy);
        bail!("node {node}'s copy of the state of {member} {problem}: {copy}")
    }

    /// Forgets what a node has shown of one member's state, or of all.
    fn forget(&mut self, node: usize, member: Option<&Name>) {
        let all = self.histories.iter_mut();
        for (_, histories) in all.filter(|it| member.is_none_or(|name| name == it.0)) {
            for history in histories.values_mut() {
                history.prefixes.remove(&node);
            }
        }
    }
}

impl Check for KeyValues {
    describe! { "key-value writes become visible in order", STARTED | SENT | EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        match seen.what {
            What::Wrote { scope, batch } if scope != StateScope::Cluster => self.write(seen, batch),
            What::Started { .. } => self.forget(node, None),
            What::Event(Event::Member(it)) if it.kind == MemberEventKind::Reap => {
                self.forget(node, Some(it.member.name()));
            }
            What::Event(Event::StateChanged { member }) => {
                if let Some(copy) = world.node(node).and_then(|it| it.state(member)) {
                    self.compare(world, node, member, &copy)?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let states = world.nodes().filter_map(|(_, node)| node.own_state());
        let fits = states.map(|it| it.size()).sum::<usize>() <= world.params.state_total_limit;
        let replicas = world.converged_replicas().filter(|_| fits);
        let (bound, clusters) = replicas.unwrap_or_default();
        let overdue = |at: Instant| at + bound < world.now();
        let unwritten = [Default::default()];
        for (owner, nodes) in clusters {
            let member = world.name(owner);
            let current = process(world, owner);
            let Some(histories) = self.histories.get_mut(member) else {
                continue;
            };
            // Comparing with the current process's history also shows whether the writes of earlier processes are
            // gone.
            for history in histories.values_mut() {
                history.converged = history.models[1..].partition_point(|(at, _)| overdue(*at));
            }
            let models = histories.get(&current).map(|it| &it.models[it.converged..]);
            for &node in nodes.iter() {
                let copy = world.node(node).and_then(|it| it.state(member));
                let copy = copy.unwrap_or_default();
                let lingers = |(key, it): (&Arc<str>, &Value)| {
                    it.ttl.is_some_and(|ttl| overdue(it.written + ttl)) && copy.get(key).is_some()
                };
                let mut models = models.unwrap_or(&unwritten).iter().rev();
                if !models.any(|(_, it)| explains(it, &copy, world) && !it.iter().any(lingers)) {
                    let copy = summary(&copy);
                    bail!(
                        "node {node}'s copy of {member}'s state is over {bound:?} behind: {copy}"
                    );
                }
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let all = || self.histories.values().flat_map(BTreeMap::values);
        let sum = |count: fn(&History) -> usize| all().map(count).sum::<usize>() as u64;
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
                Some(value) => StateWrites::new().set(key, value).ttl(ttl),
                None => StateWrites::new().remove(key),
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
        assert_eq!(check.verify(&world), Ok(()));
        world.run_for(MINUTE).expect("no fault");
        assert!(check.verify(&world).is_err());
    }

    #[test]
    fn a_write_that_never_arrives_fails() {
        let (mut world, mut check) = model(&[("a", Some("1"))], None);
        assert_eq!(check.verify(&world), Ok(()));
        world.run_for(3 * MINUTE).expect("no fault");
        assert!(check.verify(&world).is_err_and(|it| it.contains("behind")));
    }
}
