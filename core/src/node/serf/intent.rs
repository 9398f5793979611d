//! Telling everybody that members stay or leave (wire-protocol reference, sections 8.2 and 8.9).
//!
//! The membership below knows who answers. Intents say what a silence means: one announced by a
//! leave is a departure, any other a failure. They are spread like news, ordered by the member
//! clock. What is believed of them is in [`members`](crate::node::members).

use crate::error::CommandError;
use crate::event::Cause;
use crate::member::Name;
use crate::message::{MemberTime, RawName};
use crate::node::Node;
use crate::node::members::Stay;
use crate::serf::clock::LamportTime;
use crate::serf::intent::{Intent, IntentNews};
use crate::swim::table::Slot;

impl Node {
    /// An intent came by gossip.
    pub(in crate::node) fn on_intent(&mut self, name: RawName<'_>, intent: Intent, prune: bool) {
        if !self.serf.clocks.member.witness(intent.ltime()) {
            self.cx.counters.dropped_implausible += 1;
            return;
        }
        let slot = self.members.table().find(name);
        let news = match slot {
            None => self.members.keep_intent(name, intent, &self.cx),
            Some(slot) => {
                let news = self.take_intent(slot, intent, Cause::Departed);
                let record = self.members.get(slot).filter(|_| news);
                record.map(|record| record.profile.name.clone())
            }
        };
        let Some(name) = news else { return };
        let news = IntentNews {
            name: name.clone(),
            intent,
            prune,
        };
        self.news
            .pass_on_intent(slot, news, &self.members, &mut self.cx);
        if prune && intent.is_leave() {
            self.prune(&name);
        }
    }

    /// Takes over an intent that a peer told in a state exchange. It is not passed on: whoever
    /// missed it gets it the same way.
    pub(in crate::node) fn on_exchanged_intent(&mut self, slot: Slot, intent: Intent) {
        if self.serf.clocks.member.witness(intent.ltime()) {
            self.take_intent(slot, intent, Cause::Departed);
        } else {
            self.cx.counters.dropped_implausible += 1;
        }
    }

    /// Takes over what a peer of the reference system tells: the time of the latest intent, and
    /// whether the member has left. One that is about to leave looks like one that stays, so a
    /// time that is known already says nothing.
    pub(super) fn on_member_time(&mut self, member: &MemberTime<'_>) {
        let Some(slot) = self.members.table().find(member.name) else {
            return;
        };
        let known = self.members.get(slot).map(|record| record.intent.ltime());
        if known.is_some_and(|known| member.ltime > known) {
            let intent = match member.left {
                true => Intent::leave(member.ltime),
                false => Intent::join(member.ltime),
            };
            self.on_exchanged_intent(slot, intent);
        }
    }

    /// Believes an intent about a known member, unless one that counts more is known. True if it
    /// is news, which are to be passed on.
    fn take_intent(&mut self, slot: Slot, intent: Intent, cause: Cause) -> bool {
        match self.members.on_intent(slot, intent, cause, &mut self.cx) {
            Stay::Old => false,
            Stay::News(change) => {
                self.changed(change);
                true
            }
            Stay::Unheard(later) => {
                self.tell_intent(self.cx.name.clone(), later, false);
                false
            }
            Stay::Wrong => {
                self.cx.counters.refutations += 1;
                self.announce_stay();
                false
            }
        }
    }

    /// Tells everybody that this node is here to stay.
    pub(in crate::node) fn announce_stay(&mut self) {
        let intent = Intent::join(self.serf.clocks.member.tick());
        self.members.intend(intent, &mut self.cx);
        self.tell_intent(self.cx.name.clone(), intent, false);
    }

    /// Tells everybody that this node leaves. Who hears of its silence later knows why.
    pub(in crate::node) fn announce_leave(&mut self) {
        let intent = Intent::leave(self.serf.clocks.member.tick());
        self.members.intend(intent, &mut self.cx);
        self.tell_intent(self.cx.name.clone(), intent, false);
    }

    /// Tells everybody that a member is to be treated as having left. It may be this node, who does
    /// not.
    pub(in crate::node) fn announce_removal(
        &mut self,
        name: &str,
        prune: bool,
    ) -> Result<Name, CommandError> {
        let name = Name::new(name).map_err(CommandError::InvalidName)?;
        let intent = Intent::leave(self.serf.clocks.member.tick());
        match self.members.table().find((&name).into()) {
            Some(slot) => {
                let by = self.cx.name.clone();
                self.take_intent(slot, intent, Cause::ForceLeft { by });
            }
            None => drop(self.members.keep_intent((&name).into(), intent, &self.cx)),
        }
        if name != self.cx.name {
            self.tell_intent(name.clone(), intent, prune);
            if prune {
                self.prune(&name);
            }
        }
        Ok(name)
    }

    /// The time that the next join or leave will have.
    #[must_use]
    pub fn member_time(&self) -> LamportTime {
        self.serf.clocks.member.time()
    }

    fn tell_intent(&mut self, name: Name, intent: Intent, prune: bool) {
        let news = self.members.shared(IntentNews {
            name,
            intent,
            prune,
        });
        self.news.tell_intent(news, &mut self.cx);
    }

    /// Forgets a member that is gone, or, if it is about to go, once it should be.
    fn prune(&mut self, name: &Name) {
        let Some(slot) = self.members.prune(name, &mut self.cx) else {
            return;
        };
        let intent = self.members.get(slot).map(|record| record.intent);
        let by = self.cx.name.clone();
        self.forget(&[slot], &Cause::ForceLeft { by });
        // Or the same intent, coming round again, would pass for news.
        if let Some(intent) = intent {
            let _ = self.members.keep_intent(name.into(), intent, &self.cx);
        }
    }

    /// Forgets those whose time to go has passed.
    pub(in crate::node) fn expire_prunes(&mut self) {
        while let Some(name) = self.members.due_prune(&mut self.cx) {
            self.prune(&name);
        }
    }
}
