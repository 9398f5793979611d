//! Members that cannot be added, because of an incompatible version or an invalid name. They are
//! skipped, so that they do not keep the other members apart.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{MAX_SIDE_LIST, Members, same_endpoint};
use crate::context::Cx;
use crate::event::{Event, Exclusion};
use crate::member::name_hash;
use crate::time::Instant;
use crate::wire::message::Alive;

/// The minimum interval between reports about one member.
const REPORT_INTERVAL: Duration = Duration::from_secs(3600);

/// The time of the last report about each excluded member, by the hash of its name. An invalid name can be of any length.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Excluded(BTreeMap<u64, Instant>);

impl Excluded {
    /// Returns `true` if a report about this member is due.
    fn should_report(&mut self, id: u64, now: Instant) -> bool {
        let reported_at = self.0.get(&id);
        if reported_at.is_some_and(|&reported_at| now.since(reported_at) < REPORT_INTERVAL) {
            return false;
        }
        if self.0.len() >= MAX_SIDE_LIST {
            self.0.clear();
        }
        self.0.insert(id, now);
        true
    }
}

impl Members {
    /// Returns whether an alive or suspected member has this address. Scans the whole table.
    #[cold]
    pub(crate) fn is_live_at(&self, addr: SocketAddr) -> bool {
        let mut records = self.table.iter().map(|(_, record)| record);
        records.any(|record| record.state().is_live() && same_endpoint(record.profile.addr, addr))
    }

    /// Returns `true` if the member's protocol versions are compatible with this node's.
    pub(crate) fn understands(&self, alive: &Alive<'_>, cx: &Cx) -> bool {
        self.table.get(cx.me).is_some_and(|own| {
            let own = own.profile.versions;
            own.understands(alive.versions) && alive.versions.understands(own)
        })
    }

    /// Counts and reports an excluded announcement.
    #[cold]
    pub(super) fn exclude(&mut self, alive: &Alive<'_>, why: Exclusion, cx: &mut Cx) {
        cx.counters.dropped_invalid_member += 1;
        self.report_excluded(alive, why, cx);
    }

    /// Emits an exclusion event, at a limited rate.
    pub(super) fn report_excluded(&mut self, alive: &Alive<'_>, why: Exclusion, cx: &mut Cx) {
        let name = alive.name.as_bytes();
        if self.excluded.should_report(name_hash(alive.name), cx.now) {
            cx.event(Event::Excluded {
                name: String::from_utf8_lossy(name).into_owned(),
                addr: alive.addr,
                why,
            });
        }
    }
}
