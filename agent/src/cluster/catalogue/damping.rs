//! Flap damping: which members flap, and how much may be withheld. Reads no clock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serf_core::{Event, MemberEventKind, Name};

use super::instance::{Instance, State};
use super::snapshot::Host;

/// How long a member that returned from a failure must be alive and unsuspected to be stable.
pub(crate) const STABLE_AFTER: Duration = Duration::from_secs(60);

/// A failure that lasts this long is an outage, not a flap.
const OUTAGE_AFTER: Duration = Duration::from_secs(300);

/// The members that are not stable. One that fails again before it is stable is *flapping*.
#[derive(Debug, Default)]
pub(super) struct Flaps(BTreeMap<Name, Unstable>);

#[derive(Debug, Default)]
struct Unstable {
    failures: u32,
    until: Duration,
}

impl Flaps {
    /// Records an event. Returns the member, if it is the failure of a flapping one.
    pub(super) fn record<'e>(&mut self, event: &'e Event, now: Duration) -> Option<&'e Name> {
        let (name, kind) = match event {
            Event::Member(event) => (event.member.name(), Some(event.kind)),
            Event::Suspected { member, .. } => (member.name(), None),
            _ => return None,
        };
        if self.0.get(name).is_some_and(|it| it.until <= now) {
            self.0.remove(name);
        }
        match kind {
            Some(MemberEventKind::Failed) => {
                let unstable = self.0.entry(name.clone()).or_default();
                unstable.failures += 1;
                unstable.until = now + OUTAGE_AFTER;
                return (unstable.failures > 1).then_some(name);
            }
            Some(MemberEventKind::Join) | None => self.0.get_mut(name)?.until = now + STABLE_AFTER,
            Some(MemberEventKind::Leave | MemberEventKind::Reap) => drop(self.0.remove(name)),
            Some(MemberEventKind::Update) => {}
        }
        None
    }

    /// Returns the members that are flapping.
    pub(super) fn flapping(&mut self, now: Duration) -> BTreeSet<Name> {
        self.0.retain(|_, it| it.until > now);
        let flapping = self.0.iter().filter(|(_, it)| it.failures > 1);
        flapping.map(|(name, _)| name.clone()).collect()
    }
}

/// Withholds the `flapping` members, then lists every damped instance that cannot be spared.
pub(super) fn damp(hosts: &mut [Arc<Host>], flapping: &BTreeSet<Name>) {
    let flaps = |host: &Host| flapping.contains(host.name.as_str());
    // If most members seem to flap, the fault is probably in this node's own link.
    let present = hosts.iter().filter(|host| host.present);
    let withhold = 2 * present.clone().filter(|host| flaps(host)).count() <= present.count();
    for host in hosts.iter_mut().filter(|host| flaps(host)) {
        let host = Arc::make_mut(host);
        host.flapping = true;
        if withhold {
            host.present = false;
            for instance in host.instances.iter_mut().filter(|it| it.state == State::Up) {
                *instance = Arc::new(instance.withheld("its member is flapping"));
            }
        }
    }
    for (host, index) in indispensable(hosts) {
        let host = Arc::make_mut(&mut hosts[host]);
        host.present = true;
        host.instances[index] = Arc::new(host.instances[index].with_state(State::Up, ""));
    }
}

/// Returns the positions of the damped instances that are most of their service's healthy instances, or
/// the last healthy ones with some tag.
fn indispensable(hosts: &[Arc<Host>]) -> Vec<(usize, usize)> {
    #[derive(Default)]
    struct Healthy<'a> {
        damped: Vec<((usize, usize), &'a Instance)>,
        up: usize,
        up_tags: BTreeSet<&'a String>,
    }
    let mut services: BTreeMap<&str, Healthy<'_>> = BTreeMap::new();
    for (host_index, host) in hosts.iter().enumerate() {
        for (index, instance) in host.instances.iter().enumerate() {
            let healthy = services.entry(&instance.service).or_default();
            if instance.damped {
                healthy.damped.push(((host_index, index), instance));
            } else if instance.state == State::Up {
                healthy.up += 1;
                healthy.up_tags.extend(&instance.tags);
            }
        }
    }
    let mut positions = Vec::new();
    for Healthy {
        damped,
        up,
        up_tags,
    } in services.values()
    {
        for (position, instance) in damped {
            if damped.len() > *up || instance.tags.iter().any(|tag| !up_tags.contains(tag)) {
                positions.push(*position);
            }
        }
    }
    positions
}
