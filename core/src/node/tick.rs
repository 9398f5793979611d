//! Dispatches timers.

use core::time::Duration;

use super::Node;
use crate::context::Phase;
use crate::context::budget::Site;
use crate::context::timers::Timer;
use crate::event::Cause;
use crate::journal::Input;
use crate::membership::Source;
use crate::membership::accusations::Silent;
use crate::membership::suspicion::verdicts::Sampled;
use crate::membership::suspicion::verify::Expiry;
use crate::probe::Step;
use crate::time::Instant;

impl Node {
    /// Fires the timers that are due at `now`.
    ///
    /// Call this at the deadline from [`Action::Wait`](crate::Action::Wait); extra calls are
    /// harmless. Pass in pending socket data first, so that a late wake-up does not cause false
    /// timeouts.
    #[inline]
    pub fn handle_tick(&mut self, now: Instant) {
        self.begin_input(now, || Input::Tick);
        if self.cx.phase == Phase::Stopped {
            return;
        }
        let now = self.cx.now;
        let late = self.check_for_overdue_timer();
        self.compensate_stall(late);
        let mut from = 0;
        while let Some((timer, next)) = self.cx.timers.take_due(from, now) {
            self.on_timer(timer);
            from = next;
        }
    }

    #[inline(always)]
    fn on_timer(&mut self, timer: Timer) {
        match timer {
            Timer::Probe if self.cx.is_running() => {
                self.detector.begin_probe(&self.members, &mut self.cx);
            }
            Timer::Gossip => self.gossip(),
            other => self.on_rare_timer(other),
        }
    }

    #[inline(never)]
    fn on_rare_timer(&mut self, timer: Timer) {
        let Self { cx, members, .. } = self;
        let streams = &mut self.transport.streams;
        match timer {
            Timer::Probe | Timer::Gossip => {}
            Timer::Suspicion => self.expire_suspicions(),
            Timer::ProbeTimeout => {
                self.on_probe_timeout();
                self.repair_handler().keep_comparing();
            }
            Timer::ProbeEnd => self.end_probe(),
            Timer::Overdue => self.suspect_overdue(),
            Timer::Nack => self.detector.send_nacks(cx),
            Timer::HelperProbe => self.detector.expire_helping(cx),
            Timer::Stream => self.expire_streams(),
            Timer::Batch => {
                let broadcast = &mut self.broadcast;
                let gossip = &mut self.gossip;
                self.batcher.on_timer(members, broadcast, gossip, cx);
            }
            Timer::PushPull => self.push_pull(),
            Timer::Join => self.advance_joins(true),
            Timer::Redial => self.push_pull.redial.on_timer(members, streams, cx),
            Timer::Reap => self.reap(),
            Timer::Broadcast => self.expire_awaited(),
            Timer::Prune => self.expire_prunes(),
            Timer::Query => self.expire_queries(),
            Timer::Reminder => self.query_handler().remind(),
            Timer::Direct => {
                self.direct
                    .on_timer(members, &mut self.transport, &mut self.broadcast, cx);
            }
            Timer::State => self.states.expire_states(members, cx),
            Timer::LargeEvent => self.legacy.gateway.sync(members, streams, cx),
            Timer::Link => {
                self.expire_links();
                self.spreader().flush_state();
            }
            Timer::Replan => self.broadcast.replan(cx),
            Timer::Ack => self.broadcast.acks.release(cx),
            Timer::Path => {
                if self.paths.on_timer(members, cx) {
                    self.search_for_failing_links();
                }
            }
            Timer::Tunnel => {
                self.transport.expire_tunnels(cx);
                self.transport.kept.expire(cx);
            }
            Timer::Census => self.advance_census(),
            Timer::Gap => self.repair_gaps(),
            Timer::CatchUp => self.repair_handler().catch_up(),
            Timer::Compare => self.repair_handler().keep_comparing(),
            Timer::Depart => self.advance_departure(),
            Timer::Stop => self.stop(),
        }
    }

    /// Returns how long the first timer has been due, and counts that against this node's health. An overloaded node reads
    /// many datagrams between two ticks, so those check it too.
    #[inline]
    pub(super) fn check_for_overdue_timer(&mut self) -> Duration {
        let due = self.cx.timers.first();
        if self.cx.now <= due {
            return Duration::ZERO;
        }
        if self.cx.on_overdue_timer(due) {
            self.share_delays();
        }
        self.cx.now.since(due)
    }

    /// Extends suspicions by the duration of a stall, during which refutations could not be
    /// received. A stall also lowers local health.
    #[inline]
    fn compensate_stall(&mut self, late: Duration) {
        if late < self.cx.params.probe_interval || !self.cx.params.lifeguard.suspicion {
            return;
        }
        self.cx.counters.stalls += 1;
        self.detector.adjust_health(1, &mut self.cx);
        self.members.postpone_suspicions(late, &mut self.cx);
    }

    /// Marks suspects as dead if they have not refuted in time.
    fn expire_suspicions(&mut self) {
        let is_large = self.uses_batches();
        self.members.stop_awaiting_verdicts(is_large, &mut self.cx);
        while let Some(expiry) = self.members.expire_suspicion(&mut self.cx) {
            match expiry {
                Expiry::Verdict(verdict) => {
                    self.batcher
                        .send_verdict(verdict, &self.members, &mut self.cx);
                }
                Expiry::Failed(change, source, sampled) => {
                    self.changed(change, source);
                    if let Some(sampled) = sampled {
                        self.accept_sampled(sampled);
                    }
                }
            }
        }
    }

    /// Marks the suspects as failed whose sample has not answered in its last round.
    fn accept_sampled(&mut self, sampled: Sampled) {
        for verdict in sampled.verdicts {
            let change = self.members.accept(verdict, sampled.by, &mut self.cx);
            self.changed(change, Source::Cluster);
        }
    }

    /// Repeats a ping that has timed out, or starts indirect probes and a stream ping.
    fn on_probe_timeout(&mut self) {
        let is_large = self.uses_batches();
        let Self { cx, members, .. } = self;
        if self.detector.waits_for_lag(members, cx) {
            return;
        }
        let target = self.detector.target().and_then(|slot| members.get(slot));
        if let Some(target) = target {
            let site = Site::at(target.profile.position);
            self.paths.on_timeout(target.profile.addr, site, cx);
        }
        // Unless there is a sign of a partition, the member is probably pausing, and a search would be wasted.
        if self.paths.has_detours()
            && let Some(target) = self.detector.target()
        {
            self.paths.on_silent(target, members, cx);
        }
        let step = self.detector.on_timeout(is_large, members, cx);
        match step {
            Step::Wait => return,
            Step::Dial => {}
            Step::AskHelpers => self.detector.ask_helpers(members, cx),
        }
        if let Some(target) = target {
            self.transport.envelope.on_timeout(target.profile.addr, cx);
        }
        let streams = &mut self.transport.streams;
        self.detector.dial(members, streams, cx);
        // A refusal takes one round trip. After a brief cut, the kernel would repeat the handshakes of all nodes at once.
        if let Some(stream) = self.detector.stream().filter(|_| step == Step::Dial) {
            streams.set_deadline(stream, cx.now + cx.params.probe_timeout, cx);
        }
    }

    /// Suspects the probed member if no ack has arrived.
    fn end_probe(&mut self) {
        self.close_probe_stream();
        let is_large = self.uses_batches();
        let Self { cx, members, .. } = self;
        if let Some(silent) = self.detector.end_probe(is_large, members, cx) {
            self.search_before_suspicion(silent);
            self.suspect(silent);
        }
    }

    /// Cancels the probe in flight and its stream.
    pub(super) fn abandon_probe(&mut self) {
        self.close_probe_stream();
        self.detector.abandon_probe(&mut self.cx);
    }

    /// Closes the stream of the probe in flight.
    pub(super) fn close_probe_stream(&mut self) {
        if let Some(stream) = self.detector.take_stream() {
            self.transport.streams.abandon(stream, &mut self.cx);
        }
    }

    fn suspect_overdue(&mut self) {
        while let Some(mut silent) = self.detector.expire_overdue(&self.members, &mut self.cx) {
            // A small cluster waits only because the network may be at fault, so that silence does not count.
            if !self.uses_batches() {
                silent.overdue_for = Duration::ZERO;
            }
            self.search_before_suspicion(silent);
            self.suspect(silent);
        }
    }

    /// Suspects the members that a minority does not reach. It cannot expect confirmations.
    fn advance_census(&mut self) {
        for slot in self.detector.advance_census(&self.members, &mut self.cx) {
            self.suspect(Silent {
                slot,
                refused: false,
                overdue_for: Duration::ZERO,
            });
            self.members.hasten_suspicion(slot, &mut self.cx);
        }
    }

    fn search_before_suspicion(&mut self, silent: Silent) {
        if !silent.refused {
            self.paths
                .on_silent(silent.slot, &self.members, &mut self.cx);
        }
    }

    fn suspect(&mut self, silent: Silent) {
        let change = self.members.on_failed_probe(silent, &mut self.cx);
        self.changed(change, Source::Local);
    }

    fn gossip(&mut self) {
        if !self.gossip.gossip(&self.members, &mut self.cx) {
            self.members.rest();
        }
    }

    /// Starts a push/pull with a random live member.
    fn push_pull(&mut self) {
        // Checksums do not cover the event clock, and gossiped events are refused if their time lags.
        let agreed = self.repair.has_agreed(&self.cx) && self.sends_by_tree();
        self.dialler().on_timer(agreed);
    }

    /// Removes members whose reap timeout has passed.
    fn reap(&mut self) {
        let at = self.cx.now + self.cx.params.reap_interval;
        self.cx.timers.set(Timer::Reap, at);
        self.queries.responder.expire(self.cx.now);
        if !self.gossip.has_updates() {
            self.members.rest();
        }
        self.broadcast.reap(&self.cx);
        self.cx.reap_delays();
        self.cx.reap_budgets();
        self.members.reap_flapping(&self.cx);
        let table = self.members.table();
        let is_gossiped = table.legacy() > 0 || !self.sends_by_tree();
        self.events
            .expire_gossip(table.live(), is_gossiped, &mut self.cx);
        let expired = self.members.expired(&self.cx);
        self.forget(&expired, &Cause::Expired);
    }

    /// Completes the commands whose broadcast has timed out.
    fn expire_awaited(&mut self) {
        while let Some(sent) = self.gossip.next_timed_out(&self.members, &mut self.cx) {
            self.on_sent(sent);
        }
    }

    /// Removes pruned members whose departure is due.
    fn expire_prunes(&mut self) {
        while let Some(name) = self.members.due_prune(&mut self.cx) {
            self.prune(&name);
        }
    }

    /// Retransmits on the links, and looks for paths to silent peers.
    fn expire_links(&mut self) {
        let Self { cx, members, .. } = self;
        for silent in self.broadcast.on_timer(members, cx) {
            // One lost packet is no reason to give up the only key that a peer may have.
            if silent.timeouts > 1 {
                self.transport.envelope.on_timeout(silent.addr, cx);
            }
            // A relay that passes only polls is as useless as a silent one. A direct path of that kind would win any search.
            let timeouts = match self.paths.is_relayed(silent.addr) {
                true => silent.failures,
                false => silent.timeouts,
            };
            let site = Site::at(silent.position);
            if self
                .paths
                .on_missed_ack(silent.addr, site, timeouts, members, cx)
                && let Some(slot) = self.broadcast.slot_of(silent.id, silent.position, members)
            {
                self.paths.on_link_timeout(slot, members, cx);
                if silent.loses_large_packets {
                    self.paths.pass_over_relay(silent.addr);
                }
            }
        }
    }

    /// Gives up old gaps, delivers the events behind them, and asks a peer for the other gaps.
    fn repair_gaps(&mut self) {
        self.repair_handler().give_up_gaps(None);
        self.spreader().deliver_events();
        self.repair_handler().request_gaps();
    }

    fn expire_queries(&mut self) {
        let now = self.cx.now;
        let name_lost = self.query_handler().end_queries_due(now);
        if name_lost {
            self.stop();
        }
    }
}
