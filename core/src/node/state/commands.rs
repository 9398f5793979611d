//! What the application sets and asks for.

use alloc::sync::Arc;

use super::{StateUpdate, States, state_limit};
use crate::error::CommandError;
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::serf::clock::LamportTime;
use crate::state::{MAX_KEY, NodeState};
use crate::swim::table::Slot;
use crate::time::Instant;

impl States {
    /// Replaces the state of this node. Returns the message to broadcast.
    pub(in crate::node) fn restore_state(
        &mut self,
        saved: &NodeState,
        members: &Members,
        cx: &mut Cx,
    ) -> Result<StateUpdate, CommandError> {
        cx.check_running()?;
        saved.iter().try_for_each(|(key, _)| check_key(key))?;
        check_state_size(saved, cx)?;
        let me = cx.me;
        let states = self.store.get_or_insert_default();
        // Its own word, but no version can be the last one that there is.
        let _ = states.clock.adopt(saved.upto());
        let before = states.get(me).generation();
        let upto = states.clock.tick();
        // Pings are numbered from another number in each run.
        let state = saved.begin(before, cx.take_seq(), upto);
        self.put_state(me, state, members, cx);
        Ok(StateUpdate {
            slot: me,
            since: LamportTime::ZERO,
        })
    }

    /// Sets or removes a key of this node. Returns the version and the message to broadcast.
    pub(in crate::node) fn change_state(
        &mut self,
        key: &str,
        value: Option<&str>,
        expires: Option<Instant>,

        members: &Members,
        cx: &mut Cx,
    ) -> Result<(LamportTime, StateUpdate), CommandError> {
        cx.check_running()?;
        check_key(key)?;
        let me = cx.me;
        let states = self.store.get_or_insert_default();
        let mut own = states.get(me);
        if own.generation() == 0 {
            own = Arc::new(own.begin(0, cx.take_seq(), LamportTime::ZERO));
        }
        let version = states.clock.time();
        let next = own.change(key, value, version, expires);
        if value.is_some() {
            check_state_size(&next, cx)?;
        }
        self.store.get_or_insert_default().clock.tick();
        self.put_state(me, next, members, cx);
        Ok((
            version,
            StateUpdate {
                slot: me,
                since: own.upto(),
            },
        ))
    }

    /// Returns the state of a member, if any is known.
    pub(in crate::node) fn state_of(&self, slot: Slot) -> Option<&Arc<NodeState>> {
        self.store.as_ref()?.of.get(&slot)
    }

    pub(in crate::node) fn iter(&self) -> impl Iterator<Item = (&Slot, &Arc<NodeState>)> {
        self.store.iter().flat_map(|store| &store.of)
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
