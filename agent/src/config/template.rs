//! An entry of `templates`, as it is written.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::discovery::template::{Template, Wait};
use crate::text::duration::GoDuration;

/// The default `wait` of a template.
const WAIT: &str = "2s:10s";

/// The limit of `wait` and of `splay`.
const LONGEST: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(
    default,
    deny_unknown_fields,
    expecting = "an object with source and destination"
)]
pub(crate) struct RawTemplate {
    source: String,
    destination: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    check: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    command: String,
    wait: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    splay: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    perms: String,
    in_place: bool,
}

impl RawTemplate {
    pub(super) fn fill_defaults(&mut self) {
        if self.wait.is_empty() {
            WAIT.clone_into(&mut self.wait);
        }
    }

    pub(super) fn check(self) -> Result<Template, String> {
        let shown = match self.destination.as_str() {
            "" => self.source.clone(),
            destination => destination.to_owned(),
        };
        let invalid = |why: &str| format!("Invalid templates: '{shown}': {why}");
        if self.source.is_empty() || self.destination.is_empty() {
            return Err(invalid("source and destination are required"));
        }
        if self.source == self.destination {
            return Err(invalid("it would replace its own source"));
        }
        let wait = wait(&self.wait).ok_or_else(|| {
            let text = &self.wait;
            invalid(&format!(
                "wait is '{text}' (expected a duration or range, such as 2s or 2s:10s)"
            ))
        })?;
        let splay = match self.splay.parse() {
            _ if self.splay.is_empty() => Duration::ZERO,
            Ok(GoDuration(splay)) if splay <= LONGEST => splay,
            _ => {
                let text = &self.splay;
                return Err(invalid(&format!(
                    "splay is '{text}' (expected a duration of at most 24h, such as 30s)"
                )));
            }
        };
        let perms = match self.perms.as_str() {
            "" => None,
            text => match u32::from_str_radix(text, 8) {
                Ok(perms) if perms <= 0o7777 => Some(perms),
                _ => {
                    return Err(invalid(&format!(
                        "perms is '{text}' (expected an octal mode, such as 0644)"
                    )));
                }
            },
        };
        let given = |text: String| (!text.is_empty()).then_some(text);
        Ok(Template {
            source: self.source.into(),
            destination: self.destination.into(),
            check: given(self.check),
            command: given(self.command),
            wait,
            splay,
            perms,
            in_place: self.in_place,
        })
    }
}

/// `QUIET` or `QUIET:MOST`; without the second it is four times the first.
fn wait(text: &str) -> Option<Wait> {
    let time = |text: &str| text.parse().ok().map(|GoDuration(time)| time);
    let (quiet, most) = match text.split_once(':') {
        Some((quiet, most)) => (time(quiet)?, time(most)?),
        None => (time(text)?, time(text)?.checked_mul(4)?),
    };
    let bounded = quiet <= most && most <= LONGEST;
    bounded.then_some(Wait { quiet, most })
}
