//! Names the members and the sites that [lag](crate::context::delay), for applications.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Members;
use crate::context::Cx;
use crate::member::{Profile, region_at};
use crate::reachability::{SlowPeer, SlowSite};
use crate::tags;

impl Members {
    /// Returns the live peers whose own acks are late, sorted by name.
    pub(crate) fn slow_peers(&self, cx: &Cx) -> Vec<SlowPeer> {
        let mut slow = Vec::new();
        for member in self.live_if(cx.has_late_peers()) {
            if let Some(round_trip) = cx.late_round_trip(member.addr) {
                let member = member.name.clone();
                slow.push(SlowPeer { member, round_trip });
            }
        }
        slow.sort_unstable_by(|one, other| one.member.cmp(&other.member));
        slow
    }

    /// Returns the sites whose acks are all late, sorted by region.
    pub(crate) fn slow_sites(&self, cx: &Cx) -> Vec<SlowSite> {
        let mut slow = BTreeMap::new();
        for member in self.live_if(cx.has_full_link()) {
            let region = region_at(member.position);
            if let Some(round_trip) = cx.late_round_trip_of_site(region) {
                slow.entry(region).or_insert_with(|| SlowSite {
                    region: tags::decode(member.meta()).remove("region"),
                    round_trip,
                });
            }
        }
        let mut slow: Vec<_> = slow.into_values().collect();
        slow.sort_unstable_by(|one, other| one.region.cmp(&other.region));
        slow
    }

    /// Returns the live members, or none, which saves a healthy cluster the pass over its table.
    fn live_if(&self, is_wanted: bool) -> impl Iterator<Item = &Profile> {
        let records = self.table.iter().take_while(move |_| is_wanted);
        let live = records.filter(|(_, record)| record.state().is_live());
        live.map(|(_, record)| &*record.profile)
    }
}
