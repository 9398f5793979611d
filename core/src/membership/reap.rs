//! Who is forgotten: members that have been gone for long, that others need the room of, or that
//! an operator wants to be.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::time::Duration;

use super::Members;
use super::suspicion::accuser::Accuser;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::member::{Name, Slot, Status};

/// Where there is no more room for members, the longest gone make some: one of so many places.
const FORGOTTEN_AT_ONCE: usize = 64;

/// Members that may wait to be pruned once they have left.
const MAX_PRUNES: usize = 1024;

impl Members {
    /// Members that have been gone for so long that no stale news of them is about.
    pub(crate) fn expired(&mut self, cx: &Cx) -> Vec<Slot> {
        self.intents.expire(cx.now);
        if self.table.len() == self.table.live() {
            return Vec::new();
        }
        let members = self.table.iter().filter(|&(slot, record)| {
            let limit = match record.status() {
                Status::Left => cx.params.tombstone_timeout,
                _ => cx.params.reconnect_timeout,
            };
            slot != cx.me && record.gone_for(limit, cx.now)
        });
        members.map(|(slot, _)| slot).collect()
    }

    /// Whom to forget so that one more member can be taken in: nobody where there is room, else the
    /// longest gone. `None` if all are there. Looking for them takes a look at everybody, so that some
    /// more go at once where there are many: else each name that somebody makes up would cost as much.
    pub(crate) fn room(&self, cx: &Cx) -> Option<Vec<Slot>> {
        let most = cx.params.max_members as usize;
        if self.table.len() < most {
            return Some(Vec::new());
        }
        if self.table.len() == self.table.live() {
            return None;
        }
        let others = self.table.iter().filter(|&(slot, _)| slot != cx.me);
        let gone = others.filter(|(_, record)| !record.state().is_live());
        let mut gone: Vec<_> = gone
            .map(|(slot, record)| (Reverse(record.age(cx.now)), slot))
            .collect();
        gone.sort_unstable();
        gone.truncate((most / FORGOTTEN_AT_ONCE).max(1));
        (!gone.is_empty()).then(|| gone.into_iter().map(|(_, slot)| slot).collect())
    }

    /// Erases members. Whom they have accused stays accused by their names, here and among the other
    /// `accusers`; by this node's own if there are too many of the kind.
    pub(crate) fn forget<'a>(
        &mut self,
        slots: &[Slot],
        accusers: impl Iterator<Item = &'a mut Accuser>,
        cx: &mut Cx,
    ) {
        for &slot in slots {
            self.suspicions.remove(slot);
        }
        let forgotten: BTreeSet<Slot> = slots.iter().copied().collect();
        let (table, unknown_names) = (&self.table, &mut self.unknown_names);
        let mut rename = |accuser: &mut Accuser| {
            let slot = accuser.slot().filter(|slot| forgotten.contains(slot));
            if let Some(record) = slot.and_then(|slot| table.get(slot)) {
                let unknown = unknown_names.unknown((&record.profile.name).into());
                *accuser = unknown.unwrap_or(Accuser::member(cx.me));
            }
        };
        self.suspicions.accusers_mut().for_each(&mut rename);
        accusers.for_each(rename);
        for &slot in slots {
            self.table.remove(slot);
        }
        self.watch_suspicions(cx);
    }

    /// A member is to be forgotten: answers it if it is gone. One that is about to go waits until it
    /// should be.
    pub(crate) fn prune(&mut self, name: &Name, cx: &mut Cx) -> Option<Slot> {
        let slot = self.table.find(name.into())?;
        match self.table.get(slot)?.status() {
            Status::Left | Status::Failed => return Some(slot),
            Status::Leaving if self.prunes.len() < MAX_PRUNES => {
                self.prunes
                    .push((cx.now + departure_time(cx), name.clone()));
                self.watch_prunes(cx);
            }
            Status::Leaving | Status::Alive => {}
        }
        None
    }

    /// The next one whose time to go has passed. One that nobody has found dead yet gets as long
    /// again; one that stays has said so by now.
    pub(crate) fn due_prune(&mut self, cx: &mut Cx) -> Option<Name> {
        let due = self.prunes.iter().position(|(at, _)| *at <= cx.now);
        let name = due.map(|index| self.prunes.swap_remove(index).1);
        self.watch_prunes(cx);
        name
    }

    fn watch_prunes(&self, cx: &mut Cx) {
        let first = self.prunes.iter().map(|(at, _)| *at).min();
        cx.timers.set_first(Timer::Prune, first);
    }
}

/// How long a member may take to be gone after it said that it leaves.
fn departure_time(cx: &Cx) -> Duration {
    cx.params
        .broadcast_timeout
        .saturating_mul(2)
        .saturating_add(cx.params.leave_propagate_delay)
}
