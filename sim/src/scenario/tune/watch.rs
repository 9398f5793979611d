//! Records each suspicion: when it began, and when it was refuted or ended in a failure.

use std::collections::BTreeMap;

use serf_core::{Dissemination, Event, Instant, Member, MemberEventKind, Name, Status};

use crate::World;
use crate::check::{Check, Observation, Verdict, What, describe};
use crate::world::record::Marking;

/// All nodes' suspicions of one incarnation of a member.
#[derive(Debug, Clone)]
pub(super) struct Suspicion {
    pub(super) member: usize,
    name: Name,
    incarnation: u32,
    pub(super) began: Instant,
    /// When the refutation reached the last node that timed it without a pause of its own.
    pub(super) refuted: Option<Instant>,
    /// When the first node marked the member as failed.
    pub(super) failed: Option<Instant>,
    /// Whether the member had been running from before the suspicion until then.
    pub(super) is_false: bool,
}

/// A check that never fails.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Oldest first.
    pub(super) suspicions: Vec<Suspicion>,
    /// The events about members so far, which are most of the cost of a suspicion.
    pub(super) events: u64,
    /// The index of each suspicion, by member and incarnation.
    indices: BTreeMap<(usize, u32), usize>,
    /// The suspicions that each node is timing.
    timers: BTreeMap<usize, Vec<usize>>,
}

impl Watch {
    pub(super) fn of(world: &World) -> &Self {
        world.find_check().expect("the bench adds it to each world")
    }

    /// Returns `true` while a node times a suspicion.
    pub(super) fn has_timers(&self) -> bool {
        !self.timers.is_empty()
    }

    /// Returns the index of a member's suspicion, which begins now if it is new.
    fn find(&mut self, member: &Member, seen: &Observation<'_>) -> Option<usize> {
        let node = seen.world.index_of(member.name())?;
        let index = self.indices.entry((node, member.incarnation()));
        Some(*index.or_insert_with(|| {
            self.suspicions.push(Suspicion {
                member: node,
                name: member.name().clone(),
                incarnation: member.incarnation(),
                began: seen.at,
                refuted: None,
                failed: None,
                is_false: false,
            });
            self.suspicions.len() - 1
        }))
    }

    fn suspected(&mut self, member: &Member, by: &Name, seen: &Observation<'_>) -> Option<()> {
        let index = self.find(member, seen)?;
        let own = seen.world.name(seen.node);
        // With batches, the other nodes wait for a verdict, however late their refutation is.
        let has_timer = match seen.world.node(seen.node)?.dissemination() {
            Dissemination::Batches { root } => by == own || root == *own,
            _ => true,
        };
        if has_timer {
            self.timers.entry(seen.node).or_default().push(index);
        }
        Some(())
    }

    fn failed(&mut self, member: &Member, seen: &Observation<'_>) -> Option<()> {
        let index = self.find(member, seen)?;
        let suspicion = &mut self.suspicions[index];
        if suspicion.failed.is_none() {
            let host = &seen.world.hosts[suspicion.member];
            let is_running = matches!(seen.marking(), Some(Marking::False { .. }));
            suspicion.failed = Some(seen.at);
            suspicion.is_false = is_running && host.started <= suspicion.began;
        }
        Some(())
    }

    /// Ends the timers of a node whose suspects have refuted or failed.
    fn end_timers(&mut self, seen: &Observation<'_>) -> Option<()> {
        let timers = self.timers.get_mut(&seen.node)?;
        let node = seen.world.node(seen.node);
        let disturbed = seen.world.hosts[seen.node].disturbed;
        timers.retain(|&index| {
            let suspicion = &mut self.suspicions[index];
            let Some(member) = node.and_then(|it| it.member(&suspicion.name)) else {
                return false;
            };
            let has_refuted = member.incarnation() > suspicion.incarnation;
            // A node that pauses extends its timers, so its margin is unknown.
            if has_refuted && disturbed < suspicion.began {
                suspicion.refuted = Some(seen.at);
            }
            !has_refuted && member.status() == Status::Alive
        });
        if timers.is_empty() {
            self.timers.remove(&seen.node);
        }
        Some(())
    }
}

impl Check for Watch {
    describe!("suspicions end", EVENTS | WAITS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        self.events += u64::from(matches!(seen.what, What::Event(_)));
        match seen.what {
            What::Event(Event::Suspected { member, by }) => self.suspected(member, by, seen),
            What::Event(Event::Member(change)) if change.kind == MemberEventKind::Failed => {
                self.failed(&change.member, seen)
            }
            What::Waits { .. } => self.end_timers(seen),
            _ => None,
        };
        Ok(())
    }
}
