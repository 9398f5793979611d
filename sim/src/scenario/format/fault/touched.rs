//! The nodes that a fault touches in a run.

use super::Fault;
use crate::scenario::format::plan::draws;

impl Fault {
    /// Returns the nodes that it touches with this seed, in order.
    ///
    /// A fault of the network touches the sides that it names, but not the rest of the cluster that they face.
    pub(in crate::scenario) fn touched(&self, count: usize, seed: u64) -> Vec<usize> {
        let rng = &mut draws(seed, self);
        let mut copy = self.clone();
        let singles = copy.singles_mut().into_iter();
        let mut touched = Vec::from_iter(singles.filter_map(|(_, node)| node.index(count)));
        let selections = copy.nodes_mut();
        if self.partition.is_some() || self.link.is_some() || self.firewall.is_some() {
            let sides = selections.iter().zip(self.sides(count, rng));
            let named = sides.filter(|(selection, _)| !selection.is_all());
            touched.extend(named.flat_map(|(_, side)| side));
        } else {
            touched.extend(selections.iter().flat_map(|nodes| nodes.pick(count, rng)));
        }
        if touched.is_empty() {
            touched.extend(0..count);
        }
        touched.sort_unstable();
        touched.dedup();
        touched
    }
}
