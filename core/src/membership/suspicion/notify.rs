//! Notifies a new suspect, so that it can refute.
//!
//! Its time runs from the suspicion, but gossip can miss it, and the tree passes over suspects. The prober's message can fail for the
//! same reason as its probe. A member that paused a little later would then fail without having had a chance to refute.
//! So other nodes send it the suspicion too, as soon as they learn of that. It waits in its socket if it has paused.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::accuser::Accuser;
use super::are_few;
use crate::context::Cx;
use crate::context::budget::{PACKET_COST, Priority, Site};
use crate::context::outbox::Output;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::wire::message::RawName;

/// The nodes that notify a suspect besides its prober, on average. If it is cut off from half of the cluster, all of them
/// miss it once in 3,000 times.
const MESSENGERS: u64 = 16;

impl Members {
    /// Returns the incarnation of a member, if it is a suspect.
    #[inline]
    pub(crate) fn suspected_incarnation(&self, name: RawName<'_>) -> Option<u32> {
        // Every ping asks, and usually there is no suspect.
        if self.table.count(State::Suspect) == 0 {
            return None;
        }
        let suspect = self.named(name).filter(|it| it.state() == State::Suspect);
        suspect.map(|it| it.incarnation)
    }

    /// Sends a new suspect its suspicion, if this node is its accuser or one of its messengers.
    ///
    /// A messenger pays for that and for the refutation, because many suspects at once may be behind a full link.
    pub(in crate::membership) fn notify_suspect(&self, slot: Slot, by: Accuser, cx: &mut Cx) {
        let is_enabled = cx.tree && cx.params.lifeguard.buddy;
        let Some(suspect) = self.table.get(slot).filter(|_| is_enabled) else {
            return;
        };
        let site = Site::at(suspect.profile.position);
        let notifies = if by == Accuser::member(cx.me) {
            are_few(self.table.count(State::Suspect))
        } else {
            self.is_messenger(suspect, cx)
                && cx.try_spend(site, Priority::Speculative, 2 * PACKET_COST)
        };
        if notifies && let Some(by) = self.name_of(by).cloned() {
            cx.push(Output::Suspicion { suspect: slot, by });
        }
    }

    fn is_messenger(&self, suspect: &Record, cx: &Cx) -> bool {
        let key = cx.id() ^ suspect.profile.id;
        let draw = xxh3_64_with_seed(&suspect.incarnation.to_le_bytes(), key);
        draw % (self.table.live() as u64) < MESSENGERS
    }
}
