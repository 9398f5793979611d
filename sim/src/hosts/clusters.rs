//! Tracks which nodes joins have connected.

/// A union-find over the runs of nodes. Each start creates a singleton, and a successful join
/// merges two sets.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clusters {
    /// The current run of each node.
    life: Vec<u32>,
    /// The parent of each run. A root is its own parent.
    parent: Vec<u32>,
    size: Vec<u32>,
}

impl Clusters {
    pub(crate) fn start(&mut self, node: usize) {
        let life = self.parent.len() as u32;
        self.parent.push(life);
        self.size.push(1);
        if self.life.len() <= node {
            self.life.resize(node + 1, life);
        }
        self.life[node] = life;
    }

    pub(crate) fn join(&mut self, one: usize, other: usize) {
        let (mut small, mut large) = (self.of(one), self.of(other));
        if small == large || small == u32::MAX || large == u32::MAX {
            return;
        }
        if self.size[small as usize] > self.size[large as usize] {
            std::mem::swap(&mut small, &mut large);
        }
        self.parent[small as usize] = large;
        self.size[large as usize] += self.size[small as usize];
    }

    /// Returns the number of runs in the node's set, and in total.
    pub(crate) fn size(&self, node: usize) -> (u32, u32) {
        let size = self.size.get(self.of(node) as usize).copied();
        (size.unwrap_or_default(), self.parent.len() as u32)
    }

    /// Returns an id of the node's set, which is valid until the next join.
    pub(crate) fn of(&self, node: usize) -> u32 {
        let Some(&life) = self.life.get(node) else {
            return u32::MAX;
        };
        let mut root = life;
        while self.parent[root as usize] != root {
            root = self.parent[root as usize];
        }
        root
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joins_connect_and_a_restarted_node_is_alone() {
        let mut clusters = Clusters::default();
        (0..4).for_each(|node| clusters.start(node));
        assert_ne!(clusters.of(0), clusters.of(1));
        clusters.join(0, 1);
        clusters.join(2, 3);
        clusters.join(3, 1);
        assert!((1..4).all(|node| clusters.of(node) == clusters.of(0)));
        clusters.start(0);
        assert_ne!(clusters.of(0), clusters.of(1));
        assert_eq!(clusters.of(1), clusters.of(3));
    }
}
