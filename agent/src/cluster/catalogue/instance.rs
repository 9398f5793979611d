//! An instance of a service, and the two forms in which a member announces it.
//!
//! The tag `svc:web` holds a port and, unless the instance is up, its state: `8080`, `8080 down`,
//! `8080 out`. Every agent can read and set such tags. What a tag cannot express is a *record*: the
//! instance as JSON under `serf/service/ID` in the member's key-value state.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serf_core::Tags;

const TAG_PREFIX: &str = "svc:";
pub(crate) const RECORD_PREFIX: &str = "serf/service/";

/// The length of a DNS label.
const MAX_NAME_BYTES: usize = 63;
const MAX_ID_BYTES: usize = 128;

/// Whether an instance may receive traffic, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", from = "String")]
pub(crate) enum State {
    Up,
    /// A check fails, or flap damping withholds it.
    Down,
    /// An operator has drained it.
    Out,
    /// Its member has failed or left. Never announced.
    Failed,
}

impl State {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Down => "down",
            Self::Out => "out",
            Self::Failed => "failed",
        }
    }
}

impl From<String> for State {
    /// Reads an announced state. One that a later version introduces counts as down.
    fn from(text: String) -> Self {
        match text.as_str() {
            "up" => Self::Up,
            "out" => Self::Out,
            _ => Self::Down,
        }
    }
}

/// One instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Instance {
    /// The name of the service; see [`is_name`].
    pub(crate) service: String,
    /// Unique on its member. The name of the service by default.
    pub(crate) id: String,
    /// Its own address, if it is not that of the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<IpAddr>,
    /// The name from which its member resolves `address`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hostname: Option<String>,
    pub(crate) port: u16,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) tags: Vec<String>,
    #[serde(default, skip_serializing_if = "Tags::is_empty")]
    pub(crate) meta: Tags,
    /// Its relative share of the traffic, at least 1.
    pub(crate) weight: u16,
    pub(crate) state: State,
    /// Why it is not up; may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) reason: String,
    /// It is healthy, and down only because of flap damping.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) damped: bool,
    /// Whether self-preservation may list it after its member has failed.
    #[serde(default = "yes", skip_serializing_if = "bool::clone")]
    pub(crate) preserve: bool,
    /// Whether other agents may connect to it in order to judge it.
    #[serde(default = "yes", skip_serializing_if = "bool::clone")]
    pub(crate) verify: bool,
}

const fn yes() -> bool {
    true
}

impl Instance {
    /// Returns an instance that is up and has default values.
    pub(crate) fn new(service: &str, port: u16) -> Self {
        Self {
            service: service.to_owned(),
            id: service.to_owned(),
            address: None,
            hostname: None,
            port,
            tags: Vec::new(),
            meta: Tags::new(),
            weight: 1,
            state: State::Up,
            reason: String::new(),
            damped: false,
            preserve: true,
            verify: true,
        }
    }

    /// Returns a copy in another state.
    pub(crate) fn with_state(&self, state: State, reason: &str) -> Self {
        Self {
            state,
            reason: reason.to_owned(),
            damped: false,
            ..self.clone()
        }
    }

    /// Returns a copy that flap damping withholds.
    pub(crate) fn withheld(&self, reason: &str) -> Self {
        Self {
            damped: true,
            ..self.with_state(State::Down, reason)
        }
    }

    /// Returns whether a tag expresses its whole definition.
    pub(crate) fn is_plain(&self) -> bool {
        self.with_state(State::Up, "") == Self::new(&self.service, self.port)
    }

    /// Returns the key and value of its tag.
    pub(crate) fn tag(&self) -> (String, String) {
        let value = match self.state {
            State::Up => self.port.to_string(),
            state => format!("{} {}", self.port, state.as_str()),
        };
        (format!("{TAG_PREFIX}{}", self.service), value)
    }

    /// Returns the key and value of its record.
    pub(crate) fn record(&self) -> (String, String) {
        let value = serde_json::to_string(self).expect("plain data has a JSON form");
        (format!("{RECORD_PREFIX}{}", self.id), value)
    }

    /// Returns the instance that a tag announces, if it is one of a service.
    pub(crate) fn from_tag(key: &str, value: &str) -> Option<Self> {
        let name = key.strip_prefix(TAG_PREFIX).filter(|name| is_name(name))?;
        let (port, state) = value.split_once(' ').unwrap_or((value, "up"));
        let port = port.parse().ok().filter(|port| *port > 0)?;
        Some(Self {
            state: state.to_owned().into(),
            ..Self::new(name, port)
        })
    }

    /// Returns the instance that a key of a member's state announces, if it is a valid record.
    pub(crate) fn from_record(key: &str, value: &str) -> Option<Self> {
        let id = key.strip_prefix(RECORD_PREFIX).filter(|id| is_id(id))?;
        let mut it: Self = serde_json::from_str(value).ok()?;
        it.damped &= it.state == State::Down;
        it.hostname.take_if(|name| !is_hostname(name));
        (it.id == id && is_name(&it.service) && it.port > 0 && it.weight > 0).then_some(it)
    }
}

/// Returns the instances that a member announces, ordered by service and id, and removes their tags
/// from `tags`. Malformed tags stay; malformed records are ignored.
pub(crate) fn take_instances<'a>(
    tags: &mut Tags,
    state: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Vec<Instance> {
    let mut services: BTreeMap<String, Vec<Instance>> = BTreeMap::new();
    for (key, value) in state {
        if let Some(it) = Instance::from_record(key, value) {
            services.entry(it.service.clone()).or_default().push(it);
        }
    }
    tags.retain(|key, value| {
        let Some(tagged) = Instance::from_tag(key, value) else {
            return true;
        };
        let records = services.entry(tagged.service.clone()).or_default();
        let same =
            |it: &Instance| it.id == tagged.id || (it.port == tagged.port && it.address.is_none());
        let recorded = records.iter().any(same);
        match records.as_mut_slice() {
            // Records arrive one by one, and independently of tags.
            _ if !recorded => {
                records.insert(records.partition_point(|it| it.id < tagged.id), tagged)
            }
            // Such a record only adds a reason, and may be older than the tag.
            [only] if only.is_plain() && only.tag() != tagged.tag() => *only = tagged,
            _ => {}
        }
        false
    });
    services.into_values().flatten().collect()
}

/// Returns whether `text` is a valid service name. Without a dot it is a DNS label.
pub(crate) fn is_name(text: &str) -> bool {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || b"._-".contains(&c);
    (1..=MAX_NAME_BYTES).contains(&text.len())
        && text.bytes().all(allowed)
        && text.trim_matches(['.', '_', '-']) == text
}

/// Returns whether `text` is a host name, and not a mistyped IP address.
pub(crate) fn is_hostname(text: &str) -> bool {
    let mut labels = text.strip_suffix('.').unwrap_or(text).split('.');
    text.len() <= 253 && labels.all(is_name) && text.contains(char::is_alphabetic)
}

/// Returns whether `text` is a valid instance id.
pub(crate) fn is_id(text: &str) -> bool {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || b"._:/@-".contains(&c);
    (1..=MAX_ID_BYTES).contains(&text.len()) && text.bytes().all(allowed)
}

#[cfg(test)]
mod tests {
    use serf_core::tags;

    use super::*;

    #[test]
    fn service_tags_become_instances_and_other_tags_stay() {
        let mut tags = tags::of([
            ("svc:web", "8080"),
            ("svc:api", "9000 down"),
            ("svc:db", "5432 out"),
            ("svc:new", "1 resting"),
            ("role", "web"),
            ("svc:none", "0"),
            ("svc:text", "http"),
            ("svc:a\nb", "80"),
            ("svc:", "80"),
        ]);
        let found = take_instances(&mut tags, []);
        let values: Vec<_> = found.iter().map(|it| it.tag().1).collect();
        assert_eq!(values, ["9000 down", "5432 out", "1 down", "8080"]);
        let left: Vec<_> = tags.keys().collect();
        assert_eq!(left, ["role", "svc:", "svc:a\nb", "svc:none", "svc:text"]);
    }

    #[test]
    fn a_record_replaces_the_tag_unless_it_is_stale_or_malformed() {
        let read = |tag: &str, record: &Instance| {
            let (key, value) = record.record();
            take_instances(&mut tags::of([("svc:web", tag)]), [(&*key, &*value)]).remove(0)
        };
        let up = Instance::new("web", 80);
        let mut record = up.with_state(State::Down, "status 500");
        assert_eq!(read("80 down", &record), record);
        assert_eq!(read("80", &record), up);
        record.id = "blue".to_owned();
        assert_eq!(read("80", &record), record);
        assert_eq!(
            read(
                "81",
                &Instance {
                    id: "z".to_owned(),
                    ..up.clone()
                }
            )
            .port,
            81
        );
        record.id = "a;\nb".to_owned();
        assert_eq!(read("80", &record), up);
    }
}
