//! What one journal says; `log` makes the same of a log.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serf_core::journal::Input;
use serf_core::keyring::Key;
use serf_core::{Action, Config, Event, Instant, Name};

use super::log::Log;
use crate::replay::{Replay, Step, Stop, mark};

/// Nanoseconds by the node's own clock, or by that of all.
pub(super) type Nanos = i64;

const SECOND: Nanos = 1_000_000_000;

/// A node that wakes up so much later than it wanted to has stood still.
const LATE: Nanos = SECOND;

/// A node that gets no datagram for so long hears nobody: in a cluster each is probed once a probe
/// interval on average.
const DEAF: Nanos = 5 * SECOND;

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
    /// What it told its application, and whether a deadline made it do so, not something that came.
    pub(super) events: Vec<(Nanos, bool, Event)>,
    /// Marks of datagrams that it sent, to whom, and when.
    pub(super) sent: Vec<(u64, SocketAddr, Nanos)>,
    /// Marks of datagrams that it got, from whom, and when; sorted. From nobody if no member has that
    /// address: it may have been translated on the way.
    pub(super) heard: Vec<(u64, Option<SocketAddr>, Nanos)>,
    /// From when to when it stood still.
    pub(super) still: Vec<(Nanos, Nanos)>,
    /// From when to when it ran, and no datagram came.
    pub(super) deaf: Vec<(Nanos, Nanos)>,
    /// If this is not a journal but a log.
    pub(super) log: Option<Log>,
}

impl Witness {
    /// Replays a journal as far as possible. If it stops early, the reason is returned too.
    ///
    /// # Errors
    /// Fails if the replay cannot start; see [`Replay::new`].
    pub fn read(journal: &[u8], keys: Vec<Key>) -> Result<(Self, Option<Stop>), Stop> {
        let mut replay = Replay::new(journal, keys)?;
        let local = replay.node().local();
        let began = nanos(replay.began());
        let mut it = Self {
            name: local.name().clone(),
            addr: local.addr(),
            config: Config::clone(replay.node().params()),
            members: BTreeSet::new(),
            began,
            ended: began,
            events: Vec::new(),
            sent: Vec::new(),
            heard: Vec::new(),
            still: Vec::new(),
            deaf: Vec::new(),
            log: None,
        };
        it.know(&replay);
        let (mut wakes, mut heard, mut ticked) = (None, began, false);
        let stop = loop {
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
                        it.still.push((due, now));
                        // Nobody hears who stands still.
                        heard = heard.max(now);
                    }
                    ticked = matches!(input, Input::Tick);
                    if let Input::Datagram { from, bytes } = input {
                        it.silence(heard, now);
                        heard = now;
                        it.heard.push((mark(bytes), Some(from), now));
                    }
                }
                Step::Actions(actions) => {
                    let marks = replay.marks().iter();
                    for ((action, _), mark) in actions.into_iter().zip(marks) {
                        match action {
                            Action::SendDatagram { to } => it.sent.push((*mark, to, now)),
                            Action::Event(event) => it.events.push((now, ticked, event)),
                            Action::Wait(until) => wakes = until.map(nanos),
                            _ => {}
                        }
                    }
                }
            }
        };
        it.silence(heard, it.ended);
        it.know(&replay);
        let addrs: BTreeSet<_> = replay.node().members().map(|it| it.addr()).collect();
        for (_, from, _) in &mut it.heard {
            *from = from.filter(|from| addrs.contains(from));
        }
        it.heard.sort_unstable();
        Ok((it, stop))
    }

    fn silence(&mut self, from: Nanos, until: Nanos) {
        if until - from > DEAF {
            self.deaf.push((from, until));
        }
    }

    fn know(&mut self, replay: &Replay<'_>) {
        let members = replay.node().members();
        self.members.extend(members.map(|it| it.name().clone()));
    }

    /// When it got a datagram of this mark that may be from there. Gossip of others has the same bytes.
    pub(super) fn got(&self, mark: u64, from: SocketAddr) -> impl Iterator<Item = Nanos> {
        [Some(from), None].into_iter().flat_map(move |from| {
            let first = self.heard.partition_point(|it| (it.0, it.1) < (mark, from));
            let rest = self.heard[first..].iter();
            rest.map_while(move |it| ((it.0, it.1) == (mark, from)).then_some(it.2))
        })
    }

    /// True if it ran then, and heard others.
    pub(super) fn is_well(&self, at: Nanos) -> bool {
        let ill = self.still.iter().chain(&self.deaf);
        (self.began..=self.ended).contains(&at)
            && !ill
                .into_iter()
                .any(|(from, until)| (*from..=*until).contains(&at))
    }
}

fn nanos(at: Instant) -> Nanos {
    i64::try_from(at.as_nanos()).unwrap_or(i64::MAX)
}
