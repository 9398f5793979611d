//! Begins joins and other push/pulls, and follows a dial to its end (wire-protocol reference, sections 8.10 and 10.1).

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::join::JoinMode;
use super::redial::max_exchanges;
use super::{PushPull, identify};
use crate::action::{CommandId, StreamFailure};
use crate::batch::Batcher;
use crate::context::Cx;
use crate::context::outbox::StreamContent;
use crate::error::CommandError;
use crate::events::Events;
use crate::member::{Name, Slot, Status};
use crate::membership::{Members, same_endpoint};
use crate::transport::streams::{IDENTIFY_SEQ, Purpose, Role, Streams};
use crate::wire::Wire;
use crate::wire::message::{Ping, RawName};

/// The push/pulls, with the parts that they use while they handle one input.
pub(crate) struct Dialler<'a> {
    pub(crate) push_pull: &'a mut PushPull,
    pub(crate) members: &'a Members,
    pub(crate) batcher: &'a Batcher,
    pub(crate) events: &'a mut Events,
    pub(crate) streams: &'a mut Streams,
    pub(crate) cx: &'a mut Cx,
}

impl Dialler<'_> {
    /// Begins a join. The caller then advances the joins.
    pub(crate) fn join(
        &mut self,
        addrs: &[SocketAddr],
        replay: bool,
        any: bool,
    ) -> Result<CommandId, CommandError> {
        let id = self.take_join_id(addrs.len())?;
        let purpose = Purpose::Join(id);
        let wire = self.cx.unknown_peer_wire();
        let role = Role::Sync { purpose, wire };
        let seeds = addrs.iter().map(|addr| (*addr, role.clone())).collect();
        self.begin_join(id, replay, any, seeds);
        Ok(id)
    }

    /// Begins a join through the failed members. The caller then advances the joins.
    pub(crate) fn rejoin(&mut self) -> Result<CommandId, CommandError> {
        let failed = self.push_pull.rejoin_order(self.members, self.cx);
        let id = self.take_join_id(failed.len())?;
        let records = failed.iter().filter_map(|slot| self.members.get(*slot));
        let seeds = records.map(|it| {
            (
                it.profile.addr,
                identify::role(Purpose::Join(id), it, self.cx),
            )
        });
        self.begin_join(id, true, true, seeds.collect());
        Ok(id)
    }

    fn take_join_id(&mut self, seeds: usize) -> Result<CommandId, CommandError> {
        self.cx.check_running()?;
        self.push_pull.joins.check(seeds)?;
        Ok(self.cx.take_command())
    }

    fn begin_join(&mut self, id: CommandId, replay: bool, any: bool, to: Vec<(SocketAddr, Role)>) {
        let mode = JoinMode {
            replay,
            any,
            is_first: !self.events.buffer.has_joined(),
        };
        if mode.is_first && (!self.push_pull.has_met_member() || self.events.dialled_at.is_none()) {
            self.events.dialled_at = Some(self.cx.now);
        }
        self.push_pull.joins.begin(id, mode, to);
    }

    /// Handles [`Timer::PushPull`](crate::context::timers::Timer::PushPull). `agreed` is `true` if repair has
    /// recently found no difference.
    pub(crate) fn on_timer(&mut self, agreed: bool) {
        let busy = self.streams.count(Purpose::Periodic) > 0;
        if let Some((to, wire)) = self
            .push_pull
            .next_partner(self.members, busy, agreed, self.cx)
        {
            self.exchange(to, wire);
        }
    }

    /// Starts a push/pull that is neither a join nor a redial.
    pub(crate) fn exchange(&mut self, to: SocketAddr, wire: Wire) {
        self.streams.exchange(Purpose::Periodic, to, wire, self.cx);
    }

    /// Starts a push/pull with a prober that uses the name of another member, to show it the conflict.
    #[inline(always)]
    pub(crate) fn dial_if_namesake(
        &mut self,
        name: RawName<'_>,
        (addr, wire): (SocketAddr, Wire),
        checksums_differ: bool,
    ) {
        if self
            .push_pull
            .should_dial_namesake(name, addr, checksums_differ, self.members, self.cx)
        {
            self.streams
                .exchange(Purpose::Periodic, addr, wire, self.cx);
        }
    }

    /// Handles a probe of this node. A prober lists it as a member, even if it has restarted empty.
    #[inline]
    pub(crate) fn on_probed(&mut self, ping: &Ping<'_>, from: SocketAddr, wire: Wire) {
        let name = ping.source_name;
        if self.members.table().find(name).is_none() {
            if !self.members.is_refused(name) {
                self.push_pull.redial.on_unknown_prober(ping, from, wire);
            }
        } else if !self.events.buffer.has_joined() {
            self.push_pull.exchange_soon(self.cx);
        }
    }

    /// Returns the ack to a ping on a stream, which is a probe or precedes a redial.
    pub(crate) fn answer_ping(
        &mut self,
        ping: &Ping<'_>,
        from: SocketAddr,
        wire: Wire,
    ) -> StreamContent {
        if ping.seq != IDENTIFY_SEQ {
            self.on_probed(ping, from, wire);
        }
        let references = identify::references(ping, self.members, &mut self.push_pull.rng, self.cx);
        StreamContent::Ack(ping.seq, references)
    }

    /// Fails if the `references` in the ack from `target` show that it is in another cluster. A node at the address of
    /// an earlier join is trusted.
    pub(crate) fn check_identity(
        &self,
        references: &[u8],
        target: &Name,
        peer: SocketAddr,
    ) -> Result<(), StreamFailure> {
        if identify::is_foreign(references, target, self.members, self.cx)
            && !self.push_pull.redial.remembers(peer)
        {
            return Err(StreamFailure::OtherCluster);
        }
        Ok(())
    }

    /// Starts a push/pull with a member that has answered to its name, if one is still needed. Returns `true` if
    /// the joins must advance.
    pub(crate) fn on_identified(
        &mut self,
        purpose: Purpose,
        name: &Name,
        (addr, wire): (SocketAddr, Wire),
    ) -> bool {
        let status = self.members.named(name.into()).map(|it| it.status());
        let is_lost = purpose != Purpose::Reconnect || status.is_none_or(|it| it == Status::Failed);
        let limit = max_exchanges(self.members);
        let is_early = purpose == Purpose::Reconnect && self.batcher.awaits_refutations(self.cx);
        if is_lost && !is_early && self.cx.is_running() && self.streams.count(purpose) < limit {
            self.streams
                .dial(Role::Sync { purpose, wire }, addr, self.cx);
            false
        } else {
            self.on_dial_ended(purpose, addr, None)
        }
    }

    /// Follows up a merged reply. Returns the member that a redial has found, if it is live again.
    pub(crate) fn on_merged(&mut self, purpose: Purpose, peer: SocketAddr) -> Option<Slot> {
        if purpose != Purpose::Reconnect {
            return None;
        }
        let mut records = self.members.table().iter();
        let (slot, _) =
            records.find(|(_, it)| it.state().is_live() && same_endpoint(it.profile.addr, peer))?;
        self.push_pull.redial.on_member_found(self.cx);
        Some(slot)
    }

    /// Handles the end of a push/pull that this node started; `None` if it was not needed. Returns `true` if the
    /// joins must advance.
    pub(crate) fn on_dial_ended(
        &mut self,
        purpose: Purpose,
        peer: SocketAddr,
        result: Option<Result<Wire, StreamFailure>>,
    ) -> bool {
        match (purpose, result) {
            (Purpose::Join(id), _) => {
                self.push_pull.joins.on_result(id, peer, result);
                return true;
            }
            (Purpose::Seed, Some(result)) => {
                self.push_pull.redial.on_seed_result(peer, result, self.cx)
            }
            _ => {}
        }
        false
    }
}
