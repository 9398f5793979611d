//! Translates the spellings of Consul's files (`tls_skip_verify`) and API (`TLSSkipVerify`), and
//! warns where a definition for Consul has another meaning here.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Map, Value};

use crate::cluster::catalogue::is_hostname;
use crate::text::duration::GoDuration;

/// Keys in lower case and without underscores, and their names here.
const RENAMED_KEYS: &[(&str, &str)] = &[
    ("checkid", "id"),
    ("deregistercriticalserviceafter", "deregister_after"),
    ("disableredirects", "follow_redirects"),
    ("failuresbeforecritical", "fall"),
    ("headers", "header"),
    ("scriptargs", "args"),
    ("successbeforepassing", "rise"),
    ("tlsservername", "tls_server_name"),
    ("tlsskipverify", "tls_skip_verify"),
];

/// Consul's keys without which an instance is still listed and checked correctly.
const IGNORED_KEYS: &[&str] = &[
    "connect",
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

/// Where Consul's default differs: the kinds of checks, the key that overrides the default, and how.
const OTHER_DEFAULTS: &[(&[&str], &str, &str)] = &[
    (
        &["http", "tcp", "args"],
        "timeout",
        "checks time out after 2s, not 10s or 30s",
    ),
    (&["http"], "follow_redirects", "checks fail on a redirect"),
    (
        &["http", "args"],
        "pass_on_warning",
        "checks fail on status 429 and exit code 1",
    ),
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

/// Merges `service` into `services` and rewrites the definitions in canonical spelling. Returns
/// warnings. Unknown keys stay, for deserialization to refuse.
pub(crate) fn normalize(file: &mut Map<String, Value>) -> Vec<String> {
    let mut services = Vec::new();
    let mut translator = Translator::default();
    for key in ["services", "service"] {
        for mut service in file.remove(key).into_iter().flat_map(list) {
            translator.for_consul = key == "service";
            translator.rewrite(&mut service);
            if let Value::Object(service) = &mut service {
                translator.adjust(service);
            }
            services.push(service);
        }
    }
    file.insert("services".to_owned(), services.into());
    let warnings = translator.warnings.into_iter();
    warnings.map(|text| format!("Warning: {text}")).collect()
}

fn list(value: Value) -> Vec<Value> {
    match value {
        Value::Array(items) => items,
        one => vec![one],
    }
}

#[derive(Default)]
struct Translator {
    warnings: BTreeSet<String>,
    /// Whether the current definition uses a key or spelling of Consul.
    for_consul: bool,
}

impl Translator {
    fn ignore(&mut self, key: &str) {
        self.for_consul = true;
        self.warnings.insert(format!(
            "the service key '{key}' is not supported and is ignored"
        ));
    }

    /// Raises a duration to Consul's minimum.
    fn raise(&mut self, key: &str, value: &mut Value, seconds: u64) {
        let least = Duration::from_secs(seconds);
        let given = value.as_str().map(str::parse);
        if matches!(given, Some(Ok(GoDuration(it))) if !it.is_zero() && it < least) {
            self.warnings
                .insert(format!("'{key}' is raised to {least:?}, as in Consul"));
            *value = format!("{least:?}").into();
        }
    }

    fn rewrite(&mut self, value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(|it| self.rewrite(it)),
            Value::Object(object) => {
                let entries = std::mem::take(object).into_iter();
                object.extend(entries.filter_map(|(key, value)| self.rewrite_entry(&key, value)));
            }
            Value::Number(number) if number.is_f64() => {
                if let Some(whole) = number.as_f64().filter(|it| it.fract() == 0.0) {
                    *value = Value::from(whole as i64);
                }
            }
            _ => {}
        }
    }

    fn rewrite_entry(&mut self, given: &str, mut value: Value) -> Option<(String, Value)> {
        let folded = given.to_lowercase().replace('_', "");
        let renamed = RENAMED_KEYS.iter().find(|(from, _)| *from == folded);
        let key = renamed.map_or(given.to_lowercase(), |(_, to)| (*to).to_owned());
        self.for_consul |= key != given || matches!(&*key, "notes" | "weights");
        // Consul's API clients also send the keys that are not set.
        let unset =
            value.is_null() || value == "" || (value == false && folded.ends_with("usetls"));
        if unset || key == "notes" {
            return None;
        }
        if IGNORED_KEYS.contains(&&*folded) {
            self.ignore(given);
            return None;
        }
        // Converters from HCL write a block as a list of objects.
        if let ("meta" | "header" | "weights", Value::Array(blocks)) = (&*key, &value)
            && blocks.iter().all(Value::is_object)
        {
            let entries = blocks
                .iter()
                .filter_map(Value::as_object)
                .flat_map(Clone::clone);
            value = Value::Object(entries.collect());
        }
        match (&*folded, &mut value) {
            // The keys of `meta` and `header` are data.
            ("meta", _) => {}
            ("header" | "headers", Value::Object(headers)) => {
                for values in headers.values_mut() {
                    *values = list(values.take()).into();
                }
            }
            ("disableredirects", Value::Bool(flag)) => *flag = !*flag,
            ("failuresbeforecritical", count) if *count == 0 => *count = 1.into(),
            ("status", status) if *status == "warning" => *status = "passing".into(),
            ("deregistercriticalserviceafter", time) => self.raise(given, time, 60),
            (_, value) => self.rewrite(value),
        }
        if let ("weights", Value::Object(weights)) = (&*key, &mut value) {
            let passing = weights.remove("passing");
            for key in weights.keys() {
                self.ignore(&format!("weights.{key}"));
            }
            return Some(("weight".to_owned(), passing?));
        }
        Some((key, value))
    }

    /// Removes the empty checks of a rewritten definition, and warns of what differs from Consul.
    fn adjust(&mut self, service: &mut Map<String, Value>) {
        if service.get("check").is_some_and(Value::is_array) {
            let given = ["check", "checks"].map(|key| service.remove(key));
            let checks = given.into_iter().flatten().flat_map(list).collect();
            service.insert("checks".to_owned(), checks);
        }
        let is_empty = |check: &Value| check.as_object().is_some_and(Map::is_empty);
        service.retain(|key, value| key != "check" || !is_empty(value));
        for (key, value) in service {
            match (&**key, value) {
                ("name", Value::String(name)) if name.contains('.') => {
                    self.warnings.insert(format!(
                        "the service {name:?} has no DNS name, because of the dot"
                    ));
                }
                ("address", Value::String(name)) if self.for_consul && is_hostname(name) => {
                    self.warnings.insert(format!(
                        "unlike in Consul, this agent resolves the address '{name}' and announces one IP address"
                    ));
                }
                ("check", check) => self.adjust_check(check),
                ("checks", Value::Array(checks)) => {
                    checks.retain(|it| !is_empty(it));
                    checks.iter_mut().for_each(|it| self.adjust_check(it));
                }
                _ => {}
            }
        }
    }

    fn adjust_check(&mut self, check: &mut Value) {
        if !self.for_consul {
            return;
        }
        if let Some(interval) = check.get_mut("interval") {
            self.raise("interval", interval, 1);
        }
        for (kinds, key, difference) in OTHER_DEFAULTS {
            if kinds.iter().any(|kind| check.get(kind).is_some()) && check.get(key).is_none() {
                self.warnings.insert(format!(
                    "unlike in Consul, {difference}, unless they set '{key}'"
                ));
            }
        }
    }
}
