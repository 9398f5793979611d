//! User events: what an application tells all members (wire-protocol reference, section 8.4).

use core::ops::Range;

use super::Serf;
use crate::error::CommandError;
use crate::event::Event;
use crate::message;
use crate::node::cx::Cx;
use crate::serf::clock::LamportTime;
use crate::serf::event::UserEvent;
use crate::serf::limits::check_user_event;
use crate::serf::window::Refused;

/// What a packet has besides the messages in it, at the most; an event must leave room for it.
pub(in crate::node) const PACKET_OVERHEAD: usize = 64;

impl Serf {
    /// Delivers an event unless it was delivered before, is too old, or cannot be.
    pub(in crate::node) fn take_user_event(
        &mut self,
        event: &message::UserEvent<'_>,
        cx: &mut Cx,
    ) -> Option<UserEvent> {
        if !self.clocks.event.witness(event.ltime) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        let taken = self.events.insert(event, self.clocks.event.time());
        self.tell_missed(cx);
        match taken {
            Ok(event) => {
                deliver(event.clone(), cx);
                Some(event)
            }
            Err(refused) => {
                let counter = match refused {
                    Refused::Duplicate => &mut cx.counters.duplicate_events,
                    Refused::TooOld => &mut cx.counters.dropped_old_events,
                    Refused::Full => &mut cx.counters.dropped_flooding_events,
                };
                *counter += 1;
                None
            }
        }
    }

    /// Tells the application of what this node will not hear of any more. To be called after all that
    /// may make the event buffer forget.
    pub(in crate::node) fn tell_missed(&mut self, cx: &mut Cx) {
        for Range { start, end } in self.events.take_missed() {
            cx.event(Event::EventsMissed {
                from: start,
                until: end,
            });
        }
    }

    /// Delivers an event of this node. Returns its time and the event to broadcast.
    pub(in crate::node) fn user_event(
        &mut self,
        name: &str,
        payload: &[u8],
        coalesce: bool,
        cx: &mut Cx,
    ) -> Result<(LamportTime, Option<UserEvent>), CommandError> {
        cx.check_running()?;
        let ltime = self.clocks.event.time();
        let event = message::UserEvent {
            ltime,
            name,
            payload,
            coalesce,
        };
        let limit = cx.params.user_event_size_limit;
        check_user_event(&event, limit).map_err(CommandError::TooLarge)?;
        self.clocks.event.tick();
        let taken = self.events.insert(&event, self.clocks.event.time());
        self.tell_missed(cx);
        if let Ok(event) = &taken {
            deliver(event.clone(), cx);
        }
        Ok((ltime, taken.ok()))
    }
}

fn deliver(event: UserEvent, cx: &mut Cx) {
    cx.counters.user_events += 1;
    cx.event(Event::User(event));
}
