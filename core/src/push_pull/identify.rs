//! Distinguishes a lost member from a node of another cluster at its address.
//!
//! A ping that names the member precedes the push/pull, so a node of another name does not answer. But
//! names repeat between clusters, for example if they are derived from addresses. A node that has peers
//! and does not know the dialler therefore lists some members in its ack, of which the dialler must
//! know one by its name and address, or else the very process that answers. The dialler itself counts, at its
//! former address.

use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::member::Name;
use crate::membership::lookup::sync_entries;
use crate::membership::table::record::Record;
use crate::membership::{Members, same_endpoint};
use crate::rng::Rng;
use crate::transport::streams::{IDENTIFY_SEQ, Purpose, Role};
use crate::wire::Wire;
use crate::wire::message::{Ping, RawName, Sync, SyncEntry};
use crate::wire::native::{Items, append_item};
use crate::wire::run_id;

/// An ack lists this many of the oldest members, and as many of the others.
const OLDEST: usize = 16;

/// A member that the ack lists.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Reference<'a> {
    #[serde(borrow)]
    name: RawName<'a>,
    #[serde(with = "crate::wire::native::field::addr")]
    addr: SocketAddr,
    /// It identifies the process that answers. The other members may have restarted.
    run_id: Option<u32>,
}

impl Reference<'_> {
    fn is_known(&self, members: &Members) -> bool {
        let known = members.named(self.name);
        known.is_some_and(|it| same_endpoint(it.profile.addr, self.addr))
    }
}

/// Returns the role of a stream that checks whether a member is still at its address.
pub(crate) fn role(purpose: Purpose, record: &Record, cx: &Cx) -> Role {
    Role::Identify {
        purpose,
        wire: cx.dial_wire(record),
        target: record.profile.name.clone(),
    }
}

/// Returns the payload of the ack to a stream ping.
pub(crate) fn references(ping: &Ping<'_>, members: &Members, rng: &mut Rng, cx: &Cx) -> Vec<u8> {
    let dialler = Reference {
        name: ping.source_name,
        addr: ping.source,
        run_id: None,
    };
    let mut list = Vec::new();
    if ping.seq == IDENTIFY_SEQ && members.table().live() > 1 && !dialler.is_known(members) {
        // Lists the oldest members and a random sample of the others, so that repeated dials find any member that
        // both nodes know.
        let step = members.table().len().saturating_sub(1).max(OLDEST) / OLDEST;
        let records = || members.table().iter().map(|it| it.1);
        let others = records().skip(OLDEST + rng.below(step as u64) as usize);
        let peers = records().take(OLDEST).chain(others.step_by(step));
        for Record { profile, .. } in peers.chain([members.own(cx)]) {
            let reference = Reference {
                name: (&profile.name).into(),
                addr: profile.addr,
                run_id: run_id(profile.meta()),
            };
            let _ = append_item(&mut list, usize::MAX, &reference);
        }
    }
    list
}

/// Returns true if the payload of the ack from `target` shows that it is in another cluster.
pub(crate) fn is_foreign(references: &[u8], target: &Name, members: &Members, cx: &Cx) -> bool {
    let known = members.named(target.into());
    let known_run = known.and_then(|it| run_id(it.profile.meta()));
    let former = members.former_addr;
    let was_own = |addr| former.is_some_and(|it| same_endpoint(it, addr));
    let is_proof = |it: Reference<'_>| match it.name == *target {
        true => known_run.is_some() && it.run_id == known_run,
        false => it.is_known(members) || it.name == cx.name && was_own(it.addr),
    };
    !references.is_empty() && !Items::new(references).flatten().any(is_proof)
}

/// Returns true if a push/pull is meant for an earlier owner of this node's address, or comes from a later
/// owner of the peer's. Only a join can come from outside the cluster.
pub(crate) fn is_misdirected(
    sync: &Sync<'_>,
    peer: SocketAddr,
    wire: Wire,
    members: &Members,
    cx: &Cx,
) -> bool {
    let is_member = |SyncEntry { alive, .. }| {
        let known = members.named(alive.name);
        alive.name == cx.name || known.is_some_and(|it| it.profile.addr == alive.addr)
    };
    !sync.join && !sync_entries(sync, peer, wire, cx).any(is_member)
}
