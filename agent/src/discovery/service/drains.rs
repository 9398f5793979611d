//! What operators have taken out of service. A drain outlives the registration of its instance.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serf_core::Tags;
use serf_core::tags::encode;

use super::registry::Drained;
use crate::cluster::catalogue::{Instance, State, take_instances};

/// In place of an id: all present and future instances of the agent.
pub(crate) const WHOLE_HOST: &str = "*";

/// Starts the reason of each drain that a roll-out has made. Any other drain is an operator's, so this is
/// nothing that a person would write.
pub(crate) const ROLLOUT_DRAIN: &str = "[serf:rollout] ";

/// Twice the instances that an agent can have.
const MAX_DRAINS: usize = 2048;

/// In the services file, earlier releases take any key that is an id for a drain. A key with this
/// prefix, which no id has, holds what they do not know.
const DETAILS_PREFIX: &str = "drain ";

#[derive(Debug, Default, Serialize, Deserialize)]
struct Drain {
    service: String,
    reason: String,
    #[serde(skip)]
    sequence: u64,
}

/// The drains by id.
#[derive(Debug, Default)]
pub(super) struct Drains(BTreeMap<String, Drain>);

impl Drains {
    /// Reads the drains of a services file.
    pub(super) fn load(file: &Tags) -> Self {
        let plain = file.iter().filter(|(_, value)| *value == "out");
        let plain = plain.map(|(id, _)| (id.clone(), Drain::default()));
        let detailed = file.iter().filter_map(|(key, json)| {
            let id = key.strip_prefix(DETAILS_PREFIX)?;
            Some((
                id.to_owned(),
                serde_json::from_str(json).unwrap_or_default(),
            ))
        });
        Self(plain.chain(detailed).collect())
    }

    /// Returns the entries of the services file for an agent with the instances `ids`.
    pub(super) fn save<'a>(&self, ids: impl Iterator<Item = &'a str>) -> Tags {
        let of_host = ids.filter(|_| self.covers_host());
        let mut file: Tags = of_host
            .map(|id| (id.to_owned(), "host".to_owned()))
            .collect();
        for (id, drain) in &self.0 {
            file.insert(id.clone(), "out".to_owned());
            if drain.service != *id || !drain.reason.is_empty() {
                let json = serde_json::to_string(drain).expect("plain data has a JSON form");
                file.insert(format!("{DETAILS_PREFIX}{id}"), json);
            }
        }
        // An id with a slash could collide with the key of a definition. Earlier releases have no such ids, so they
        // need no entry.
        file.retain(|key, _| key.starts_with(DETAILS_PREFIX) || !key.contains('/'));
        file
    }

    /// Adds a drain. Past the limit, the oldest one whose id is not `registered` is forgotten.
    pub(super) fn insert(
        &mut self,
        id: &str,
        service: &str,
        reason: &str,
        registered: impl Fn(&str) -> bool,
    ) {
        let sequence = self.0.values().map(|it| it.sequence + 1).max().unwrap_or(0);
        let service = service.to_owned();
        let reason = reason.to_owned();
        self.0.insert(
            id.to_owned(),
            Drain {
                service,
                reason,
                sequence,
            },
        );
        if self.0.len() > MAX_DRAINS {
            let unused = self
                .0
                .iter()
                .filter(|(id, _)| *id != WHOLE_HOST && !registered(id));
            let oldest = unused.min_by_key(|it| it.1.sequence).map(|it| it.0.clone());
            self.0.retain(|id, _| Some(id) != oldest.as_ref());
        }
    }

    /// Removes the drain with the id `name` and, with `by_service`, those of that service. Returns
    /// whether there was any.
    pub(super) fn remove(&mut self, name: &str, by_service: bool) -> bool {
        let count = self.0.len();
        self.0
            .retain(|id, it| id != name && !(by_service && it.service == name));
        self.0.len() < count
    }

    pub(super) fn remove_those_of_rollouts(&mut self) {
        self.0.retain(|_, it| !it.reason.starts_with(ROLLOUT_DRAIN));
    }

    pub(super) fn list(&self) -> Vec<Drained> {
        let drained = |(id, drain): (&String, &Drain)| Drained {
            id: id.clone(),
            service: drain.service.clone(),
            reason: drain.reason.clone(),
        };
        self.0.iter().map(drained).collect()
    }

    pub(super) fn covers_host(&self) -> bool {
        self.0.contains_key(WHOLE_HOST)
    }

    /// Returns the reason of the drain with this id.
    pub(super) fn reason(&self, id: &str) -> Option<&str> {
        self.0.get(id).map(|drain| drain.reason.as_str())
    }

    /// Returns the instance, out of service if it is drained.
    pub(super) fn apply(&self, instance: Instance) -> Instance {
        match self.0.get(&instance.id).or(self.0.get(WHOLE_HOST)) {
            Some(drain) => instance.with_state(State::Out, &drain.reason),
            None => instance,
        }
    }

    /// Returns the operator's tags, with the services among them out if the host is drained, or if a roll-out has
    /// drained them.
    pub(super) fn apply_to_tags(&self, tags: &Tags) -> Tags {
        let mut others = tags.clone();
        if !self.covers_host() {
            for (key, value) in &mut others {
                if let Some(instance) = Instance::from_tag(key, value)
                    && (self.reason(&instance.id)).is_some_and(|it| it.starts_with(ROLLOUT_DRAIN))
                {
                    *value = self.apply(instance).tag().1;
                }
            }
            return if encode(&others).is_ok() {
                others
            } else {
                tags.clone()
            };
        }
        let services = take_instances(&mut others, []);
        let mut all = others.clone();
        all.extend(services.into_iter().map(|it| self.apply(it).tag()));
        if encode(&all).is_ok() { all } else { others }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(drains: &Drains, id: &str) -> Option<String> {
        let instance = drains.apply(Instance::new(id, 1));
        (instance.state == State::Out).then_some(instance.reason)
    }

    #[test]
    fn a_saved_host_drain_is_distinct_from_drains_of_instances() {
        let mut drains = Drains::default();
        drains.insert("web", "web", "", |_| true);
        drains.insert("a/b", "api", "deploy", |_| true);
        drains.insert(WHOLE_HOST, WHOLE_HOST, "kernel", |_| true);
        let file = drains.save(["web", "db"].into_iter());
        assert!(file["web"] == "out" && file.contains_key("db"));
        let mut drains = Drains::load(&file);
        assert_eq!(reason(&drains, "db").unwrap(), "kernel");
        drains.remove(WHOLE_HOST, false);
        let reasons = ["web", "a/b", "db"].map(|id| reason(&drains, id));
        assert_eq!(reasons, [Some(String::new()), Some("deploy".into()), None]);
        assert!(drains.remove("api", true));
    }

    #[test]
    fn only_the_oldest_drains_of_absent_instances_are_forgotten() {
        let mut drains = Drains::default();
        for n in 0..=MAX_DRAINS {
            drains.insert(&n.to_string(), "web", "", |id| id == "0");
        }
        let kept = ["0", "1", "2"].map(|id| reason(&drains, id).is_some());
        assert_eq!(kept, [true, false, true]);
    }
}
