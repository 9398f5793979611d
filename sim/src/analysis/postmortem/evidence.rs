//! Merges the observations of all aligned witnesses.
//!
//! Members are indices into [`Evidence::names`], and times are seconds since the earliest record.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serf_core::{Event, MemberEventKind, Name};

use super::clocks::Clocks;
use super::witness::{Dial, Nanos, Witness};

/// No event ends a suspicion, so one counts as refuted after this many probe intervals of silence.
const SUSPICION_PROBES: f64 = 30.0;

/// What the witnesses observed. Every list is sorted by time.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// All members, sorted.
    pub(super) names: Vec<Name>,
    /// The probe interval, which is the unit of all tolerances.
    pub(super) probe: f64,
    /// The member, start and end of each journal.
    pub(super) journals: Vec<(usize, f64, f64)>,
    pub(super) contacts: Vec<Contact>,
    pub(super) suspicions: Vec<Suspicion>,
    /// The time and node of each refutation by a witness.
    pub(super) refutations: Vec<(f64, usize)>,
    /// Sorted by the start of the suspicion.
    pub(super) verdicts: Vec<Verdict>,
}

/// One member's attempt to reach another.
#[derive(Debug, Clone, Copy)]
pub(super) struct Contact {
    pub(super) at: f64,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) result: Outcome,
}

/// What happened to a [`Contact`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A witness received a datagram from any member.
    Received,
    /// A witness received an ack after its ping had timed out.
    LateAck,
    /// A datagram between two running witnesses is in both journals. It is also `Received`.
    Delivered,
    /// A datagram between two running witnesses is only in the sender's journal.
    Lost,
    /// A witness's connection was accepted.
    Connected,
    /// A witness's connection was refused.
    Refused,
    /// A witness's connection got no answer.
    Unanswered,
}

/// A suspicion that a witness raised or learned of.
#[derive(Debug, Clone, Copy)]
pub(super) struct Suspicion {
    pub(super) at: f64,
    pub(super) accuser: usize,
    pub(super) member: usize,
}

/// A period in which one witness listed one member as failed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Verdict {
    pub(super) by: usize,
    pub(super) member: usize,
    pub(super) suspected: f64,
    pub(super) failed: f64,
    pub(super) over: Option<f64>,
}

impl Evidence {
    pub(super) fn of(witnesses: &[Witness], clocks: &Clocks) -> Self {
        let names = witnesses
            .iter()
            .flat_map(|it| it.members.iter().chain([&it.name]));
        let names: BTreeSet<&Name> = names.collect();
        let probe = witnesses.first().map(|it| it.config.probe_interval);
        let mut all = Self {
            names: names.into_iter().cloned().collect(),
            probe: probe.unwrap_or_default().as_secs_f64(),
            ..Self::default()
        };
        let aligned = (0..witnesses.len()).filter(|nth| clocks.is_aligned(*nth));
        let sources: Vec<Source<'_>> = aligned
            .filter_map(|nth| {
                Some(Source {
                    witness: &witnesses[nth],
                    node: all.node(&witnesses[nth].name)?,
                    shift: clocks.common(nth, 0),
                    clocks,
                })
            })
            .collect();
        for source in &sources {
            all.add_events(source);
            if source.witness.log.is_none() {
                all.add_journal(source);
                all.add_deliveries(source, &sources);
            }
        }
        all.contacts.sort_by(|a, b| a.at.total_cmp(&b.at));
        all.suspicions.sort_by(|a, b| a.at.total_cmp(&b.at));
        all.refutations.sort_by(|a, b| a.0.total_cmp(&b.0));
        all.verdicts
            .sort_by(|a, b| a.suspected.total_cmp(&b.suspected));
        all
    }

    /// Returns a member's index.
    pub(super) fn node(&self, name: &Name) -> Option<usize> {
        self.names.binary_search(name).ok()
    }

    /// Returns the contacts in `from..until`.
    pub(super) fn contacts(&self, from: f64, until: f64) -> &[Contact] {
        let rest = &self.contacts[self.contacts.partition_point(|it| it.at < from)..];
        &rest[..rest.partition_point(|it| it.at < until)]
    }

    /// Returns the suspicions in `from..until`.
    pub(super) fn suspicions(&self, from: f64, until: f64) -> &[Suspicion] {
        let rest = &self.suspicions[self.suspicions.partition_point(|it| it.at < from)..];
        &rest[..rest.partition_point(|it| it.at < until)]
    }

    /// Returns `true` if a verdict's witness received a datagram from its member in `from..until`.
    pub(super) fn received(&self, verdict: &Verdict, from: f64, until: f64) -> bool {
        let wanted = (verdict.member, verdict.by, Outcome::Received);
        let mut contacts = self.contacts(from, until).iter();
        contacts.any(|it| (it.from, it.to, it.result) == wanted)
    }

    /// Returns the first time after `since` at which a witness stopped listing a member as failed.
    pub(super) fn recovery(&self, member: usize, since: f64) -> Option<f64> {
        let verdicts = self.verdicts.iter();
        let verdicts = verdicts.filter(|it| it.member == member && it.failed >= since);
        verdicts.filter_map(|it| it.over).min_by(f64::total_cmp)
    }

    /// Returns the time at which the last journal ends.
    pub(super) fn end(&self) -> f64 {
        self.journals.iter().fold(0.0, |end, it| it.2.max(end))
    }

    fn add_events(&mut self, source: &Source<'_>) {
        // For each suspect: its incarnation, and the first and last accusation.
        let mut suspects = BTreeMap::<usize, (u32, f64, f64)>::new();
        // For each failed member: the index of its verdict.
        let mut failed = BTreeMap::<usize, usize>::new();
        let forgotten = SUSPICION_PROBES * self.probe;
        for (at, _, event) in &source.witness.events {
            let at = source.seconds(*at);
            match event {
                Event::Refuted { .. } => self.refutations.push((at, source.node)),
                Event::Suspected { member, by } => {
                    let incarnation = member.incarnation();
                    let Some(member) = self.node(member.name()) else {
                        continue;
                    };
                    let same = |it: &&(u32, f64, f64)| it.0 == incarnation && at - it.2 < forgotten;
                    let first = suspects.get(&member).filter(same).map_or(at, |it| it.1);
                    suspects.insert(member, (incarnation, first, at));
                    if let Some(accuser) = self.node(by) {
                        self.suspicions.push(Suspicion {
                            at,
                            accuser,
                            member,
                        });
                    }
                }
                Event::Member(change) if change.kind != MemberEventKind::Update => {
                    let Some(member) = self.node(change.member.name()) else {
                        continue;
                    };
                    let suspicion = suspects.remove(&member).filter(|it| at - it.2 < forgotten);
                    let verdict = failed.remove(&member);
                    match change.kind {
                        MemberEventKind::Failed => {
                            failed.insert(member, self.verdicts.len());
                            self.verdicts.push(Verdict {
                                by: source.node,
                                member,
                                // A log's clock can go backwards.
                                suspected: suspicion.map_or(at, |it| it.1.min(at)),
                                failed: at,
                                over: None,
                            });
                        }
                        // A member that is reaped or forced to leave has not recovered.
                        MemberEventKind::Join => {
                            if let Some(nth) = verdict {
                                self.verdicts[nth].over = Some(at);
                            }
                        }
                        _ => {}
                    }
                }
                _ => {}
            }
        }
    }

    /// Adds the datagrams that a witness received and the connections that it attempted.
    fn add_journal(&mut self, source: &Source<'_>) {
        let witness = source.witness;
        let node = source.node;
        let (began, ended) = (source.seconds(witness.began), source.seconds(witness.ended));
        self.journals.push((node, began, ended));
        let names = witness.names.iter();
        let peers: BTreeMap<&SocketAddr, usize> = names
            .filter_map(|(addr, name)| Some((addr, self.node(name)?)))
            .collect();
        let received = witness.received.iter();
        let received =
            received.filter_map(|(_, from, at)| Some((*at, (*from)?, Outcome::Received)));
        let late = witness.late_acks.iter();
        for (at, addr, result) in received.chain(late.map(|it| (it.0, it.1, Outcome::LateAck))) {
            if let Some(from) = peers.get(&addr) {
                self.add_contact(source.seconds(at), (*from, node), result);
            }
        }
        for (began, addr, dial) in &witness.dials {
            let (at, result) = match *dial {
                Dial::Opened(at) => (at, Outcome::Connected),
                Dial::Refused => (*began, Outcome::Refused),
                Dial::Unanswered => (*began, Outcome::Unanswered),
            };
            if let Some(to) = peers.get(addr) {
                self.add_contact(source.seconds(at), (node, *to), result);
            }
        }
    }

    /// Looks up the datagrams that a witness sent in the journals of their destinations.
    fn add_deliveries(&mut self, sender: &Source<'_>, all: &[Source<'_>]) {
        for (mark, addr, at) in sender.witness.sent_once() {
            for receiver in all.iter().filter(|it| it.witness.addr == addr) {
                let witness = receiver.witness;
                if witness.log.is_none() && witness.is_running(at + sender.shift - receiver.shift) {
                    let result = match witness.arrivals(mark, sender.witness.addr).next() {
                        Some(_) => Outcome::Delivered,
                        None => Outcome::Lost,
                    };
                    self.add_contact(sender.seconds(at), (sender.node, receiver.node), result);
                }
            }
        }
    }

    fn add_contact(&mut self, at: f64, (from, to): (usize, usize), result: Outcome) {
        self.contacts.push(Contact {
            at,
            from,
            to,
            result,
        });
    }
}

/// A witness with its member index and its offset to the common clock.
struct Source<'a> {
    witness: &'a Witness,
    node: usize,
    shift: Nanos,
    clocks: &'a Clocks,
}

impl Source<'_> {
    fn seconds(&self, at: Nanos) -> f64 {
        self.clocks.seconds_of(at + self.shift)
    }
}
