//! Compares member lists with the ground truth.

use std::collections::BTreeSet;
use std::fmt;

use serf_core::Member;

use crate::world::{Truth, World};

/// How many nodes, and how many members of each, a message names.
const NAMED: usize = 5;

/// A comparison of each node's member list with the ground truth.
///
/// A correct view lists as alive exactly the running nodes that the node is connected to, itself
/// included, at their current addresses. Nodes of one [cluster](World::set_apart) are connected if
/// a chain of links passes datagrams or streams both ways, however few. Paused, leaving and
/// [refused](World::refuse) nodes may have any status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Views {
    /// The number of running nodes compared.
    pub looked_at: usize,
    /// The incorrect views, by node index.
    pub wrong: Vec<Wrong>,
}

/// How one node's view differs from the truth.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wrong {
    /// The node.
    pub node: usize,
    /// Running nodes that it does not list as alive.
    pub missing: BTreeSet<usize>,
    /// Members that it lists as alive although they are down or unreachable.
    pub surplus: Vec<Member>,
}

impl Views {
    /// Compares all views with the ground truth. It visits every member of each distinct view.
    #[must_use]
    pub fn of(world: &World) -> Self {
        Truth::of(world).judge(world)
    }

    /// Returns `true` if every view is correct.
    #[must_use]
    pub fn agree(&self) -> bool {
        self.wrong.is_empty()
    }
}

impl fmt::Display for Views {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let wrong = self.wrong.len();
        let all = self.looked_at;
        if self.agree() {
            return write!(f, "all {all} running nodes hold the true view");
        }
        write!(f, "{wrong} of {all} running nodes hold a wrong view")?;
        for view in self.wrong.iter().take(NAMED) {
            write!(f, "; node {}", view.node)?;
            list(f, "misses", view.missing.iter())?;
            list(f, "still holds", view.surplus.iter().map(Member::name))?;
        }
        f.write_str(if wrong > NAMED { "; ..." } else { "" })
    }
}

fn list<T: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    verb: &str,
    items: impl Iterator<Item = T>,
) -> fmt::Result {
    let mut items = items.enumerate();
    for (nth, item) in items.by_ref().take(NAMED) {
        match nth {
            0 => write!(f, " {verb} {item}")?,
            _ => write!(f, ", {item}")?,
        }
    }
    match items.count() {
        0 => Ok(()),
        more => write!(f, ", and {more} more"),
    }
}
