//! Keeps the configured keys and tokens out of text that leaves the agent.

use std::borrow::Cow;
use std::sync::OnceLock;

type Redactor = Box<dyn Fn(&str) -> String + Send + Sync>;

static REDACTOR: OnceLock<Redactor> = OnceLock::new();

/// Sets how the process hides its secrets. Later calls do nothing.
pub(crate) fn install(redactor: Redactor) {
    let _ = REDACTOR.set(redactor);
}

/// Returns the text with its secrets hidden.
pub(crate) fn redact(text: &str) -> Cow<'_, str> {
    REDACTOR
        .get()
        .map_or(Cow::Borrowed(text), |redact| Cow::Owned(redact(text)))
}
