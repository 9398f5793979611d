//! Who is left out of the membership although others may hold it for a member: it cannot be
//! understood, or has a name that is none. One such must not keep the others apart.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Members, same_endpoint};
use crate::context::Cx;
use crate::event::{Event, Exclusion};
use crate::message::Alive;
use crate::time::Instant;

/// The application hears of each of them once in this time: they are announced again and again.
const REPORT_INTERVAL: Duration = Duration::from_secs(3600);

/// The most that are remembered. Of more, the application may hear more often.
const MAX_REPORTED: usize = 64;

/// Of whom the application has been told, and when.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Excluded(BTreeMap<Box<[u8]>, Instant>);

impl Excluded {
    /// Whether it is time to tell of this one.
    fn should_report(&mut self, name: &[u8], now: Instant) -> bool {
        let reported_at = self.0.get(name);
        if reported_at.is_some_and(|&reported_at| now.since(reported_at) < REPORT_INTERVAL) {
            return false;
        }
        if self.0.len() >= MAX_REPORTED {
            self.0.clear();
        }
        self.0.insert(name.into(), now);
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

    /// Whether this node and the member understand each other.
    pub(crate) fn understands(&self, alive: &Alive<'_>, cx: &Cx) -> bool {
        self.table.get(cx.me).is_some_and(|own| {
            let own = own.profile.versions;
            own.understands(alive.versions) && alive.versions.understands(own)
        })
    }

    /// Leaves out whoever announced itself like this, and says so.
    #[cold]
    pub(super) fn exclude(&mut self, alive: &Alive<'_>, why: Exclusion, cx: &mut Cx) {
        cx.counters.dropped_invalid_member += 1;
        self.report_excluded(alive, why, cx);
    }

    /// Tells the application that somebody is left out.
    pub(crate) fn report_excluded(&mut self, alive: &Alive<'_>, why: Exclusion, cx: &mut Cx) {
        let name = alive.name.as_bytes();
        if self.excluded.should_report(name, cx.now) {
            cx.event(Event::Excluded {
                name: String::from_utf8_lossy(name).into_owned(),
                addr: alive.addr,
                why,
            });
        }
    }
}
