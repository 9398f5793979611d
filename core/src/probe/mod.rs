//! Failure detection by probing (SWIM, section 3.1; Lifeguard, section IV.A; wire-protocol
//! reference, section 6.7).
//!
//! One member is pinged in each `probe_interval`, in turn. Without an ack within `probe_timeout`,
//! helpers ping it too, and a stream is tried. Without any ack by the end of the interval,
//! [`membership`](crate::membership) suspects it.
//!
//! - `awareness`: local health
//! - `contested`: members that may have moved, and are probed out of turn
//! - `overdue`: the wait before a large cluster is notified of a suspicion
//! - `census`, `outage`: noticing that most of the cluster is out of reach
//! - `round_trips`: what acks show about the delay of their senders
//! - `helper`: indirect probes for peers
//! - `refute`: direct replies to peers that accuse this node
//! - `lossy`: identifying members that lose packets

mod awareness;
mod census;
mod contested;
mod helper;
pub(crate) mod lossy;
mod outage;
mod overdue;
mod refute;
pub(crate) mod round_trips;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serf_derive::Saved;

use self::awareness::Awareness;
use self::census::Census;
use self::contested::Contested;
use self::helper::HelperProbe;
use self::overdue::Overdue;
use self::refute::Replies;
use crate::action::StreamId;
use crate::config::Params;
use crate::context::Cx;
use crate::context::delay::Place;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::event::Event;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::accusations::Silent;
use crate::membership::order::Order;
use crate::membership::table::record::{Record, State};
use crate::paths::Arrival;
use crate::rng::{Purpose, Rng};
use crate::sorted::SortedMap;
use crate::time::Instant;

/// The first gossip protocol version that supports nacks.
const NACK_SINCE: u8 = 4;

/// The first gossip protocol version that supports pings over streams.
const STREAM_PING_SINCE: u8 = 3;

/// Refused connections count only if at least this many helpers were asked, and all were refused.
const MIN_REFUSALS: usize = 2;

/// The failure detector.
#[derive(Debug, Clone, Saved)]
#[repr(C, align(64))]
pub(crate) struct Detector {
    /// The probe in flight.
    probe: Option<Probe>,
    /// The order of the current round.
    order: Order,
    awareness: Awareness,
    contested: Contested,
    census: Option<Box<Census>>,
    /// The earliest start of another census.
    next_census: Instant,
    /// At most one for each of the last three probes.
    overdue: Vec<Overdue>,
    /// Indirect probes for peers, by local sequence number.
    helping: SortedMap<u32, HelperProbe>,
    /// The deadlines of nacks, in order. Some may be obsolete.
    nacks: VecDeque<(Instant, u32)>,
    rng: Rng,
    replies: Replies,
}

#[derive(Debug, Clone, Saved)]
struct Probe {
    seq: u32,
    slot: Slot,
    sent: Instant,
    /// The deadline for an ack.
    end: Instant,
    /// Whether its timeouts allow for a lag.
    is_lagging: bool,
    /// The direct ping was not answered in time, and helpers have been asked.
    indirect: bool,
    nacks_expected: i32,
    nacks: i32,
    /// The stream ping that accompanies the indirect probes.
    stream: Option<StreamId>,
    stream_acked: bool,
    stream_refused: bool,
    /// How many helpers were asked to dial the member.
    witnesses: u8,
    /// The helpers whose connections the member has refused.
    refused: Vec<SocketAddr>,
}

/// The probe that an ack belongs to.
#[derive(Debug)]
pub(crate) enum Acked {
    /// The member that is being probed answered directly.
    Direct { slot: Slot, sent: Instant },
    /// It answered late, or through a helper. The stream ping can be closed.
    Indirect {
        slot: Slot,
        stream: Option<StreamId>,
    },
    /// It answered on a detour. The stream ping can be closed.
    Detoured {
        slot: Slot,
        stream: Option<StreamId>,
    },
    /// A ping of the census.
    Census { slot: Slot },
    /// An indirect probe for a peer.
    Helped,
    /// A probe that has already failed.
    Late,
    /// No probe in flight.
    Unknown,
}

impl Detector {
    pub(crate) fn new(params: &Params, seed: [u8; 32]) -> Self {
        Self {
            probe: None,
            order: Order::finished(),
            awareness: Awareness::new(params.awareness_max),
            contested: Contested::default(),
            census: None,
            next_census: Instant::ZERO,
            overdue: Vec::new(),
            helping: SortedMap::new(),
            nacks: VecDeque::new(),
            rng: Rng::new(seed, Purpose::Probe),
            replies: Replies::default(),
        }
    }

    /// Pings the next member.
    #[inline(always)]
    pub(crate) fn begin_probe(&mut self, members: &Members, cx: &mut Cx) {
        let next = self.next_to_probe(members, cx);
        let next = next.and_then(|slot| Some((slot, members.get(slot)?)));
        // A node that missed many moves has a high health score because of old addresses, not a stall.
        let catching_up =
            self.contested.take_found_move() && next.is_some_and(|it| it.1.is_claimed());
        let [mut interval, mut timeout] = [cx.params.probe_interval, cx.params.probe_timeout]
            .map(|it| if catching_up { it } else { self.scaled(it, cx) });
        let lag = next.map_or(Duration::ZERO, |(slot, _)| members.lag(slot, cx));
        if !lag.is_zero() {
            interval += lag * 2;
            timeout += lag;
        }
        cx.timers.set(Timer::Probe, cx.now + interval);
        let Some((slot, record)) = next else {
            return;
        };
        let target = record.profile.name.clone();
        let to = cx.dest(&record.profile);
        let buddy = cx.params.lifeguard.buddy && record.state() == State::Suspect;
        let suspected = buddy.then_some(record.incarnation);

        let seq = cx.take_seq();
        self.probe = Some(Probe {
            seq,
            slot,
            sent: cx.now,
            end: cx.now + interval,
            is_lagging: !lag.is_zero(),
            indirect: false,
            nacks_expected: 0,
            nacks: 0,
            stream: None,
            stream_acked: false,
            stream_refused: false,
            witnesses: 0,
            refused: Vec::new(),
        });
        cx.timers.set(Timer::ProbeTimeout, cx.now + timeout);
        cx.counters.probes += 1;
        cx.push(Output::Ping {
            seq,
            target,
            to,
            suspected,
        });
    }

    /// Returns a contested member, or else the next live member of the round. Starts a new round
    /// when the current one is complete, or has no place for new members. A member that lags can miss its turn.
    #[inline(always)]
    fn next_to_probe(&mut self, members: &Members, cx: &Cx) -> Option<Slot> {
        let me = cx.me;
        let eligible = |&slot: &Slot| {
            slot != me
                && members.get(slot).is_some_and(|record| {
                    record.state().is_live() && cx.takes_turn(&record.profile)
                })
        };
        if let Some(contested) = self.contested.take(members, &mut self.rng) {
            return Some(contested);
        }
        let mut order = self.order;
        let slots = members.table().slots();
        let mut found = order.covers(slots).then(|| order.find(eligible)).flatten();
        if found.is_none() {
            order = Order::new(self.rng.next_u64(), slots);
            found = order.find(eligible);
        }
        self.order = order;
        found
    }

    /// Probes a member soon, because another address claims its name. If it has moved, the new
    /// address is accepted only after the old one has failed.
    pub(crate) fn contest(&mut self, slot: Slot) {
        self.contested.insert(slot);
    }

    /// Starts indirect probes. Returns the member to ping over a stream, and the sequence number.
    pub(crate) fn ask_helpers(
        &mut self,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<(u32, Arc<Profile>)> {
        let probe = self.probe.as_mut()?;
        probe.indirect = true;
        // The indirect stage gets its full time even after a late wake-up. The next probe is
        // delayed, because only one may be in flight.
        let stage = cx
            .params
            .probe_interval
            .saturating_sub(cx.params.probe_timeout);
        probe.end = probe
            .end
            .max(cx.now + stage + members.lag(probe.slot, cx) / 2);
        cx.timers.set(Timer::ProbeEnd, probe.end);
        cx.timers.set(Timer::Probe, probe.end);

        let seq = probe.seq;
        let slot = probe.slot;
        let profile = Arc::clone(&members.get(slot)?.profile);
        cx.delays
            .pings
            .insert(seq, &profile.name, profile.addr, probe.sent);
        for helper in helpers(self.rng.next_u64(), slot, members, cx, |_| true) {
            let understands_nack = helper.versions.protocol_max >= NACK_SINCE;
            let nack = cx.params.lifeguard.probe && understands_nack;
            probe.nacks_expected += i32::from(nack);
            cx.push(Output::IndirectPing {
                seq,
                target: Box::new((profile.name.clone(), profile.addr)),
                helper: cx.dest(&helper),
                nack,
                dial: false,
            });
        }
        let streams = cx.params.stream_ping && profile.versions.protocol_max >= STREAM_PING_SINCE;
        streams.then_some((seq, profile))
    }

    /// Repeats the ping of the probe in flight, if it is for a member to which there is a new path.
    pub(crate) fn ping_again(&self, slot: Slot, member: &Profile, cx: &mut Cx) {
        if let Some(probe) = self.probe.as_ref().filter(|probe| probe.slot == slot) {
            cx.ping(probe.seq, &member.name, cx.dest(member));
        }
    }

    pub(crate) fn set_stream(&mut self, stream: StreamId) {
        if let Some(probe) = &mut self.probe {
            probe.stream = Some(stream);
        }
    }

    /// Asks helpers to dial a member that has refused a connection, to rule out a firewall between
    /// the two nodes.
    pub(crate) fn request_indirect_dials(&mut self, seq: u32, members: &Members, cx: &mut Cx) {
        let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) else {
            return;
        };
        probe.stream_refused = true;
        let slot = probe.slot;
        let Some(member) = members.get(slot).map(|record| &record.profile) else {
            return;
        };
        if cx.params.refusal_timeout.is_zero() {
            return;
        }
        let understands = |helper: &Profile| cx.dest(helper).extended;
        for helper in helpers(self.rng.next_u64(), slot, members, cx, understands) {
            probe.witnesses += 1;
            cx.push(Output::IndirectPing {
                seq,
                target: Box::new((member.name.clone(), member.addr)),
                helper: cx.dest(&helper),
                nack: false,
                dial: true,
            });
        }
    }

    /// Records that the probed member has refused a helper's connection.
    pub(crate) fn on_refused(&mut self, seq: u32, helper: SocketAddr) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq)
            && probe.refused.len() < usize::from(probe.witnesses)
            && !probe.refused.contains(&helper)
        {
            probe.refused.push(helper);
        }
    }

    /// Ends the probe at its deadline. Returns the member if it has not answered, unless it becomes
    /// [overdue](overdue) first, which `may_wait` allows.
    pub(crate) fn end_probe(
        &mut self,
        may_wait: bool,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<Silent> {
        let probe = self.take_probe(cx)?;
        let record = members.get(probe.slot)?;
        if probe.stream_acked {
            self.on_reached(probe.slot);
            let member = record.to_member(cx.params.wires);
            cx.counters.probes_saved_by_stream += 1;
            self.adjust_health(-1, cx);
            cx.event(Event::DatagramsLost { member });
            return None;
        }
        cx.counters.failed_probes += 1;
        // Missing nacks suggest a local problem.
        let missed = probe.nacks_expected - probe.nacks;
        let blame = match probe.nacks_expected > 0 {
            true => missed.max(0),
            false => 1,
        };
        // A moved member is no evidence of poor local health. Otherwise a node that has missed many
        // moves would slow down just when it has most to probe.
        if record.is_claimed() {
            self.contested.on_silent_holder();
        } else if !self
            .census
            .as_ref()
            .is_some_and(|census| census.is_trusted(cx))
        {
            self.adjust_health(blame, cx);
        }
        // A census would count the members behind a full link as silent, and add to their load.
        if probe.nacks == 0 && members.lag(probe.slot, cx).is_zero() {
            self.begin_census(members, cx);
        }
        let refused = probe.refused.len() >= MIN_REFUSALS.max(probe.witnesses.into());
        cx.counters.refused_probes += u64::from(refused);
        // A refused connection or a claim from another address shows that this is no pause. The cluster
        // also has to see all members behind a firewall, or one of them would look like an isolated crash.
        let may_be_paused = !probe.stream_refused && !record.is_claimed();
        if may_wait && may_be_paused && record.state() == State::Alive {
            self.await_late_ack(probe.slot, record.incarnation, probe.seq, cx);
            return None;
        }
        Some(Silent {
            slot: probe.slot,
            seq: Some(probe.seq),
            refused,
            overdue_for: Duration::ZERO,
        })
    }

    /// Takes the probe in flight and stops its timers.
    #[inline]
    fn take_probe(&mut self, cx: &mut Cx) -> Option<Probe> {
        cx.timers.stop(Timer::ProbeTimeout);
        cx.timers.stop(Timer::ProbeEnd);
        self.probe.take()
    }

    pub(crate) fn abandon_probe(&mut self, cx: &mut Cx) {
        self.take_probe(cx);
    }

    pub(crate) fn probes(&self, slot: Slot) -> bool {
        self.target() == Some(slot)
    }

    pub(crate) fn target(&self) -> Option<Slot> {
        self.probe.as_ref().map(|probe| probe.slot)
    }

    /// Returns `true` if a helper of the probe in flight has not answered.
    pub(crate) fn misses_nacks(&self) -> bool {
        self.probe
            .as_ref()
            .is_some_and(|probe| probe.nacks < probe.nacks_expected)
    }

    /// Takes the probe's stream, which must be closed before the probe ends.
    #[inline]
    pub(crate) fn take_stream(&mut self) -> Option<StreamId> {
        self.probe.as_mut()?.stream.take()
    }

    #[inline]
    pub(crate) fn on_ack(
        &mut self,
        seq: u32,
        arrival: Arrival,
        members: &Members,
        cx: &mut Cx,
    ) -> Acked {
        if self.probe.as_ref().is_none_or(|probe| probe.seq != seq) {
            return if self.forward_ack(seq, cx) {
                Acked::Helped
            } else if self.on_late_ack(seq, cx) {
                Acked::Late
            } else if let Some(slot) = self.on_census_ack(seq) {
                Acked::Census { slot }
            } else {
                Acked::Unknown
            };
        }
        let Some(probe) = self.take_probe(cx) else {
            return Acked::Unknown;
        };
        self.on_reached(probe.slot);
        if probe.is_lagging
            && let Some(record) = members.get(probe.slot)
        {
            // The probe's interval was extended for the helpers of a lagging member. After an ack, only the lag of
            // its whole site delays the next probe.
            let pause = cx.site_lag(Place::of_member(probe.slot, &record.profile, cx)) * 2;
            let next = probe.sent + self.scaled(cx.params.probe_interval, cx) + pause;
            cx.timers.set_earlier(Timer::Probe, next.max(cx.now));
        }
        if arrival.is_streamed
            && let Some(record) = members.get(probe.slot)
        {
            let member = record.to_member(cx.params.wires);
            cx.counters.probes_saved_by_stream += 1;
            cx.event(Event::DatagramsLost { member });
        } else if arrival.is_relayed() || probe.indirect {
            cx.counters.probes_saved_by_helpers += 1;
        }
        if !arrival.is_direct() {
            let Probe { slot, stream, .. } = probe;
            return Acked::Detoured { slot, stream };
        }
        if probe.indirect {
            return Acked::Indirect {
                slot: probe.slot,
                stream: probe.stream,
            };
        }
        let Probe { slot, sent, .. } = probe;
        Acked::Direct { slot, sent }
    }

    /// Records that a helper got no ack either.
    pub(crate) fn on_nack(&mut self, seq: u32, cx: &mut Cx) {
        match &mut self.probe {
            Some(probe) if probe.seq == seq => probe.nacks += 1,
            _ => cx.counters.dropped_stale_acks += 1,
        }
    }

    /// Handles the end of the stream ping. After a success the probe stays open, so that an ack can
    /// still show that datagrams work.
    pub(crate) fn on_stream_ping_done(&mut self, seq: u32, answered: bool) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.stream_acked |= answered;
            probe.stream = None;
        }
    }

    pub(crate) const fn health(&self) -> u8 {
        self.awareness.score()
    }

    /// Adds `delta` to the health score. Higher is worse.
    #[inline(always)]
    pub(crate) fn adjust_health(&mut self, delta: i32, cx: &mut Cx) {
        if self.awareness.apply(delta) {
            self.health_changed(cx);
        }
    }

    #[cold]
    fn health_changed(&self, cx: &mut Cx) {
        let score = self.awareness.score();
        cx.event(Event::HealthChanged { score });
    }

    /// Scales a timeout by the health score.
    #[inline]
    fn scaled(&self, duration: Duration, cx: &Cx) -> Duration {
        match cx.params.lifeguard.probe {
            true => self.awareness.scale(duration),
            false => duration,
        }
    }
}

/// Picks random live members as helpers, and prefers those that answer promptly.
fn helpers(
    key: u64,
    probed: Slot,
    members: &Members,
    cx: &Cx,
    eligible: impl Fn(&Profile) -> bool,
) -> Vec<Arc<Profile>> {
    let order = Order::new(key, members.table().slots());
    let others = order.filter(|&helper| helper != cx.me && helper != probed);
    let others = others
        .filter_map(|helper| members.get(helper))
        .filter(|record| record.state() == State::Alive && eligible(&record.profile));
    let is_prompt = |record: &&Record| cx.peer_delay(record.profile.addr).is_zero();
    let prompt = others.clone().filter(is_prompt);
    prompt
        .chain(others.filter(|record| !is_prompt(record)))
        .take(usize::from(cx.params.indirect_checks))
        .map(|record| Arc::clone(&record.profile))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;
    use crate::Name;
    use crate::Versions;
    use crate::membership::table::Table;
    use crate::membership::table::record::Record;

    /// Returns a table with `me` and one peer.
    fn two() -> Members {
        let mut members = Members::new(Table::new(7));
        for (name, host) in [("me", 1), ("other", 2)] {
            let name = Name::new(name).expect("a valid name");
            let addr = SocketAddr::from(([10, 0, 0, host], 7946));
            let profile = Arc::new(Profile::new(name, addr, Versions::CURRENT, &[]));
            members.insert(Record::new(profile, 1, State::Alive));
        }
        members
    }

    #[test]
    fn a_probe_succeeds_with_a_timely_ack_and_fails_without_one() {
        for answers in [true, false] {
            let mut cx = Cx::alone(Config::lan());
            let members = two();
            let mut detector = Detector::new(&cx.params, [1; 32]);
            detector.begin_probe(&members, &mut cx);
            assert!(detector.probes(1));
            let Some(Output::Ping { seq, .. }) = cx.outbox.pop() else {
                panic!("it pings");
            };
            assert!(matches!(
                detector.on_ack(seq + 1, Arrival::default(), &members, &mut cx),
                Acked::Unknown
            ));
            if answers {
                let acked = detector.on_ack(seq, Arrival::default(), &members, &mut cx);
                assert!(matches!(acked, Acked::Direct { slot: 1, .. }));
            } else {
                cx.now = cx.timers.at(Timer::ProbeTimeout);
                let tried = detector.ask_helpers(&members, &mut cx);
                assert_eq!(tried.map(|(seq, _)| seq), Some(seq), "over a stream, too");
                cx.now = cx.timers.at(Timer::ProbeEnd);
            }
            let failed = detector.end_probe(false, &members, &mut cx);
            let silent = Silent {
                slot: 1,
                seq: Some(seq),
                refused: false,
                overdue_for: Duration::ZERO,
            };
            assert_eq!(failed, (!answers).then_some(silent));
        }
    }
}
