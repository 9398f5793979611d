//! The variables of a template. Fields are computed when read, and every lookup is indexed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use minijinja::value::{Enumerator, Object, Value, from_args};
use minijinja::{Error, ErrorKind, State};
use serf_core::{NodeState, StateValue, Tags};

use super::remote::{mask, unmask};
use crate::cluster::catalogue::is_internal;
use crate::cluster::catalogue::{AllStates, Endpoint, Host, LastEvent, Snapshot};
use crate::system::sync::lock;

/// Collects the names of the services that a template reads.
pub(super) type Reads = Arc<Mutex<BTreeSet<String>>>;

/// Returns the variables for `snapshot`. A field that a [`Record`] does not have reads as `fallback`.
pub(super) fn variables(snapshot: &Arc<Snapshot>, fallback: Option<&'static str>) -> Value {
    tracked_variables(snapshot, fallback, Reads::default())
}

/// As [`variables`], and adds each service that is read to `reads`.
pub(super) fn tracked_variables(
    snapshot: &Arc<Snapshot>,
    fallback: Option<&'static str>,
    reads: Reads,
) -> Value {
    let record = |subject| {
        let snapshot = Arc::clone(snapshot);
        Value::from_object(Record {
            subject,
            snapshot,
            fallback,
        })
    };
    let directory = &snapshot.directory;
    let member = |host| record(Subject::Member(Arc::clone(host)));
    let members = |present| {
        let hosts = directory.hosts.iter();
        hosts
            .filter(|host| host.present == present)
            .map(member)
            .collect()
    };
    let services = directory.services.iter().map(|(name, service)| {
        let instances = service.usable.iter().cloned().map(Subject::Instance);
        (name.clone(), instances.map(record).collect::<Value>())
    });
    let services = Services {
        instances: services.collect(),
        reads,
    };
    let events = snapshot.events.iter();
    let events = events.map(|(name, last)| (mask(name), record(Subject::Event(last.clone()))));
    let state = NewestState {
        states: Arc::clone(&snapshot.states),
        values: OnceLock::new(),
        lookups: AtomicUsize::new(0),
    };
    Value::from_pairs([
        (
            "node",
            directory
                .host(&snapshot.local)
                .map(member)
                .unwrap_or_default(),
        ),
        ("members", members(true)),
        ("gone", members(false)),
        ("state", Value::from_object(state)),
        ("services", Value::from_object(services)),
        ("events", Value::from_pairs(events)),
    ])
}

/// The usable instances of each service.
#[derive(Debug)]
struct Services {
    instances: BTreeMap<String, Value>,
    reads: Reads,
}

impl Object for Services {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let (name, instances) = self.instances.get_key_value(key.as_str()?)?;
        lock(&self.reads).insert(name.clone());
        Some(instances.clone())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(
            self.instances
                .keys()
                .map(|name| name.as_str().into())
                .collect(),
        )
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.instances.len())
    }
}

/// A value with a fixed set of fields. A missing field is a mistake in the template, whereas a
/// missing tag or service may appear later.
#[derive(Debug)]
pub(super) struct Record {
    subject: Subject,
    snapshot: Arc<Snapshot>,
    fallback: Option<&'static str>,
}

#[derive(Debug)]
enum Subject {
    Member(Arc<Host>),
    Instance(Endpoint),
    Event(LastEvent),
}

impl Record {
    pub(super) fn fields(&self) -> &'static [&'static str] {
        match self.subject {
            Subject::Member(_) => &["name", "ip", "status", "tags", "state"],
            Subject::Instance(_) => &[
                "name",
                "node",
                "address",
                "ip",
                "hostname",
                "port",
                "tags",
                "id",
                "weight",
                "service_tags",
                "meta",
            ],
            Subject::Event(_) => &["payload", "time"],
        }
    }

    fn field(&self, name: &str) -> Option<Value> {
        use Subject::{Event, Instance, Member};
        Some(match (&self.subject, name) {
            (Member(host), "name") => mask(&host.name).into(),
            (Member(host), "ip") => host.addr.ip().to_string().into(),
            // This includes members that self-preservation keeps.
            (Member(host), "status") if host.present => "alive".into(),
            (Member(host), "status") => host.status.as_str().into(),
            (Member(host), "tags") => tags(&host.tags),
            (Member(host), "state") => {
                let state = self.snapshot.states.member(host.name.as_str());
                Value::from_object(MemberState(state.cloned().unwrap_or_default()))
            }
            (Instance(it), "name") => it.instance.service.as_str().into(),
            (Instance(it), "node") => mask(&it.host.name).into(),
            (Instance(it), "address") => it.addr().to_string().into(),
            (Instance(it), "ip") => it.ip().to_string().into(),
            (Instance(it), "hostname") => it
                .instance
                .hostname
                .clone()
                .unwrap_or_else(|| it.ip().to_string())
                .into(),
            (Instance(it), "port") => it.instance.port.into(),
            (Instance(it), "tags") => tags(&it.host.tags),
            (Instance(it), "id") => mask(&it.instance.id).into(),
            (Instance(it), "weight") => it.instance.weight.into(),
            (Instance(it), "service_tags") => it.instance.tags.iter().map(|it| mask(it)).collect(),
            (Instance(it), "meta") => tags(&it.instance.meta),
            (Event(event), "payload") => mask(&String::from_utf8_lossy(&event.payload)).into(),
            (Event(event), "time") => event.time.into(),
            _ => return None,
        })
    }
}

impl Object for Record {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.field(key.as_str()?).or(self.fallback.map(Value::from))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Str(self.fields())
    }

    /// `node("db1")` is the member of that name.
    fn call(self: &Arc<Self>, _: &mut State<'_, '_>, args: &[Value]) -> Result<Value, Error> {
        if !matches!(self.subject, Subject::Member(_)) {
            return Err(Error::new(ErrorKind::InvalidOperation, "not a function"));
        }
        let (name,): (&str,) = from_args(args)?;
        let member = self
            .snapshot
            .directory
            .host(&unmask(name))
            .map(|host| Self {
                subject: Subject::Member(Arc::clone(host)),
                snapshot: Arc::clone(&self.snapshot),
                fallback: self.fallback,
            });
        Ok(member.map(Value::from_object).unwrap_or_default())
    }
}

fn tags(tags: &Tags) -> Value {
    Value::from_pairs(tags.iter().map(|(key, value)| (mask(key), mask(value))))
}

/// Agents keep their own records in the state. A template that lists keys must not write them.
fn is_visible(key: &str) -> bool {
    !is_internal(key)
}

/// The key-value state of one member.
#[derive(Debug)]
struct MemberState(Arc<NodeState>);

impl Object for MemberState {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let key = unmask(key.as_str().filter(|key| is_visible(key))?);
        Some(mask(self.0.get(&key)?).into())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        let keys = self.0.iter().filter(|(key, _)| is_visible(key));
        Enumerator::Values(keys.map(|(key, _)| mask(key).into()).collect())
    }
}

/// The newest value of each key.
#[derive(Debug)]
struct NewestState {
    states: AllStates,
    values: OnceLock<BTreeMap<String, StateValue>>,
    lookups: AtomicUsize,
}

impl NewestState {
    fn values(&self) -> &BTreeMap<String, StateValue> {
        self.values.get_or_init(|| {
            let newest = self.states.all_newest().into_iter();
            newest
                .filter(|(key, _)| is_visible(key))
                .map(|(key, (_, value))| (key.to_owned(), value.clone()))
                .collect()
        })
    }
}

impl Object for NewestState {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        let key = unmask(key.as_str()?);
        // A lookup visits every member, and building the table visits every key.
        let value = match self.lookups.fetch_add(1, Ordering::Relaxed) {
            ..1024 => self.states.newest(&key).filter(|_| is_visible(&key))?.1,
            _ => self.values().get(&key)?,
        };
        Some(mask(value.text()).into())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Values(self.values().keys().map(|key| mask(key).into()).collect())
    }

    fn enumerator_len(self: &Arc<Self>) -> Option<usize> {
        Some(self.values().len())
    }
}
