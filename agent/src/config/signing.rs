//! The configuration keys for signed events and queries.

use std::path::Path;

use super::extensions::Extensions;
use crate::security::signing::Policy;

impl Extensions {
    /// Validates the keys and reads the signers file. Returns `None` if signing is not configured.
    pub(crate) fn policy(&self, label: &str) -> Result<Option<Policy>, String> {
        let filters = self
            .require_signature
            .iter()
            .flat_map(|list| list.split(','));
        let protected: Vec<&str> = filters.map(pattern).collect::<Result<_, _>>()?;
        if self.allowed_signers.is_empty() {
            if protected.is_empty() {
                return Ok(None);
            }
            return Err("require_signature needs allowed_signers, the file of trusted keys".into());
        }
        let names = [self.signature_cluster.as_str(), label];
        let cluster = names.into_iter().find(|name| !name.is_empty()).ok_or(
            "allowed_signers needs signature_cluster, a name such as \"production\" that keeps \
             signatures for other clusters from being valid in this one",
        )?;
        let file = Path::new(&self.allowed_signers);
        let max_age = self.signature_max_age.0;
        let mut policy = Policy::load(file, &protected, cluster, max_age)?;
        if protected.is_empty() {
            let warning = "Warning: 'allowed_signers' protects nothing without 'require_signature'";
            policy.warnings.push(warning.to_owned());
        }
        Ok(Some(policy))
    }
}

/// Converts a handler filter to a pattern. A typo is an error, as it would leave a name unprotected.
fn pattern(filter: &str) -> Result<&str, String> {
    let filter = filter.trim();
    match filter.split_once(':').unwrap_or((filter, "")) {
        ("*", "") => Ok("*"),
        ("user", "") => Ok("user:*"),
        ("query", "") => Ok("query:*"),
        ("user" | "query", name) if !name.starts_with(' ') => Ok(filter),
        _ => Err(format!(
            "invalid require_signature '{filter}': expected user:NAME, query:NAME, user, query or *"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(text: &str, label: &str) -> Result<Option<Policy>, String> {
        serde_json::from_str::<Extensions>(text)
            .unwrap()
            .policy(label)
    }

    #[test]
    fn an_incomplete_configuration_is_refused() {
        for (text, reason) in [
            (
                r#"{"require_signature": ["user"]}"#,
                "needs allowed_signers",
            ),
            (r#"{"require_signature": ["deploy"]}"#, "expected user:NAME"),
            (r#"{"require_signature": ["user:a,b"]}"#, "'b'"),
            (r#"{"allowed_signers": "f"}"#, "needs signature_cluster"),
        ] {
            assert!(policy(text, "").unwrap_err().contains(reason), "{text}");
        }
        assert!(policy("{}", "").unwrap().is_none());
        let labelled = policy(r#"{"allowed_signers": "f"}"#, "eu");
        assert_eq!(labelled.unwrap().unwrap().cluster, "eu");
    }
}
