//! Keeps keys and tokens out of log lines, which include what handlers and other commands print.

use std::borrow::Cow;
use std::fmt;

use zeroize::Zeroizing;

const HIDDEN: &str = "(hidden)";

/// A shorter secret is hidden only where it is a whole word, because it may be a part of ordinary ones.
const DISTINCTIVE_BYTES: usize = 8;

/// The texts to hide.
#[derive(Default)]
pub(super) struct Redaction {
    configured: Vec<Zeroizing<String>>,
    /// Replaced as a whole, so that no copy of a removed key stays in memory.
    pub(super) keyring: Vec<Zeroizing<String>>,
}

impl Redaction {
    pub(super) fn add(&mut self, secret: Zeroizing<String>) {
        if !secret.is_empty() && !self.configured.contains(&secret) {
            self.configured.push(secret);
            // One token may contain another.
            self.configured
                .sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        }
    }

    pub(super) fn apply<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        for secret in self.keyring.iter().chain(&self.configured) {
            if text.contains(secret.as_str()) {
                text = Cow::Owned(hide(&text, secret));
            }
        }
        text
    }
}

impl fmt::Debug for Redaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redaction").finish_non_exhaustive()
    }
}

fn hide(text: &str, secret: &str) -> String {
    let mut result = String::with_capacity(text.len());
    let mut copied = 0;
    for (start, _) in text.match_indices(secret) {
        let end = start + secret.len();
        let is_in_word = text[..start].ends_with(char::is_alphanumeric)
            || text[end..].starts_with(char::is_alphanumeric);
        if secret.len() >= DISTINCTIVE_BYTES || !is_in_word {
            result.push_str(&text[copied..start]);
            result.push_str(HIDDEN);
            copied = end;
        }
    }
    result + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_without_garbling_other_words() {
        let mut redaction = Redaction::default();
        for secret in ["", "age", "age-and-more"] {
            redaction.add(secret.to_owned().into());
        }
        assert_eq!(
            redaction.apply("agent A=age -page-and-more"),
            "agent A=(hidden) -p(hidden)"
        );
    }
}
