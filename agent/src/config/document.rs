//! All keys of a configuration file: those of [`RawConfig`] and the [`Extensions`].

use std::path::Path;

use serde::Serialize;
use serde::de::Error as _;
use serde_json::{Map, Value};

use super::extensions::Extensions;
use super::object::{keys, object};
use super::raw::{files, read};
use super::settings::{NEEDS_KEY, WITHOUT_EFFECT};
use super::{ConfigFileError, RawConfig, Settings};
use crate::cluster::seeds::SeedGroup;
use crate::discovery::service;

const NO_HCL: &str = "HCL is not supported; convert the file to JSON";

/// The content of a configuration file.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(crate) struct Document {
    #[serde(flatten)]
    pub(crate) config: RawConfig,
    #[serde(flatten)]
    pub(crate) extensions: Extensions,
    /// Warnings about the parts that were ignored.
    #[serde(skip)]
    pub(crate) passed_over: Vec<String>,
    /// The keys that a variable or `-set` has set to `false` or zero, which overrides earlier sources.
    #[serde(skip)]
    pub(super) zeroed: Vec<String>,
    /// The keys for which a variable or a flag has an empty value, which counts as absent.
    #[serde(skip)]
    pub(crate) empty: Vec<String>,
}

impl Document {
    /// Reads one JSON object, as [`RawConfig::from_json`] does.
    pub(super) fn from_json(text: &str) -> serde_json::Result<Self> {
        let mut object = object(text)?;
        object
            .passed_over
            .extend(service::normalize(&mut object.given));
        Self::refuse_unknown(&object.given)?;
        // `Settings` warns of `true`, but cannot tell `false` from an absent key.
        for key in WITHOUT_EFFECT {
            if object.given.get(*key) == Some(&Value::Bool(false)) {
                let hint = match *key {
                    "enable_compression" => "; set 'disable_compression' to true instead",
                    _ => "",
                };
                object
                    .passed_over
                    .push(format!("Warning: '{key}' has no effect{hint}"));
            }
        }
        Ok(Self {
            extensions: Extensions::take_from(&mut object.given)?,
            config: RawConfig::from_object(object.given)?,
            passed_over: object.passed_over,
            ..Self::default()
        })
    }

    /// Refuses an unknown key, and suggests the nearest known one.
    fn refuse_unknown(given: &Map<String, Value>) -> serde_json::Result<()> {
        let known = keys(&Self::default());
        let Some(key) = given.keys().find(|key| !known.contains_key(*key)) else {
            return Ok(());
        };
        let alike = |it: &&String| strsim::jaro_winkler(it, key);
        let nearest = known.keys().max_by(|a, b| alike(a).total_cmp(&alike(b)));
        let accepted = match nearest.filter(|it| alike(it) > 0.8) {
            Some(nearest) => format!("did you mean '{nearest}'?"),
            None => {
                let all: Vec<&str> = known.keys().map(String::as_str).collect();
                format!("expected one of {}", all.join(", "))
            }
        };
        Err(serde_json::Error::custom(format!(
            "unknown key '{key}' ({accepted})"
        )))
    }

    /// Reads a file, or all of a directory, as [`RawConfig::from_path`] does.
    ///
    /// # Errors
    /// As [`ConfigFileError`].
    pub(crate) fn from_path(path: &Path) -> Result<Self, ConfigFileError> {
        let mut all = Self::default();
        let is_hcl = |path: &Path| path.extension().is_some_and(|it| it == "hcl");
        let entries = path.read_dir().into_iter().flatten().flatten();
        for file in entries.map(|it| it.path()).filter(|it| is_hcl(it)) {
            all.passed_over
                .push(format!("Warning: ignoring '{}': {NO_HCL}", file.display()));
        }
        for path in files(path)? {
            let shown = path.display().to_string();
            let document = Self::from_json(&read(&path)?);
            let document = document.map_err(|it| {
                if is_hcl(&path) {
                    serde_json::Error::custom(NO_HCL)
                } else {
                    it
                }
            });
            let document = document.map_err(|source| ConfigFileError::Decode { path, source });
            let mut document = document?;
            for text in &mut document.passed_over {
                text.push_str(&format!(" ({shown})"));
            }
            all = all.merge(document);
        }
        Ok(all)
    }

    /// Merges a later source into this one.
    pub(crate) fn merge(mut self, later: Self) -> Self {
        for key in &later.zeroed {
            self.config.reset(key);
            self.extensions.reset(key);
        }
        self.zeroed.extend(later.zeroed);
        self.empty.extend(later.empty);
        self.config = self.config.merge(later.config);
        self.extensions = self.extensions.merge(later.extensions);
        self.passed_over.extend(later.passed_over);
        self
    }

    /// Validates the keys that do not depend on this host, and returns the settings with the protocol's
    /// complete. `host_name` names the node if nothing else does. The error is a message for the operator.
    pub(crate) fn settings(&self, host_name: &str) -> Result<Settings, String> {
        let settings = Settings::new(self.config.clone(), host_name);
        let mut settings = settings.map_err(|error| error.to_string())?;
        if !self.extensions.encrypt_key_file.is_empty() {
            settings
                .warnings
                .retain(|warning| !warning.ends_with(NEEDS_KEY));
        }
        settings
            .warnings
            .splice(..0, self.passed_over.iter().cloned());
        let extensions = self.extensions.clone().with_defaults();
        extensions.tune(&mut settings.protocol)?;
        settings.protocol.state_size_limit = extensions
            .state_limit()
            .map_err(|why| format!("Failed to setup the Serf agent: {why}"))?;
        SeedGroup::parse(&settings.start_join)?;
        SeedGroup::parse(&settings.retry_join.addrs)?;
        settings.tags.extend(extensions.forget_tag()?);
        Ok(settings)
    }

    /// Returns the keys that are set.
    pub(crate) fn set_keys(&self) -> Vec<String> {
        self.differences(&Self::default())
    }

    /// The keys whose values differ.
    pub(crate) fn differences(&self, other: &Self) -> Vec<String> {
        let other = keys(other);
        let differ = |(key, value): &(String, Value)| other.get(key) != Some(value);
        let differing = keys(self).into_iter().filter(differ);
        differing.map(|(key, _)| key).collect()
    }

    /// The whole configuration as JSON, defaults included and secrets left out.
    pub(crate) fn effective(self, host_name: &str) -> String {
        let shown = Self {
            config: self.config.shown(host_name),
            extensions: self.extensions.shown(),
            ..Self::default()
        };
        let text = serde_json::to_string_pretty(&shown).expect("plain data has a JSON form");
        // Ignored keys would cause warnings when the output is used as a configuration.
        WITHOUT_EFFECT.iter().fold(text, |text, key| {
            text.replace(&format!("\n  \"{key}\": false,"), "")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_effective_configuration_can_be_read_again() {
        let text = r#"{"node_name": "a", "SERVICES": [{"name": "web", "port": 80}],
            "templates": [{"source": "a", "destination": "b"}]}"#;
        let shown = Document::from_json(text).unwrap().effective("host");
        let read = Document::from_json(&shown).unwrap();
        assert_eq!(read.config.node_name, "a");
        assert_eq!(read.clone().effective("host"), shown);
        assert!(shown.contains(r#""wait": "2s:10s""#), "{shown}");
        assert_eq!(read.passed_over, [""; 0]);
    }

    #[test]
    fn an_ignored_key_causes_a_warning_even_if_it_is_false() {
        for key in WITHOUT_EFFECT {
            let read = Document::from_json(&format!(r#"{{"{key}": false}}"#)).unwrap();
            assert!(read.passed_over[0].contains(&format!("'{key}' has no effect")));
        }
    }

    #[test]
    fn errors_equal_those_of_the_public_parser() {
        for text in ["{", "[]", r#"{"node_name": 1}"#] {
            let error = Document::from_json(text).unwrap_err().to_string();
            assert_eq!(error, RawConfig::from_json(text).unwrap_err().to_string());
        }
    }

    #[test]
    fn a_duration_without_a_unit_is_refused_with_an_example() {
        let error = Document::from_json(r#"{"detection_time": 4}"#).unwrap_err();
        assert!(error.to_string().ends_with(r#"such as "30s""#), "{error}");
    }

    #[test]
    fn an_unknown_key_is_refused_with_a_suggestion_or_a_list_of_all() {
        let error = |text: &str| Document::from_json(text).unwrap_err().to_string();
        for (key, meant) in [
            ("servics", "services"),
            ("http_adr", "http_addr"),
            ("tag", "tags"),
        ] {
            let text = format!(r#"{{"{key}": 1}}"#);
            let expected = format!("unknown key '{key}' (did you mean '{meant}'?)");
            assert_eq!(error(&text), expected);
        }
        let all = error(r#"{"zzz": 1}"#);
        for key in ["node_name", "templates", "handler_wait", "state"] {
            assert!(all.contains(key), "{all}");
        }
    }
}
