//! How membership updates travel, as an operator sees it.

use core::fmt;

use crate::member::Name;

/// How a node spreads joins, leaves and failures; see
/// [`Node::dissemination`](crate::Node::dissemination).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dissemination {
    /// The node reports updates to one member, which broadcasts them in batches.
    Batches {
        /// That member. It may be this node.
        root: Name,
    },
    /// The node gossips updates. In a large cluster, that takes about ten times the traffic.
    Gossip(GossipReason),
}

/// Why a node gossips membership updates instead of using batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum GossipReason {
    /// The cluster has at most 32 live members, so gossip is the cheaper way.
    SmallCluster,
    /// More than one live member in 16 does not support batches.
    UnsupportedByMembers,
    /// This node's own settings or tags rule batches out.
    Settings,
    /// No candidate for the root acknowledges this node's reports.
    NoRoot,
}

impl GossipReason {
    /// Returns the name used in command output and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::SmallCluster => "small_cluster",
            Self::UnsupportedByMembers => "unsupported_by_members",
            Self::Settings => "settings",
            Self::NoRoot => "no_root",
        }
    }
}

impl fmt::Display for GossipReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::SmallCluster => "the cluster has at most 32 live members",
            Self::UnsupportedByMembers => {
                "more than one member in 16 does not support batches: it runs HashiCorp's agent or a \
                 version before 0.1.3, or its tags take more than 507 bytes"
            }
            Self::Settings => "this node's settings or tags rule batches out",
            Self::NoRoot => "no candidate for the root responds",
        })
    }
}
