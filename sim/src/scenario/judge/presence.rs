//! A limit on harm is kept by a cluster that does not run. That shows nothing, so it is undecided.

use super::evidence::Evidence;
use crate::check::{Check, Finding, describe};
use crate::node_set::NodeSet;
use crate::scenario::format::model::Model;
use crate::world::World;

/// The most nodes that have run at once since the faults began.
#[derive(Debug, Clone, Default)]
struct Presence {
    except: NodeSet,
    running: usize,
    /// The same, without the excepted nodes.
    covered: usize,
}

impl Check for Presence {
    describe!("some nodes run");

    fn sample(&mut self, world: &World) {
        let running = (0..world.len()).filter(|&node| world.hosts[node].is_responsive());
        let covered = running.clone().filter(|&node| !self.except.contains(node));
        self.covered = self.covered.max(covered.count());
        self.running = self.running.max(running.count());
    }
}

impl Presence {
    /// Returns why the run could not have violated the expectation with this key, if so.
    fn lack(&self, key: &str, nodes: usize) -> Option<&'static str> {
        match key {
            "no_false_failure" | "pairs" => (self.covered < nodes.min(2))
                .then_some("no two nodes that it covers ran at the same time"),
            _ if is_limit(key) => (self.running == 0).then_some("no node ran"),
            _ => None,
        }
    }
}

fn is_limit(key: &str) -> bool {
    [
        "taken_for_failed",
        "missing_at_once",
        "bytes_per_node_per_second",
    ]
    .contains(&key)
        || key.starts_with("sides.")
}

impl Model {
    /// Starts to count the nodes that run, if the scenario limits some harm. An audit may draw a cluster that is down.
    pub(in crate::scenario) fn watch_presence(&self, world: &mut World) {
        let expect = &self.expect;
        let limits_harm = expect.no_false_failure
            || expect.pairs
            || expect.taken_for_failed.is_some()
            || expect.missing_at_once.is_some()
            || expect.most_bytes(world.len()).is_some()
            || !expect.sides.is_empty();
        if limits_harm && !expect.audit {
            world.check(Presence {
                except: self.excepted(),
                ..Presence::default()
            });
        }
    }
}

/// Makes those expectations undecided that are met only because too few nodes ran.
pub(super) fn require_presence(world: &World, all: &mut [Evidence]) {
    let Some(mut presence) = world.find_check::<Presence>().cloned() else {
        return;
    };
    // A run can end before its first sample.
    presence.sample(world);
    for evidence in all {
        if matches!(evidence.account.finding(), Finding::Met)
            && let Some(lack) = presence.lack(&evidence.key, world.len())
        {
            let why = format!("{lack}, so `{}` is undecided", evidence.key);
            evidence.account.met = 0;
            evidence.subjects = "running nodes";
            evidence.why_untested = Some(why);
        }
    }
}
