//! Reads and writes of the application.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::data::{MAX_KEY, NodeState, StateScope, StateWrites};
use super::{StateUpdate, States, run_number, state_limit};
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::error::CommandError;
use crate::member::Slot;
use crate::membership::Members;

impl States {
    /// Replaces the state of this node.
    pub(crate) fn restore_state(
        &mut self,
        saved: &NodeState,
        members: &Members,
        cx: &mut Cx,
    ) -> Result<(), CommandError> {
        cx.check_running()?;
        saved.iter().try_for_each(|(key, _)| check_key(key))?;
        let store = self.store();
        let saved = saved.without_orphans(&store.cluster.state);
        let saved = &saved.shed_copies(state_limit(cx), &NodeState::default());
        check_state_size(saved, cx)?;
        let _ = store.clock.adopt(saved.upto());
        let before = store.get(cx.me).generation();
        let state = saved.begin(before, run_number(cx), store.clock.tick());
        store.unsent = Some(LamportTime::ZERO);
        self.put_state(cx.me, state, members, cx);
        Ok(())
    }

    pub(crate) fn set_defaults(
        &mut self,
        defaults: &BTreeMap<String, String>,
        members: &Members,
        cx: &mut Cx,
    ) -> Result<(), CommandError> {
        let own = self.state_of(cx.me).cloned().unwrap_or_default();
        let next = own.with_defaults(defaults);
        if next == *own {
            return Ok(());
        }
        self.restore_state(&next, members, cx)
    }

    /// Applies the writes. Returns their version and the encoded changes of cluster keys, to be broadcast.
    pub(crate) fn write(
        &mut self,
        scope: StateScope,
        writes: &StateWrites,
        members: &Members,
        cx: &mut Cx,
    ) -> Result<(LamportTime, Vec<u8>), CommandError> {
        cx.check_running()?;
        writes.iter().try_for_each(|(key, ..)| check_key(key))?;
        let store = self.store();
        let own = store.get(cx.me);
        let version = store.clock.time();
        let next = (scope != StateScope::Cluster).then(|| {
            let next = own.write(scope, writes, version, cx.now);
            next.shed_copies(state_limit(cx), &own)
        });
        if let Some(next) = next.as_ref().filter(|it| it.size() > own.size()) {
            check_state_size(next, cx)?;
        }
        let changes = store.cluster.write(scope, writes, version, cx)?;
        store.clock.tick();
        if let Some(mut next) = next.filter(|it| it.upto() > own.upto()) {
            if next.generation() == 0 {
                next = next.begin(0, run_number(cx), version);
            }
            store.unsent.get_or_insert(own.upto());
            self.put_state(cx.me, next, members, cx);
        }
        self.remove_orphans(&changes, members, cx);
        Ok((version, changes))
    }

    pub(crate) fn has_unsent(&self) -> bool {
        self.store.as_ref().is_some_and(|it| it.unsent.is_some())
    }

    /// Returns all of this node's changes since the last call as one update, without superseded values.
    pub(crate) fn take_unsent(&mut self, cx: &Cx) -> Option<StateUpdate> {
        let store = self.store.as_mut()?;
        let own = store.get(cx.me);
        let since = own.missing(own.generation(), store.unsent.take()?)?;
        Some(StateUpdate { slot: cx.me, since })
    }

    /// Returns the state of a member, if any is known.
    pub(crate) fn state_of(&self, slot: Slot) -> Option<&Arc<NodeState>> {
        self.store.as_ref()?.states.get(&slot)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Slot, &Arc<NodeState>)> {
        self.store.iter().flat_map(|store| &store.states)
    }
}

fn check_key(key: &str) -> Result<(), CommandError> {
    match key.len() {
        1..=MAX_KEY => Ok(()),
        size => Err(CommandError::BadStateKey {
            size,
            limit: MAX_KEY,
        }),
    }
}

fn check_state_size(state: &NodeState, cx: &Cx) -> Result<(), CommandError> {
    let limit = state_limit(cx);
    match state.size() > limit {
        true => Err(CommandError::StateTooLarge {
            size: state.size(),
            limit,
        }),
        false => Ok(()),
    }
}
