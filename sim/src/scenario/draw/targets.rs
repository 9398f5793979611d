//! Moves the faults that were drawn for a few hosts into a larger system, whose hosts have names.

use crate::scenario::format::fault::{Fault, Links};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::roster::Roster;
use crate::scenario::format::values::nodes::Nodes;

impl Model {
    /// Names the hosts. An entry with a count stands for `NAME-1`, `NAME-2` and so on.
    pub fn name_hosts(&mut self, entries: &[(String, Option<usize>)]) {
        self.roster = Roster::of_names(entries);
    }

    /// Grows a drawn scenario to `hosts` hosts, and lets `targets` take the places of its nodes. If there are fewer
    /// targets than nodes, one takes several places.
    ///
    /// The lists are in ascending order. Nodes that start late must be replaced by the last hosts.
    pub fn aim(&mut self, hosts: usize, targets: &[usize], spared: &[usize]) {
        let drawn = std::mem::replace(&mut self.cluster.nodes, hosts);
        for (nth, fault) in self.faults.iter_mut().enumerate() {
            for nodes in fault.nodes_mut() {
                let places = nodes.fixed(drawn).expect("a drawn fault lists its nodes");
                let mut chosen =
                    Vec::from_iter(places.iter().map(|it| targets[it % targets.len()]));
                chosen.sort_unstable();
                chosen.dedup();
                *nodes = Nodes::exactly(&chosen);
            }
            if targets.len() < hosts {
                confine_to_links(fault, targets);
            }
            // A leader that has lost its peers is most dangerous while clients still reach it.
            if nth % 2 == 0 {
                leave_connected(fault, hosts, spared);
            }
        }
        self.remove_ineffective();
    }
}

/// Makes a fault of the whole network one of the links that a target has.
fn confine_to_links(fault: &mut Fault, targets: &[usize]) {
    if let Some(network) = fault.network.take() {
        fault.link = Some(Links {
            other: Some(Nodes::All),
            loss: Some(network.loss),
            ..Links::new(Nodes::exactly(targets))
        });
    }
}

/// Lets the spared hosts reach both sides of a partition, unless they are all of its other side.
fn leave_connected(fault: &mut Fault, hosts: usize, spared: &[usize]) {
    let Some(partition) = &mut fault.partition else {
        return;
    };
    if partition.other.is_some() || spared.is_empty() {
        return;
    }
    let side = partition.side.fixed(hosts).unwrap_or_default();
    let is_other = |host: &usize| !side.contains(host) && spared.binary_search(host).is_err();
    let other = Vec::from_iter((0..hosts).filter(is_other));
    partition.other = (!other.is_empty()).then(|| Nodes::exactly(&other));
}
