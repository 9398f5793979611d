//! Lists the members that have a problem of their own, for a page to show first.

use std::collections::BTreeSet;

use super::evidence::{Contact, Evidence};
use crate::rpc::protocol::MemberTrouble;

/// The size of a result does not depend on that of the cluster.
const MAX_LISTED: usize = 100;

pub(super) fn list(evidence: &Evidence) -> Vec<MemberTrouble> {
    let mut listed = BTreeSet::new();
    let mut troubles = Vec::new();
    let mut add = |member: &str, cause: &str, detail: &str| {
        if troubles.len() < MAX_LISTED && listed.insert(member.to_owned()) {
            troubles.push(MemberTrouble {
                member: member.to_owned(),
                cause: cause.to_owned(),
                detail: detail.to_owned(),
            });
        }
    };
    for &member in &evidence.with_other_keys {
        let name = &evidence.peers[member].name;
        add(name, "wrong-key", "its gossip key differs");
    }
    for culprit in &evidence.local.culprits.named {
        add(&culprit.member, culprit.cause.as_str(), &culprit.detail);
    }
    for name in &evidence.local.unstable {
        add(name, "unstable", "it keeps missing probes, or failing");
    }
    let mut unreached = vec![BTreeSet::new(); evidence.peers.len()];
    for path in &evidence.paths {
        unreached[path.from].insert(path.to);
        unreached[path.to].insert(path.from);
    }
    for (peer, others) in evidence.peers.iter().zip(&unreached) {
        // Of the two ends of a broken path, the one with more broken paths is more likely the cause.
        let is_nearer = |other: &usize| others.len() >= unreached[*other].len();
        if peer.contact == Contact::Silent {
            add(&peer.name, "silent", "it did not answer");
        } else if others.iter().any(is_nearer) {
            let detail = format!("it has no direct path to {} of the members", others.len());
            add(&peer.name, "broken-paths", &detail);
        }
    }
    troubles
}
