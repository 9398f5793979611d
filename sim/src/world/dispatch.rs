//! The main loop: takes entries from the queue, delivers them, and applies the nodes' actions.

use std::mem;
use std::net::SocketAddr;

use serf_core::{Action, CommandId, Event, Instant, Outcome};
use xxhash_rust::xxh3::xxh3_64;

use super::World;
use super::hosting::Notice;
use super::{Checks, What};
use crate::engine::event::{Occurrence, Planned};
use crate::engine::trace::Entry;
use crate::hosts::{Host, State};

impl World {
    /// Processes all entries that are due by `stop`.
    pub(super) fn run_due(&mut self, stop: u64) {
        if self
            .observers
            .checks
            .as_deref()
            .is_some_and(Checks::follow_transit)
        {
            return self.run_due_observed(stop);
        }
        while let Some(occurrence) = self.engine.pop_until(stop) {
            if let Some(Occurrence::Wake { node } | Occurrence::Datagram { to: node, .. }) =
                self.engine.queue.likely_next()
            {
                self.hosts[*node as usize].prefetch();
            }
            self.dispatch(occurrence);
        }
    }

    /// Like [`run_due`](Self::run_due), and reports arrivals. As a loop of its own, it costs other runs nothing.
    #[cold]
    fn run_due_observed(&mut self, stop: u64) {
        while let Some(occurrence) = self.engine.pop_until(stop) {
            if let Occurrence::Datagram {
                from,
                to,
                payload: bytes,
            } = &occurrence
            {
                let from = *from as usize;
                self.observe(*to as usize, What::Arrived { from, bytes });
            } else {
                self.observe(self.len(), What::Due);
            }
            self.dispatch(occurrence);
        }
    }

    // Inlined with its callees: for the most frequent entries, calls cost as much as the work.
    #[inline(always)]
    fn dispatch(&mut self, occurrence: Occurrence) {
        let (receiver, ticked) = match occurrence {
            Occurrence::Wake { node } => (self.sockets().wake(node as usize), true),
            Occurrence::Datagram { from, to, payload } => {
                let (from, to) = (from as usize, to as usize);
                let receiver = self.sockets().receive_datagram(from, to, payload, false);
                (receiver, false)
            }
            other => return self.dispatch_rare(other),
        };
        if let Some(node) = receiver {
            self.drain_inline(node, ticked);
        }
    }

    #[inline(never)]
    pub(super) fn dispatch_rare(&mut self, occurrence: Occurrence) {
        self.engine.set_sender(None);
        self.observers.truth_changed |= matches!(occurrence, Occurrence::Planned(_));
        match occurrence {
            #[cfg(feature = "internal")]
            own if self.is_of_application(&own) => self.carry_for_application(&own),
            Occurrence::Transmit { connection, to } => self.sockets().wake_sender(connection, to),
            Occurrence::Work { node } => self.finish_slow_input(node as usize),
            Occurrence::Planned(planned) => self.carry_out(*planned),
            input => self.deliver(input, false),
        }
    }

    pub(super) fn carry_out(&mut self, planned: Planned) {
        match planned {
            Planned::Once(op) => self.apply(op),
            Planned::Begin { id, op } => {
                self.is_negligible = self.lasting.begin(id, op.clone(), self.is_negligible);
                self.apply(op);
            }
            Planned::End { id, op } => {
                if let Some((op, is_negligible)) = self.lasting.end(id, op) {
                    self.is_negligible = is_negligible;
                    self.apply(op);
                }
            }
            Planned::Negligible(planned) => {
                self.is_negligible = true;
                self.carry_out(*planned);
                self.is_negligible = false;
            }
        }
    }

    fn deliver(&mut self, input: Occurrence, queued: bool) {
        if let Some(node) = self.sockets().receive(input, queued) {
            self.drain(node, false);
        }
    }

    /// Ticks a running node if its deadline has passed.
    pub(super) fn tick_if_due(&mut self, node: usize) {
        let host = &self.hosts[node];
        if host.state == State::Running && host.alarm.deadline() <= self.now() {
            self.tick(node);
        }
    }

    fn tick(&mut self, node: usize) {
        self.hosts[node].tick(self.engine.now());
        self.hosts[node].usage.ticks += 1;
        self.engine.record(Entry::Tick, node, 0);
        self.drain(node, true);
    }

    /// Delivers the input that a slow processor has spent its time on.
    fn finish_slow_input(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        host.working = false;
        // The operation that changed the host in the meantime handles the backlog.
        if !host.is_reading() || host.cpu.is_none() {
            return;
        }
        if let Some(input) = host.pop_backlog() {
            self.network.faults.slow_inputs += u64::from(host.slowed);
            self.deliver(input, true);
        }
        if self.hosts[node].take_due_tick() {
            self.tick(node);
        }
        self.hosts[node].start_work(node, &mut self.engine, &self.network.streams);
    }

    /// Delivers the backlog of a node that can read again, in parts with a tick between them.
    pub(super) fn read_backlog(&mut self, node: usize) {
        let host = &mut self.hosts[node];
        if host.cpu.is_some() && !host.backlog.is_empty() {
            host.tick_due = host.alarm.deadline() <= self.engine.now();
            return host.start_work(node, &mut self.engine, &self.network.streams);
        }
        let mut backlog = host.take_backlog();
        self.network.faults.late_inputs += backlog.len() as u64;
        loop {
            for input in backlog.drain(..backlog.len().min(Host::INPUTS_PER_WAKE)) {
                self.sockets().receive(input, true);
            }
            // Draining first updates the deadline.
            self.drain(node, false);
            self.tick_if_due(node);
            if backlog.is_empty() {
                return;
            }
        }
    }

    /// Applies a node's actions until it waits.
    pub(super) fn drain(&mut self, node: usize, ticked: bool) {
        self.drain_inline(node, ticked);
    }

    #[inline(always)]
    fn drain_inline(&mut self, node: usize, ticked: bool) {
        assert!(self.network.buffers.next.is_empty());
        while let Some(running) = self.hosts[node].running() {
            let action = running.poll_action(&mut self.network.buffers.next);
            match action {
                // These two own nothing, but the compiler would still call the drop glue.
                Action::SendDatagram { to } => {
                    mem::forget(action);
                    self.send_datagram(node, to);
                }
                Action::Wait(until) => {
                    mem::forget(action);
                    if self.wait(node, until, ticked) {
                        break;
                    }
                    return;
                }
                // A batch causes thousands of these.
                Action::Event(ref event @ (Event::Member(_) | Event::Suspected { .. }))
                    if !self.hosts.has_application =>
                {
                    self.note_event(node, event);
                }
                // The application's verdict must precede the next action. It then resumes the drain.
                Action::Event(event @ Event::Newcomer(_)) if !self.hosts[node].has_rule => {
                    return self.emit(node, event);
                }
                other => self.perform_rare(node, other),
            }
        }
        self.hosts[node].persist(self.engine.now());
        if self.hosts[node].watched {
            self.notify(node, Notice::Ready);
        }
    }

    #[inline(always)]
    fn send_datagram(&mut self, from: usize, to: SocketAddr) {
        let bytes = self.network.buffers.take_written();
        let len = bytes.len() as u64;
        self.engine.record(Entry::SendDatagram, from, len);
        self.engine.trace.number(xxh3_64(&bytes));
        self.observe(from, What::Datagram { to, bytes: &bytes });
        self.sockets().send_datagram(from, to, bytes);
    }

    /// Sets a node's alarm. Returns whether its files or its application await the end of the drain.
    #[inline(always)]
    fn wait(&mut self, node: usize, until: Option<Instant>, ticked: bool) -> bool {
        let number = until.map_or(u64::MAX, Instant::as_nanos);
        self.engine.record(Entry::Wait, node, number);
        let host = &mut self.hosts[node];
        let until = until.map(|until| host.clock.world(until));
        host.alarm.set(until, &mut self.engine.queue, node as u32);
        let persists = host.disk.is_some() || host.journal.is_some() || host.watched;
        self.observe(node, What::Waits { until, ticked });
        if until.is_none() {
            self.stop(node, State::Left);
            self.notify(node, Notice::Stopped);
        }
        persists
    }

    #[inline(never)]
    fn perform_rare(&mut self, node: usize, action: Action) {
        if self.hosts.has_application && self.is_external(node, &action) {
            let bytes = mem::take(&mut self.network.buffers.next);
            return self.notify(node, Notice::Action(action, bytes));
        }
        match action {
            Action::SendDatagram { .. } | Action::Wait(_) => {}
            Action::OpenStream { id, to } => {
                self.engine.record(Entry::OpenStream, node, id.as_u64());
                self.observe(node, What::Dialled { to });
                self.sockets().open_stream(node, id, to);
            }
            Action::WriteStream { id } => {
                let bytes = self.network.buffers.take_written();
                self.engine.record(Entry::WriteStream, node, id.as_u64());
                self.engine.trace.number(xxh3_64(&bytes));
                if let Some(to) = self.sockets().count_write(node, id, bytes.len()) {
                    self.observe(node, What::Streamed { to, bytes: &bytes });
                }
                self.sockets().write_stream(node, id, bytes);
            }
            Action::CloseStream { id, abort } => {
                self.engine.record(Entry::CloseStream, node, id.as_u64());
                self.sockets().close_stream(node, id, abort);
            }
            Action::Event(event) => self.emit(node, event),
            Action::Answer { query, answer } => {
                self.engine.record(Entry::Answer, node, query.id.into());
                let answered = What::Answered {
                    query,
                    answer: &answer,
                };
                self.observe(node, answered);
                if self.hosts.has_application {
                    return self.forward(node, Action::Answer { query, answer });
                }
                self.hosts[node].answers.push((query, answer));
            }
            Action::QueryEnded { query, summary } => {
                self.engine.record(Entry::QueryEnded, node, query.id.into());
                self.hosts[node].ended_queries.push((query, summary));
                self.forward(node, Action::QueryEnded { query, summary });
            }
            Action::Done { id, outcome } => self.complete(node, id, outcome),
        }
    }

    /// Returns `true` if an action concerns a stream whose peer is not a host.
    fn is_external(&self, node: usize, action: &Action) -> bool {
        match action {
            Action::OpenStream { to, .. } => self.node_at(*to).is_none(),
            Action::WriteStream { id } | Action::CloseStream { id, .. } => {
                !self.hosts[node].streams.contains_key(id)
            }
            _ => false,
        }
    }

    fn emit(&mut self, node: usize, event: Event) {
        let is_answered = matches!(event, Event::Newcomer(_)) && self.hosts[node].has_rule;
        match &event {
            Event::ResolveSeeds => self.hosts.resolve_seeds(node, self.engine.now()),
            event => self.note_event(node, event),
        }
        if self.hosts.has_application && !is_answered {
            self.forward(node, Action::Event(event));
        }
    }

    #[inline(never)]
    fn note_event(&mut self, node: usize, event: &Event) {
        self.engine.record(Entry::Event, node, 0);
        self.engine.trace.event(event);
        match event {
            Event::Newcomer(member) if self.hosts[node].has_rule => {
                let refused = self.refuses(node, member.name());
                self.hosts[node].judge_newcomer(member.name(), refused, self.engine.now());
            }
            Event::Request(request) if !self.hosts.has_application => {
                self.hosts.requests.push((node, request.clone()));
            }
            _ => {}
        }
        let now = self.now();
        let answering = self.hosts.answering;
        let host = &mut self.hosts[node];
        if answering && let Event::Query(query) = event {
            host.respond_with_name(query.key, now);
        }
        if let Some(disk) = &mut host.disk {
            disk.event(event, now);
        }
        self.observers.views_changed |= matches!(event, Event::Member(_));
        self.observe(node, What::Event(event));
    }

    fn complete(&mut self, node: usize, id: CommandId, outcome: Outcome) {
        self.engine.record(Entry::Done, node, id.as_u64());
        match &outcome {
            Outcome::Join { contacted, .. } if contacted.is_empty() => self.retry_join(node),
            Outcome::Join { contacted, .. } => {
                for addr in contacted {
                    // During a slow join, a node of another cluster can take over the address.
                    if let Some(other) = self.node_at(*addr)
                        && self.is_together(node, other)
                    {
                        self.hosts.clusters.join(node, other);
                    }
                }
                self.hosts[node].rejoin.seeds.clear();
                self.hosts[node].rejoin.joined = Some(true);
            }
            Outcome::Spread { complete: true, .. }
                if self.node(node).is_some_and(|it| it.is_stopped()) =>
            {
                self.observe(node, What::LeftCompletely);
            }
            &Outcome::Sent(result) => self.observe(node, What::MessageEnded { id, result }),
            Outcome::Replied(reply) => {
                let result = reply.clone().map(drop);
                self.observe(node, What::MessageEnded { id, result });
            }
            _ => {}
        }
        if self.hosts.has_application {
            // An application sends too many messages to keep their outcomes.
            if !matches!(outcome, Outcome::Sent(_) | Outcome::Replied(_)) {
                self.hosts[node].outcomes.push((id, outcome.clone()));
            }
            return self.forward(node, Action::Done { id, outcome });
        }
        self.hosts[node].outcomes.push((id, outcome));
    }
}
