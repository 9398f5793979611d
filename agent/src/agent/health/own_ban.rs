//! Whether this agent is banned. It is cut off before the ban list reaches it, and learns only from refusals.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serf_core::{Event, MemberEventKind, Name};

/// The start of the reason with which every release refuses a banned node.
const REFUSAL: &str = "not admitted: this node is banned";

/// For how long after a refusal the node may still believe that it reaches its cluster.
const DETECTION_TIME: Duration = Duration::from_secs(15);

pub(super) const UNREADY: &str = "banned: this agent's peers refuse it, because it is banned";

/// The latest refusal, unless the ban has been lifted since.
#[derive(Debug, Default)]
pub(in crate::agent) struct OwnBan(Option<(SocketAddr, Instant)>);

impl OwnBan {
    pub(in crate::agent) fn note(&mut self, event: &Event, local: &Name, now: Instant) {
        match event {
            Event::Declined { peer, reason } if reason.starts_with(REFUSAL) => {
                self.0 = Some((*peer, now));
            }
            Event::Member(change)
                if change.kind == MemberEventKind::Join && change.member.name() != local =>
            {
                self.0 = None;
            }
            _ => {}
        }
    }

    /// Returns the peer that has last refused this agent, if it is banned.
    pub(super) fn refused_by(&mut self, reaches_cluster: bool, now: Instant) -> Option<SocketAddr> {
        // If a ban is lifted before the node has marked its peers as failed, none of them joins again.
        self.0
            .take_if(|(_, at)| reaches_cluster && now - *at >= DETECTION_TIME);
        self.0.map(|(peer, _)| peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ban_lasts_until_the_node_reaches_its_cluster_without_a_refusal() {
        let local = Name::new("local").unwrap();
        let peer = "10.0.0.1:7946".parse().unwrap();
        let refusal = |reason: &str| Event::Declined {
            peer,
            reason: reason.to_owned(),
        };
        let now = Instant::now();
        let mut ban = OwnBan::default();
        ban.note(&refusal("not admitted: it is too new"), &local, now);
        assert_eq!(ban.refused_by(false, now), None);
        ban.note(&refusal(REFUSAL), &local, now);
        assert_eq!(ban.refused_by(true, now), Some(peer));
        let later = now + DETECTION_TIME * 100;
        assert_eq!(ban.refused_by(false, later), Some(peer));
        assert_eq!(ban.refused_by(true, later), None);
        assert_eq!(ban.refused_by(false, later), None);
    }
}
