//! A bit set of node indices.

/// A set of nodes that grows with the highest of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeSet(Vec<u64>);

impl NodeSet {
    pub(crate) fn contains(&self, node: usize) -> bool {
        let word = self.0.get(node / 64).copied().unwrap_or_default();
        word & bit(node) != 0
    }

    pub(crate) fn insert(&mut self, node: usize) {
        if self.0.len() <= node / 64 {
            self.0.resize(node / 64 + 1, 0);
        }
        self.0[node / 64] |= bit(node);
    }

    pub(crate) fn remove(&mut self, node: usize) {
        if let Some(word) = self.0.get_mut(node / 64) {
            *word &= !bit(node);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        let words = self.0.iter().enumerate().filter(|(_, word)| **word != 0);
        words.flat_map(|(nth, word)| {
            let bits = (0..64).filter(move |bit| word >> bit & 1 == 1);
            bits.map(move |bit| nth * 64 + bit)
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }
}

impl FromIterator<usize> for NodeSet {
    fn from_iter<I: IntoIterator<Item = usize>>(nodes: I) -> Self {
        let mut set = Self::default();
        nodes.into_iter().for_each(|node| set.insert(node));
        set
    }
}

fn bit(node: usize) -> u64 {
    1 << (node % 64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_are_inserted_and_removed() {
        let mut set = NodeSet::default();
        set.remove(70);
        for node in [0, 63, 64, 200, 64] {
            set.insert(node);
        }
        assert_eq!(set.len(), 4);
        set.remove(64);
        let held: Vec<usize> = (0..300).filter(|node| set.contains(*node)).collect();
        assert_eq!(held, [0, 63, 200]);
        assert_eq!(set.iter().collect::<Vec<_>>(), held);
    }
}
