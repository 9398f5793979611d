//! Divides this agent's instances between tags and records.
//! `cluster::catalogue::instance` has both formats.

use std::collections::BTreeMap;

use serf_core::Tags;
use serf_core::tags::{META_LIMIT, encode};

use super::error::ServiceError;
use super::health::MAX_REASON_BYTES;
use crate::cluster::catalogue::{Instance, State};

const MAX_INSTANCES: usize = 1024;

/// What an entry of the key-value state counts for besides its key and value.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 32;

/// Left free in the tags when records are needed. The node advertises the native wire format there,
/// without which its state is not replicated.
const WIRE_MARKER_BYTES: usize = 8;

/// What the node publishes.
#[derive(Debug)]
pub(crate) struct Announcement {
    /// The operator's tags and those of services.
    pub(crate) tags: Tags,
    pub(crate) records: BTreeMap<String, String>,
    /// The bytes of key-value state that the indispensable records take at worst.
    reserved: usize,
}

impl Announcement {
    /// Gives each service a tag while there is space beside `own_tags`, in the order of `instances`.
    pub(crate) fn new(instances: &[Instance], own_tags: &Tags) -> Self {
        let mut services: BTreeMap<&str, Vec<&Instance>> = BTreeMap::new();
        for instance in instances {
            services
                .entry(&instance.service)
                .or_default()
                .push(instance);
        }
        let tags_suffice = instances.iter().all(Instance::is_plain)
            && encode(&widest_tags(instances, own_tags)).is_ok();
        let limit = META_LIMIT - if tags_suffice { 0 } else { WIRE_MARKER_BYTES };
        let mut all = Self {
            tags: own_tags.clone(),
            records: BTreeMap::new(),
            reserved: 0,
        };
        // Space is counted for the longest value, so that no change of state displaces a tag.
        let mut widest = own_tags.clone();
        for group in instances
            .iter()
            .filter_map(|it| services.remove(&*it.service))
        {
            let wider = widest_tags(group.iter().copied(), &widest);
            let fits = encode(&wider).is_ok_and(|bytes| bytes.len() <= limit);
            if fits {
                widest = wider;
                let at_host = group.iter().filter(|it| it.address.is_none());
                all.tags
                    .extend(at_host.min_by_key(|it| it.state).map(|it| it.tag()));
            }
            let tag_suffices = fits && group.iter().all(|it| it.is_plain());
            for instance in group {
                if !tag_suffices {
                    let (key, value) = instance.withheld("-").record();
                    all.reserved +=
                        key.len() + value.len() + MAX_REASON_BYTES + ENTRY_OVERHEAD_BYTES;
                }
                if !tag_suffices || !instance.reason.is_empty() {
                    all.records.extend([instance.record()]);
                }
            }
        }
        all
    }
}

/// Returns `own_tags` and the longest tag that each service can have.
pub(crate) fn widest_tags<'a>(
    instances: impl IntoIterator<Item = &'a Instance>,
    own_tags: &Tags,
) -> Tags {
    let mut at_host: Vec<_> = instances
        .into_iter()
        .filter(|it| it.address.is_none())
        .collect();
    at_host.sort_by_key(|it| it.port);
    let mut tags = own_tags.clone();
    tags.extend(
        at_host
            .iter()
            .map(|it| it.with_state(State::Down, "").tag()),
    );
    tags
}

/// Checks that `instances` can be announced in any state, given `free` bytes of key-value state.
pub(crate) fn check_capacity(
    instances: &[Instance],
    own_tags: &Tags,
    free: usize,
) -> Result<(), ServiceError> {
    if instances.len() > MAX_INSTANCES {
        return Err(ServiceError::TooMany(MAX_INSTANCES));
    }
    match Announcement::new(instances, own_tags).reserved {
        needed if needed > free => Err(ServiceError::TooLarge { needed, free }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::catalogue::take_instances;

    /// Also checks that another agent reads the same instances.
    fn announce(instances: &[Instance]) -> Announcement {
        let all = Announcement::new(instances, &Tags::new());
        let records = all.records.iter().map(|(key, value)| (&**key, &**value));
        assert_eq!(take_instances(&mut all.tags.clone(), records), instances);
        all
    }

    #[test]
    fn services_overflow_from_tags_into_records() {
        let instance = |n| Instance::new(&format!("service-{n}"), n);
        let instances: Vec<_> = (1000..2000).map(instance).collect();
        assert!(announce(&instances[..10]).records.is_empty());
        let all = announce(&instances[..100]);
        assert_eq!(all.tags.len() + all.records.len(), 100);
        assert!(encode(&all.tags).is_ok());
        assert!(check_capacity(&instances[..100], &Tags::new(), 65_536).is_ok());
        assert!(check_capacity(&instances, &Tags::new(), 65_536).is_err());
    }

    #[test]
    fn the_tag_names_the_best_instance_at_the_address_of_the_member() {
        let mut instances = [1, 2, 3].map(|port| Instance {
            id: format!("web-{port}"),
            ..Instance::new("web", port)
        });
        instances[0].address = Some([10, 0, 0, 9].into());
        instances[1].state = State::Out;
        assert_eq!(announce(&instances).tags["svc:web"], "3");
        assert_eq!(announce(&instances[..2]).tags["svc:web"], "2 out");
        assert!(announce(&instances[..1]).tags.is_empty());
    }
}
