//! A link from which no answer comes.
//!
//! A late ack shows a queue only after a round trip through it, and by then all nodes would have spent their budgets into that
//! queue. Behind a cut, their guesses are in vain too. So the timeouts of two members of another site withhold most of its
//! budget, until any member answers promptly. What is left pays for a few polls, and for one search.

use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{CAPACITY, Priority, Site};
use crate::context::Cx;

/// What has timed out since the last prompt answer from a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Silence {
    None,
    /// One member, which may have failed by itself.
    Member(SocketAddr),
    Site,
}

impl Cx {
    /// Notes that a packet to a member of `site` has timed out.
    pub(crate) fn on_timeout(&mut self, site: Site, member: SocketAddr) {
        // The members of this node's own site share no link.
        if site == self.site {
            return;
        }
        let budget = self.budgets.get_or_insert(site);
        match budget.silence {
            Silence::None => budget.silence = Silence::Member(member),
            Silence::Member(first) if first != member => {
                budget.silence = Silence::Site;
                self.hold_back(site);
            }
            Silence::Member(_) | Silence::Site => {}
        }
    }

    /// Withholds most of the budget of a site, because the link to it may be down.
    pub(crate) fn hold_back(&mut self, site: Site) {
        // Half of this is for polls, which have to leave the other half to the search.
        let left = 2 * Priority::Evidence.reserve();
        let taken = self.time_to_gain(CAPACITY - left);
        self.budgets.get_or_insert(site).withhold(taken, self.now);
    }

    /// Notes a prompt answer from a site, or one on a detour.
    #[inline]
    pub(crate) fn on_answer_from(&mut self, site: Site) {
        let Some(index) = self.budgets.index(site) else {
            return;
        };
        let silence = core::mem::replace(&mut self.budgets.0[index].silence, Silence::None);
        // A link that drops packets because it is full lets some answers through too.
        if silence == Silence::Site && !self.has_lost_packets() {
            self.on_queue_drained(site);
        }
    }

    /// Returns `true` if two members of another site have timed out since its last prompt answer.
    #[inline]
    pub(crate) fn is_silent(&self, site: Site) -> bool {
        let budget = self.budgets.get(site);
        budget.is_some_and(|it| it.silence == Silence::Site)
    }
}
