//! The configuration keys for key-value state.

use serf_core::{LamportTime, NodeState};

use super::extensions::Extensions;

/// The highest `state_size_limit`, in bytes.
const MAX_LIMIT: i64 = 1 << 20;

impl Extensions {
    /// Validates the settings, and returns the size limit in bytes.
    ///
    /// # Errors
    /// Fails with a message for the operator.
    pub(crate) fn state_limit(&self) -> Result<usize, String> {
        let limit = self.state_size_limit;
        if !(1..=MAX_LIMIT).contains(&limit) {
            return Err(format!(
                "Invalid state_size_limit: {limit} (expected 1 to {MAX_LIMIT} bytes)"
            ));
        }
        if let Some(key) = self
            .state
            .keys()
            .find(|key| !(1..=256).contains(&key.len()))
        {
            return Err(format!(
                "Invalid state: a key must be 1 to 256 bytes long, not {}",
                key.len()
            ));
        }
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let values = self.state.iter();
        let values = values.map(|(key, value)| (key.clone(), value.clone(), LamportTime::ZERO));
        let size = values.collect::<NodeState>().size();
        match size > limit {
            true => Err(format!(
                "Invalid state: {size} bytes, including 32 per key, but state_size_limit is {limit}"
            )),
            false => Ok(limit),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw(text: &str) -> serde_json::Result<Extensions> {
        Extensions::take_from(&mut serde_json::from_str(text)?)
    }

    #[test]
    fn invalid_settings_are_refused_with_the_expected_values() {
        let error = |text: &str| {
            raw(text)
                .unwrap()
                .with_defaults()
                .state_limit()
                .unwrap_err()
        };
        assert!(error(r#"{"state_size_limit": -1}"#).contains("expected 1 to 1048576"));
        assert!(error(r#"{"state": {"": "x"}}"#).contains("1 to 256 bytes long, not 0"));
        let large = r#"{"state_size_limit": 40, "state": {"a": "xxxxxxxx"}}"#;
        assert!(error(large).contains("state: 41 bytes"));
        let wrong = raw(r#"{"state": {"a": 1}}"#).unwrap_err().to_string();
        assert!(wrong.contains("'state.a'"), "{wrong}");
        assert_eq!(raw("{}").unwrap().with_defaults().state_limit(), Ok(65_536));
    }

    #[test]
    fn later_files_add_keys() {
        let first = raw(r#"{"state": {"a": "1", "b": "1"}, "state_size_limit": 100}"#).unwrap();
        let all = first.merge(raw(r#"{"state": {"b": "2"}}"#).unwrap());
        assert_eq!((&*all.state["a"], &*all.state["b"]), ("1", "2"));
        assert_eq!(all.with_defaults().state_limit(), Ok(100));
    }
}
