//! The key-value section of a push/pull.
//!
//! It always has the clock and each member's version, from which a restarted node learns that its peers
//! hold an earlier run's state. The reply to a join also has the data, so a node can read at once.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::States;
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::member::Name;
use crate::membership::Members;
use crate::reconcile::{Delta, Entry, Request};
use crate::wire::message::RawName;
use crate::wire::native::{self, Items};

#[derive(Default, Serialize, Deserialize)]
struct Section<'a> {
    /// The latest version that the sender has seen.
    clock: LamportTime,
    /// Includes departed members: the receiver may still count as one.
    versions: Vec<Entry>,
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    states: &'a [u8],
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    cluster: &'a [u8],
}

impl States {
    /// Encodes the section, with up to `budget` bytes of each kind of data. Repair brings the rest.
    pub(crate) fn write_sync(&self, budget: usize, members: &Members, cx: &Cx) -> Vec<u8> {
        let Some(store) = &self.store else {
            return Vec::new();
        };
        let budget = budget.min(cx.params.max_stream_message / 8);
        let mut states = Delta::new(budget);
        let mut cluster = Delta::new(budget);
        if budget > 0 {
            let everything = Request::everything(Vec::new());
            self.delta(&everything, members, cx.now, &mut states);
            self.cluster_delta(&everything, &mut cluster);
        }
        // The last item of a list may exceed a small budget by far.
        let [states, cluster] = [states.list, cluster.list].map(|list| {
            if list.len() <= budget * 3 / 2 {
                list
            } else {
                Vec::new()
            }
        });
        let versions = self.iter().filter_map(|(slot, state)| {
            Some(Entry {
                key: members.get(*slot)?.profile.id,
                version: (state.generation(), state.upto().get()),
            })
        });
        native::encode(&Section {
            clock: store.clock.time().before(1),
            versions: versions.collect(),
            states: &states,
            cluster: &cluster,
        })
    }

    /// Applies a section. `dialled` is true if this node chose the peer, and so trusts its clock.
    pub(crate) fn apply_sync(
        &mut self,
        section: &[u8],
        dialled: bool,
        members: &Members,
        cx: &mut Cx,
    ) {
        if cx.params.state_size_limit == 0 || (section.is_empty() && !self.is_in_use()) {
            return;
        }
        let section: Section<'_> = postcard::from_bytes(section).unwrap_or_default();
        let clock = &mut self.store().clock;
        let is_plausible = clock.witness(section.clock) || (dialled && clock.adopt(section.clock));
        if !is_plausible {
            cx.counters.dropped_implausible += 1;
            return;
        }
        // The peer's cluster already has these changes, so they are not forwarded.
        for delta in Items::new(section.states).flatten() {
            let _ = self.apply(&delta, members, cx);
        }
        self.apply_cluster(section.cluster, None, members, cx);

        let id = members.own(cx).profile.id;
        let remembered = section.versions.iter().find(|it| it.key == id);
        let (generation, upto) = remembered.map_or((0, 0), |it| it.version);
        let _ = self.on_remembered(generation, LamportTime::new(upto), members, cx);
        let store = self.store();
        let own = store.get(cx.me).generation();
        // A newcomer lacks every state, and gets them with the reply.
        let peer_is_new = !dialled && section.versions.len() <= 1 && remembered.is_none();
        if own != generation && own != store.announced && !peer_is_new {
            store.announced = own;
            store.unsent = Some(LamportTime::ZERO);
        }
    }

    /// Keeps a section until the application has decided on the members that came with it.
    pub(crate) fn defer_sync(&mut self, peer: RawName<'_>, section: &[u8]) {
        let peer = Name::try_from(peer).ok();
        self.store().deferred = peer.map(|peer| (peer, section.to_vec()));
    }

    /// Applies the deferred section, if its sender was admitted.
    pub(crate) fn apply_deferred(&mut self, members: &Members, cx: &mut Cx) {
        if let Some((peer, section)) = self.store.as_mut().and_then(|it| it.deferred.take())
            && members.named((&peer).into()).is_some()
        {
            self.apply_sync(&section, true, members, cx);
        }
    }
}
