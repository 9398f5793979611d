//! Service definitions as they are written, in this agent's spelling or in Consul's.

mod check;
mod spelling;

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serf_core::Tags;
use serf_tokio::files::{explain, json_text};

use super::check::Check;
use super::error::{Problem, ServiceError};
use crate::cluster::catalogue::{Instance, is_hostname, is_id, is_name};
use check::CheckDefinition;
pub(crate) use spelling::normalize;

const MAX_CHECKS: usize = 8;

/// A service instance as it is written. An empty value counts as absent.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(
    default,
    deny_unknown_fields,
    expecting = "an object with name and port"
)]
pub(crate) struct Definition {
    name: String,
    #[serde(skip_serializing_if = "is_default")]
    id: String,
    #[serde(skip_serializing_if = "is_default")]
    address: String,
    port: u16,
    #[serde(skip_serializing_if = "is_default")]
    tags: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    meta: Tags,
    #[serde(skip_serializing_if = "is_default")]
    weight: Option<u16>,
    #[serde(skip_serializing_if = "is_default")]
    preserve: Option<bool>,
    #[serde(skip_serializing_if = "is_default")]
    verify: Option<bool>,
    #[serde(skip_serializing_if = "is_default")]
    check: Option<CheckDefinition>,
    #[serde(skip_serializing_if = "is_default")]
    checks: Vec<CheckDefinition>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Where a definition comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Config,
    /// RPC or HTTP. Clients must not be able to run commands or read files as the agent.
    Client,
}

/// A validated definition.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Service {
    pub(crate) instance: Instance,
    pub(super) checks: Vec<Check>,
    pub(super) origin: Origin,
    pub(super) definition: Definition,
}

impl Definition {
    /// Fills in the default times of its checks.
    pub(crate) fn fill_defaults(&mut self) {
        let checks = self.check.iter_mut().chain(&mut self.checks);
        checks.for_each(CheckDefinition::fill_defaults);
    }

    /// Replaces credentials with `mask`.
    pub(crate) fn hide_secrets(&mut self, mask: &str) {
        let checks = self.check.iter_mut().chain(&mut self.checks);
        checks.for_each(|check| check.hide_secrets(mask));
    }

    /// Returns the passwords and tokens of its checks. One that is a part of the service's name or id is left
    /// out, because hiding it would rename the service in every answer.
    pub(crate) fn credentials(&self) -> impl Iterator<Item = &str> {
        let checks = self.check.iter().chain(&self.checks);
        let credentials = checks.flat_map(CheckDefinition::credentials);
        credentials.filter(move |text| !self.name.contains(*text) && !self.id.contains(*text))
    }

    fn validate(mut self, id: &str, origin: Origin) -> Result<Service, Problem> {
        self.fill_defaults();
        if !is_name(&self.name) {
            let expected = "1 to 63 letters, digits and inner . _ -";
            return Err(Problem::value("name", self.name, expected));
        }
        if !is_id(id) {
            return Err(Problem::value(
                "id",
                id,
                "1 to 128 letters, digits and . _ : / @ -",
            ));
        }
        if self.port == 0 {
            return Err(Problem::NoPort);
        }
        if self.weight == Some(0) {
            return Err(Problem::value("weight", 0, "1 to 65535"));
        }
        let address = self.address.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let hostname = Some(self.address.clone()).filter(|it| is_hostname(it));
        let reachable = hostname.is_some() || address.is_some_and(|ip| !ip.is_unspecified());
        if !self.address.is_empty() && !reachable {
            return Err(Problem::value(
                "address",
                self.address,
                "a host name or IP address that clients can reach",
            ));
        }
        let checks = self.check.iter().chain(&self.checks);
        let count = checks.clone().count();
        if count > MAX_CHECKS {
            return Err(Problem::value("number of checks", count, "at most 8"));
        }
        Ok(Service {
            instance: Instance {
                id: id.to_owned(),
                address,
                hostname: hostname.clone(),
                preserve: self.preserve != Some(false),
                verify: self.verify != Some(false),
                tags: self.tags.clone(),
                meta: self.meta.clone(),
                weight: self.weight.unwrap_or(1),
                ..Instance::new(&self.name, self.port)
            },
            checks: checks
                .map(|it| it.validate(origin))
                .chain(hostname.map(|it| Ok(Check::resolve(&it))))
                .collect::<Result<_, _>>()?,
            origin,
            definition: self,
        })
    }
}

/// Validates definitions, whose ids must differ.
pub(crate) fn validate(
    definitions: Vec<Definition>,
    origin: Origin,
) -> Result<Vec<Service>, ServiceError> {
    let mut ids = BTreeSet::new();
    let validate = |it: Definition| {
        let id = if it.id.is_empty() { &it.name } else { &it.id }.clone();
        if !ids.insert(id.clone()) {
            return Err(ServiceError::Duplicate(id));
        }
        it.validate(&id, origin)
            .map_err(|problem| ServiceError::Invalid { id, problem })
    };
    definitions.into_iter().map(validate).collect()
}

/// Parses what a client registers: a definition, a list of them, or an object with `service` or
/// `services`. Returns the services, and a warning for each ignored key.
pub(crate) fn parse(bytes: &[u8]) -> Result<(Vec<Service>, Vec<String>), ServiceError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct File {
        services: Vec<Definition>,
    }
    let text = json_text(bytes)?;
    let value = serde_json::from_str(text).map_err(|error| {
        explain(text, &error).map_or(ServiceError::Syntax(error), ServiceError::NotJson)
    })?;
    let mut file = spelling::as_file(value);
    let warnings = normalize(&mut file);
    let File { services } = serde_path_to_error::deserialize(Value::Object(file))?;
    Ok((validate(services, Origin::Client)?, warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_names_the_service_is_not_hidden() {
        let text = r#"{"name": "rabbitmq", "port": 5672, "checks": [
            {"http": "http://admin:rabbitmq@a/"}, {"http": "http://admin:77aa0c41@a/"}]}"#;
        let definition: Definition = serde_json::from_str(text).unwrap();
        assert_eq!(Vec::from_iter(definition.credentials()), ["77aa0c41"]);
    }

    #[test]
    fn consul_files_and_api_bodies_mean_the_same_and_ignored_keys_are_named() {
        let file = br#"{"service": {"id": "web-1", "name": "web", "tags": ["v1"], "port": 80.0,
            "address": "10.0.0.1", "meta": {"Team": "A"}, "weights": {"passing": 5},
            "enable_tag_override": false, "checks": [{"id": "c", "http": "https://a/", "notes": "",
            "header": {"X_Key": ["1"]}, "tls_skip_verify": true, "failures_before_critical": 3}]}}"#;
        let body = br#"{"ID": "web-1", "Name": "web", "Tags": ["v1"], "Port": 80, "Check": null,
            "Address": "10.0.0.1", "Meta": {"Team": "A"}, "Weight": 5, "Checks": [{"CheckID": "c",
            "HTTP": "https://a/", "Header": {"X_Key": "1"}, "TLSSkipVerify": true, "fall": 3}]}"#;
        let (services, warnings) = parse(file).unwrap();
        assert_eq!(services, parse(body).unwrap().0);
        let ignored = "the service key 'enable_tag_override' is not supported and is ignored";
        assert!(warnings.contains(&format!("Warning: {ignored}")));
        let Service {
            instance,
            checks,
            definition,
            ..
        } = &services[0];
        assert_eq!(
            (instance.weight, &*instance.meta["Team"], checks[0].fall),
            (5, "A", 3)
        );
        let stored = serde_json::to_vec(definition).unwrap();
        assert_eq!(parse(&stored).unwrap().0, services);
    }

    fn with(keys: &str) -> (Service, String) {
        let text = format!(r#"{{"service": {{"name": "web", "port": 80, {keys}}}}}"#);
        let (mut services, warnings) = parse(text.as_bytes()).unwrap();
        (services.remove(0), warnings.join("\n"))
    }

    #[test]
    fn other_spellings_of_consul_mean_the_same() {
        for (consul, ours) in [
            (
                r#""check": {}, "checks": [{}], "Kind": """#,
                r#""tags": []"#,
            ),
            (
                r#""check": [{"ttl": "1s"}]"#,
                r#""checks": [{"ttl": "1s"}]"#,
            ),
            (r#""weights": [{"passing": 2}]"#, r#""weight": 2"#),
            (
                r#""meta": [{"a": "1"}, {"B": ""}]"#,
                r#""meta": {"a": "1", "B": ""}"#,
            ),
            (
                r#""check": {"http": "http://a", "disable_redirects": false, "GRPCUseTLS": false,
                    "header": [{"A": "1"}], "failures_before_critical": 0, "status": "warning"}"#,
                r#""check": {"http": "http://a", "follow_redirects": true, "header": {"A": ["1"]},
                    "fall": 1, "status": "passing"}"#,
            ),
            (
                r#""check": {"tcp": "a:1", "deregister_critical_service_after": "5s", "interval": "1ms"}"#,
                r#""check": {"tcp": "a:1", "deregister_after": "1m", "interval": "1s"}"#,
            ),
        ] {
            assert_eq!(with(consul).0, with(ours).0, "{consul}");
        }
    }

    #[test]
    fn a_warning_names_each_difference_from_consul_until_it_is_set() {
        let warnings = with(r#""address": "db.example", "check": {"http": "http://a"}"#).1;
        for words in [
            "timeout",
            "follow_redirects",
            "pass_on_warning",
            "db.example",
        ] {
            assert!(warnings.contains(words), "{warnings}");
        }
        let explicit = r#""check": {"http": "http://a", "timeout": "1s", "follow_redirects": false,
            "pass_on_warning": false}"#;
        assert_eq!(with(explicit).1, "");
        let native =
            br#"{"services": [{"name": "web", "port": 1, "check": {"http": "http://a"}}]}"#;
        assert!(parse(native).unwrap().1.is_empty());
    }

    #[test]
    fn invalid_definitions_are_refused_by_key() {
        for (more, words) in [
            (r#""id": "a b""#, "invalid id 'a b'"),
            (
                r#""address": "db.example:80""#,
                "expected a host name or IP",
            ),
            (r#""address": "10.0.0.300""#, "expected a host name or IP"),
            (r#""weight": 0"#, "invalid weight"),
            (r#""kind": "connect-proxy""#, "unknown field `kind`"),
            (r#""check": {"grpc": "a:1"}"#, "unknown field `grpc`"),
            (
                r#""check": {"command": "true"}"#,
                "only in configuration files",
            ),
            (
                r#""checks": [{"Args": ["true"]}]"#,
                "only in configuration files",
            ),
            (
                r#""check": {"http": "https://a", "tls_ca_file": "a"}"#,
                "only in configuration",
            ),
            (
                r#""check": {"http": "http://a", "header": {"a": "\n"}}"#,
                "invalid header 'a'",
            ),
            (
                r#""check": {"http": "http://u:secret@a:0"}"#,
                "'http://***@a:0'",
            ),
            (r#""check": {"ttl": "1ms"}"#, "invalid ttl"),
        ] {
            let text = format!(r#"{{"name": "web", "port": 80, {more}}}"#);
            let error = parse(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
