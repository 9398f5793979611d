//! Turns queued changes into the updates of a report or a batch.

use alloc::vec::Vec;

use super::codec::{Encoder, Suffix, Update, fingerprint};
use super::queue::{Changes, Queue};
use crate::context::Cx;
use crate::intent::Intent;
use crate::member::Name;
use crate::membership::Members;
use crate::membership::suspicion::are_few;
use crate::membership::suspicion::tolerance::Lead;
use crate::membership::table::record::{Record, State};
use crate::wire::message::{Alive, Batch, Payload, RawName};

/// A batch ends after this many bytes. The rest follows in the next one.
const MAX_BATCH: usize = 256 << 10;

/// With more suspects than this, a batch does not name their accusers. The names would take more bytes than the updates.
const MAX_NAMED_SUSPECTS: usize = 64;

/// The receiver of the updates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    Root,
    Cluster,
}

/// The content of a report or a batch.
#[derive(Debug)]
pub(super) struct Encoded {
    bytes: Vec<u8>,
    leads: Option<Vec<u8>>,
    /// The changes that the bytes describe.
    pub(super) updates: Queue,
}

impl Encoded {
    /// Returns the message. See [`Batch::sent`] for the time.
    pub(super) fn payload<'a>(&'a self, from: &'a Name, sent: Option<u8>) -> Payload<'a> {
        Payload::Batch(Batch {
            from: from.into(),
            sent,
            updates: &self.bytes,
            leads: self.leads.as_deref(),
        })
    }
}

/// Takes as many updates from a queue as fit, and encodes them in the order of their names.
pub(super) fn encode(queue: &mut Queue, audience: Audience, members: &Members, cx: &Cx) -> Encoded {
    let mut entries = Vec::with_capacity(queue.len());
    for (slot, changes) in core::mem::take(queue) {
        if let Some(record) = members.get(slot) {
            entries.push((slot, changes, record));
        }
    }
    // Numbered names sort by their number, which is usually the order of the table.
    entries.sort_by_cached_key(|(_, _, record)| {
        let name = record.profile.name.as_bytes();
        (name.len(), name)
    });

    let mut out = Encoder::default();
    let mut updates = Queue::new();
    for (slot, changes, record) in entries {
        let before = out.bytes.len();
        if before >= MAX_BATCH {
            queue.insert(slot, changes);
            continue;
        }
        write_member(&mut out, changes, record, audience, members, cx);
        if out.bytes.len() > before {
            updates.insert(slot, changes);
        }
    }
    // An outage states no leads, so that all nodes treat its verdicts alike, however many suspects they have left by then.
    let has_few_suspects = are_few(members.table().count(State::Suspect));
    Encoded {
        leads: out.leads().filter(|_| has_few_suspects),
        bytes: out.bytes,
        updates,
    }
}

fn write_member<'a>(
    out: &mut Encoder<'a>,
    changes: Changes,
    record: &'a Record,
    audience: Audience,
    members: &Members,
    cx: &Cx,
) {
    let name = record.profile.name.as_bytes();
    let incarnation = record.incarnation;
    let is_refutation = record.state() == State::Alive && changes.state.is_some();
    // A refutation goes to the root in full, because the root may not know the member or its profile.
    let in_full = changes.profile || is_refutation && audience == Audience::Root;
    if in_full && record.state().is_live() {
        let alive = Alive {
            name: RawName::new(&[]),
            ..record.alive()
        };
        out.push(name, Update::Alive(alive));
    }
    if (changes.intent || changes.profile) && record.intent != Intent::NONE {
        out.push(name, Update::Intent(record.intent));
    }

    let profile = || fingerprint(&record.profile, incarnation);
    let omits_accusers = members.table().count(State::Suspect) > MAX_NAMED_SUSPECTS;
    let update = match (record.state(), changes.state) {
        (State::Suspect | State::Dead, _) if changes.verdict.is_some() => {
            Update::Dead(incarnation, profile())
        }
        (State::Alive | State::Suspect, None) if changes.notice => Update::Notice(incarnation),
        (_, None) => return,
        (State::Alive, Some(_)) if in_full => return,
        (State::Alive, Some(_)) => Update::Refutation(incarnation, profile()),
        (State::Suspect, Some(_)) if omits_accusers && audience == Audience::Cluster => {
            Update::SuspectOfRoot(incarnation)
        }
        (State::Suspect, Some(by)) => {
            let by = members.name_of(by).unwrap_or(&cx.name);
            Update::Suspect(incarnation, Suffix::new(by.as_bytes(), name))
        }
        (State::Dead, Some(_)) => Update::Dead(incarnation, profile()),
        (State::Left, Some(_)) => Update::Left(incarnation),
    };
    if matches!(update, Update::Dead(..)) {
        out.push_lead(changes.verdict.unwrap_or(Lead::NONE));
    }
    out.push(name, update);
}
