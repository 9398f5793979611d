//! What happens next in a world: the event queue and, in front of it, what comes so soon that nodes may
//! be ahead of it.

use std::collections::VecDeque;

use crate::engine::event::Occurrence;
use crate::engine::queue::{Queue, Ticket};

/// Entries ordered by time and, at one time, by when they were added.
#[derive(Debug, Clone, Default)]
pub(crate) struct Agenda {
    far: Queue<Occurrence>,
    /// All that comes before `until`, in order; and perhaps the first of what comes then.
    near: VecDeque<Soon>,
    until: u64,
    /// When the last one of `near` came.
    now: u64,
    /// How many of `near` are about each node.
    about: Vec<u32>,
}

/// An entry that comes soon.
#[derive(Debug, Clone)]
pub(crate) struct Soon {
    pub(crate) at: u64,
    /// Whom it is about; [`NO_NODE`](super::NO_NODE) if about more than one, or none.
    pub(crate) node: u32,
    /// Whether the node deals with it, or has done so, ahead of the world.
    pub(crate) ahead: bool,
    pub(crate) occurrence: Occurrence,
}

/// Where the wake-up of a node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Far(Ticket),
    Near,
}

impl Agenda {
    pub(crate) fn len(&self) -> usize {
        self.far.len() + self.near.len()
    }

    /// Adds what happens to `node` at `at` nanoseconds; what is overdue happens next.
    #[inline(always)]
    pub(crate) fn push(&mut self, at: u64, node: u32, occurrence: Occurrence) -> Place {
        if at < self.until {
            return self.push_near(at, node, occurrence);
        }
        Place::Far(self.far.push(at, occurrence))
    }

    #[inline(never)]
    fn push_near(&mut self, at: u64, node: u32, occurrence: Occurrence) -> Place {
        let at = at.max(self.now);
        if at >= self.until {
            return Place::Far(self.far.push(at, occurrence));
        }
        let earlier = self.near.iter().rev().skip_while(|soon| soon.at > at);
        let place = earlier.count();
        let soon = Soon {
            at,
            node,
            ahead: false,
            occurrence,
        };
        self.count(node, 1);
        self.near.insert(place, soon);
        Place::Near
    }

    /// Moves the wake-up of a node, as if it were taken out and added anew.
    #[inline(always)]
    pub(crate) fn move_wake(&mut self, place: Place, node: u32, at: u64) -> Place {
        match place {
            Place::Far(ticket) if at >= self.until => {
                self.far.move_to(ticket, at);
                place
            }
            _ => {
                self.remove_wake(place, node);
                self.push(at, node, Occurrence::Wake { node })
            }
        }
    }

    /// Takes the wake-up of a node out.
    #[inline(never)]
    pub(crate) fn remove_wake(&mut self, place: Place, node: u32) {
        if let Place::Far(ticket) = place {
            self.far.remove(ticket);
            return;
        }
        let wake =
            |soon: &Soon| matches!(soon.occurrence, Occurrence::Wake { node: it } if it == node);
        if let Some(place) = self.near.iter().position(wake) {
            self.near.remove(place);
            self.count(node, u32::MAX);
        }
    }

    /// Takes the next entry if it is due at or before `limit`; nothing may be near.
    #[inline(always)]
    pub(crate) fn pop_until(&mut self, limit: u64) -> Option<(u64, Occurrence)> {
        self.far.pop_until(limit)
    }

    /// An entry that is due soon.
    #[inline(always)]
    pub(crate) fn likely_next(&self) -> Option<&Occurrence> {
        self.far.likely_next()
    }
}

/// What comes soon.
impl Agenda {
    /// Takes the next entry that is not near yet, if it is due at or before `limit`.
    #[inline(never)]
    pub(crate) fn pop_far(&mut self, limit: u64) -> Option<(u64, Occurrence)> {
        self.far.pop_until(limit)
    }

    /// When the next entry comes that is near.
    pub(crate) fn next_near(&self) -> Option<u64> {
        self.near.front().map(|soon| soon.at)
    }

    /// For how many nanoseconds after this time all is near.
    pub(crate) fn near_beyond(&self, at: u64) -> u64 {
        self.until.saturating_sub(at)
    }

    /// Whether the last entry that is near was planned from outside.
    pub(crate) fn ends_planned(&self) -> bool {
        let last = self.near.back().map(|soon| &soon.occurrence);
        matches!(last, Some(Occurrence::Planned(_)))
    }

    /// Whether anything that is near is about this node.
    pub(crate) fn is_awaited(&self, node: u32) -> bool {
        self.about
            .get(node as usize)
            .is_some_and(|count| *count > 0)
    }

    /// Has an entry that [`Agenda::pop_far`] gave be near.
    pub(crate) fn bring_near(&mut self, soon: Soon) {
        self.until = soon.at;
        self.count(soon.node, 1);
        self.near.push_back(soon);
    }

    /// All that comes before this time is near, or nothing has to be.
    pub(crate) fn near_until(&mut self, until: u64) {
        self.until = until;
    }

    /// Takes the next entry that is near.
    pub(crate) fn pop_near(&mut self) -> Option<Soon> {
        let soon = self.near.pop_front()?;
        self.now = soon.at;
        self.count(soon.node, u32::MAX);
        Some(soon)
    }

    fn count(&mut self, node: u32, more: u32) {
        if node == super::NO_NODE {
            return;
        }
        let node = node as usize;
        if self.about.len() <= node {
            self.about.resize(node + 1, 0);
        }
        self.about[node] = self.about[node].wrapping_add(more);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STOP: u64 = 1_000;

    fn wake(node: u32) -> Occurrence {
        Occurrence::Wake { node }
    }

    /// Takes what comes next; `near` says whether so many nanoseconds ahead are looked at before.
    fn next(agenda: &mut Agenda, near: Option<u64>) -> Option<(u64, u32)> {
        let number = |occurrence| match occurrence {
            Occurrence::Wake { node } => node,
            other => panic!("nobody added {other:?}"),
        };
        let Some(ahead) = near else {
            return agenda.pop_until(STOP).map(|(at, it)| (at, number(it)));
        };
        let mut limit = agenda.next_near().map_or(STOP, |next| next + ahead);
        if agenda.next_near().is_none() {
            agenda.near_until(0);
        }
        while let Some((at, occurrence)) = agenda.pop_until(limit) {
            limit = limit.min(at + ahead);
            let node = number(occurrence.clone());
            agenda.bring_near(Soon {
                at,
                node,
                ahead: false,
                occurrence,
            });
        }
        agenda.near_until(limit + 1);
        let soon = agenda.pop_near()?;
        Some((soon.at, number(soon.occurrence)))
    }

    #[test]
    fn what_is_near_comes_in_the_same_order_as_if_it_were_not() {
        let run = |near| {
            let mut agenda = Agenda::default();
            for node in 0..40 {
                agenda.push(u64::from(node) * 7 % 50, node, wake(node));
            }
            let mut order = Vec::new();
            while let Some((at, node)) = next(&mut agenda, near) {
                order.push((at, node));
                // Some cause others, at once, soon, later, or when it is too late already.
                if order.len() < 200 {
                    let more = [at, at + 3, at + 30, at.saturating_sub(9)][node as usize % 4];
                    agenda.push(more, node + 1, wake(node + 1));
                }
            }
            order
        };
        let order = run(None);
        assert_eq!(order.len(), 239);
        for near in [0, 1, 5, 20, 100] {
            assert_eq!(run(Some(near)), order, "{near} nanoseconds ahead");
        }
    }

    #[test]
    fn a_wake_up_that_is_near_can_be_moved_and_taken_out() {
        let mut agenda = Agenda::default();
        for (at, node) in [(10, 1), (20, 2), (30, 3)] {
            agenda.push(at, node, wake(node));
        }
        assert_eq!(next(&mut agenda, Some(15)), Some((10, 1)));
        assert!(agenda.is_awaited(2) && !agenda.is_awaited(3));
        let place = agenda.move_wake(Place::Near, 2, 500);
        assert!(!agenda.is_awaited(2) && matches!(place, Place::Far(_)));
        let place = agenda.move_wake(place, 2, 12);
        assert_eq!(place, Place::Near);
        agenda.remove_wake(place, 2);
        assert_eq!(next(&mut agenda, Some(15)), Some((30, 3)));
        assert_eq!(agenda.len(), 0);
    }
}
