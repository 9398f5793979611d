//! Who has failed? Probing one member after another (SWIM, section 3.1; Lifeguard, section IV.A;
//! wire-protocol reference, section 6.7).
//!
//! In each `probe_interval` one member is pinged, all of them in turn. If it does not answer within
//! `probe_timeout`, others are asked to ping it, too, and a stream is tried. If nobody has heard of
//! it by the end of the interval, it is suspected: what follows is the business of
//! [`members`](super::members).
//!
//! - `contested`: members that may have moved, and are probed out of turn
//! - `helper`: probes that are made for others
//! - `refute`: direct replies to peers that accuse this node

mod awareness;
mod contested;
mod helper;
pub(crate) mod lossy;
mod refute;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::awareness::Awareness;
use self::contested::Contested;
use self::helper::HelperProbe;
use self::refute::Replies;
use crate::action::StreamId;
use crate::config::Params;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::event::Event;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::apply::Silent;
use crate::membership::order::Order;
use crate::membership::table::record::State;
use crate::rng::{Purpose, Rng};
use crate::time::Instant;

/// Helpers nack only from this gossip protocol version on.
const NACK_SINCE: u8 = 4;

/// Members answer pings over streams only from this gossip protocol version on.
const STREAM_PING_SINCE: u8 = 3;

/// Refused connections count only if at least this many helpers were asked, and all were refused.
const WITNESSES: usize = 2;

/// The failure detector.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Detector {
    /// The probe under way; there is at most one.
    probe: Option<Probe>,
    /// Who comes next in this round.
    order: Order,
    awareness: Awareness,
    contested: Contested,
    /// Probes made for others, by our own sequence number.
    helping: BTreeMap<u32, HelperProbe>,
    /// When to nack which of them, in order of time; also those that are over already.
    nacks: VecDeque<(Instant, u32)>,
    rng: Rng,
    replies: Replies,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Probe {
    seq: u32,
    slot: Slot,
    sent: Instant,
    /// When it fails, if nothing is heard.
    end: Instant,
    /// The direct ping was not answered in time, and helpers have been asked.
    indirect: bool,
    nacks_expected: i32,
    nacks: i32,
    /// The ping over a stream that goes with the indirect ones.
    stream: Option<StreamId>,
    stream_acked: bool,
    /// How many helpers were asked to dial the member.
    witnesses: u8,
    /// Who else is refused connections by the member.
    refused: Vec<SocketAddr>,
}

/// What an ack was for.
#[derive(Debug)]
pub(crate) enum Acked {
    /// The member that is being probed answered directly.
    Direct { slot: Slot, sent: Instant },
    /// The same through others. The ping over a stream is not needed any more.
    Indirect { stream: Option<StreamId> },
    /// A member that was probed for somebody else.
    Helped,
    /// None of this.
    Unknown,
}

impl Detector {
    pub(crate) fn new(params: &Params, seed: [u8; 32]) -> Self {
        Self {
            probe: None,
            order: Order::finished(),
            awareness: Awareness::new(params.awareness_max),
            contested: Contested::default(),
            helping: BTreeMap::new(),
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
        // A node that missed many moves owes its health score to the old addresses, not to a stall.
        let catching_up =
            self.contested.take_found_move() && next.is_some_and(|it| it.1.is_claimed());
        let [interval, timeout] = [cx.params.probe_interval, cx.params.probe_timeout]
            .map(|it| if catching_up { it } else { self.scaled(it, cx) });
        cx.timers.set(Timer::Probe, cx.now + interval);
        let Some((slot, record)) = next else {
            return;
        };
        let (target, to) = (record.profile.name.clone(), cx.dest(&record.profile));
        let buddy = cx.params.lifeguard.buddy && record.state() == State::Suspect;
        let suspected = buddy.then_some(record.incarnation);

        let seq = cx.take_seq();
        self.probe = Some(Probe {
            seq,
            slot,
            sent: cx.now,
            end: cx.now + interval,
            indirect: false,
            nacks_expected: 0,
            nacks: 0,
            stream: None,
            stream_acked: false,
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

    /// A member whose name somebody else claims, or the next live one of the round; a new round begins
    /// when all have had their turn.
    #[inline(always)]
    fn next_to_probe(&mut self, members: &Members, cx: &Cx) -> Option<Slot> {
        let me = cx.me;
        let eligible = |&slot: &Slot| {
            slot != me
                && members
                    .get(slot)
                    .is_some_and(|record| record.state().is_live())
        };
        if let Some(contested) = self.contested.take(members, &mut self.rng, cx) {
            return Some(contested);
        }
        let mut order = self.order;
        let mut found = order.find(eligible);
        if found.is_none() {
            order = Order::new(self.rng.next_u64(), members.table().slots());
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

    /// No direct answer: asks others to try. Answers whom to ping over a stream, and under which number.
    pub(crate) fn ask_helpers(
        &mut self,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<(u32, Arc<Profile>)> {
        let probe = self.probe.as_mut()?;
        probe.indirect = true;
        // The indirect stage gets its full time even if this wake-up came late, and the next probe
        // waits for that: there is one at a time, and one pair of timers.
        let stage = cx
            .params
            .probe_interval
            .saturating_sub(cx.params.probe_timeout);
        probe.end = probe.end.max(cx.now + stage);
        cx.timers.set(Timer::ProbeEnd, probe.end);
        cx.timers.set(Timer::Probe, probe.end);

        let (seq, slot) = (probe.seq, probe.slot);
        let profile = Arc::clone(&members.get(slot)?.profile);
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

    /// The ping over a stream that goes with the probe is on its way.
    pub(crate) fn set_stream(&mut self, stream: StreamId) {
        if let Some(probe) = &mut self.probe {
            probe.stream = Some(stream);
        }
    }

    /// The probed member has refused this node a connection. That may be a firewall between the two, so
    /// others are asked to dial it, too.
    pub(crate) fn request_indirect_dials(&mut self, seq: u32, members: &Members, cx: &mut Cx) {
        let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) else {
            return;
        };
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

    /// The probed member has refused a connection of a helper.
    pub(crate) fn on_refused(&mut self, seq: u32, helper: SocketAddr) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq)
            && probe.refused.len() < usize::from(probe.witnesses)
            && !probe.refused.contains(&helper)
        {
            probe.refused.push(helper);
        }
    }

    /// Time is up for the member that is being probed. Answers it if nothing was heard of it.
    pub(crate) fn end_probe(&mut self, members: &Members, cx: &mut Cx) -> Option<Silent> {
        let probe = self.take_probe(cx)?;
        let record = members.get(probe.slot)?;
        if probe.stream_acked {
            let member = record.to_member(cx.params.wires);
            cx.counters.probes_saved_by_stream += 1;
            self.adjust_health(-1, cx);
            cx.event(Event::DatagramsLost { member });
            return None;
        }
        cx.counters.failed_probes += 1;
        // Missing nacks mean that the trouble may be on this side; all of them there mean that
        // this side is fine.
        let missed = probe.nacks_expected - probe.nacks;
        let blame = match probe.nacks_expected > 0 {
            true => missed.max(0),
            false => 1,
        };
        // A member that has moved says nothing about this node's health. Otherwise a node that has
        // missed many moves would slow down just when it has most to probe.
        match record.is_claimed() {
            true => self.contested.on_silent_holder(),
            false => self.adjust_health(blame, cx),
        }
        let refused = probe.refused.len() >= WITNESSES.max(probe.witnesses.into());
        cx.counters.refused_probes += u64::from(refused);
        let slot = probe.slot;
        Some(Silent { slot, refused })
    }

    /// Ends the probe with its timers.
    #[inline]
    fn take_probe(&mut self, cx: &mut Cx) -> Option<Probe> {
        cx.timers.stop(Timer::ProbeTimeout);
        cx.timers.stop(Timer::ProbeEnd);
        self.probe.take()
    }

    /// Ends the probe: this node leaves.
    pub(crate) fn abandon_probe(&mut self, cx: &mut Cx) {
        self.take_probe(cx);
    }

    pub(crate) fn probes(&self, slot: Slot) -> bool {
        self.target() == Some(slot)
    }

    /// Returns the member that is being probed.
    pub(crate) fn target(&self) -> Option<Slot> {
        self.probe.as_ref().map(|probe| probe.slot)
    }

    /// The stream over which the member is pinged, too, to be closed before the probe ends.
    #[inline]
    pub(crate) fn take_stream(&mut self) -> Option<StreamId> {
        self.probe.as_mut()?.stream.take()
    }

    /// Somebody answered a ping.
    #[inline]
    pub(crate) fn on_ack(&mut self, seq: u32, cx: &mut Cx) -> Acked {
        if self.probe.as_ref().is_none_or(|probe| probe.seq != seq) {
            return match self.forward_ack(seq, cx) {
                true => Acked::Helped,
                false => Acked::Unknown,
            };
        }
        let Some(probe) = self.take_probe(cx) else {
            return Acked::Unknown;
        };
        if probe.indirect {
            cx.counters.probes_saved_by_helpers += 1;
            let stream = probe.stream;
            return Acked::Indirect { stream };
        }
        let Probe { slot, sent, .. } = probe;
        Acked::Direct { slot, sent }
    }

    /// A helper has not heard of the probed member either.
    pub(crate) fn on_nack(&mut self, seq: u32, cx: &mut Cx) {
        match &mut self.probe {
            Some(probe) if probe.seq == seq => probe.nacks += 1,
            _ => cx.counters.dropped_stale_acks += 1,
        }
    }

    /// The ping over a stream has ended. If the probed member answered, datagrams still have until the
    /// end of the probe to prove that they work, too.
    pub(crate) fn on_stream_ping_done(&mut self, seq: u32, answered: bool) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.stream_acked |= answered;
            probe.stream = None;
        }
    }

    /// Lifeguard's local health score.
    pub(crate) const fn health(&self) -> u8 {
        self.awareness.score()
    }

    /// Notes a sign of this node's own health: more is worse.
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

    /// A node in poor health gives others more time.
    #[inline]
    fn scaled(&self, duration: Duration, cx: &Cx) -> Duration {
        match cx.params.lifeguard.probe {
            true => self.awareness.scale(duration),
            false => duration,
        }
    }
}

/// Random live members, to try the probed one, too.
fn helpers(
    key: u64,
    probed: Slot,
    members: &Members,
    cx: &Cx,
    eligible: impl Fn(&Profile) -> bool,
) -> Vec<Arc<Profile>> {
    let order = Order::new(key, members.table().slots());
    let others = order.filter(|&helper| helper != cx.me && helper != probed);
    let others = others.filter_map(|helper| members.get(helper));
    others
        .filter(|record| record.state() == State::Alive && eligible(&record.profile))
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

    /// Node `me`, and one that it knows.
    fn two(cx: &Cx) -> Members {
        let mut members = Members::new(Table::new(7));
        for (name, host) in [("me", 1), ("other", 2)] {
            let name = Name::new(name).expect("a valid name");
            let addr = SocketAddr::from(([10, 0, 0, host], 7946));
            let profile = Arc::new(Profile::new(name, addr, Versions::CURRENT, &[]));
            members.insert(Record::new(profile, 1, State::Alive, cx.now));
        }
        members
    }

    #[test]
    fn who_answers_in_time_is_well_and_who_does_not_has_failed() {
        for answers in [true, false] {
            let mut cx = Cx::alone(Config::lan());
            let members = two(&cx);
            let mut detector = Detector::new(&cx.params, [1; 32]);
            detector.begin_probe(&members, &mut cx);
            assert!(detector.probes(1));
            let Some(Output::Ping { seq, .. }) = cx.outbox.pop() else {
                panic!("it pings");
            };
            assert!(matches!(detector.on_ack(seq + 1, &mut cx), Acked::Unknown));
            if answers {
                let acked = detector.on_ack(seq, &mut cx);
                assert!(matches!(acked, Acked::Direct { slot: 1, .. }));
            } else {
                cx.now = cx.timers.at(Timer::ProbeTimeout);
                let tried = detector.ask_helpers(&members, &mut cx);
                assert_eq!(tried.map(|(seq, _)| seq), Some(seq), "over a stream, too");
                cx.now = cx.timers.at(Timer::ProbeEnd);
            }
            let failed = detector.end_probe(&members, &mut cx);
            let silent = Silent {
                slot: 1,
                refused: false,
            };
            assert_eq!(failed, (!answers).then_some(silent));
        }
    }
}
