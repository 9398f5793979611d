//! Keeps keys and tokens out of what the agent prints, publishes and answers.
//!
//! The list belongs to the process, because a secret can surface in the output of any command that it runs.

use std::borrow::Cow;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use serf_core::keyring::{Key, Keyring};
use zeroize::Zeroizing;

const HIDDEN: &str = "(hidden)";

/// A shorter secret may be a part of ordinary words, or equal to one.
const DISTINCTIVE_BYTES: usize = 8;

/// A shorter secret that has only letters may be an ordinary word.
const WORD_BYTES: usize = 16;

/// Begins the token of a handler's run. There is one for each run, so they are recognised by their form: this, and
/// [`RUN_TOKEN_DIGITS`] hexadecimal digits.
pub(crate) const RUN_TOKEN_PREFIX: &str = "serf-run-token-";
const RUN_TOKEN_DIGITS: usize = 32;

static SECRETS: RwLock<Secrets> = RwLock::new(Secrets::new());

/// Hides these texts from now on. One that has been replaced stays hidden, as other agents may still use it.
pub(crate) fn hide(texts: impl IntoIterator<Item = Zeroizing<String>>) {
    let mut secrets = write();
    texts.into_iter().for_each(|text| secrets.add(text));
}

/// Hides the keys of this keyring, instead of those of the previous one.
pub(crate) fn hide_keyring(keyring: &Keyring) {
    write().keyring = keyring.keys().iter().map(Key::to_base64).collect();
}

/// Hides the secrets in text for people, such as a log line or a command line. A short one is hidden only
/// where it is a whole word.
pub(crate) fn redact(text: &str) -> Cow<'_, str> {
    read().redact(text)
}

/// Hides the secrets in data for programs, such as JSON or a payload. It leaves out those that data may contain
/// by chance: short ones, numbers and words. Hiding them would corrupt the data, and let a reader guess them.
pub(crate) fn redact_data(data: &[u8]) -> Cow<'_, [u8]> {
    read().redact_data(data)
}

fn read() -> RwLockReadGuard<'static, Secrets> {
    SECRETS.read().unwrap_or_else(PoisonError::into_inner)
}

fn write() -> RwLockWriteGuard<'static, Secrets> {
    SECRETS.write().unwrap_or_else(PoisonError::into_inner)
}

struct Secrets {
    configured: Vec<Zeroizing<String>>,
    /// Replaced as a whole, so that no copy of a removed key stays in memory.
    keyring: Vec<Zeroizing<String>>,
}

impl Secrets {
    const fn new() -> Self {
        Self {
            configured: Vec::new(),
            keyring: Vec::new(),
        }
    }

    fn add(&mut self, secret: Zeroizing<String>) {
        if secret.is_empty() || self.configured.contains(&secret) {
            return;
        }
        if secret.contains(['"', '\\']) {
            // Also hide the escaped form, which JSON, metrics and quoted log fields use.
            let escaped = secret.replace('\\', r"\\").replace('"', "\\\"");
            self.configured.push(escaped.into());
        }
        self.configured.push(secret);
        // One token may contain another.
        self.configured
            .sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    }

    fn iter(&self) -> impl Iterator<Item = &str> {
        let all = self.keyring.iter().chain(&self.configured);
        all.map(|secret| secret.as_str())
    }

    fn redact<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut text = hide_run_tokens(text);
        for secret in self.iter() {
            if text.contains(secret) {
                text = Cow::Owned(replace(&text, secret));
            }
        }
        text
    }

    fn redact_data<'a>(&self, data: &'a [u8]) -> Cow<'a, [u8]> {
        let mut data = Cow::Borrowed(data);
        change_text(&mut data, RUN_TOKEN_PREFIX, |text| {
            hide_run_tokens(text).into_owned()
        });
        for secret in self.iter().filter(|secret| is_distinctive(secret)) {
            change_text(&mut data, secret, |text| text.replace(secret, HIDDEN));
        }
        data
    }
}

/// Changes the parts of `data` that are text, if one contains `needle`.
fn change_text(data: &mut Cow<'_, [u8]>, needle: &str, change: impl Fn(&str) -> String) {
    if data.utf8_chunks().any(|it| it.valid().contains(needle)) {
        let mut changed = Vec::with_capacity(data.len());
        for chunk in data.utf8_chunks() {
            changed.extend(change(chunk.valid()).as_bytes());
            changed.extend(chunk.invalid());
        }
        *data = Cow::Owned(changed);
    }
}

fn hide_run_tokens(text: &str) -> Cow<'_, str> {
    let Some((before, rest)) = text.split_once(RUN_TOKEN_PREFIX) else {
        return Cow::Borrowed(text);
    };
    let mut hidden = before.to_owned();
    for part in rest.split(RUN_TOKEN_PREFIX) {
        hidden.extend(match part.split_at_checked(RUN_TOKEN_DIGITS) {
            Some((digits, after)) if digits.bytes().all(|it| it.is_ascii_hexdigit()) => {
                [HIDDEN, after]
            }
            _ => [RUN_TOKEN_PREFIX, part],
        });
    }
    Cow::Owned(hidden)
}

fn is_distinctive(secret: &str) -> bool {
    let is_number = secret.bytes().all(|it| it.is_ascii_digit());
    let is_word = secret.len() < WORD_BYTES
        && secret.starts_with(char::is_alphabetic)
        && secret.chars().skip(1).all(char::is_lowercase);
    secret.len() >= DISTINCTIVE_BYTES && !is_number && !is_word
}

fn replace(text: &str, secret: &str) -> String {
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

    fn secrets(texts: &[&str]) -> Secrets {
        let mut secrets = Secrets::new();
        for text in texts {
            secrets.add((*text).to_owned().into());
        }
        secrets
    }

    #[test]
    fn secrets_are_hidden_without_garbling_other_words() {
        assert_eq!(
            secrets(&["", "age", "age-and-more"]).redact("agent A=age -page-and-more"),
            "agent A=(hidden) -p(hidden)"
        );
    }

    #[test]
    fn the_tokens_of_runs_are_hidden_by_their_form() {
        let text = format!("a {RUN_TOKEN_PREFIX}{:032x}, {RUN_TOKEN_PREFIX}é", 7);
        let expected = format!("a (hidden), {RUN_TOKEN_PREFIX}é");
        assert_eq!(secrets(&[]).redact(&text), expected);
        assert_eq!(
            *secrets(&[]).redact_data(text.as_bytes()),
            *expected.as_bytes()
        );
    }

    #[test]
    fn data_loses_its_secrets_also_if_escaped_and_keeps_its_syntax() {
        let secrets = secrets(&["port", "12345678", r#"a"b\c-token"#]);
        let json = serde_json::json!({ "port": 12_345_678, "value": r#"a"b\c-token"# });
        assert_eq!(
            *secrets.redact_data(json.to_string().as_bytes()),
            *br#"{"port":12345678,"value":"(hidden)"}"#
        );
        assert_eq!(
            *secrets.redact_data(b"\xffa\"b\\c-token\xfe"),
            *b"\xff(hidden)\xfe"
        );
    }
}
