//! Chooses the instances of one region: this agent's, or else the nearest that has any.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::catalogue::{Endpoint, Host};

/// Returns the usable instances of the chosen region. `tag` names a member's region, and the members without
/// it form one region too.
pub(super) fn nearest(
    endpoints: &[Endpoint],
    local: Option<&Host>,
    tag: &str,
    distance: impl Fn(&Endpoint) -> Duration,
) -> Vec<Endpoint> {
    let mut regions: BTreeMap<Option<&String>, Vec<Endpoint>> = BTreeMap::new();
    for endpoint in endpoints {
        let region = endpoint.host.tags.get(tag);
        regions.entry(region).or_default().push(endpoint.clone());
    }
    if let Some(own) = regions.remove(&local.and_then(|host| host.tags.get(tag))) {
        return own;
    }
    // The median, so that one member with a poor coordinate does not decide.
    let median = |endpoints: &Vec<Endpoint>| {
        let mut distances: Vec<_> = endpoints.iter().map(&distance).collect();
        distances.sort_unstable();
        // An agent measures one member with each probe, so it may know few of a large region.
        let measured = distances.partition_point(|it| *it < UNMEASURED);
        distances[measured.saturating_sub(1) / 2]
    };
    regions.into_values().min_by_key(median).unwrap_or_default()
}

/// The distance of a live member whose coordinate is not known yet.
pub(super) const UNMEASURED: Duration = Duration::from_secs(u64::MAX / 2);
