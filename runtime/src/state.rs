//! What the members say beyond their tags, as it is now, and one change after the other.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use serf_core::{Event, MemberEvent, MemberEventKind, Name, Node, NodeState, StateValue};

use crate::board::{Board, Reader};
use crate::error::Stopped;

/// States by the names of their members.
type All = BTreeMap<Name, Arc<NodeState>>;

/// A live view of every member's key-value state, returned by
/// [`Handle::states`](crate::Handle::states). Each clone tracks changes independently.
#[derive(Debug, Clone)]
pub struct States(Reader<All>);

impl States {
    /// Returns a cheap, immutable snapshot of the states by member name. After the node stops,
    /// returns the final snapshot.
    #[must_use]
    pub fn all(&self) -> Arc<BTreeMap<Name, Arc<NodeState>>> {
        self.0.get()
    }

    /// Returns the newest value of a key across all members, and its owner (last writer wins). If
    /// that member removes the key or is reaped, the next newest value takes over.
    #[must_use]
    pub fn newest(&self, key: &str) -> Option<(Name, StateValue)> {
        let states = self.all();
        let newest = Self::newest_in(&states, key);
        newest.map(|(name, value)| (name.clone(), value.clone()))
    }

    /// Like [`newest`](Self::newest), for a snapshot from [`all`](Self::all).
    #[must_use]
    pub fn newest_in<'a>(
        states: &'a BTreeMap<Name, Arc<NodeState>>,
        key: &str,
    ) -> Option<(&'a Name, &'a StateValue)> {
        let values = states.iter();
        let values = values.filter_map(|(name, state)| Some((name, state.value(key)?)));
        // Of two with the same version, it is that of the last name, for everybody.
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
}

/// A change to one key, yielded by [`StateChanges`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StateChange {
    /// The member that owns the key.
    pub member: Name,
    /// The key.
    pub key: String,
    /// The new value, or `None` if the key was removed or expired, or its member was reaped.
    pub value: Option<String>,
}

/// Changes under a key prefix, returned by [`Handle::watch_state`](crate::Handle::watch_state).
#[derive(Debug)]
pub struct StateChanges {
    states: States,
    prefix: String,
    /// What has been told so far.
    told: Arc<All>,
    waiting: VecDeque<StateChange>,
}

impl StateChanges {
    pub(crate) fn new(states: States, prefix: String) -> Self {
        let mut changes = Self {
            states,
            prefix,
            told: Arc::default(),
            waiting: VecDeque::new(),
        };
        changes.look();
        changes
    }

    /// Waits for the next change, starting with the existing values. A slow reader may skip
    /// intermediate values, but always receives the latest.
    ///
    /// This method is cancel safe.
    ///
    /// # Errors
    /// Fails once the node has stopped and all changes have been read.
    pub async fn next(&mut self) -> Result<StateChange, Stopped> {
        loop {
            if let Some(change) = self.waiting.pop_front() {
                return Ok(change);
            }
            self.states.changed().await?;
            self.look();
        }
    }

    /// Compares what there is with what has been told.
    fn look(&mut self) {
        let now = self.states.all();
        let before = std::mem::replace(&mut self.told, Arc::clone(&now));
        let none = Arc::default();
        for (member, state) in &*now {
            let old = before.get(member).unwrap_or(&none);
            if !Arc::ptr_eq(old, state) {
                self.compare(member, old, state);
            }
        }
        for (member, old) in before.iter().filter(|(name, _)| !now.contains_key(*name)) {
            self.compare(member, old, &none);
        }
    }

    fn compare(&mut self, member: &Name, old: &NodeState, new: &NodeState) {
        let change = |key: &str, value: Option<&str>| StateChange {
            member: member.clone(),
            key: key.to_owned(),
            value: value.map(str::to_owned),
        };
        let watched = |(key, _): &(&str, &StateValue)| key.starts_with(&self.prefix);
        let set = new.iter().filter(watched);
        let set = set.filter(|(key, value)| old.get(key) != Some(value.text()));
        let gone = old.iter().filter(watched);
        let gone = gone.filter(|(key, _)| new.get(key).is_none());
        let changes = set.map(|(key, value)| change(key, Some(value.text())));
        let changes = changes.chain(gone.map(|(key, _)| change(key, None)));
        self.waiting.extend(changes);
    }
}

/// The driver's side, which keeps nothing as long as nobody looks.
#[derive(Debug, Default)]
pub(crate) struct StateBoard(Option<Board<All>>);

impl StateBoard {
    pub(crate) fn open(&mut self, node: &Node) -> States {
        let board = self
            .0
            .get_or_insert_with(|| Board::new(node.states().collect()));
        States(board.reader())
    }

    pub(crate) fn note(&mut self, event: &Event, node: &Node) {
        let member = match event {
            Event::StateChanged { member } => member,
            Event::Member(MemberEvent {
                kind: MemberEventKind::Reap,
                member,
                ..
            }) => member.name(),
            _ => return,
        };
        let _ = self.0.take_if(|board| !board.is_read());
        if let Some(board) = &self.0 {
            board.change(|states| match node.state(member) {
                Some(state) => drop(states.insert(member.clone(), state)),
                None => drop(states.remove(member)),
            });
        }
    }
}
