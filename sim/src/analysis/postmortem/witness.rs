//! Extracts what one node observed from its journal. `log` does the same for a log.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serf_core::journal::Input;
use serf_core::keyring::Key;
use serf_core::{Action, Config, Event, Instant, Member, Name, StreamFailure};

use crate::replay::{Replay, Step, Stop, mark};

/// Nanoseconds on a node's own clock, or on the common clock.
pub(super) type Nanos = i64;

const SECOND: Nanos = 1_000_000_000;

/// A node that misses its deadline by this much has stalled.
const LATE: Nanos = SECOND;

/// A node that receives no datagram for this long is isolated, because it is normally probed once
/// per probe interval.
const ISOLATED: Nanos = 5 * SECOND;

/// A node whose journal or log is available.
#[derive(Debug)]
pub struct Witness {
    /// Its name.
    pub name: Name,
    /// Its address.
    pub addr: SocketAddr,
    /// Its settings.
    pub config: Config,
    /// All members that it ever knew.
    pub members: BTreeSet<Name>,
    pub(super) began: Nanos,
    pub(super) ended: Nanos,
    /// Its events, and whether a timer caused them.
    pub(super) events: Vec<(Nanos, bool, Event)>,
    /// The hash, destination and time of each datagram that it sent.
    pub(super) sent: Vec<(u64, SocketAddr, Nanos)>,
    /// The hash, source and time of each datagram that it received, sorted. The source is `None`
    /// if no member has that address, as happens behind a NAT.
    pub(super) received: Vec<(u64, Option<SocketAddr>, Nanos)>,
    /// The intervals in which it was stalled.
    pub(super) stalls: Vec<(Nanos, Nanos)>,
    /// The intervals in which it ran but received no datagram.
    pub(super) silences: Vec<(Nanos, Nanos)>,
    /// The member at each address.
    pub(super) names: BTreeMap<SocketAddr, Name>,
    /// The start, destination and result of each outgoing connection attempt.
    pub(super) dials: Vec<(Nanos, SocketAddr, Dial)>,
    /// The time and source of each ack that arrived after its ping had timed out.
    pub(super) late_acks: Vec<(Nanos, SocketAddr)>,
    /// Set if the source is a log.
    pub(super) log: Option<Log>,
}

/// A log's evidence that the node was running.
#[derive(Debug, Default)]
pub(super) struct Log {
    /// The time of each line, and whether it is the startup message.
    pub(super) lines: Vec<(Nanos, bool)>,
}

impl Log {
    /// Returns the time of the first line after `from`, or `None` if there is none or it is a
    /// restart.
    pub(super) fn next_line(&self, from: Nanos) -> Option<Nanos> {
        let next = self.lines.iter().find(|line| line.0 >= from);
        next.filter(|(_, starts)| !starts).map(|line| line.0)
    }
}

/// The result of a connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dial {
    /// It was accepted at this time, which can be long after it began.
    Opened(Nanos),
    Refused,
    Unanswered,
}

impl Witness {
    /// Replays a journal as far as possible. If it stops early, the reason is returned too.
    ///
    /// # Errors
    /// Fails if the replay cannot start; see [`Replay::new`].
    #[inline]
    pub fn read(journal: &[u8], keys: Vec<Key>) -> Result<(Self, Option<Stop>), Stop> {
        Replay::new(journal, keys).map(Self::of_replay)
    }

    pub(super) fn new(name: Name, addr: SocketAddr, config: Config, began: Nanos) -> Self {
        Self {
            name,
            addr,
            config,
            members: BTreeSet::new(),
            began,
            ended: began,
            events: Vec::new(),
            sent: Vec::new(),
            received: Vec::new(),
            stalls: Vec::new(),
            silences: Vec::new(),
            names: BTreeMap::new(),
            dials: Vec::new(),
            late_acks: Vec::new(),
            log: None,
        }
    }

    fn of_replay(mut replay: Replay<'_>) -> (Self, Option<Stop>) {
        let local = replay.node().local();
        let began = nanos(replay.began());
        let config = Config::clone(replay.node().params());
        let mut it = Self::new(local.name().clone(), local.addr(), config, began);
        it.add_members(&replay);
        let mut wakes = None;
        let mut last_received = began;
        let mut ticked = false;
        // The index in `dials` of each stream that is still connecting.
        let mut dialling = BTreeMap::<u64, usize>::new();
        let stop = loop {
            let stale_acks = replay.node().counters().dropped_stale_acks;
            let step = match replay.step() {
                Ok(Some(step)) => step,
                Ok(None) => break None,
                Err(stop) => break Some(stop),
            };
            let now = nanos(replay.now());
            it.ended = now;
            match step {
                Step::Input(input) => {
                    if let Some(due) = wakes.take().filter(|due| now - due > LATE) {
                        it.stalls.push((due, now));
                        // A stall does not count as isolation.
                        last_received = last_received.max(now);
                    }
                    ticked = matches!(input, Input::Tick);
                    if let Input::Datagram { from, bytes } = input {
                        it.silence(last_received, now);
                        last_received = now;
                        it.received.push((mark(bytes), Some(from), now));
                        if replay.node().counters().dropped_stale_acks > stale_acks {
                            it.late_acks.push((now, from));
                        }
                    }
                    let answer = match input {
                        Input::Opened(id) => Some((id, Dial::Opened(now))),
                        Input::Failed(id, StreamFailure::Refused) => Some((id, Dial::Refused)),
                        _ => None,
                    };
                    if let Some((id, result)) = answer
                        && let Some(nth) = dialling.remove(&id)
                    {
                        it.dials[nth].2 = result;
                    }
                }
                Step::Actions(actions) => {
                    let marks = replay.marks().iter();
                    for ((action, _), mark) in actions.into_iter().zip(marks) {
                        match action {
                            Action::SendDatagram { to } => it.sent.push((*mark, to, now)),
                            Action::OpenStream { id, to } => {
                                dialling.insert(id.as_u64(), it.dials.len());
                                it.dials.push((now, to, Dial::Unanswered));
                            }
                            Action::Event(event) => {
                                if let Event::Member(change) = &event {
                                    it.add_member(&change.member);
                                }
                                it.events.push((now, ticked, event));
                            }
                            Action::Wait(until) => wakes = until.map(nanos),
                            _ => {}
                        }
                    }
                }
            }
        };
        it.silence(last_received, it.ended);
        it.add_members(&replay);
        for (_, from, _) in &mut it.received {
            *from = from.filter(|from| it.names.contains_key(from));
        }
        it.received.sort_unstable();
        (it, stop)
    }

    fn silence(&mut self, from: Nanos, until: Nanos) {
        if until - from > ISOLATED {
            self.silences.push((from, until));
        }
    }

    fn add_members(&mut self, replay: &Replay<'_>) {
        replay.node().members().for_each(|it| self.add_member(&it));
    }

    fn add_member(&mut self, member: &Member) {
        self.members.insert(member.name().clone());
        self.names.insert(member.addr(), member.name().clone());
    }

    /// Returns the arrival times of datagrams with this hash that may be from `from`. The source
    /// matters because different nodes gossip identical bytes.
    pub(super) fn arrivals(&self, mark: u64, from: SocketAddr) -> impl Iterator<Item = Nanos> {
        [Some(from), None].into_iter().flat_map(move |from| {
            let first = self
                .received
                .partition_point(|it| (it.0, it.1) < (mark, from));
            let rest = self.received[first..].iter();
            rest.map_while(move |it| ((it.0, it.1) == (mark, from)).then_some(it.2))
        })
    }

    /// Returns `true` if it was recording and not stalled at this time.
    pub(super) fn is_running(&self, at: Nanos) -> bool {
        let stalled = |(from, until): &(Nanos, Nanos)| (*from..=*until).contains(&at);
        (self.began..=self.ended).contains(&at) && !self.stalls.iter().any(stalled)
    }

    /// Returns the hash, destination and time of the datagrams that it sent only once. A repeated
    /// datagram cannot be matched with its arrival.
    pub(super) fn sent_once(&self) -> Vec<(u64, SocketAddr, Nanos)> {
        let mut sent = self.sent.clone();
        sent.sort_unstable();
        let copies = sent.chunk_by(|one, other| (one.0, one.1) == (other.0, other.1));
        copies.filter(|it| it.len() == 1).map(|it| it[0]).collect()
    }
}

fn nanos(at: Instant) -> Nanos {
    i64::try_from(at.as_nanos()).unwrap_or(i64::MAX)
}
