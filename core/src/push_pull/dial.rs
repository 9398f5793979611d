//! Begins joins, and follows a dial to its end (wire-protocol reference, sections 8.10 and 10.1).

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::join::JoinMode;
use super::redial::max_exchanges;
use super::{PushPull, identify};
use crate::action::{CommandId, StreamFailure};
use crate::batch::Batcher;
use crate::context::Cx;
use crate::error::CommandError;
use crate::events::Events;
use crate::member::{Name, Status};
use crate::membership::Members;
use crate::transport::streams::{Purpose, Role, Streams};
use crate::wire::Wire;
use crate::wire::message::Ping;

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
