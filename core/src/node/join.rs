//! Joining a cluster, and finding it again after a restart or a partition (wire-protocol reference,
//! sections 8.10 and 10.1).

use alloc::borrow::Cow;
use core::net::SocketAddr;

use super::Node;
use crate::action::CommandId;
use crate::error::CommandError;
use crate::journal::Input;
use crate::push_pull::redial::Seeds;
use crate::snapshot::{EventCursors, State as Snapshot};
use crate::time::Instant;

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
        let id = self.dialler().join(addrs, replay, any)?;
        self.advance_joins(false);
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
        self.clocks().restore(snapshot);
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
        let id = self.dialler().rejoin()?;
        self.advance_joins(false);
        Ok(id)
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
}
