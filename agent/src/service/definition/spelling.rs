//! Translates the spellings of Consul's files (`tls_skip_verify`) and API (`TLSSkipVerify`).

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// Keys in lower case and without underscores, and their names here.
const RENAMED_KEYS: &[(&str, &str)] = &[
    ("checkid", "id"),
    ("deregistercriticalserviceafter", "deregister_after"),
    ("failuresbeforecritical", "fall"),
    ("headers", "header"),
    ("successbeforepassing", "rise"),
    ("tlsservername", "tls_server_name"),
    ("tlsskipverify", "tls_skip_verify"),
];

/// Consul's keys without which an instance is still listed and checked correctly.
const IGNORED_KEYS: &[&str] = &[
    "connect",
    "disableredirects",
    "enabletagoverride",
    "failuresbeforewarning",
    "locality",
    "namespace",
    "outputmaxsize",
    "partition",
    "serviceid",
    "taggedaddresses",
    "token",
];

/// Wraps bare definitions in an object, as in a configuration file.
pub(super) fn as_file(value: Value) -> Map<String, Value> {
    let is_wrapper = |key: &String| matches!(&*key.to_lowercase(), "service" | "services");
    match value {
        Value::Object(file) if file.keys().any(is_wrapper) => file
            .into_iter()
            .map(|(key, it)| (key.to_lowercase(), it))
            .collect(),
        bare => Map::from_iter([("services".to_owned(), bare)]),
    }
}

/// Merges `service` into `services` and rewrites the definitions in canonical spelling. Returns a
/// warning for each ignored key. Unknown keys stay, for deserialization to refuse.
pub(crate) fn normalize(file: &mut Map<String, Value>) -> Vec<String> {
    let given = ["services", "service"].map(|key| file.remove(key));
    let mut services = given.into_iter().flatten().flat_map(list).collect();
    let mut ignored = BTreeSet::new();
    rewrite(&mut services, &mut ignored);
    file.insert("services".to_owned(), services);
    let warning = |key| format!("Warning: the service key '{key}' is not supported and is ignored");
    ignored.into_iter().map(warning).collect()
}

fn list(value: Value) -> Vec<Value> {
    match value {
        Value::Array(items) => items,
        one => vec![one],
    }
}

fn rewrite(value: &mut Value, ignored: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|it| rewrite(it, ignored)),
        Value::Object(object) => {
            let entries = std::mem::take(object).into_iter();
            object.extend(entries.filter_map(|(key, value)| rewrite_entry(key, value, ignored)));
        }
        Value::Number(number) if number.is_f64() => {
            if let Some(whole) = number.as_f64().filter(|it| it.fract() == 0.0) {
                *value = Value::from(whole as i64);
            }
        }
        _ => {}
    }
}

fn rewrite_entry(
    key: String,
    mut value: Value,
    ignored: &mut BTreeSet<String>,
) -> Option<(String, Value)> {
    let folded = key.to_lowercase().replace('_', "");
    if value.is_null() || folded == "notes" {
        return None;
    }
    if IGNORED_KEYS.contains(&&*folded) {
        ignored.insert(key);
        return None;
    }
    let renamed = RENAMED_KEYS.iter().find(|(from, _)| *from == folded);
    let key = renamed.map_or(key.to_lowercase(), |(_, to)| (*to).to_owned());
    // The keys of `meta` and `header` are data.
    match (&*key, &mut value) {
        ("meta", _) => {}
        ("header", Value::Object(headers)) => headers
            .values_mut()
            .for_each(|it| *it = list(it.take()).into()),
        (_, value) => rewrite(value, ignored),
    }
    if let ("weights", Value::Object(weights)) = (&*key, &mut value) {
        let passing = weights.remove("passing");
        ignored.extend(weights.keys().map(|key| format!("weights.{key}")));
        return Some(("weight".to_owned(), passing?));
    }
    Some((key, value))
}
