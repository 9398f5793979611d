//! The JSON object of a configuration file, read as leniently as by HashiCorp Serf.

use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _};
use serde_json::{Deserializer, Map, Value};
use serf_tokio::files::{explain, json_text};

use crate::text::duration::GoDuration;

/// Keys of newer versions of HashiCorp Serf that have no effect here. Its documentation uses the first
/// spelling.
const NEWER: &[&str] = &["msgpackusenewtimeformat", "msgpack_use_new_time_format"];

/// The content of a file.
#[derive(Debug)]
pub(super) struct Object {
    /// With keys in lower case, and without `null`.
    pub(super) given: Map<String, Value>,
    /// Warnings about the parts that were ignored.
    pub(super) passed_over: Vec<String>,
}

/// Decodes a file that a person has written.
pub(super) fn text(bytes: &[u8]) -> serde_json::Result<&str> {
    json_text(bytes).map_err(serde_json::Error::custom)
}

/// Reads the first JSON object of a text.
///
/// # Errors
/// Fails if there is none, and names the likely cause.
pub(super) fn object(given: &str) -> serde_json::Result<Object> {
    let given = text(given.as_bytes())?;
    let mut values = Deserializer::from_str(given).into_iter::<Option<Map<String, Value>>>();
    let first = values.next().unwrap_or(Ok(None));
    let first =
        first.map_err(|error| explain(given, &error).map_or(error, serde_json::Error::custom));
    let mut object = Object {
        given: first?.unwrap_or_default(),
        passed_over: Vec::new(),
    };
    let (read, rest) = given.split_at(values.byte_offset());
    if !rest.trim().is_empty() {
        let line = 1 + read.matches('\n').count();
        object.passed_over.push(format!(
            "Warning: ignoring text after the first object, from line {line} on"
        ));
    }
    tidy(&mut object.given);
    let Object { given, passed_over } = &mut object;
    given.retain(|key, value| {
        let why = match value {
            _ if NEWER.contains(&key.as_str()) => "has no effect",
            Value::String(text) if is_negative(text) && is_duration(key) => {
                "is negative. Using the default"
            }
            _ => return true,
        };
        passed_over.push(format!("Warning: '{key}' {why}"));
        false
    });
    Ok(object)
}

fn is_duration(key: &str) -> bool {
    key.ends_with("_interval") || key.ends_with("_timeout") || key == "handler_wait"
}

fn is_negative(text: &str) -> bool {
    let positive = text.strip_prefix('-').map(str::parse::<GoDuration>);
    positive.is_some_and(|it| it.is_ok())
}

/// Makes keys lower-case, and leaves out what is `null`.
pub(super) fn tidy(map: &mut Map<String, Value>) {
    *map = std::mem::take(map)
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .map(|(key, value)| (key.to_lowercase(), value))
        .collect();
}

/// Applies [`tidy`] to all objects in a value, and turns `80.0` into 80.
pub(super) fn tidy_within(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(tidy_within),
        Value::Object(map) => {
            tidy(map);
            map.values_mut().for_each(tidy_within);
        }
        Value::Number(number) if number.is_f64() => {
            if let Some(whole) = number.as_f64().filter(|it| it.fract() == 0.0) {
                *value = Value::from(whole as i64);
            }
        }
        _ => {}
    }
}

/// Returns the keys of a configuration, with their values.
pub(super) fn keys(config: &impl Serialize) -> Map<String, Value> {
    let value = serde_json::to_value(config).expect("plain data has a JSON form");
    value.as_object().cloned().unwrap_or_default()
}

/// Deserialises a configuration that has only this key.
///
/// # Errors
/// A value of the wrong type, or an unknown key in it. The text begins with the place, such as
/// `'services[0].port'`.
pub(super) fn alone<T: DeserializeOwned>(key: &str, value: Value) -> serde_json::Result<T> {
    let alone = Map::from_iter([(key.to_owned(), value)]);
    serde_path_to_error::deserialize(Value::Object(alone)).map_err(|error| {
        let place = error.path().to_string();
        serde_json::Error::custom(format!("'{place}': {}", error.into_inner()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_parts_cause_a_warning() {
        for (text, word) in [
            ("{\"a\": 1}\n\n{\"b\": 2}", "line 1"),
            ("{\n\"a\": 1} and more", "line 2"),
            (
                r#"{"a": 1, "reconnect_timeout": "-5s"}"#,
                "'reconnect_timeout'",
            ),
            (r#"{"a": 1, "MsgpackUseNewTimeFormat": true}"#, "no effect"),
        ] {
            let Object { given, passed_over } = object(text).unwrap();
            assert!(given.len() == 1 && given["a"] == 1, "{given:?}");
            assert_eq!(passed_over.len(), 1, "{text}");
            assert!(passed_over[0].contains(word), "{passed_over:?}");
        }
        let plain = object("\u{feff}{}\r\n").unwrap();
        assert!(plain.given.is_empty() && plain.passed_over.is_empty());
    }

    #[test]
    fn a_file_without_an_object_is_refused_with_the_cause() {
        for (text, words) in [
            ("", "empty"),
            ("```\n{}\n```", "Markdown"),
            ("{\n// x\n}", "line 2 has a comment"),
            ("{", "EOF"),
        ] {
            let error = object(text).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
        let error = text(b"{\0}\0").unwrap_err().to_string();
        assert!(error.contains("save it as UTF-8"), "{error}");
    }
}
