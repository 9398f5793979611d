//! A wrong wall clock is reported, and cannot make a cluster key unwritable.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use serf_core::{Event, Instant, StateScope};

use super::cluster_keys::copy_at;
use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// How far a wall clock may be ahead before nodes stop following it.
const MAX_SKEW: Duration = Duration::from_secs(60);

/// The shortest time between two reports of one node.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

/// Reports are in whole seconds.
const ROUNDING: Duration = Duration::from_secs(1);

/// Checks cluster keys in a world with [wrong wall clocks](World::set_wall_clock_offset).
///
/// - A write replaces the value at its node, whatever the clocks.
/// - A node returns to a value that it has replaced only after concurrent writes, or writes of two differently
///   wrong clocks. The value that yields is no later by the writers' clocks, give or take a minute, or came
///   from the future.
/// - A node that takes a value from more than a minute ahead of its own clock emits
///   [`Event::ClockSkew`], unless it has done so in the last minute.
/// - A reported lead is no larger than that of some write.
///
/// [`ClusterKeys`](crate::check::ClusterKeys) checks that the other keys are unaffected. Scenarios with
/// a `wall_clock` fault enable this check.
#[derive(Debug, Clone, Default)]
pub struct ClockSkew {
    keys: BTreeMap<String, Key>,
    /// The highest wall time of any write.
    latest_wall_time: Duration,
    /// The local time of each node's last report.
    reported: BTreeMap<usize, Instant>,
    /// Whether the acting node's copy has changed. Its report follows before it waits.
    changed: bool,
    reports: u64,
    reports_required: u64,
}

#[derive(Debug, Clone, Default)]
struct Key {
    /// The wall time at which each value was written, or `None` if it was written twice.
    written: BTreeMap<String, Option<Duration>>,
    /// The values that were more than a minute ahead of some node's clock when they were written or replaced.
    ahead: BTreeSet<String>,
    /// The value of the latest write.
    latest: Option<String>,
    /// Whether a node has written the key without showing the latest write.
    has_concurrent_writes: bool,
    /// The offsets of the writers' wrong clocks.
    offsets: BTreeSet<i64>,
    /// By node: the value that it shows, and those that it has shown.
    shown: BTreeMap<usize, (Option<String>, BTreeSet<String>)>,
}

impl ClockSkew {
    fn compare(&mut self, world: &World, node: usize) -> Verdict {
        let copy = copy_at(world, node);
        let host = &world.hosts[node];
        let now = world.now();
        let is_recent = |at: &Instant| host.clock.local(now).since(*at) <= REPORT_INTERVAL;
        let has_reported = self.reported.get(&node).is_some_and(is_recent);
        for (name, key) in &mut self.keys {
            let (current, earlier) = key.shown.entry(node).or_default();
            if copy.get(name) == current.as_deref() {
                continue;
            }
            let replaced = mem::replace(current, copy.get(name).map(str::to_owned));
            let Some(text) = current else { continue };
            let Some(&Some(written)) = key.written.get(text) else {
                continue;
            };
            let was_ahead = replaced.as_ref().is_some_and(|it| key.ahead.contains(it));
            let replaced = replaced.and_then(|it| *key.written.get(&it)?);
            let yields = was_ahead || replaced <= Some(written + MAX_SKEW);
            let corrects = (key.has_concurrent_writes || key.offsets.len() > 1) && yields;
            if !earlier.insert(text.clone()) && !corrects {
                bail!("node {node} went back to {text:.12} for {name}");
            }
            let lead = written.saturating_sub(host.wall_time(now));
            if lead > MAX_SKEW + ROUNDING {
                self.reports_required += 1;
                if !has_reported {
                    bail!("node {node} took {name} from {lead:?} ahead without a report");
                }
            }
        }
        Ok(())
    }
}

impl Check for ClockSkew {
    describe! { "wrong wall clocks are contained and reported", STARTED | SENT | EVENTS | WAITS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let node = seen.node;
        let host = &seen.world.hosts[seen.node];
        match seen.what {
            What::Started { .. } => {
                self.reported.remove(&node);
                for key in self.keys.values_mut() {
                    key.shown.remove(&node);
                }
            }
            What::Wrote { scope, batch } if scope != StateScope::Local => {
                let wall_time = host.wall_time(seen.at);
                self.latest_wall_time = self.latest_wall_time.max(wall_time);
                let mut clocks = seen.world.hosts.iter().map(|it| it.wall_time(seen.at));
                let leads = clocks.any(|it| it + MAX_SKEW < wall_time);
                let is_wrong = u128::from(host.wall_offset.unsigned_abs()) > MAX_SKEW.as_millis();
                let writes = batch.iter().filter(|it| it.2.is_none());
                for (key, text) in BTreeMap::from_iter(writes.map(|it| (it.0, it.1))) {
                    if copy_at(seen.world, node).get(key) != text {
                        bail!("node {node}'s write of {key} had no effect there");
                    }
                    let key = self.keys.entry(key.to_owned()).or_default();
                    let (shown, earlier) = &*key.shown.entry(node).or_default();
                    // A key is also absent at a node that has missed both a value and its deletion.
                    let is_behind = shown.is_none() && earlier.len() < key.written.len();
                    key.has_concurrent_writes |= is_behind || *shown != key.latest;
                    key.offsets.extend(is_wrong.then_some(host.wall_offset));
                    key.latest = text.map(str::to_owned);
                    let is_ahead =
                        |it: &&str| key.written.get(*it) > Some(&Some(wall_time + MAX_SKEW));
                    let values = [shown.as_deref().filter(is_ahead), text.filter(|_| leads)];
                    key.ahead
                        .extend(values.into_iter().flatten().map(str::to_owned));
                    if let Some(text) = text.map(str::to_owned) {
                        let entry = key.written.entry(text).and_modify(|time| *time = None);
                        entry.or_insert(Some(wall_time));
                    }
                }
            }
            What::Event(Event::ClockSkew { member, seconds }) => {
                self.reports += 1;
                self.reported.insert(node, host.clock.local(seen.at));
                let own = host.wall_time(seen.at);
                let possible = self.latest_wall_time.saturating_sub(own);
                if *seconds > (possible + ROUNDING).as_secs() as i64 {
                    bail!("node {node} reported {member} as {seconds} s ahead, over {possible:?}");
                }
            }
            What::Event(Event::ClusterStateChanged) => self.changed = true,
            What::Waits { .. } if mem::take(&mut self.changed) => self.compare(seen.world, node)?,
            _ => {}
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![
            ("skew reports", self.reports),
            ("values that required a report", self.reports_required),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::StateWrites;

    use super::*;

    /// The cut-off node finds the key absent, as it is on the other side, but has not seen its deletion.
    #[test]
    fn a_write_that_misses_a_value_and_its_deletion_is_concurrent() {
        let mut world = World::builder(1).nodes(2).joined().build();
        world.cut(crate::Cut::one_way([0], [1]));
        let mut check = ClockSkew::default();
        let set = |it| StateWrites::new().set("a", it);
        let delete = StateWrites::new().remove("a");
        for (node, batch) in &[(0, set("1")), (0, delete), (1, set("2"))] {
            let node = *node;
            let scope = StateScope::Cluster;
            world.write_state(node, scope, batch).expect("running");
            let at = world.now();
            let what = What::Wrote { scope, batch };
            let world = &world;
            let seen = Observation {
                at,
                node,
                what,
                world,
            };
            assert_eq!(check.observe(&seen), Ok(()));
            assert_eq!(check.compare(world, node), Ok(()));
            assert_eq!(check.keys["a"].has_concurrent_writes, node == 1);
        }
    }

    #[test]
    fn a_missing_report_an_unfounded_one_and_a_write_without_effect_fail() {
        let mut world = World::builder(1).nodes(2).joined().build();
        world.set_wall_clock_offset(0, 3_600_000);
        let scope = StateScope::Cluster;
        let batch = &StateWrites::new().set("a", "1");
        world.write_state(0, scope, batch).expect("running");
        world.run_for(Duration::from_secs(1)).expect("no fault");
        let mut check = ClockSkew::default();
        let observe = |check: &mut ClockSkew, node, what| {
            check.observe(&Observation {
                at: world.now(),
                node,
                what,
                world: &world,
            })
        };
        assert_eq!(observe(&mut check, 0, What::Wrote { scope, batch }), Ok(()));
        assert_eq!(check.compare(&world, 0), Ok(()));
        let problem = check
            .compare(&world, 1)
            .expect_err("no report was observed");
        assert!(problem.contains("without a report"), "{problem}");

        let report = |seconds| Event::ClockSkew {
            member: world.name(0).clone(),
            seconds,
        };
        let (founded, unfounded) = (report(3_600), report(7_200));
        assert!(observe(&mut check, 1, What::Event(&founded)).is_ok());
        assert!(observe(&mut check, 1, What::Event(&unfounded)).is_err());

        let batch = &StateWrites::new().set("a", "2");
        assert!(observe(&mut check, 1, What::Wrote { scope, batch }).is_err());
    }
}
