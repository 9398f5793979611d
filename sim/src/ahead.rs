//! Nodes that go ahead, on other cores.
//!
//! No message arrives sooner than the shortest latency after it was sent. So what a node gets within
//! that time from now, and before anything else that concerns it, is in the queue already, and it can
//! deal with it at once ([`Errand`]). What it answers is carried out when the time of that input has
//! come, here, in the same order as if it had dealt with it only then: so nothing in a world depends on
//! how many cores there are.

use std::mem;

use serf_core::Instant;

use crate::agenda::Soon;
use crate::crew::Crew;
use crate::errand::{Errand, Input, Paper};
use crate::event::Occurrence;
use crate::host::State;
use crate::world::{NOBODY, World};

/// Nanoseconds that nodes go ahead at the most: beyond that, many have got something else before.
const MOST: u64 = 1_000_000;

/// The cores that a world may use.
#[derive(Debug)]
pub(crate) struct Ahead {
    crew: Crew,
    /// Errands that are about to be given, each with the number of its node.
    sheaf: Vec<(u32, Errand)>,
    /// To write on.
    papers: Vec<Paper>,
    /// Whether there is enough to do for more than one.
    pays: bool,
}

impl Ahead {
    /// None if there is only one.
    pub(crate) fn new(threads: usize) -> Option<Self> {
        let crew = Crew::new(threads.clamp(1, MOST_THREADS) - 1);
        (!crew.is_empty()).then(|| Self {
            crew,
            sheaf: Vec::new(),
            papers: Vec::new(),
            pays: false,
        })
    }
}

/// More are of no use.
const MOST_THREADS: usize = 64;

/// So many events are a round, after which it is looked at whether other cores help.
const ROUND: u64 = 4_096;

/// Other cores only help where nodes get so many bytes with each event, on average...
const HEAVY: u64 = 60;

/// ... and so many things happen within the reach of nodes.
const MANY: u64 = 2;

impl World {
    /// See [`Builder::threads`](crate::Builder::threads).
    pub(crate) fn use_threads(&mut self, count: usize) {
        self.ahead = Ahead::new(count);
    }

    /// Nanoseconds by which nodes may be ahead.
    pub(crate) fn reach(&self) -> u64 {
        self.network.shortest().min(MOST)
    }

    /// Has happen what is due at or before `stop`.
    pub(crate) fn run_due(&mut self, stop: u64) {
        let may = self.lets_go_ahead();
        let Some(mut ahead) = self.ahead.take_if(|_| may) else {
            self.run_in_turn(stop, u64::MAX);
            return;
        };
        let mut more = true;
        while more {
            let before = (self.now, self.occurrences, self.received);
            more = match ahead.pays {
                true => self.run_ahead(&mut ahead, stop),
                false => self.run_in_turn(stop, ROUND),
            };
            ahead.pays = self.pays(before);
        }
        self.ahead = Some(ahead);
    }

    /// Whether nothing looks at nodes that may be ahead.
    fn lets_go_ahead(&self) -> bool {
        let checks = self.checks.as_ref();
        self.reach() > 0 && checks.is_none_or(|checks| checks.are_local())
    }

    /// Whether so much has happened since then that it is worth to share it.
    fn pays(&self, (since, occurrences, received): (Instant, u64, u64)) -> bool {
        let events = self.occurrences - occurrences;
        let took = self.now.since(since).as_nanos() as u64;
        // What tests run is small, and has to be the same all the more.
        cfg!(test)
            || self.received - received > events * HEAVY && events * self.reach() > took * MANY
    }

    /// Has a round happen, or what is due at or before `stop`, while nodes go ahead. Answers whether it was
    /// a round.
    fn run_ahead(&mut self, ahead: &mut Ahead, stop: u64) -> bool {
        let mut events = 0;
        loop {
            let more = match events < ROUND {
                true => self.look_ahead(ahead, stop.min(self.halt)),
                false => self.agenda.next_near().is_some(),
            };
            let Some(soon) = self.agenda.pop_near().filter(|_| more) else {
                break;
            };
            self.now = Instant::from_nanos(soon.at);
            self.occurrences += 1;
            events += 1;
            match soon.ahead {
                true => self.catch_up(ahead, &soon.occurrence),
                false => self.happen(soon.occurrence),
            }
        }
        self.agenda.near_until(0);
        events >= ROUND
    }

    /// Brings near what comes within the reach of nodes from the next entry on, and sends them ahead.
    /// Answers whether anything is near.
    fn look_ahead(&mut self, ahead: &mut Ahead, stop: u64) -> bool {
        let next = match self.agenda.next_near() {
            // Handing over costs less for many at once, so some are let gather.
            Some(next) if self.agenda.near_beyond(next) > self.reach() / 4 * 3 => return true,
            Some(next) => next,
            None => {
                self.agenda.near_until(0);
                let Some((at, occurrence)) = self.agenda.pop_far(stop) else {
                    return false;
                };
                self.bring_near(at, false, occurrence);
                at
            }
        };
        // What was done from outside may have changed it.
        let reach = self.reach();
        if reach == 0 {
            return true;
        }
        let limit = next.saturating_add(reach - 1).min(stop);
        // What is done from outside may concern everybody.
        while !self.agenda.ends_planned() {
            let Some((at, mut occurrence)) = self.agenda.pop_far(limit) else {
                self.agenda.near_until(limit.saturating_add(1));
                break;
            };
            let errand = match ahead.sheaf.len() < ahead.crew.room() {
                true => self.errand(ahead, at, &mut occurrence),
                false => None,
            };
            let node = self.concerned(&occurrence);
            self.bring_near(at, errand.is_some(), occurrence);
            ahead.sheaf.extend(errand.map(|errand| (node, errand)));
        }
        // In a loop of its own the processor waits for the memory of all at once.
        for (node, errand) in &ahead.sheaf {
            self.hosts[*node as usize].said = errand.node.incarnation();
        }
        ahead
            .crew
            .give(ahead.sheaf.drain(..).map(|(_, errand)| errand));
        true
    }

    fn bring_near(&mut self, at: u64, ahead: bool, occurrence: Occurrence) {
        let node = self.concerned(&occurrence);
        if let Occurrence::Wake { node } = occurrence {
            self.hosts[node as usize].alarm.comes_near();
        }
        self.agenda.bring_near(Soon {
            at,
            node,
            ahead,
            occurrence,
        });
    }

    fn concerned(&self, occurrence: &Occurrence) -> u32 {
        match occurrence {
            Occurrence::Wake { node } | Occurrence::Work { node } => *node,
            Occurrence::Datagram { to, .. } => *to,
            Occurrence::Segment { connection, to } => {
                let node = self.streams.node(*connection, *to);
                node.map_or(NOBODY, |node| node as u32)
            }
            Occurrence::Planned(_) => NOBODY,
        }
    }

    /// Sends the node that this is about off with what it gets at that time, if it can deal with it at once.
    fn errand(
        &mut self,
        ahead: &mut Ahead,
        at: u64,
        occurrence: &mut Occurrence,
    ) -> Option<Errand> {
        let node = self.concerned(occurrence);
        let host = self.hosts.get(node as usize)?;
        let well = host.state == State::Running && !host.blocked && host.cpu.is_none();
        if !well || self.agenda.is_awaited(node) {
            return None;
        }
        let input = match occurrence {
            Occurrence::Wake { .. } => Input::Tick,
            Occurrence::Datagram { from, payload, .. } => {
                Input::Datagram(self.source_of(*from as usize), mem::take(payload))
            }
            Occurrence::Segment { connection, to } => self.stream_input(*connection, *to, at)?,
            _ => return None,
        };
        let host = &mut self.hosts[node as usize];
        let it = host.node.take()?;
        let mut paper = ahead.papers.pop().unwrap_or_default();
        if paper.unused.is_empty() {
            paper.unused.push(self.pool.take());
        }
        Some(Errand {
            node: it,
            input,
            now: host.clock.local(Instant::from_nanos(at)),
            paper,
        })
    }

    /// The time has come for what a node dealt with ahead of it.
    fn catch_up(&mut self, ahead: &mut Ahead, occurrence: &Occurrence) {
        let Errand {
            node: it,
            input,
            mut paper,
            ..
        } = ahead.crew.take_back();
        let node = self.concerned(occurrence) as usize;
        let ticked = matches!(occurrence, Occurrence::Wake { .. });
        it.prefetch();
        self.hosts[node].node = Some(it);
        match (occurrence, input) {
            (Occurrence::Datagram { from, .. }, Input::Datagram(_, payload)) => {
                self.note_datagram(*from as usize, node, payload.len());
                paper.keep(payload);
            }
            (Occurrence::Segment { connection, to }, input) => {
                self.note_segment(*connection, *to, &input);
            }
            _ => {
                self.hosts[node].alarm.ring();
                self.note_tick(node);
            }
        }
        let mut waits = None;
        for step in paper.steps.drain(..) {
            waits = self.carry_out(node, ticked, step.action, Some(step.written));
        }
        ahead.papers.push(paper);
        match waits {
            None => self.drain(node, ticked),
            Some(true) => self.write_down(node),
            Some(false) => {}
        }
    }
}
