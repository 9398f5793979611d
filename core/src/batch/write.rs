//! Turns queued changes into the updates of a report or a batch.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::codec::{Encoder, Suffix, Update, fingerprint};
use crate::context::Cx;
use crate::intent::Intent;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::State;
use crate::message::{Alive, RawName};

/// A batch ends after this many bytes. The rest follows in the next one.
const MAX_BATCH: usize = 256 << 10;

/// With more suspects than this, a batch does not name their accusers.
const MAX_ACCUSERS: usize = 64;

/// What has changed about a member. The content is read from the table when the batch is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    /// It is new, or its profile has changed.
    Profile,
    /// Its state or incarnation has changed, according to this accuser.
    State(Accuser),
    /// This accuser confirms the suspicion. Only the root needs to know.
    Confirmation(Accuser),
    /// A peer lists it as dead.
    Notice,
    Intent,
    /// It has become live, so most nodes cannot route the batch through it yet.
    Arrival,
}

/// Sorts and encodes updates. Returns the bytes, and how many of the updates they cover.
pub(super) fn encode(
    pending: &mut [(Slot, Kind)],
    is_report: bool,
    members: &Members,
    cx: &Cx,
) -> (Vec<u8>, usize) {
    let name = |slot| members.get(slot).map(|it| it.profile.name.as_bytes());
    // Numbered names sort by their number, which is usually the order of the table.
    pending.sort_by_cached_key(|it| name(it.0).map(|name| (name.len(), name)));
    let is_outage = !is_report && members.table().count(State::Suspect) > MAX_ACCUSERS;
    let (mut out, mut count) = (Encoder::default(), 0);
    for changes in pending.chunk_by(|one, other| one.0 == other.0) {
        if out.bytes.len() >= MAX_BATCH {
            break;
        }
        count += changes.len();
        let Some(record) = members.get(changes[0].0) else {
            continue;
        };
        let (name, incarnation) = (record.profile.name.as_bytes(), record.incarnation);
        let has = |kind| changes.iter().any(|it| it.1 == kind);
        let by = changes.iter().find_map(|it| match it.1 {
            Kind::State(by) => Some(by),
            Kind::Confirmation(by) if is_report => Some(by),
            _ => None,
        });
        let is_alive = record.state() == State::Alive;
        // The root may not know the profile, or the member.
        let in_full = has(Kind::Profile) || is_report && is_alive && by.is_some();
        if in_full && record.state().is_live() {
            let alive = Alive {
                name: RawName::new(&[]),
                ..record.alive()
            };
            out.push(name, Update::Alive(alive));
        }
        if (has(Kind::Intent) || has(Kind::Profile)) && record.intent != Intent::NONE {
            out.push(name, Update::Intent(record.intent));
        }
        let profile = || fingerprint(&record.profile, incarnation);
        let update = match (record.state(), by) {
            (State::Alive | State::Suspect, None) if has(Kind::Notice) => {
                Update::Notice(incarnation)
            }
            (_, None) => continue,
            (State::Alive, _) if in_full => continue,
            (State::Alive, _) => Update::Refutation(incarnation, profile()),
            (State::Suspect, _) if is_outage => Update::SuspectOfRoot(incarnation),
            (State::Suspect, Some(by)) => {
                let by = members.name_of(by).unwrap_or(&cx.name);
                Update::Suspect(incarnation, Suffix::new(by.as_bytes(), name))
            }
            (State::Dead, _) => Update::Dead(incarnation, profile()),
            (State::Left, _) => Update::Left(incarnation),
        };
        out.push(name, update);
    }
    (out.bytes, count)
}
