//! One participant of the cluster: the place that knows all the others.
//!
//! A node is made of a few parts. Each owns its state, and none calls another:
//!
//! | part | owns | answers |
//! |---|---|---|
//! | `cx` | the time, settings, timers, outbox | what every part may use |
//! | `members` | the members, suspicions | what is believed of whom, and what has changed in that |
//! | `detector` | the probe under way, local health | whom to probe, and who did not answer |
//! | `dissemination` | what is still to be told | what goes into a packet, and when the next one goes out |
//! | `anti_entropy` | joins, seeds, signs of a cut | with whom to exchange state, and when |
//! | `serf` | clocks, events, queries, keys | Serf's layer |
//! | `direct` | messages to one member | whether they have arrived |
//! | `admission` | who waits to be admitted, or was refused | whether somebody may be a member |
//! | `transport` | the envelope, streams | bytes in, bytes out |
//!
//! `Node` has them work together. A message passes from `transport` to [`Node::on_message`], and from
//! there to one part. What changes by it comes back as a value, and [`Node::changed`] decides what that
//! sets off. `docs/protocol.md` tells the lives of a probe, of an announcement, of an event and of a
//! leave as they pass through here.
//!
//! - `mod` (this file): construction, datagrams, who gets a message
//! - `changed`: what a change of beliefs sets off
//! - `batch`: fetching by stream what is too much for packets
//! - `tick`, `timers`: all deadlines of a node, in one table
//! - `commands`, `leave`: join, force-leave, tags; leaving
//! - `digests`: comparing with each probe what two nodes hold
//! - `merge`: what is taken from an exchange of state
//! - `state`: what each node says beyond its tags, which is spread and exchanged by itself
//! - `view`: what applications may ask
//! - `restore`: going on after a restart
//! - `recording`, `checkpoint`: keeping a journal; saving a whole node, with which each later file
//!   of a journal begins
//! - `prefetch`: fetching memory early, for processes with thousands of nodes
//! - `twin`: nodes that know each other without having joined, for simulations

mod admission;
mod anti_entropy;
mod batch;
mod changed;
mod checkpoint;
mod commands;
mod cx;
mod detector;
mod digests;
mod direct;
mod dissemination;
mod leave;
mod members;
mod merge;
mod prefetch;
mod recording;
mod restore;
mod serf;
mod state;
#[cfg(test)]
mod tests;
mod tick;
mod timers;
mod transport;
mod twin;
mod view;

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use ::serde::{Deserialize, Serialize};

use self::admission::Admission;
use self::anti_entropy::AntiEntropy;
use self::cx::{Cx, Phase};
use self::detector::{Acked, Detector};
use self::direct::Direct;
use self::dissemination::Dissemination;
use self::leave::Leave;
use self::members::{Change, Heard, Members};
use self::serf::Serf;
use self::state::States;
use self::timers::Timer;
use self::transport::Transport;
use self::transport::outbox::Output;
use self::transport::wires::Dest;
use crate::config::{Identity, Params};
use crate::error::CommandError;
use crate::event::{Cause, MemberEventKind};
use crate::journal::{Input, Tape};
use crate::member::{Name, Profile};
use crate::message::{Accusation, Ack, Alive, IndirectPing, Message, Ping, RawName, SerfMessage};
use crate::rng::{Purpose, Rng};
use crate::serf::intent::Intent;
use crate::swim::accuser::Accuser;
use crate::swim::pool::ProfilePool;
use crate::swim::record::{Record, State};
use crate::swim::table::Table;
use crate::tags;
use crate::time::{Instant, nanos};
use crate::wire::Wire;

/// Members that are dialled for others at once: each takes a file descriptor, and anybody may ask.
const MAX_KNOCKS: usize = 32;

/// One participant of the cluster. See the [crate documentation](crate) for how to drive it.
///
/// A clone is an independent copy that goes on from the same state; it shares the member table's
/// pages until one of the two writes to them.
///
/// The parts stand in this order in memory. What every input touches comes first and together, in each
/// part, too, which begins with a cache line of its own: in a world of ten thousand nodes one that is not
/// there costs more than the work.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub struct Node {
    #[serde(skip)]
    tape: Tape,
    /// None before there is any.
    states: Option<Box<States>>,
    /// None if everybody may be a member.
    admission: Option<Box<Admission>>,
    cx: Cx,
    detector: Detector,
    members: Members,
    transport: Transport,
    news: Dissemination,
    serf: Serf,
    repair: AntiEntropy,
    direct: Direct,
    leave: Option<Leave>,
}

impl Node {
    /// A node that knows only itself. It asks to be ticked from now on.
    ///
    /// `seed` decides every random choice: give each node of a cluster another one, and a node
    /// the same one only to repeat a run.
    ///
    /// # Errors
    /// [`CommandError::TagsTooLarge`]; [`CommandError::UnspecifiedAddress`] if others could not
    /// reach the address.
    pub fn new(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, CommandError> {
        let mut node = Self::unannounced(identity, params, seed, now)?;
        let me = node.cx.me;
        node.news.broadcast(me, Accuser::member(me), &mut node.cx);
        node.report(me, MemberEventKind::Join, Cause::Announced);
        Ok(node)
    }

    /// The same, but that it has nothing to tell, neither others nor its application.
    fn unannounced(
        identity: Identity,
        params: Params,
        seed: [u8; 32],
        now: Instant,
    ) -> Result<Self, CommandError> {
        let Identity {
            name,
            addr,
            tags,
            versions,
            label,
        } = identity;
        if addr.ip().is_unspecified() || addr.port() == 0 {
            return Err(CommandError::UnspecifiedAddress { addr });
        }
        let meta = tags::announce(&tags, versions, params.wires)?;
        let profile = Arc::new(Profile::new(name.clone(), addr, versions, &meta));

        let mut setup = Rng::new(seed, Purpose::Setup);
        let mut members = Members::new(Table::new(setup.next_u64()));
        let me = members.insert(Record::new(profile, 1, State::Alive, now));
        let mut phase_in = |interval: Duration| {
            now + Duration::from_nanos(setup.below(nanos(interval).saturating_add(1)))
        };
        let probe = phase_in(params.probe_interval);
        let reap = phase_in(params.reap_interval);
        let mut periodic = |interval: Duration| match interval.is_zero() {
            true => Instant::FAR_FUTURE,
            false => phase_in(interval),
        };
        let push_pull = periodic(params.push_pull_interval);
        let reconnect = periodic(params.reconnect_interval);
        let gossip = phase_in(params.gossip_interval);
        // An answer to an earlier run of this node is not mistaken for one to this run.
        let first_seq = setup.next_u32() >> 1;
        // Nor are messages of two runs mixed up, even if they have the same seed.
        let first_message = setup.next_u64().wrapping_add(now.as_nanos() << 20);

        let mut cx = Cx::new(params, name, addr, me, first_seq, now);
        cx.timers.set(Timer::Probe, probe);
        cx.timers.set(Timer::Reap, reap);
        cx.timers.set(Timer::PushPull, push_pull);
        cx.timers.set(Timer::Reconnect, reconnect);
        Ok(Self {
            tape: Tape::default(),
            detector: Detector::new(&cx.params, seed),
            members,
            transport: Transport::new(label, Rng::new(seed, Purpose::Nonce)),
            news: Dissemination::new(gossip, seed),
            serf: Serf::new(&cx.params, seed),
            repair: AntiEntropy::new(&cx.params, seed),
            direct: Direct::new(first_message),
            admission: None,
            leave: None,
            states: None,
            cx,
        })
    }

    /// Draws member profiles from `pool` from now on, so that nodes in one process share them.
    #[must_use]
    pub fn with_pool(mut self, pool: ProfilePool) -> Self {
        self.members.share(pool);
        self
    }

    /// Takes in a datagram that came from `from`. Whatever is wrong with it is counted, see
    /// [`Counters`](crate::Counters). Never fires a timer.
    #[inline]
    pub fn handle_datagram(&mut self, from: SocketAddr, bytes: &[u8], now: Instant) {
        self.tape
            .input(Some(now), || Input::Datagram { from, bytes });
        self.cx.advance(now);
        if self.cx.phase == Phase::Stopped {
            return;
        }
        self.receive(from, bytes);
        // It belongs to a message of the same packet, or to none.
        self.repair.heard = None;
        self.repair.send_corrections(&mut self.cx);
    }

    // Always inlined into the loop of either wire: handing a message over costs as much as reading it.
    #[inline(always)]
    fn on_message(&mut self, from: SocketAddr, wire: Wire, message: &Message<'_>) {
        match message {
            Message::Ping(ping) => self.on_ping(from, wire, ping),
            Message::Ack(ack) => self.on_ack(wire, ack),
            Message::IndirectPing(ping) => self.on_indirect_ping(from, wire, ping),
            Message::Nack(nack) => self.detector.on_nack(nack.seq, &mut self.cx),
            Message::Alive(alive) => self.on_alive(alive),
            Message::Suspect(accusation) => {
                self.on_suspect(accusation);
                if accusation.name == self.cx.name && self.members.table().all_extended() {
                    let from = Some(Dest::stranger(from, wire));
                    self.repair
                        .correct(accusation, from, &self.members, &mut self.cx);
                }
            }
            Message::Dead(accusation) => {
                let from = self
                    .cx
                    .answer_to(&self.members, accusation.from, from, wire);
                self.on_dead(accusation, Some(from));
            }
            Message::Serf(message) => self.on_serf_message(wire, message),
            Message::Digest(digest) => self.repair.heard = Some(*digest),
            Message::Direct(message) => self.on_direct(message),
            Message::DirectAck(id) => self.end_message(*id, Ok(())),
            Message::StateDigest(digest) => self.on_state_digest(digest),
            Message::State(delta) => self.on_state(from, delta),
            Message::IndirectDial(dial) => self.on_indirect_dial(from, wire, dial),
            Message::Refused(refused) => self.detector.on_refused(refused.seq, from),
            Message::BatchOffer(holder) => self.on_batch_offer(*holder, from),
        }
    }

    fn on_serf_message(&mut self, wire: Wire, message: &SerfMessage<'_>) {
        match message {
            SerfMessage::LeaveIntent(leave) => {
                self.on_intent(leave.node, Intent::leave(leave.ltime), leave.prune);
            }
            SerfMessage::JoinIntent(join) => {
                self.on_intent(join.node, Intent::join(join.ltime), false);
            }
            SerfMessage::UserEvent(event) => self.on_user_event(event),
            SerfMessage::Query(query) => self.on_query(query),
            SerfMessage::QueryResponse(response) => self.on_response(response),
            SerfMessage::Relay(relay) => self.on_relay(wire, relay),
            SerfMessage::EventOffer(offer) => self.on_event_offer(offer),
            // It belongs on a stream, where the answer has room.
            SerfMessage::EventRequest(_) => self.cx.counters.dropped_malformed += 1,
        }
    }

    /// Somebody asks whether this node is there.
    #[inline]
    fn on_ping(&mut self, from: SocketAddr, wire: Wire, ping: &Ping<'_>) {
        let addressed = ping.target == self.cx.name || ping.target.as_bytes().is_empty();
        if !addressed {
            self.cx.counters.dropped_misdirected += 1;
            return;
        }
        let told = self.thought_gone(ping.source_name);
        let to = given_or(ping.source, from);
        let heard = self.repair.heard.take();
        if let Some(theirs) = heard {
            self.on_asker_digest(ping.source_name, to, theirs);
        }
        let to = self.cx.answer_to(&self.members, ping.source_name, to, wire);
        self.cx.push(Output::Ack {
            seq: ping.seq,
            to: Dest {
                extended: heard.is_some(),
                ..to
            },
            told,
            digest: heard.is_some(),
            forwarded: false,
        });
    }

    /// A member that pings although it is thought to be gone, or to be leaving, should hear that first
    /// of all: the buddy system, taken one step further.
    #[inline]
    fn thought_gone(&self, name: RawName<'_>) -> Option<Name> {
        let table = self.members.table();
        let gone = self.cx.params.lifeguard.buddy && table.len() > table.live();
        if !gone && table.leaving() == 0 {
            return None;
        }
        let record = table.get(table.find(name)?)?;
        let told = record.is_leaving() || (gone && !record.state().is_live());
        told.then(|| record.profile.name.clone())
    }

    /// Somebody asks this node to ping another one.
    fn on_indirect_ping(&mut self, from: SocketAddr, wire: Wire, ping: &IndirectPing<'_>) {
        let Self { cx, members, .. } = self;
        let requester = given_or(ping.source, from);
        let requester = cx.answer_to(members, ping.source_name, requester, wire);
        let target = cx.dest_named(members, ping.target, ping.target_addr, false);
        self.detector.on_indirect_ping(ping, requester, target, cx);
    }

    /// Somebody is refused connections by a member, and asks whether this node is, too.
    #[cold]
    fn on_indirect_dial(&mut self, from: SocketAddr, wire: Wire, dial: &IndirectPing<'_>) {
        let Self { cx, members, .. } = self;
        let streams = &mut self.transport.streams;
        // Only members are dialled, and only where this node knows them to be.
        let slot = members.table().find(dial.target);
        let target = slot.and_then(|slot| members.get(slot));
        let Some(target) = target.filter(|it| it.profile.addr == dial.target_addr) else {
            cx.counters.dropped_unknown_member += 1;
            return;
        };
        if streams.knocks() >= MAX_KNOCKS {
            cx.counters.refused_helper_probes += 1;
            return;
        }
        let requester = given_or(dial.source, from);
        let requester = cx.answer_to(members, dial.source_name, requester, wire);
        streams.knock(dial.seq, requester, target.profile.addr, cx);
    }

    #[inline]
    fn on_ack(&mut self, wire: Wire, ack: &Ack<'_>) {
        let heard = self.repair.heard.take();
        match self.detector.on_ack(ack.seq, &mut self.cx) {
            Acked::Direct { slot, sent } => {
                let serf = &mut self.serf;
                serf.hear_distance(slot, sent, wire, ack.payload, &mut self.cx);
                if let Some(theirs) = heard {
                    self.compare(slot, theirs, true);
                }
            }
            Acked::Indirect { stream } => {
                if let Some(stream) = stream {
                    self.transport.streams.abandon(stream, &mut self.cx);
                }
            }
            Acked::Helped => return,
            Acked::Unknown => {
                let rivals = self.take_rivals_ack(ack.seq);
                self.cx.counters.dropped_stale_acks += u64::from(!rivals);
                return;
            }
        }
        self.detector.adjust_health(-1, &mut self.cx);
    }

    #[inline(always)]
    fn on_alive(&mut self, alive: &Alive<'_>) {
        match self.members.hear(alive, &self.cx) {
            Heard::OldNews => {}
            Heard::Member(slot) => {
                let change = self.members.on_alive(slot, alive, &mut self.cx);
                self.changed(change);
            }
            Heard::Newcomer => self.on_newcomer(alive),
        }
    }

    #[inline(never)]
    fn on_newcomer(&mut self, alive: &Alive<'_>) {
        if let Some(name) = self.members.admissible(alive, &mut self.cx)
            && self.may_enter(&name, alive)
            && self.make_room()
        {
            let change = self.members.add(&name, alive, &mut self.cx);
            self.changed(change);
        }
    }

    fn on_suspect(&mut self, suspect: &Accusation<'_>) {
        let change = self.members.on_suspect(suspect, &mut self.cx);
        self.changed(change);
    }

    /// `from` is who told it in a packet of gossip.
    fn on_dead(&mut self, dead: &Accusation<'_>, from: Option<Dest>) {
        if let Some(admission) = &mut self.admission {
            admission.on_dead(dead, self.cx.now);
        }
        let change = self.members.on_dead(dead, &mut self.cx);
        match change {
            Change::Refuted => {
                let Self { cx, members, .. } = self;
                self.repair.correct(dead, from, members, cx);
            }
            Change::RefutedHere { .. } => {
                self.changed(change);
                self.come_back();
            }
            _ => self.changed(change),
        }
    }
}

/// Who asks says where to answer, if it knows.
fn given_or(given: SocketAddr, from: SocketAddr) -> SocketAddr {
    match given.port() != 0 && !given.ip().is_unspecified() {
        true => given,
        false => from,
    }
}
