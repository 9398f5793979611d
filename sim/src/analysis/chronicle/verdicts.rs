//! Running nodes that are taken for failed: who believes it, and how it came to that.

use serf_core::{Event, MemberEvent, MemberEventKind};

use super::beliefs::Beliefs;
use super::incidents::{Excuse, Incidents};
use crate::check::{Deed, NetworkDeed, Observation, What};

/// Follows who takes whom for failed. Whoever shows it the same observations counts the same.
#[derive(Debug, Clone, Default)]
pub(crate) struct Verdicts {
    pub(super) beliefs: Beliefs,
    pub(super) incidents: Incidents,
}

impl Verdicts {
    /// Takes note of one thing. Answers why a running node was not heard, if this is the first
    /// that takes it for failed, or the first again.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>) -> Option<Excuse> {
        let (at, node, world) = (seen.at, seen.node, seen.world);
        match seen.what {
            What::Started { .. } => self.beliefs.start(node, world.name(node)),
            What::Event(Event::Member(change)) => return self.member_event(seen, change),
            // What others say is told by themselves, too.
            What::Event(Event::Suspected { member, by }) if by == world.name(node) => {
                if let Some(index) = world.index_of(member.name()) {
                    let incarnation = member.incarnation();
                    self.incidents.suspected(seen, index, incarnation);
                }
            }
            What::Event(Event::Refuted { .. }) => self.incidents.refuted(at, node),
            What::Waits { until, ticked } => {
                self.incidents.waits(ticked);
                if until.is_none() {
                    // It has left, and believes nothing any more.
                    self.beliefs.forget(node);
                }
            }
            What::Done(deed) => {
                if deed == Deed::Crash {
                    self.beliefs.forget(node);
                }
                self.incidents.done(seen, deed);
            }
            What::Network(NetworkDeed::Forge) => self.incidents.forged(at),
            _ => {}
        }
        None
    }

    fn member_event(&mut self, seen: &Observation<'_>, change: &MemberEvent) -> Option<Excuse> {
        let failed = change.kind == MemberEventKind::Failed;
        // Most news is that somebody has joined, and nobody is taken for failed.
        if !failed && self.beliefs.of(seen.node) == 0 && self.incidents.none_is_open() {
            return None;
        }
        let member = seen.world.index_of(change.member.name())?;
        self.beliefs.set(seen.node, member, failed);
        let believers = self.beliefs.about(member);
        if !failed {
            if believers == 0 {
                self.incidents.over(seen.at, member);
            }
            return None;
        }
        if believers == 1 {
            // The last one that had believed it may have ended without a word.
            self.incidents.close(member);
        }
        self.incidents.failed(seen, member, change, believers)
    }

    /// How many running nodes were taken for failed, and how many of them for no known reason.
    /// One that was believed again, and then taken for failed once more, counts again.
    pub(crate) fn counts(&self) -> (u64, u64) {
        let counts = self.incidents.counts();
        let unexplained = counts.get(&Excuse::None).copied();
        (counts.values().sum(), unexplained.unwrap_or_default())
    }
}
