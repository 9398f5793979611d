//! A four-byte reference to the sender of an accusation.
//!
//! After a partition a node stores several accusers per member. Nearly all are known members, so a
//! slot identifies them.

use alloc::vec::Vec;
use core::num::NonZeroU32;

use serde::{Deserialize, Serialize};

use crate::member::{Name, Slot};
use crate::membership::table::Table;
use crate::wire::message::RawName;

/// The slot of a known member, or an index into [`UnknownAccusers`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Accuser(NonZeroU32);

/// The bit that marks an unknown accuser.
const UNKNOWN: u32 = 1 << 31;

impl Accuser {
    pub(crate) const fn member(slot: Slot) -> Self {
        Self::of(slot & !UNKNOWN)
    }

    const fn unknown(place: usize) -> Self {
        Self::of(place as u32 | UNKNOWN)
    }

    /// Returns the accuser's slot, or `None` if it is not a member.
    pub(crate) const fn slot(self) -> Option<Slot> {
        match self.number() {
            slot if slot & UNKNOWN == 0 => Some(slot),
            _ => None,
        }
    }

    /// Stores `number + 1`, so that an `Option<Accuser>` also takes four bytes.
    const fn of(number: u32) -> Self {
        Self(NonZeroU32::MIN.saturating_add(number))
    }

    const fn number(self) -> u32 {
        self.0.get() - 1
    }
}

/// The maximum number of unknown accusers. Accusations from further ones are ignored, so that
/// forged names cannot exhaust memory.
const MAX_UNKNOWN: usize = 64;

/// The names of accusers that are not in the member table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct UnknownAccusers(Vec<Name>);

impl UnknownAccusers {
    /// Returns the accuser with this name, or `None` if the name is invalid or there are too many
    /// unknown accusers. One that becomes a member has two ids until the list is cleared, and may
    /// confirm a suspicion twice.
    pub(crate) fn accuser(&mut self, name: RawName<'_>, table: &Table) -> Option<Accuser> {
        match table.find(name) {
            Some(slot) => Some(Accuser::member(slot)),
            None => self.unknown(name),
        }
    }

    /// Like [`Self::accuser`], for a node that is not a member or is about to be removed.
    pub(crate) fn unknown(&mut self, name: RawName<'_>) -> Option<Accuser> {
        let place = self.0.iter().position(|known| name == *known);
        let place = match place {
            Some(place) => place,
            None if self.0.len() >= MAX_UNKNOWN => return None,
            None => {
                self.0.push(Name::try_from(name).ok()?);
                self.0.len() - 1
            }
        };
        Some(Accuser::unknown(place))
    }

    pub(crate) fn name<'a>(&'a self, accuser: Accuser, table: &'a Table) -> Option<&'a Name> {
        let number = accuser.number();
        if number & UNKNOWN != 0 {
            self.0.get((number & !UNKNOWN) as usize)
        } else {
            table.get(number).map(|record| &record.profile.name)
        }
    }

    /// Forgets all names. No accusation may still refer to them.
    pub(crate) fn clear(&mut self) {
        self.0 = Vec::new();
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::sync::Arc;

    use super::*;
    use crate::member::Profile;
    use crate::member::Versions;
    use crate::membership::table::record::Record;
    use crate::membership::table::record::State;

    #[test]
    fn accusers_keep_their_names_and_unknown_ones_are_bounded() {
        let name = |text: &str| Name::new(text).expect("test names are valid");
        let mut table = Table::new(7);
        let addr = "10.0.0.1:7946".parse().expect("a valid address");
        let profile = Profile::new(name("member"), addr, Versions::CURRENT, &[]);
        table.insert(Record::new(Arc::new(profile), 1, State::Alive));
        let mut unknown_names = UnknownAccusers::default();
        for n in 0..MAX_UNKNOWN {
            let text = format!("unknown-{n}");
            let accuser = unknown_names.accuser((&*text).into(), &table);
            let accuser = accuser.expect("there is room");
            assert_eq!(unknown_names.name(accuser, &table), Some(&name(&text)));
            assert_eq!(
                unknown_names.accuser((&*text).into(), &table),
                Some(accuser),
                "the same one again"
            );
        }
        assert_eq!(unknown_names.accuser("one more".into(), &table), None);
        let member = unknown_names.accuser("member".into(), &table);
        let member = member.expect("a member needs no room");
        assert_eq!(unknown_names.name(member, &table), Some(&name("member")));

        unknown_names.clear();
        let unknown = unknown_names.accuser("one more".into(), &table);
        assert_eq!(unknown.map(Accuser::slot), Some(None));
        assert_eq!(Accuser::member(5).slot(), Some(5));
    }
}
