//! Nobody comes back from the dead but by a newer word of its own.

use std::time::Duration;

use serf_core::{Event, MemberEventKind};

use super::rows::Rows;
use super::{Check, Observation, Tally, Wants, What, settling_time};
use crate::hosts::State;
use crate::world::World;

/// Checks that stale messages do not revive members.
///
/// A failed or departed member may only return at a new address, or with a higher incarnation that
/// it really had. A reaped member may return with any incarnation, unless it has been down, and no
/// datagram has been replayed, for the [settling time](super::settling_time). A node that never
/// started is never alive.
#[derive(Debug, Clone, Default)]
pub struct Returns {
    /// One more than the incarnation under which a member went.
    gone: Rows,
    /// As above, for those forgotten since.
    forgotten: Rows,
    /// By member, an incarnation that it is known to have said: thousands ask for the same.
    said: Vec<u32>,
    /// How many nodes were started at all.
    born: usize,
    returns: u64,
}

/// News about a node's last moments is no zombie: as long as nodes may take to agree, somebody may
/// still hold it as alive, and tell those who were made to forget it.
fn down_for(world: &World) -> Duration {
    let agreed = settling_time(&world.params, world.len());
    agreed.unwrap_or_default().max(Duration::from_secs(60))
}

fn is_long_down(seen: &Observation<'_>, member: usize) -> bool {
    let host = &seen.world.hosts[member];
    let agreed = down_for(seen.world);
    let replayed = seen.world.network().replayed;
    matches!(host.state, State::Down | State::Left)
        && seen.at.since(host.ended) > agreed
        && replayed.is_none_or(|last| seen.at.since(last) > agreed)
}

impl Check for Returns {
    fn name(&self) -> &'static str {
        "members return only by a newer word of their own"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let change = match seen.what {
            What::Started { .. } => {
                let name = seen.world.name(seen.node);
                self.born += usize::from(seen.world.hosts[seen.node].starts == 1);
                self.said.resize(seen.world.len(), 0);
                self.said[seen.node] = 0;
                self.gone.start(seen.node, name);
                self.forgotten.start(seen.node, name);
                return Ok(());
            }
            What::Event(Event::Member(change)) => change,
            _ => return Ok(()),
        };
        let observer = seen.node;
        let nobody_went = self.gone.is_clear(observer) && self.forgotten.is_clear(observer);
        let all_born = self.born >= seen.world.len();
        if nobody_went
            && all_born
            && matches!(change.kind, MemberEventKind::Join | MemberEventKind::Update)
        {
            return Ok(());
        }
        let name = change.member.name();
        let Some(member) = seen.world.index_of(name) else {
            return Ok(());
        };
        let incarnation = change.member.incarnation();
        let number = u16::try_from(incarnation.saturating_add(1)).unwrap_or(u16::MAX);
        match change.kind {
            MemberEventKind::Failed | MemberEventKind::Leave => {
                self.gone.set(observer, member, number);
                self.forgotten.set(observer, member, 0);
            }
            MemberEventKind::Reap => {
                self.gone.set(observer, member, 0);
                self.forgotten.set(observer, member, number);
            }
            MemberEventKind::Join => {
                if !all_born && seen.world.hosts[member].starts == 0 {
                    return Err(format!(
                        "node {observer} lists {name} as alive although it never started"
                    ));
                }
                let gone = self.gone.get(observer, member);
                let forgotten = self.forgotten.get(observer, member);
                self.gone.set(observer, member, 0);
                self.forgotten.set(observer, member, 0);
                self.returns += u64::from(gone > 0 || forgotten > 0);
                if gone > 0 && number <= gone && !seen.world.has_moved(member) {
                    let went = gone - 1;
                    return Err(format!(
                        "node {observer} revived {name} at incarnation {incarnation}, after \
                         it was gone at {went}"
                    ));
                }
                if forgotten > 0 && number <= forgotten && is_long_down(seen, member) {
                    return Err(format!(
                        "node {observer} revived the reaped, long-dead member {name} at \
                         incarnation {incarnation}"
                    ));
                }
                let said = self.said.get(member).is_some_and(|it| incarnation <= *it);
                if gone == 0 || said {
                    return Ok(());
                }
                let own = seen.world.highest_claimed(member);
                if incarnation > own {
                    return Err(format!(
                        "node {observer} lists {name} as alive at incarnation {incarnation}, \
                         but its highest was {own}"
                    ));
                }
                if let Some(said) = self.said.get_mut(member) {
                    *said = incarnation;
                }
            }
            MemberEventKind::Update => {}
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("returns", self.returns)]
    }
}
