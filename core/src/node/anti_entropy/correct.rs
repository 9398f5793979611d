//! Whoever declares a member dead that has refuted it is told so.
//!
//! Those who know better do not pass such a declaration on, but whoever made it missed the refutation,
//! and would hold it for dead until somebody evens that out: where half of all packets got lost, views agree
//! three seconds later without this.
//!
//! Whoever tells a node that it is suspected itself gets the refutation, too: in a storm packets do not pass
//! that on, and batches take seconds.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::AntiEntropy;
use crate::message::Accusation;
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::node::transport::outbox::Output;
use crate::node::transport::wires::Dest;
use crate::swim::record::State;
use crate::swim::table::Slot;
use crate::time::Instant;

/// Members of whom one packet tells: as many as fit in one of usual size.
const MOST: usize = 48;

/// So many times as many answers go out that only tell of this node. They are short, and all gossip that a
/// suspect gets asks for one.
const OWN_ANSWERS: u8 = 4;

/// What was wrong in the packet that is being read, and how many such packets have been answered.
///
/// One packet is answered with one: forty answers would go to an address that anybody may have forged.
/// All answers about others are no more packets than gossip sends: some peers never take in what they are
/// told, such as those that lack its key.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[repr(C)]
pub(super) struct Corrections {
    /// Of whom.
    #[serde(skip)]
    subjects: Vec<Slot>,
    /// Who sent the packet, if it was wrong.
    #[serde(skip)]
    to: Option<Dest>,
    /// Answers in the gossip interval that began `since`.
    answers: u8,
    own_answers: u8,
    since: Instant,
}

impl AntiEntropy {
    /// What `from` said in a packet of gossip may be refuted already.
    pub(in crate::node) fn correct(
        &mut self,
        dead: &Accusation<'_>,
        from: Option<Dest>,
        members: &Members,
        cx: &mut Cx,
    ) {
        // What is said of members may not go to everybody.
        let from = from.filter(|from| from.news);
        let (Some(to), Some(slot)) = (from, members.table().find(dead.name)) else {
            return;
        };
        if members.get(slot).is_some_and(|record| {
            record.state() == State::Alive && record.incarnation > dead.incarnation
        }) {
            cx.counters.corrections += u64::from(slot != cx.me);
            // What fits in a packet, however often it is said.
            if self.corrections.subjects.len() < MOST && !self.corrections.subjects.contains(&slot)
            {
                self.corrections.to = Some(to);
                self.corrections.subjects.push(slot);
            }
        }
    }

    /// Answers the packet that has been read, if it was wrong, unless there were too many of late.
    #[inline]
    pub(in crate::node) fn send_corrections(&mut self, cx: &mut Cx) {
        if !self.corrections.subjects.is_empty() {
            self.answer_packet(cx);
        }
    }

    #[cold]
    #[inline(never)]
    fn answer_packet(&mut self, cx: &mut Cx) {
        let Corrections {
            to,
            subjects,
            answers,
            own_answers,
            since,
        } = &mut self.corrections;
        if cx.now.since(*since) >= cx.params.gossip_interval {
            (*since, *answers, *own_answers) = (cx.now, 0, 0);
        }
        let subjects = core::mem::take(subjects).into_boxed_slice();
        let (answers, most) = match *subjects == [cx.me] {
            true => (
                own_answers,
                cx.params.gossip_nodes.saturating_mul(OWN_ANSWERS),
            ),
            false => (answers, cx.params.gossip_nodes),
        };
        if let Some(to) = to.take()
            && *answers < most
        {
            *answers += 1;
            cx.push(Output::Correction { to, subjects });
        }
    }
}
