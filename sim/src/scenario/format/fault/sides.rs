//! The two sides of a network fault.

use rand_chacha::ChaCha8Rng;

use super::{Case, Fault};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// Two sets of nodes. The second defaults to all remaining nodes.
pub(super) struct Sides<'a> {
    pub(super) side: &'a Nodes,
    pub(super) other: Option<&'a Nodes>,
}

impl Sides<'_> {
    /// Rejects empty or overlapping sides.
    pub(super) fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let side = self.side;
        let count = case.count();
        let Some(other) = self.other else {
            return match side.len(count) < count {
                true => Ok(()),
                false => case.refuse(".side", side, "some of the nodes, or an `other` side"),
            };
        };
        if side.is_all() || other.is_all() || side == other && !other.is_drawn() {
            return Ok(());
        }
        let accepted = "sides without a node in common";
        if let (Some(one), Some(two)) = (side.fixed(count), other.fixed(count)) {
            let both = one.iter().find(|node| two.binary_search(node).is_ok());
            return match both {
                Some(node) => case.refuse("", format!("node {node} on both sides"), accepted),
                None => Ok(()),
            };
        }
        match side.len(count) + other.len(count) > count {
            true => case.refuse("", format!("{side} and {other} of {count} nodes"), accepted),
            false => Ok(()),
        }
    }

    /// Selects the nodes of both sides. A random selection excludes the other side.
    pub(super) fn pick(&self, plan: &mut Plan<'_>) -> (Vec<usize>, Vec<usize>) {
        self.pick_among(plan.world.len(), plan.rng)
    }

    fn pick_among(&self, count: usize, rng: &mut ChaCha8Rng) -> (Vec<usize>, Vec<usize>) {
        let side = self.side;
        let Some(other) = self.other else {
            let side = side.pick(count, rng);
            let others = (0..count).filter(|node| side.binary_search(node).is_err());
            let others = others.collect();
            return (side, others);
        };
        if side.is_all() || other.is_all() {
            return (side.pick(count, rng), other.pick(count, rng));
        }
        if side.is_drawn() && !other.is_drawn() {
            let other = other.pick(count, rng);
            return (side.pick_beside(&other, count, rng), other);
        }
        let side = side.pick(count, rng);
        let other = other.pick_beside(&side, count, rng);
        (side, other)
    }
}

impl Fault {
    /// Returns the sorted nodes of each side of a network fault, given the generator that schedules it.
    pub(in crate::scenario) fn sides(&self, count: usize, rng: &mut ChaCha8Rng) -> Vec<Vec<usize>> {
        let (side, other) = match (&self.partition, &self.link, &self.firewall) {
            (Some(partition), ..) => (&partition.side, partition.other.as_ref()),
            (_, Some(links), _) => (&links.side, links.other.as_ref()),
            (.., Some(firewall)) => (&firewall.side, firewall.other.as_ref()),
            _ => return Vec::new(),
        };
        let (side, other) = Sides { side, other }.pick_among(count, rng);
        vec![side, other]
    }
}
