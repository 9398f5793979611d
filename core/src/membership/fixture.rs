//! Member tables for the tests of single parts. The node of [`Cx::alone`](crate::context::Cx::alone) has slot 0.

use alloc::format;
use alloc::sync::Arc;
use core::fmt::Debug;
use core::net::SocketAddr;

use super::table::Table;
use super::table::record::{Record, State};
use crate::member::{Profile, Slot};
use crate::{Name, Versions};

pub(crate) fn name_of(slot: Slot) -> Name {
    Name::new(&format!("node-{slot}")).expect("a valid name")
}

pub(crate) fn addr_of(slot: Slot) -> SocketAddr {
    let [.., high, low] = (slot + 1).to_be_bytes();
    SocketAddr::from(([10, 0, high, low], 7946))
}

pub(crate) fn profile_of(slot: Slot) -> Profile {
    Profile::new(name_of(slot), addr_of(slot), Versions::CURRENT, &[])
}

/// Returns a table of members that are alive, at incarnation 1. A table leaves out every 64th slot, from 63 on.
pub(crate) fn table_of(size: Slot) -> Table {
    let mut table = Table::new(7);
    for slot in (0..).filter(|slot| slot % 64 != 63).take(size as usize) {
        let record = Record::new(Arc::new(profile_of(slot)), 1, State::Alive);
        assert_eq!(table.insert(record), slot);
    }
    table
}

/// Returns `true` if a part holds no more than a new one does.
pub(crate) fn is_as_new<T: Debug + Default>(part: &T) -> bool {
    format!("{part:?}") == format!("{:?}", T::default())
}
