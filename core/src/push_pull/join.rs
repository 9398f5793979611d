//! Joins in flight.
//!
//! A join dials a few seeds at first, and four times as many after each gossip interval, so that
//! dead seeds do not delay live ones.

use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::MAX_ROUTINE_DIALS;
use crate::action::{CommandId, Outcome, StreamFailure};
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::error::CommandError;
use crate::limits::MAX_COMMANDS;
use crate::membership::Members;
use crate::membership::fanout::Fanout;
use crate::transport::streams::{Role, Streams};
use crate::wire::Wire;

/// Seeds that one join accepts.
pub(crate) const MAX_SEEDS: usize = 1024;

/// What a join was asked to do.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct JoinMode {
    /// Deliver the cluster's earlier user events, too.
    pub(crate) replay: bool,
    /// Complete soon after a peer has answered, without waiting for the other seeds.
    pub(crate) any: bool,
    /// The node had never been in a cluster when the join began.
    pub(crate) is_first: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Join {
    pub(crate) id: CommandId,
    pub(crate) mode: JoinMode,
    /// Seeds still to be dialled, in reverse order.
    waiting: Vec<(SocketAddr, Role)>,
    in_flight: usize,
    /// The limit on `in_flight`.
    fanout: Fanout,
    contacted: Vec<SocketAddr>,
    failed: Vec<(SocketAddr, StreamFailure)>,
}

impl Join {
    pub(crate) fn succeeded(&self) -> bool {
        !self.contacted.is_empty()
    }

    /// Returns the addresses that were tried, those that answered first.
    pub(crate) fn tried(&self) -> impl Iterator<Item = SocketAddr> {
        let failed = self.failed.iter().map(|(addr, _)| addr);
        self.contacted.iter().chain(failed).copied()
    }

    /// Completes the command.
    pub(crate) fn complete(self, cx: &mut Cx) {
        let outcome = Outcome::Join {
            contacted: self.contacted,
            failed: self.failed,
        };
        cx.done(self.id, outcome);
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Joins(Vec<Join>);

impl Joins {
    /// Checks whether a join with this many seeds may begin.
    pub(crate) fn check(&self, count: usize) -> Result<(), CommandError> {
        match count {
            0 => Err(CommandError::NoSeeds),
            _ if count > MAX_SEEDS => Err(CommandError::TooManySeeds {
                count,
                limit: MAX_SEEDS,
            }),
            _ if self.0.len() >= MAX_COMMANDS => Err(CommandError::Busy {
                limit: MAX_COMMANDS,
            }),
            _ => Ok(()),
        }
    }

    /// Adds a join. Call [`advance`](Self::advance) afterwards.
    pub(crate) fn begin(&mut self, id: CommandId, mode: JoinMode, seeds: Vec<(SocketAddr, Role)>) {
        self.0.push(Join {
            id,
            mode,
            waiting: seeds.into_iter().rev().collect(),
            in_flight: 0,
            fanout: Fanout::new(),
            contacted: Vec::new(),
            failed: Vec::new(),
        });
    }

    pub(crate) fn any(&self, test: impl Fn(JoinMode) -> bool) -> bool {
        self.0.iter().any(|join| test(join.mode))
    }

    /// Records the result of a dial; `None` if the peer answered but was not needed.
    pub(crate) fn on_result(
        &mut self,
        id: CommandId,
        seed: SocketAddr,
        result: Option<Result<Wire, StreamFailure>>,
    ) {
        if let Some(join) = self.0.iter_mut().find(|join| join.id == id) {
            join.in_flight -= 1;
            match result {
                Some(Ok(_)) => join.contacted.push(seed),
                Some(Err(failure)) => join.failed.push((seed, failure)),
                None => {}
            }
        }
    }

    /// Dials further seeds and returns the completed joins. `on_timer` is true for [`Timer::Join`].
    pub(crate) fn advance(
        &mut self,
        on_timer: bool,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) -> Vec<Join> {
        let completed = self.0.extract_if(.., |join| {
            // A node among its own seeds answers itself.
            let answered = join.succeeded() && members.table().live() > 1;
            let satisfied = answered && join.mode.any;
            if on_timer {
                join.fanout.widen();
                if answered {
                    join.fanout.limit_to(MAX_ROUTINE_DIALS);
                }
            }
            while !satisfied
                && join.in_flight < join.fanout.peers()
                && let Some((addr, role)) = join.waiting.pop()
            {
                join.in_flight += 1;
                streams.dial(role, addr, cx);
            }
            join.in_flight == 0 || satisfied && on_timer
        });
        let completed = completed.collect();
        if self
            .0
            .iter()
            .any(|it| it.mode.any || !it.waiting.is_empty())
        {
            let at = cx.now + cx.params.gossip_interval;
            cx.timers.set_earlier(Timer::Join, at);
        }
        completed
    }

    /// Completes all joins, because the node stops.
    pub(crate) fn end_all(&mut self, cx: &mut Cx) {
        for join in core::mem::take(&mut self.0) {
            join.complete(cx);
        }
    }
}
