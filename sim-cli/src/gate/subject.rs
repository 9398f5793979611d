//! What a sweep has measured, so that only results of the same scenario are compared or merged.

use serde::{Deserialize, Serialize};
use serf_sim::scenario::Trial;

/// The keys that may differ from a baseline's: the settings under test, and the verdict on each seed.
const VARIABLE: [&str; 2] = ["config", "expect"];

/// A scenario, the random scenarios, or a benchmark.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subject {
    /// How the command line named it. Files can be renamed, so this is not compared.
    pub(super) name: String,
    #[serde(flatten)]
    definition: Definition,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Definition {
    /// A scenario, with its overrides applied.
    Toml(String),
    /// The options that select random scenarios or a benchmark.
    Options(String),
}

impl Subject {
    pub(crate) fn scenario(name: &str, trial: &Trial) -> Self {
        Self {
            name: name.to_owned(),
            definition: Definition::Toml(trial.to_toml()),
        }
    }

    /// Describes generated scenarios by their options and their overrides.
    pub(crate) fn generated(name: &str, options: &str, set: &[(String, String)]) -> Self {
        // That expectation selects other random scenarios.
        let is_fixed = |key: &str| {
            key == "expect.pairs" || !VARIABLE.contains(&key.split('.').next().unwrap_or(key))
        };
        let fixed = set.iter().filter(|(key, _)| is_fixed(key));
        let fixed = String::from_iter(fixed.map(|(key, value)| format!(" --set {key}={value}")));
        Self {
            name: format!("{name}{fixed}"),
            definition: Definition::Options(format!("{name} {options}{fixed}")),
        }
    }

    /// Returns the parts in which the two differ.
    pub(crate) fn differences(&self, other: &Self) -> Vec<&'static str> {
        match (&self.definition, &other.definition) {
            (one, other) if one == other => Vec::new(),
            // The text also depends on the description, and on the version that wrote it.
            (Definition::Toml(one), Definition::Toml(other)) => {
                match (Trial::parse(one), Trial::parse(other)) {
                    (Ok(one), Ok(other)) => one.differences(&other),
                    _ => vec!["their keys"],
                }
            }
            (Definition::Options(_), Definition::Options(_)) => vec!["their options"],
            _ => vec!["their kind"],
        }
    }

    /// Returns the differences that make one useless as a baseline of the other.
    pub(super) fn obstacles(&self, other: &Self) -> Vec<&'static str> {
        let mut differences = self.differences(other);
        differences.retain(|key| !VARIABLE.contains(key));
        differences
    }
}
