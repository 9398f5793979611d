//! What a host records of its file calls and of the faults at them, for the explanation of a failure.

use std::fmt;
use std::path::Path;

use super::host::{Host, State};
use super::pages::Pages;

/// The bytes of a file that a note shows.
const SHOWN: usize = 40;

/// What a note is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// A file call that is nothing unusual.
    Call,
    /// A fault that ends the process or fills the disk at a call.
    Strike,
    /// A write or a sync that has failed, or what the disk has lost.
    Damage,
    /// A lookup or an accept that a fault has made fail.
    Network,
}

/// One line of a host's record.
#[derive(Debug)]
pub struct Note {
    /// What it is about.
    pub topic: Topic,
    /// A phrase of which the host is the subject.
    pub text: String,
}

/// Shows the beginning of some bytes.
pub(super) struct Excerpt<'a>(pub(super) &'a [u8]);

impl fmt::Display for Excerpt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.0[..self.0.len().min(SHOWN)];
        let more = if shown.len() < self.0.len() {
            "..."
        } else {
            ""
        };
        write!(f, "\"{}\"{more}", shown.escape_ascii())
    }
}

/// Describes how a file has changed without a call, if it has.
pub(super) fn difference(path: &Path, before: &Pages, after: &Pages) -> Option<String> {
    let offset = before.first_difference(after)?;
    let [was, is] = [before, after].map(|file| file.read(offset, SHOWN + 1));
    Some(format!(
        "bytes of {path:?}, which had {} and has {}: at offset {offset}, {} has become {}",
        before.len(),
        after.len(),
        Excerpt(&was),
        Excerpt(&is)
    ))
}

impl State {
    pub(super) fn note(&mut self, topic: Topic, text: fmt::Arguments<'_>) {
        if let Some(notes) = &mut self.notes {
            let text = text.to_string();
            notes.push(Note { topic, text });
        }
    }

    /// Notes a file call with its result.
    pub(super) fn note_call(&mut self, call: fmt::Arguments<'_>, error: Option<impl fmt::Display>) {
        match error {
            None => self.note(Topic::Call, format_args!("called {call}")),
            Some(error) => self.note(Topic::Call, format_args!("called {call}: {error}")),
        }
    }
}

impl Host {
    /// Takes the notes since the last call.
    #[must_use]
    pub fn take_notes(&self) -> Vec<Note> {
        let notes = &mut self.lock().notes;
        notes.as_mut().map(std::mem::take).unwrap_or_default()
    }
}
