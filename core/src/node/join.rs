//! Joining a cluster, and finding it again after a restart or a partition (wire-protocol reference,
//! sections 8.10 and 10.1).

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::action::{CommandId, StreamFailure};
use crate::error::CommandError;
use crate::journal::Input;
use crate::member::{Name, Status};
use crate::push_pull::identify;
use crate::push_pull::join::JoinMode;
use crate::push_pull::redial::{Seeds, max_exchanges};
use crate::snapshot::{EventCursors, State as Snapshot};
use crate::time::Instant;
use crate::transport::streams::{Purpose, Role};
use crate::wire::Wire;
use crate::wire::message::Ping;

impl Node {
    /// Joins a cluster by a push/pull with each of `seeds`. Completes with
    /// [`Outcome::Join`](crate::Outcome::Join), and has succeeded if at least one seed was contacted.
    ///
    /// A node that has never been in a cluster skips the user events that were sent before it joined.
    ///
    /// The node remembers the last 16 addresses of successful joins, and redials a failed member at
    /// one of them even after it has been reaped. See also [`set_seeds`](Self::set_seeds).
    ///
    /// # Errors
    /// Fails if the node is leaving, `seeds` is empty or has more than 1,024 addresses, or 256
    /// joins are already in progress.
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// let command = node.join(&["10.0.0.2:7946".parse()?], now)?;
    /// // `poll_action` later returns `Action::Done` with this id.
    /// # Ok(()) }
    /// ```
    pub fn join(&mut self, seeds: &[SocketAddr], now: Instant) -> Result<CommandId, CommandError> {
        self.join_seeds(seeds, false, false, now)
    }

    /// Joins like [`join`](Self::join), and also delivers the cluster's recent user events.
    ///
    /// # Errors
    /// Fails for the same reasons as `join`.
    pub fn join_replaying(
        &mut self,
        seeds: &[SocketAddr],
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.join_seeds(seeds, true, false, now)
    }

    /// Joins like [`join`](Self::join), but completes within a gossip interval of the first answer
    /// from another node. With `replay`, it delivers the cluster's recent user events.
    ///
    /// The addresses are not remembered: pass them to [`set_seeds`](Self::set_seeds), too.
    ///
    /// # Errors
    /// Fails for the same reasons as `join`.
    pub fn join_any(
        &mut self,
        seeds: &[SocketAddr],
        replay: bool,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.join_seeds(seeds, replay, true, now)
    }

    fn join_seeds(
        &mut self,
        addrs: &[SocketAddr],
        replay: bool,
        any: bool,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        let seeds = Cow::Borrowed(addrs);
        self.begin_input(now, || match any {
            true => Input::JoinAny { seeds, replay },
            false => Input::Join { seeds, replay },
        });
        let id = self.take_join_id(addrs.len())?;
        let purpose = Purpose::Join(id);
        let wire = self.cx.unknown_peer_wire();
        let role = Role::Sync { purpose, wire };
        let seeds = addrs.iter().map(|addr| (*addr, role.clone())).collect();
        self.begin_join(id, replay, any, seeds);
        Ok(id)
    }

    /// Replaces the configured seeds. While no live member is known at a seed, the node redials it
    /// and merges with whichever node answers, even if a member at that address has left.
    ///
    /// In a cluster of up to eight nodes, a seed is dialled six times per
    /// [`reconnect_interval`](crate::Config::reconnect_interval). Larger clusters share that work.
    pub fn set_seeds(&mut self, seeds: Seeds) {
        self.tape.input(None, || Input::SetSeeds(seeds.clone()));
        self.push_pull.redial.seeds = seeds;
    }

    /// Answers [`Event::ResolveSeeds`](crate::Event::ResolveSeeds) with the current addresses of a
    /// seed name. The node dials up to 64 of them at which it knows no live member.
    pub fn dial_seeds(&mut self, addrs: &[SocketAddr], now: Instant) {
        self.begin_input(now, || Input::DialSeeds(Cow::Borrowed(addrs)));
        if self.cx.is_running() {
            let streams = &mut self.transport.streams;
            self.push_pull
                .redial
                .dial_seeds(addrs, &self.members, streams, &mut self.cx);
        }
    }

    /// Restores a snapshot of an earlier run. Call this once, before any input, and then call
    /// [`rejoin`](Self::rejoin).
    ///
    /// The Lamport clocks resume from the snapshot, so that only later events and queries are
    /// delivered. Members in the snapshot count as failed, and are redialled, until they are known to
    /// be alive.
    pub fn restore(&mut self, snapshot: &Snapshot) {
        self.tape
            .input(None, || Input::Restore(Cow::Borrowed(snapshot)));
        self.restore_clocks(snapshot);
        self.members.restore(snapshot, &self.cx);
        if self.members.table().len() > 1 || snapshot.event_clock() > 0 {
            self.events.resume(self.cx.now);
        }
    }

    /// Resumes each sender's events exactly where the previous run stopped, also if it left the
    /// cluster.
    ///
    /// Call it directly after [`restore`](Self::restore). Cursors that are older than the snapshot's
    /// event clock are ignored.
    pub fn restore_event_cursors(&mut self, cursors: &EventCursors) {
        self.tape
            .input(None, || Input::RestoreEventCursors(Cow::Borrowed(cursors)));
        self.events.restore(cursors, self.cx.now);
    }

    /// Dials up to 1,024 failed members until a push/pull succeeds, and delivers missed events. Those
    /// that the snapshot lists as alive come first. Completes with
    /// [`Outcome::Join`](crate::Outcome::Join).
    ///
    /// A node of another name or cluster at a member's address counts as a failure, and is not merged.
    ///
    /// # Errors
    /// Fails if there are no failed members, or for the same reasons as [`join`](Self::join).
    pub fn rejoin(&mut self, now: Instant) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::Rejoin);
        let failed = self.push_pull.rejoin_order(&self.members, &self.cx);
        let id = self.take_join_id(failed.len())?;
        let records = failed.iter().filter_map(|slot| self.members.get(*slot));
        let seeds = records.map(|it| {
            (
                it.profile.addr,
                identify::role(Purpose::Join(id), it, &self.cx),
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
        self.advance_joins(false);
    }

    pub(super) fn advance_joins(&mut self, on_timer: bool) {
        let members = &self.members;
        let streams = &mut self.transport.streams;
        for join in self
            .push_pull
            .joins
            .advance(on_timer, members, streams, &mut self.cx)
        {
            if join.succeeded() && self.cx.is_running() {
                if !join.mode.any {
                    self.push_pull.redial.remember(join.tried(), &self.members);
                }
                self.announce_join();
                self.push_pull.exchange_soon(&mut self.cx);
            }
            self.cx.done(join.id, join.outcome());
        }
    }

    /// Handles a probe of this node. A prober lists it as a member, even if it has restarted empty.
    pub(super) fn on_probed(&mut self, ping: &Ping<'_>, from: SocketAddr, wire: Wire) {
        let name = ping.source_name;
        if self.members.table().find(name).is_none() {
            if !self.admission.as_ref().is_some_and(|it| it.refuses(name)) {
                self.push_pull.redial.on_unknown_prober(ping, from, wire);
            }
        } else if !self.events.buffer.has_joined() {
            self.push_pull.exchange_soon(&mut self.cx);
        }
    }

    /// Starts a push/pull with a member that has answered to its name, if one is still needed.
    pub(super) fn on_identified(
        &mut self,
        purpose: Purpose,
        name: &Name,
        (addr, wire): (SocketAddr, Wire),
    ) {
        let streams = &mut self.transport.streams;
        let status = self.members.named(name.into()).map(|it| it.status());
        let is_lost = purpose != Purpose::Reconnect || status.is_none_or(|it| it == Status::Failed);
        let limit = max_exchanges(&self.members);
        let is_early = purpose == Purpose::Reconnect && self.batcher.awaits_refutations(&self.cx);
        if is_lost && !is_early && self.cx.is_running() && streams.count(purpose) < limit {
            streams.dial(Role::Sync { purpose, wire }, addr, &mut self.cx);
        } else {
            self.on_dial_ended(purpose, addr, None);
        }
    }

    /// Handles the end of a push/pull that this node started; `None` if it was not needed.
    pub(super) fn on_dial_ended(
        &mut self,
        purpose: Purpose,
        peer: SocketAddr,
        result: Option<Result<Wire, StreamFailure>>,
    ) {
        match (purpose, result) {
            (Purpose::Join(id), _) => {
                self.push_pull.joins.on_result(id, peer, result);
                self.advance_joins(false);
            }
            (Purpose::Seed, Some(result)) => {
                self.push_pull.redial.on_seed_result(peer, result, &self.cx)
            }
            _ => {}
        }
    }
}
