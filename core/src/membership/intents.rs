//! Join and leave intents (wire-protocol reference, sections 8.2 and 8.9).
//!
//! A member that goes silent after a leave intent has left; otherwise it has failed. Intents are ordered by
//! the member clock.

use super::{Change, Members, Transition};
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::event::Cause;
use crate::intent::Intent;
use crate::member::{Name, Slot, Status};
use crate::membership::table::record::State;
use crate::wire::message::{LeaveIntent, MemberTime, Message, RawName, SerfMessage};

/// The result of applying an intent.
#[derive(Debug)]
pub(crate) enum IntentOutcome {
    /// The intent is stale.
    Old,
    /// The intent was applied.
    Changed(Change),
    /// A stale leave intent about this node. The sender has missed this later intent.
    Superseded(Intent),
    /// A leave intent about this node, which must be refuted.
    Wrong,
}

impl Members {
    /// Advances the clock past a peer's intent. Returns `false`, and counts it, if its time is implausible.
    pub(crate) fn witness(&mut self, intent: Intent, cx: &mut Cx) -> bool {
        let is_plausible = self.clock.witness(intent.ltime());
        cx.counters.dropped_implausible += u64::from(!is_plausible);
        is_plausible
    }

    /// Applies an intent about a known member.
    pub(crate) fn on_intent(
        &mut self,
        slot: Slot,
        intent: Intent,
        cause: Cause,
        cx: &mut Cx,
    ) -> IntentOutcome {
        let Some(record) = self.table.get(slot) else {
            return IntentOutcome::Old;
        };
        if slot == cx.me && intent.is_leave() {
            // A tie needs a new time: a memberlist push/pull does not show which intent has won.
            return match intent.ltime() < record.intent.ltime() {
                _ if !cx.is_running() => IntentOutcome::Old,
                true => IntentOutcome::Superseded(record.intent),
                false => {
                    cx.counters.refutations += 1;
                    IntentOutcome::Wrong
                }
            };
        }
        if intent <= record.intent {
            return IntentOutcome::Old;
        }
        let before = record.status();
        self.transition(slot, Transition::Intent(intent), cx);
        IntentOutcome::Changed(Change::Intent {
            slot,
            before,
            cause,
        })
    }

    /// Returns the name of a known member if its intent must be rebroadcast: because it `is_new`, or because it prunes
    /// a member that has left. The sender of a prune may have missed the leave, so its time can be the earlier one.
    pub(crate) fn name_to_rebroadcast(
        &self,
        slot: Slot,
        is_new: bool,
        prune: bool,
        cx: &Cx,
    ) -> Option<Name> {
        let record = self.get(slot)?;
        let prunes = prune && slot != cx.me && record.status() == Status::Left;
        (is_new || prunes).then(|| record.profile.name.clone())
    }

    /// Returns the intent in a memberlist push/pull, if it is later than the known one. That format does not
    /// distinguish a leaving member from one that stays, so a known time counts only for a failed member that has left.
    pub(crate) fn later_intent(&self, member: &MemberTime<'_>) -> Option<(Slot, Intent)> {
        let slot = self.table.find(member.name)?;
        let record = self.get(slot)?;
        let known = record.intent.ltime();
        // An earlier push/pull has shown this time while the member was leaving, and it was stored as a join. A join wins a
        // tie, so the member would stay failed for ever. HashiCorp's agent adds one to the time too.
        if member.left && member.ltime == known && record.status() == Status::Failed {
            return Some((slot, Intent::leave(known.after(1))));
        }
        let intent = match member.left {
            true => Intent::leave(member.ltime),
            false => Intent::join(member.ltime),
        };
        (member.ltime > known).then_some((slot, intent))
    }

    /// Buffers an intent about an unknown member. Returns the name if it must be rebroadcast.
    pub(crate) fn keep_intent(
        &mut self,
        name: RawName<'_>,
        intent: Intent,
        cx: &Cx,
    ) -> Option<Name> {
        self.intents.insert(name, intent, cx.now)
    }

    pub(crate) fn has_pending_leave(&self, name: &Name) -> bool {
        self.intents.get(name).is_some_and(|it| it.is_leave())
    }

    /// Gives this node a new intent of a `kind`, to join or to leave, and returns it.
    pub(crate) fn renew_own_intent(
        &mut self,
        kind: fn(LamportTime) -> Intent,
        cx: &mut Cx,
    ) -> Intent {
        let intent = kind(self.clock.tick());
        self.transition(cx.me, Transition::Intent(intent), cx);
        intent
    }

    /// Returns a new intent that forces a member to leave. It is not applied yet.
    pub(crate) fn forced_leave(&mut self, name: &Name, prune: bool) -> Intent {
        let known = self.named(name.into()).map(|record| record.intent);
        if let Some(left) = known.filter(|it| prune && it.is_leave()) {
            // HashiCorp's agent adds one to the time of a leave that it finds in our push/pull, and
            // would ignore a prune with that time.
            let _ = self.clock.witness(left.ltime().after(1));
        }
        Intent::leave(self.clock.tick())
    }

    /// Returns the name of a pinging member that is a suspect, dead or leaving here, so that the ack can
    /// notify it. This extends Lifeguard's buddy system.
    #[inline]
    pub(crate) fn name_to_notify(&self, name: RawName<'_>, cx: &Cx) -> Option<Name> {
        let table = &self.table;
        let has_accused = cx.params.lifeguard.buddy && table.len() > table.count(State::Alive);
        if !has_accused && table.leaving() == 0 {
            return None;
        }
        let record = table.get(table.find(name)?)?;
        let notify = record.is_leaving() || (has_accused && record.state() != State::Alive);
        notify.then(|| record.profile.name.clone())
    }

    /// Returns the leave intent of a live member, to be piggybacked on packets to it. If the intent
    /// is stale, the member corrects it without waiting for a push/pull.
    pub(crate) fn leave_notice<'a>(&self, name: RawName<'a>) -> Option<Message<'a>> {
        if self.table.leaving() == 0 {
            return None;
        }
        let record = self.table.get(self.table.find(name)?)?;
        record.is_leaving().then(|| {
            Message::Serf(SerfMessage::LeaveIntent(LeaveIntent {
                ltime: record.intent.ltime(),
                node: name,
                prune: false,
            }))
        })
    }
}
