//! Live views of the key-value state.

mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serf_core::{
    ClusterState, ClusterValue, Event, Member, MemberEventKind, Name, Node, NodeState, StateValue,
    Status,
};
use tracing::warn;

pub use self::changes::{StateChange, StateChanges};
use crate::api::error::Stopped;
use crate::api::watch::{self, Snapshots};

/// Log filters name this target, so it does not follow the module's path.
const TARGET: &str = "serf_runtime::state";

/// States by the names of their members.
type All = BTreeMap<Name, Arc<NodeState>>;

/// A live view of the members' and the cluster's keys, returned by
/// [`Handle::states`](crate::Handle::states). Each clone tracks changes independently.
#[derive(Debug, Clone)]
pub struct States(watch::Receiver<StateSnapshot>);

impl States {
    /// Returns a cheap, immutable snapshot of the states by member name. After the node stops,
    /// returns the final snapshot.
    #[must_use]
    pub fn all(&self) -> Arc<BTreeMap<Name, Arc<NodeState>>> {
        Arc::clone(&self.0.get().members)
    }

    /// Returns a cheap, immutable snapshot of the cluster's keys.
    #[must_use]
    pub fn cluster(&self) -> Arc<ClusterState> {
        Arc::clone(&self.0.get().cluster)
    }

    /// Returns a cheap, immutable snapshot from which to read the newest values of several keys.
    #[must_use]
    pub fn snapshot(&self) -> Arc<StateSnapshot> {
        self.0.get()
    }

    /// Returns the newest value of a key and its writer; see [`StateSnapshot::newest`].
    #[must_use]
    pub fn newest(&self, key: &str) -> Option<(Name, StateValue)> {
        let snapshot = self.snapshot();
        let newest = snapshot.newest(key);
        newest.map(|(name, value)| (name.clone(), value.clone()))
    }

    /// Returns the highest version of a key in a snapshot from [`all`](Self::all).
    ///
    /// Prefer [`StateSnapshot::newest`], which includes the cluster's keys and skips departed members.
    #[must_use]
    pub fn newest_in<'a>(
        states: &'a BTreeMap<Name, Arc<NodeState>>,
        key: &str,
    ) -> Option<(&'a Name, &'a StateValue)> {
        let values = states.iter();
        let values = values.filter_map(|(name, state)| Some((name, state.value(key)?)));
        // On every node, the last name wins a tie.
        values.max_by_key(|(_, value)| value.version())
    }

    /// Waits for a change since the previous call, or since this view was created.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn changed(&mut self) -> Result<(), Stopped> {
        self.0.changed().await
    }

    /// Returns a stream of the current snapshot and of one after each change.
    #[must_use]
    pub fn snapshots(&self) -> Snapshots<StateSnapshot> {
        self.0.snapshots(|snapshot| snapshot)
    }
}

/// All key-value state at one moment.
#[derive(Debug, Clone, Default)]
pub struct StateSnapshot {
    members: Arc<All>,
    /// The members with a state that have failed or left. Late joiners never get their values.
    departed: Arc<BTreeSet<Name>>,
    cluster: Arc<ClusterState>,
}

impl FromIterator<(Name, Arc<NodeState>)> for StateSnapshot {
    /// Creates a snapshot of live members, without cluster keys.
    fn from_iter<T: IntoIterator<Item = (Name, Arc<NodeState>)>>(members: T) -> Self {
        Self {
            members: Arc::new(members.into_iter().collect()),
            ..Self::default()
        }
    }
}

impl StateSnapshot {
    /// Returns a member's own keys.
    #[must_use]
    pub fn member(&self, name: &str) -> Option<&Arc<NodeState>> {
        self.members.get(name)
    }

    /// Returns the newest value of a key and its writer. All live nodes converge on the same answer.
    ///
    /// That is the cluster's value, unless a live member's own value has a higher version than every
    /// write to the cluster's key. A default therefore counts only until the key is set or deleted.
    #[must_use]
    pub fn newest(&self, key: &str) -> Option<ClusterValue<'_>> {
        let own = self
            .live()
            .filter_map(|(name, state)| Some((name, state.value(key)?)));
        own.max_by_key(|(_, value)| value.version())
            .filter(|(_, value)| !self.cluster.supersedes(key, value))
            .or_else(|| self.cluster.value(key))
    }

    /// Returns the [newest](Self::newest) value of every key.
    // Inline, so that only a program that calls it compiles this type of map.
    #[inline]
    #[must_use]
    pub fn all_newest(&self) -> BTreeMap<&str, ClusterValue<'_>> {
        let mut newest: BTreeMap<_, _> = self.cluster.iter().collect();
        for (name, state) in self.live() {
            for (key, value) in state.iter() {
                if !self.cluster.supersedes(key, value)
                    && newest
                        .get(key)
                        .is_none_or(|(_, best)| best.version() <= value.version())
                {
                    newest.insert(key, (name, value));
                }
            }
        }
        newest
    }

    /// Returns true if a departed member's value is older than a deletion of the cluster's key. Such a
    /// member cannot remove its copy, so listings should omit it.
    #[must_use]
    pub fn is_deleted(&self, member: &str, key: &str) -> bool {
        let value = self.member(member).and_then(|state| state.value(key));
        self.departed.contains(member)
            && self.cluster.get(key).is_none()
            && value.is_some_and(|value| self.cluster.supersedes(key, value))
    }

    fn live(&self) -> impl Iterator<Item = (&Name, &Arc<NodeState>)> {
        self.members
            .iter()
            .filter(|(name, _)| !self.departed.contains(*name))
    }

    fn refresh(&mut self, member: &Name, node: &Node) {
        let members = Arc::make_mut(&mut self.members);
        match node.state(member) {
            Some(state) => members.insert(member.clone(), state),
            None => members.remove(member),
        };
        let has_departed = |it: Member| matches!(it.status(), Status::Failed | Status::Left);
        if members.contains_key(member) && node.member(member).is_some_and(has_departed) {
            Arc::make_mut(&mut self.departed).insert(member.clone());
        } else if self.departed.contains(member) {
            Arc::make_mut(&mut self.departed).remove(member);
        }
    }
}

/// The driver's side, which keeps nothing while there are no views.
#[derive(Debug, Default)]
pub(crate) struct StateViews {
    sender: Option<watch::Sender<StateSnapshot>>,
    /// Whether the cluster's keys exceeded their limit after the last change.
    oversized: bool,
}

impl StateViews {
    pub(crate) fn open(&mut self, node: &Node) -> States {
        let sender = self.sender.get_or_insert_with(|| {
            let mut snapshot = StateSnapshot {
                cluster: node.cluster_state().unwrap_or_default(),
                ..StateSnapshot::default()
            };
            for (member, _) in node.states() {
                snapshot.refresh(&member, node);
            }
            watch::Sender::new(snapshot)
        });
        States(sender.subscribe())
    }

    pub(crate) fn note(&mut self, event: &Event, node: &Node) {
        let member = match event {
            Event::StateChanged { member } => Some(member),
            Event::Member(change)
                if change.kind == MemberEventKind::Reap
                    || self.sender.is_some() && node.state(change.member.name()).is_some() =>
            {
                Some(change.member.name())
            }
            Event::ClusterStateChanged => {
                self.check_size(node);
                None
            }
            _ => return,
        };
        self.publish(member, node);
    }

    /// Publishes this node's own keys ahead of their event, so that a caller reads its own write.
    pub(crate) fn publish_own(&mut self, node: &Node) {
        self.publish(Some(node.local().name()), node);
    }

    fn check_size(&mut self, node: &Node) {
        let size = node.cluster_state().map_or(0, |it| it.size());
        let limit = ClusterState::SIZE_LIMIT;
        if size > limit && !self.oversized {
            warn!(
                target: TARGET,
                size,
                limit,
                "the cluster keys exceed their limit after a merge: writes that add to them are refused until keys are deleted"
            );
        }
        self.oversized = size > limit;
    }

    /// Publishes the keys of a member, or those of the cluster for `None`.
    fn publish(&mut self, member: Option<&Name>, node: &Node) {
        let _ = self.sender.take_if(|sender| !sender.has_receivers());
        if let Some(sender) = &self.sender {
            sender.modify(|snapshot| match member {
                Some(member) => snapshot.refresh(member, node),
                None => snapshot.cluster = node.cluster_state().unwrap_or_default(),
            });
        }
    }
}
