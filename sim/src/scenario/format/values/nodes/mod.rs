//! Node selections, which adapt to the cluster size.

pub(in crate::scenario) mod text;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::rng::{Domain, below, generator};
use crate::scenario::format::invalid::Invalid;

/// A node by its index. A negative one counts from the end: -1 is the last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Node(pub i64);

impl Node {
    /// Returns the index in a cluster of the given size, or `None` if it is out of range.
    #[must_use]
    pub fn index(self, count: usize) -> Option<usize> {
        let index = match self.0 < 0 {
            true => count.checked_sub(usize::try_from(self.0.unsigned_abs()).ok()?)?,
            false => usize::try_from(self.0).ok()?,
        };
        (index < count).then_some(index)
    }

    /// Rejects an index outside a cluster of `count` nodes.
    pub(in crate::scenario) fn validate(self, key: &str, count: usize) -> Result<(), Invalid> {
        let found = self.index(count).map(drop);
        found.ok_or_else(|| Invalid::new(key, self.0, &self.accepted(count)))
    }

    fn accepted(self, count: usize) -> String {
        match self.0 < 0 {
            true => format!("-{count} or more"),
            false => format!("less than {count}"),
        }
    }
}

impl From<usize> for Node {
    fn from(index: usize) -> Self {
        Self(index as i64)
    }
}

/// A count, such as `20`, or a percentage, such as `"50%"`.
#[derive(Debug, Clone, Copy, PartialEq)]
#[allow(missing_docs, reason = "the type's documentation covers its variants")]
pub enum Part {
    Count(usize),
    Percent(f64),
}

impl Part {
    pub(in crate::scenario) fn of(self, count: usize) -> usize {
        match self {
            Self::Count(part) => part,
            Self::Percent(percent) => (count as f64 * percent / 100.0).round() as usize,
        }
    }
}

/// A bound of a range: an index such as `5` or `-3`, or a position such as `50%`.
#[derive(Debug, Clone, Copy, PartialEq)]
#[allow(missing_docs, reason = "the type's documentation covers its variants")]
pub enum End {
    At(Node),
    Percent(f64),
}

impl End {
    fn index(self, count: usize) -> usize {
        match self {
            Self::At(Node(node)) if node < 0 => Node(node).index(count).unwrap_or(0),
            Self::At(Node(node)) => usize::try_from(node).unwrap_or(usize::MAX),
            Self::Percent(percent) => Part::Percent(percent).of(count),
        }
    }
}

/// Some of the nodes of a cluster.
#[derive(Debug, Clone, PartialEq)]
pub enum Nodes {
    /// `"all"`.
    All,
    /// A random percentage, such as `"10%"`. Node 0 is excluded if possible.
    Percent(f64),
    /// A number of random nodes, such as `"any 3"`.
    Any(usize),
    /// Such as `[1, 2, -1]` or `7`.
    These(Vec<Node>),
    /// A half-open range, such as `"5..10"`, `"-3.."` or `"0..50%"`.
    Range(End, Option<End>),
}

impl Nodes {
    /// Selects exactly these nodes.
    #[must_use]
    pub fn these(nodes: &[usize]) -> Self {
        Self::These(nodes.iter().copied().map(Node::from).collect())
    }

    /// Selects a half-open range.
    #[must_use]
    pub fn range(from: usize, to: usize) -> Self {
        Self::Range(End::At(from.into()), Some(End::At(to.into())))
    }

    /// Selects these nodes, which are in ascending order, as a range if they are one.
    pub(in crate::scenario) fn exactly(nodes: &[usize]) -> Self {
        match *nodes {
            [first, _, .., last] if last - first + 1 == nodes.len() => Self::range(first, last + 1),
            _ => Self::these(nodes),
        }
    }

    /// Returns the selected indices in order, omitting those out of range.
    pub(crate) fn pick(&self, count: usize, rng: &mut ChaCha8Rng) -> Vec<usize> {
        match self {
            Self::All => (0..count).collect(),
            Self::Range(from, to) => {
                let to = to.map_or(count, |to| to.index(count));
                (from.index(count)..to.min(count)).collect()
            }
            Self::These(nodes) => {
                let mut nodes: Vec<usize> =
                    nodes.iter().filter_map(|node| node.index(count)).collect();
                nodes.sort_unstable();
                nodes.dedup();
                nodes
            }
            Self::Any(wanted) => draw(*wanted, count, rng),
            Self::Percent(percent) => draw(Part::Percent(*percent).of(count), count, rng),
        }
    }

    /// Like [`pick`](Self::pick), but a random selection excludes `taken`, which must be sorted.
    pub(in crate::scenario) fn pick_beside(
        &self,
        taken: &[usize],
        count: usize,
        rng: &mut ChaCha8Rng,
    ) -> Vec<usize> {
        if !self.is_drawn() {
            return self.pick(count, rng);
        }
        let others = (0..count).filter(|node| taken.binary_search(node).is_err());
        draw_from(self.len(count), others.collect(), rng)
    }

    /// Returns the indices in order, or `None` if the selection is random.
    pub(in crate::scenario) fn fixed(&self, count: usize) -> Option<Vec<usize>> {
        // A fixed selection does not use the generator.
        let mut rng = generator(0, Domain::Scenario, 0);
        (!self.is_drawn()).then(|| self.pick(count, &mut rng))
    }

    pub(in crate::scenario) fn is_drawn(&self) -> bool {
        matches!(self, Self::Any(_) | Self::Percent(_))
    }

    pub(in crate::scenario) fn is_all(&self) -> bool {
        matches!(self, Self::All)
    }

    /// Returns the number of selected nodes.
    pub(in crate::scenario) fn len(&self, count: usize) -> usize {
        match self {
            Self::Any(wanted) => (*wanted).min(count),
            Self::Percent(percent) => Part::Percent(*percent).of(count),
            other => other.fixed(count).map_or(0, |nodes| nodes.len()),
        }
    }

    /// Returns `true` if the selection may include `node`.
    pub(in crate::scenario) fn may_include(&self, node: usize, count: usize) -> bool {
        match self {
            Self::These(nodes) => nodes.iter().any(|it| it.index(count) == Some(node)),
            Self::Range(from, to) => {
                let to = to.map_or(count, |to| to.index(count));
                (from.index(count)..to).contains(&node)
            }
            Self::All | Self::Percent(_) | Self::Any(_) => true,
        }
    }

    /// Rejects a selection that does not fit a cluster of `count` nodes.
    pub(in crate::scenario) fn validate(&self, key: &str, count: usize) -> Result<(), Invalid> {
        let wrong = |value: String, accepted: &str| Err(Invalid::new(key, value, accepted));
        let beyond = |node: Node| {
            let accepted = format!("nodes {}", node.accepted(count));
            wrong(format!("node {}", node.0), &accepted)
        };
        match self {
            Self::These(nodes) if nodes.is_empty() => wrong("[]".to_owned(), "at least one node"),
            Self::These(nodes) => {
                let mut nodes = nodes.iter();
                let missing = nodes.find(|node| node.index(count).is_none());
                missing.map_or(Ok(()), |node| beyond(*node))
            }
            Self::Range(End::At(from), _) if from.0 < 0 && from.index(count).is_none() => {
                beyond(*from)
            }
            Self::Range(from, to) => {
                let to = to.map_or(count, |to| to.index(count));
                if to > count {
                    return beyond((to - 1).into());
                }
                match from.index(count) < to {
                    true => Ok(()),
                    false => wrong(
                        format!("{self}, none of {count} nodes"),
                        "at least one node",
                    ),
                }
            }
            Self::Any(wanted) if *wanted > count => {
                wrong(self.to_string(), &format!("\"any {count}\" at most"))
            }
            Self::Percent(_) | Self::Any(_) if self.len(count) == 0 => wrong(
                format!("{self}, none of {count} nodes"),
                "at least one node",
            ),
            Self::All | Self::Percent(_) | Self::Any(_) => Ok(()),
        }
    }

    /// Restricts the selection to a cluster of `count` nodes. Returns `false` if it becomes empty.
    pub(in crate::scenario) fn keep(&mut self, count: usize) -> bool {
        match self {
            Self::These(nodes) => {
                nodes.retain(|node| node.index(count).is_some());
                !nodes.is_empty()
            }
            Self::Range(from, to) => {
                if matches!(from, End::At(node) if node.0 < 0 && node.index(count).is_none()) {
                    *from = End::At(Node(0));
                }
                if to.is_some_and(|to| to.index(count) > count) {
                    *to = Some(End::At(count.into()));
                }
                from.index(count) < to.map_or(count, |to| to.index(count))
            }
            Self::Any(wanted) => {
                *wanted = (*wanted).min(count);
                *wanted > 0
            }
            Self::Percent(_) => self.len(count) > 0,
            Self::All => true,
        }
    }
}

/// Samples nodes without replacement. Node 0 is included only if all nodes are.
fn draw(wanted: usize, count: usize, rng: &mut ChaCha8Rng) -> Vec<usize> {
    draw_from(wanted, (0..count).collect(), rng)
}

fn draw_from(wanted: usize, mut nodes: Vec<usize>, rng: &mut ChaCha8Rng) -> Vec<usize> {
    if wanted < nodes.len() && nodes.first() == Some(&0) {
        nodes.remove(0);
    }
    let wanted = wanted.min(nodes.len());
    for place in 0..wanted {
        let other = place + below(rng, (nodes.len() - place) as u64) as usize;
        nodes.swap(place, other);
    }
    nodes.truncate(wanted);
    nodes.sort_unstable();
    nodes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::text::parse;
    use super::*;

    fn read(text: &str) -> Nodes {
        parse(text).unwrap_or_else(|| panic!("{text} is not a node selection"))
    }

    fn picked(text: &str, count: usize) -> Vec<usize> {
        let mut rng = generator(1, Domain::Scenario, 0);
        read(text).pick(count, &mut rng)
    }

    #[test]
    fn nodes_are_counted_from_either_end_and_by_parts() {
        assert_eq!(picked("2..4", 10), [2, 3]);
        assert_eq!(picked("-3..", 10), [7, 8, 9]);
        assert_eq!(picked("-3..-1", 10), [7, 8]);
        assert_eq!(picked("0..-8", 10), [0, 1]);
        assert_eq!(picked("50%..", 5), [3, 4]);
        assert_eq!(picked("0..50%", 5), [0, 1, 2]);
        assert_eq!(picked("30%..50%", 10), [3, 4]);
        assert_eq!(picked("20%", 10).len(), 2);
        let mut rng = generator(1, Domain::Scenario, 0);
        let these = Nodes::These(vec![Node(-1), Node(2), Node(-1), Node(10), Node(-11)]);
        assert_eq!(these.pick(10, &mut rng), [2, 9]);
    }

    #[test]
    fn invalid_selections_are_rejected() {
        for text in [
            "", "..", "..3", "5..x", "101%", "-1%..", "any", "any -1", "1...2",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    fn ends() -> impl Strategy<Value = End> {
        let at = (-30i64..30).prop_map(|node| End::At(Node(node)));
        prop_oneof![at, (0u8..=100).prop_map(|it| End::Percent(it.into()))]
    }

    proptest! {
        #[test]
        fn valid_and_restricted_selections_pick_existing_nodes(
            (from, to) in (ends(), proptest::option::of(ends())),
            (count, fewer) in (1usize..40, 1usize..40),
        ) {
            let mut nodes = Nodes::Range(from, to);
            prop_assert_eq!(&read(&nodes.to_string()), &nodes);
            let mut rng = generator(1, Domain::Scenario, 0);
            let picked = nodes.pick(count, &mut rng);
            prop_assert!(picked.iter().all(|node| *node < count));
            if nodes.validate("nodes", count).is_ok() {
                prop_assert!(!picked.is_empty());
            }
            if nodes.keep(fewer) {
                prop_assert_eq!(nodes.validate("nodes", fewer), Ok(()));
            }
        }
    }
}
