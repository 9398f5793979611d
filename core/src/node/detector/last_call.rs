//! A last word to a member that refused connections, just before it is declared dead.
//!
//! It has little time to start again, and while hundreds do, its refutation takes longer than that to get
//! around. So it is told once more what it is accused of; if it is back, it answers this node directly.

use super::Detector;
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::timers::Timer;
use crate::node::transport::outbox::Output;
use crate::swim::record::State;
use crate::swim::table::Slot;

impl Detector {
    /// The `refusal_timeout` of a member begins. That is so once for each probe at the most.
    pub(super) fn plan_last_call(&mut self, slot: Slot, cx: &mut Cx) {
        let at = cx.now + cx.params.refusal_timeout;
        self.last_calls.push_back((at, slot));
        cx.timers.set_earlier(Timer::LastCall, at);
    }

    /// Tells those whose time is over, if they are still suspected.
    pub(in crate::node) fn make_last_calls(&mut self, members: &Members, cx: &mut Cx) {
        while let Some(&(at, slot)) = self.last_calls.front() {
            if at > cx.now {
                return cx.timers.set(Timer::LastCall, at);
            }
            self.last_calls.pop_front();
            if let Some(record) = members.get(slot).filter(|it| it.state() == State::Suspect) {
                cx.push(Output::Gossip {
                    to: cx.dest(&record.profile),
                    offer: false,
                    accused: Some(slot),
                    counts: false,
                });
            }
        }
    }
}
