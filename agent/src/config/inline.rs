//! Settings without a file: `-set KEY=VALUE`, and `SERF_SET_KEY=VALUE` in the environment.

use std::ffi::OsString;

use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::Document;
use super::object::keys;

/// Kubernetes adds variables such as `SERF_PORT` and `SERF_AGENT_PORT` for services of these names, so
/// a shorter prefix would collide with them.
const PREFIX: &str = "SERF_SET_";

impl Document {
    /// Reads the settings among `variables` in alphabetical order, and then those of `-set`.
    ///
    /// # Errors
    /// Fails with a message that names the variable or key.
    pub(crate) fn inline(
        variables: impl IntoIterator<Item = (OsString, OsString)>,
        flags: &[String],
    ) -> Result<Self, String> {
        let mut all = Self::default();
        let mut variables: Vec<_> = variables.into_iter().collect();
        variables.sort();
        for (name, value) in variables {
            let name = name.to_string_lossy();
            let Some(key) = name.strip_prefix(PREFIX) else {
                continue;
            };
            let value = value.into_string().map(Zeroizing::new);
            let value = value.map_err(|_| format!("Invalid {name}: it is not UTF-8"))?;
            let setting = Self::setting(key, &value);
            all = all.merge(setting.map_err(|why| format!("Invalid {name}: {why}"))?);
        }
        for flag in flags {
            let Some((key, value)) = flag.split_once('=') else {
                return Err(format!("Invalid -set {flag}: expected KEY=VALUE"));
            };
            let setting = Self::setting(key, value);
            all = all.merge(setting.map_err(|why| format!("Invalid -set {key}: {why}"))?);
        }
        Ok(all)
    }

    fn setting(key: &str, text: &str) -> serde_json::Result<Self> {
        let key = key.to_lowercase();
        let value = match keys(&Self::default()).get(&key) {
            // Manifests use an empty value for a setting that is absent.
            Some(_) if text.is_empty() => Value::Null,
            Some(Value::String(_)) => text.into(),
            Some(Value::Array(_)) => list(text)?,
            _ if text.trim_start().starts_with('{') => serde_json::from_str(text)?,
            // Text that is not JSON becomes a string, which is then refused for its type or as an unknown key.
            _ => serde_json::from_str(text).unwrap_or_else(|_| text.into()),
        };
        let mut setting = Self::from_json(&Zeroizing::new(json!({ &key: value }).to_string()))?;
        match value {
            Value::Null => setting.empty.push(key),
            Value::Array(_) => {}
            Value::Object(object) => {
                for (inner, _) in object.iter().filter(|(_, value)| **value == false) {
                    setting
                        .zeroed
                        .push(format!("{key}.{}", inner.to_lowercase()));
                }
            }
            _ if setting.set_keys().is_empty() => setting.zeroed.push(key),
            _ => {}
        }
        Ok(setting)
    }
}

/// Reads a JSON list, or a single element. A bracket alone may begin an IPv6 address.
fn list(text: &str) -> serde_json::Result<Value> {
    let trimmed = text.trim_start();
    let inside = trimmed.strip_prefix('[').map(str::trim_start);
    if inside.is_some_and(|it| it.starts_with(['"', '{', ']'])) {
        serde_json::from_str(text)
    } else if trimmed.starts_with('{') {
        serde_json::from_str(text).map(|element: Value| json!([element]))
    } else {
        Ok(json!([text]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inline(variables: &[(&str, &str)], flags: &[&str]) -> Result<Document, String> {
        let variables = variables.iter().map(|it| (it.0.into(), it.1.into()));
        let flags: Vec<_> = flags.iter().map(|it| (*it).to_owned()).collect();
        Document::inline(variables, &flags)
    }

    #[test]
    fn every_key_can_be_set_to_what_check_config_prints() {
        let effective = Document::default().effective("host");
        let printed: serde_json::Map<_, _> = serde_json::from_str(&effective).unwrap();
        let flag = |(key, value): (&String, &Value)| match value {
            Value::String(text) => format!("{key}={text}"),
            other => format!("{key}={other}"),
        };
        let flags: Vec<_> = printed.iter().map(flag).collect();
        let read = Document::inline([], &flags).unwrap();
        assert_eq!(read.effective("other"), effective);
    }

    #[test]
    fn a_value_is_read_by_the_type_of_its_key_and_flags_come_last() {
        let variables = [
            ("SERF_SET_RPC_AUTH", "123"),
            ("SERF_SET_NODE_NAME", "a"),
            ("SERF_SET_RETRY_JOIN", "[::1]:7946"),
            ("SERF_SET_LEAVE_ON_TERMINATE", "true"),
            ("SERF_SET_PROTOCOL", ""),
            ("SERF_PORT", "tcp://10.0.0.1:7946"),
        ];
        let flags = [
            "node_name=b",
            r#"retry_join=["x", "y"]"#,
            r#"services={"name": "web", "port": 80}"#,
        ];
        let Document {
            config, extensions, ..
        } = inline(&variables, &flags).unwrap();
        assert_eq!((&*config.rpc_auth, &*config.node_name), ("123", "b"));
        assert_eq!(config.retry_join, ["[::1]:7946", "x", "y"]);
        assert!(config.leave_on_terminate);
        assert_eq!(extensions.services.len(), 1);
    }

    #[test]
    fn false_and_zero_override_earlier_sources_but_an_empty_value_does_not() {
        let file = r#"{"accept_unencrypted": true, "retry_max_attempts": 3, "handler_timeout": "1s",
            "mdns": {"disable_ipv6": true}, "label": "a"}"#;
        let variables = [
            ("SERF_SET_ACCEPT_UNENCRYPTED", "false"),
            ("SERF_SET_LEAVE_ON_TERMINATE", "true"),
            ("SERF_SET_REPLAY_ON_JOIN", "false"),
            ("SERF_SET_LABEL", ""),
        ];
        let flags = [
            "leave_on_terminate=false",
            "replay_on_join=true",
            "retry_max_attempts=0",
            "handler_timeout=0s",
            r#"mdns={"disable_ipv6": false}"#,
        ];
        let file = Document::from_json(file).unwrap();
        let merged = file.merge(inline(&variables, &flags).unwrap());
        assert_eq!(merged.set_keys(), ["label", "replay_on_join"]);
    }

    #[test]
    fn an_error_names_the_setting_and_the_cause() {
        let error = inline(&[("SERF_SET_HTTP_ADR", ":80")], &[]).unwrap_err();
        assert!(error.contains("SERF_SET_HTTP_ADR") && error.contains("'http_addr'?"));
        for (flag, cause) in [
            ("profile", "expected KEY=VALUE"),
            ("leave_on_terminate=yes", "expected a boolean"),
            ("retry_interval=5", "invalid duration"),
            (r#"retry_join=["a","#, "EOF"),
            ("tags=role=web", "expected a map"),
        ] {
            let error = inline(&[], &[flag]).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
