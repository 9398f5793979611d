//! The query string of a request.

use std::collections::BTreeMap;

use serf_core::StateScope;

/// The maximum number of parameters in a request.
const MAX: usize = 64;

/// Parameters by name, each with all its values.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Params(BTreeMap<String, Vec<String>>);

impl Params {
    /// Parses a query string.
    ///
    /// # Errors
    /// Fails if a parameter is unknown, or there are too many.
    pub(super) fn parse(query: Option<&str>, known: &[&str]) -> Result<Self, String> {
        let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let pairs = form_urlencoded::parse(query.unwrap_or_default().as_bytes());
        for (count, (key, value)) in pairs.enumerate() {
            if count == MAX {
                return Err(format!("more than {MAX} parameters"));
            }
            if !known.contains(&&*key) {
                let known = match known {
                    [] => "none".to_owned(),
                    known => known.join(", "),
                };
                return Err(format!(
                    "unknown parameter '{key}' (expected one of {known})"
                ));
            }
            found
                .entry(key.into_owned())
                .or_default()
                .push(value.into_owned());
        }
        Ok(Self(found))
    }

    /// Restricts the values of a parameter, so that a typo does not look like an empty result.
    ///
    /// # Errors
    /// Fails if the parameter has any other value.
    pub(super) fn only(self, key: &str, accepted: &[&str]) -> Result<Self, String> {
        match self
            .all(key)
            .iter()
            .find(|it| !accepted.contains(&it.as_str()))
        {
            None => Ok(self),
            Some(other) => {
                let accepted = accepted.join(", ");
                Err(format!("{key} is '{other}' (expected one of {accepted})"))
            }
        }
    }

    /// All values of a parameter.
    pub(super) fn all(&self, key: &str) -> &[String] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }

    /// The last value of a parameter.
    pub(super) fn last(&self, key: &str) -> Option<&str> {
        self.all(key).last().map(String::as_str)
    }

    /// Returns the value of a required parameter.
    ///
    /// # Errors
    /// Fails if it is absent or empty.
    pub(super) fn needed(&self, key: &str) -> Result<&str, String> {
        let value = self.last(key).filter(|value| !value.is_empty());
        value.ok_or_else(|| format!("the parameter '{key}' is missing"))
    }

    /// Returns whether a filter accepts a value. An absent filter accepts all.
    pub(super) fn takes(&self, key: &str, value: &str) -> bool {
        let wanted = self.all(key);
        wanted.is_empty() || wanted.iter().any(|it| it == value)
    }

    /// The values of the form `KEY=VALUE`. One without `=` asks for a key with any value.
    pub(super) fn tags(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.all("tag").iter().map(|tag| match tag.split_once('=') {
            Some((key, value)) => (key, Some(value)),
            None => (tag.as_str(), None),
        })
    }

    /// Returns the `scope` of key-value state.
    pub(super) fn scope(&self) -> Result<StateScope, String> {
        match self.last("scope") {
            None => Ok(StateScope::Both),
            Some("local") => Ok(StateScope::Local),
            Some("cluster") => Ok(StateScope::Cluster),
            Some(other) => Err(format!(
                "invalid scope '{other}': expected local or cluster"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_may_repeat_and_unknown_ones_are_refused() {
        let known = ["name", "tag"];
        let params = Params::parse(Some("name=a&name=b%26c&tag=role%3Dweb&tag=dc"), &known);
        let params = params.unwrap();
        assert_eq!(params.all("name"), ["a", "b&c"]);
        assert!(params.takes("name", "a") && !params.takes("name", "c"));
        assert!(params.takes("status", "alive"));
        let tags: Vec<_> = params.tags().collect();
        assert_eq!(tags, [("role", Some("web")), ("dc", None)]);
        assert!(params.needed("status").is_err());
        let error = Params::parse(Some("nmae=a"), &known).unwrap_err();
        assert_eq!(
            error,
            "unknown parameter 'nmae' (expected one of name, tag)"
        );
        let only = |query| Params::parse(Some(query), &known)?.only("name", &["a", "b"]);
        assert!(only("tag=x").is_ok() && only("name=a&name=b").is_ok());
        assert_eq!(
            only("name=a&name=c").unwrap_err(),
            "name is 'c' (expected one of a, b)"
        );
        assert!(Params::parse(Some(&"name=a&".repeat(MAX + 1)), &known).is_err());
    }
}
