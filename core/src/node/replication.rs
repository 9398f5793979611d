//! Passes the payloads that arrive over [links](crate::broadcast) to the parts whose data they carry, and
//! starts [repair](crate::repair) when a peer's checksums differ.

use core::net::SocketAddr;
use core::time::Duration;

use super::Node;
use crate::context::delay::Warning;
use crate::keyring::report::KeyOperation;
use crate::member::region_at;
use crate::membership::Members;
use crate::membership::scaling::SMALL_CLUSTER;
use crate::membership::table::record::Record;
use crate::wire::message::{
    Checksums, Class, Fragment, Hop, HopAck, Message, Payload, RawName, SerfMessage, Topic,
};

impl Node {
    #[inline(never)]
    pub(super) fn on_hop(&mut self, hop: &Hop<'_>) {
        for item in self.broadcast.on_hop(hop, &self.members, &mut self.cx) {
            if item.class == Some(Class::Delta) {
                self.repair.on_fragment(hop.source, &self.cx);
            }
            let ack_to = item.takes_receipt_with_ack().then_some(hop.source);
            match Payload::decode(item.payload) {
                Some(Payload::Fragment(fragment) | Payload::BatchFragment(fragment)) => {
                    self.on_fragment(&fragment, hop.source, ack_to);
                }
                payload => self.on_payload(payload, hop.source, ack_to),
            }
        }
    }

    /// Handles the ack of a link's packet. Returns `false` if no link expects it.
    #[inline]
    pub(super) fn on_hop_ack(&mut self, from: SocketAddr, ack: HopAck) -> bool {
        let Self { cx, members, .. } = self;
        let is_direct = self.paths.arrival.is_direct();
        let is_expected = self.broadcast.on_ack(ack, is_direct, members, cx);
        if is_expected && is_direct {
            self.paths.on_direct_ack(from);
        }
        is_expected
    }

    /// Tells the cluster if the latest input shows that this node is ailing, or that some link is full.
    #[inline]
    pub(super) fn share_delays(&mut self) {
        let members = self.members.table().live();
        if let Some(delay) = self.cx.take_declaration(members) {
            self.send_delay(delay, |from, millis, seq| Payload::Ailing {
                from,
                millis,
                seq,
            });
        }
        // A small cluster needs no warning, because each node soon gets a late ack itself.
        if members > SMALL_CLUSTER
            && let Some(Warning { region, lag }) = self.cx.take_warning(members)
        {
            self.send_delay(lag, |from, millis, seq| Payload::LagWarning {
                from,
                millis,
                seq,
                region: Some(region),
            });
        }
    }

    /// Handles a member's declaration that it is ailing.
    #[cold]
    fn on_ailing(&mut self, declaration: &Payload<'_>) {
        let &Payload::Ailing { from, millis, .. } = declaration else {
            return;
        };
        let Self { cx, members, .. } = self;
        let Some(member) = members.named(from).filter(|_| cx.batches) else {
            return;
        };
        let (peer, is_new) = (member.profile.id, !cx.is_ailing(member.profile.addr));
        members.on_ailing(from, Duration::from_millis(millis.into()), cx);
        self.broadcast.on_ailing(peer, members, cx);

        // An ailing sender is slow to bypass a forwarder, and nothing repairs a declaration. In a small cluster, a few
        // unexplained late peers and a few failures already look like a full link, so healthy neighbours pass it on.
        if is_new && members.table().live() <= SMALL_CLUSTER && !cx.is_ailing(cx.addr) {
            let is_healthy = |slot| {
                let record = members.get(slot);
                record.is_some_and(|it| !cx.is_ailing(it.profile.addr))
            };
            for peer in self.broadcast.neighbours(is_healthy, members, cx) {
                self.broadcast.send_once(&peer, declaration, cx);
            }
        }
    }

    /// Handles a warning. A member in another region has other links, so its warning counts only if it is of this node's.
    /// The link between the two is then the full one.
    #[cold]
    fn on_lag_warning(&mut self, warning: &Payload<'_>) {
        let &Payload::LagWarning {
            from, seq, region, ..
        } = warning
        else {
            return;
        };
        let Some(sender) = self.members.named(from).filter(|_| self.cx.batches) else {
            return;
        };
        let (own, theirs) = (self.own_region(), region_at(sender.profile.position));
        let region = region.unwrap_or(theirs);
        let slow = match (theirs == own, region == own) {
            (true, _) => region,
            (false, true) => theirs,
            (false, false) => return,
        };
        // A lossy member can pass a warning on many seconds late. If that counted as a new one, it would circle for ever.
        let id = Some((sender.profile.id, seq));
        if id == self.cx.delays.passed_warning {
            return;
        }
        if slow == own && self.cx.needs_warning_of(own) {
            self.cx.delays.passed_warning = id;
            self.warn_neighbours(warning);
        }
        self.cx.on_warning(slow);
    }

    /// Passes a new warning of this node's own site along the ring.
    ///
    /// The tree does not know where the full link is, and loses whole ranges on both sides of it. Neighbours are usually on the same
    /// side. Each node does this once for each warning, so it needs no budget.
    fn warn_neighbours(&mut self, warning: &Payload<'_>) {
        for peer in self.broadcast.neighbours(|_| true, &self.members, &self.cx) {
            self.broadcast.send_once(&peer, warning, &mut self.cx);
        }
    }

    fn own_region(&self) -> u16 {
        region_at(self.members.own(&self.cx).profile.position)
    }

    #[cold]
    fn send_delay(
        &mut self,
        delay: Duration,
        payload: impl FnOnce(RawName<'_>, u32, u32) -> Payload<'_>,
    ) {
        if self.cx.batches && self.cx.is_running() {
            let name = self.cx.name.clone();
            let millis = delay.as_millis().try_into().unwrap_or(u32::MAX);
            let payload = payload((&name).into(), millis, self.cx.take_seq());
            self.spreader().send_to_all(&payload);
        }
    }

    /// `ack_to` is where the hop's ack goes, if the receipt for a direct message may travel with it.
    fn on_fragment(
        &mut self,
        fragment: &Fragment<'_>,
        source: SocketAddr,
        ack_to: Option<SocketAddr>,
    ) {
        if let Some(to) = ack_to
            && let Some(id) = self.broadcast.acks.reassembled(fragment.hash)
        {
            return self.broadcast.acks.push_receipt(to, id);
        }
        let Some(whole) = self.broadcast.reassemble(fragment, &self.cx) else {
            return;
        };
        match Payload::decode(&whole) {
            Some(Payload::Direct(message, kind)) => {
                let Self { cx, members, .. } = self;
                let links = &mut self.broadcast;
                if self
                    .direct
                    .on_linked_message(&message, kind, ack_to, members, links, cx)
                {
                    links.acks.on_reassembled(fragment.hash, message.id);
                }
            }
            payload => self.on_payload(payload, source, None),
        }
    }

    fn on_payload(
        &mut self,
        payload: Option<Payload<'_>>,
        source: SocketAddr,
        ack_to: Option<SocketAddr>,
    ) {
        let Self { cx, members, .. } = self;
        match payload {
            Some(Payload::Event(chained, sender)) => {
                self.spreader().on_tree_event(&chained, sender)
            }
            Some(Payload::GossipedEvent(event)) => self.spreader().on_large_event(event),
            Some(Payload::Query(query)) if KeyOperation::is_asked_by(query.name) => {
                cx.counters.dropped_key_operations += 1;
            }
            Some(Payload::Query(query)) => {
                // A legacy member's gossip can bring the query first, and that copy is not forwarded.
                self.on_query(&query);
                if self.queries.buffer.contains(query.key()) {
                    self.spreader()
                        .forward_to_legacy(&Message::Serf(SerfMessage::Query(query)));
                }
            }
            Some(Payload::Response(response)) => self.query_handler().on_response(&response),
            Some(Payload::State(delta)) => self.spreader().on_state(&delta, false),
            Some(Payload::ClusterKeys { from, changes }) => {
                self.spreader().on_cluster_keys(changes, Some(from));
            }
            Some(Payload::Batch(batch)) => self.on_batch(&batch, source),
            Some(Payload::Tags(alive)) => self.on_tags(&alive),
            Some(Payload::Repair(message)) => self.on_repair(&message),
            Some(Payload::Direct(message, kind)) => {
                let links = &mut self.broadcast;
                self.direct
                    .on_linked_message(&message, kind, ack_to, members, links, cx);
            }
            Some(warning @ Payload::LagWarning { .. }) => self.on_lag_warning(&warning),
            Some(declaration @ Payload::Ailing { .. }) => self.on_ailing(&declaration),
            Some(Payload::Receipt(id)) => self.direct.on_result(id, Ok(()), cx),
            Some(Payload::Refusal { from, id, why }) => self.direct.on_refusal(from, id, why, cx),
            Some(Payload::Inquiry { from, id }) => {
                if let Some(sender) = members.named(from) {
                    self.direct
                        .on_inquiry(&sender.profile, id, &mut self.broadcast, cx);
                }
            }
            Some(Payload::Fragment(_) | Payload::BatchFragment(_)) | None => {
                cx.counters.skipped_unknown += 1
            }
        }
    }

    /// Sends a summary of each topic that differs. `peer` looks the member up, which is seldom needed.
    /// Returns true if the members differ.
    #[inline]
    pub(super) fn on_checksums(
        &mut self,
        theirs: Checksums,
        peer: impl Fn(&Members) -> Option<&Record>,
    ) -> bool {
        let Some(topics) = self.repair_handler().compare(theirs, &peer) else {
            return false;
        };
        let mut members_differ = false;
        for topic in topics {
            members_differ |= topic == Topic::Members;
            self.repair_handler().on_difference(topic, &peer, None);
        }
        members_differ
    }
}
