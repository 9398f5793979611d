//! Writing a journal.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{
    Checkpoint, Entry, HASH_LEN, Input, RECORD_HEADER, Start, hash_action, preamble, record_header,
};
use crate::action::Action;
use crate::keyring::Keyring;
use crate::rng::{Purpose, Rng};
use crate::time::Instant;

/// The limit on pending bytes, at which recording stops. A properly driven node has a few
/// kilobytes.
const MAX_WAITING: usize = 64 * 1024 * 1024;

/// The journal buffer of a node. It is empty unless the node is recording.
#[derive(Debug, Default)]
pub(crate) struct Tape(Option<Box<Recording>>);

#[derive(Debug)]
struct Recording {
    /// The bytes that have not been taken yet.
    written: Vec<u8>,
    /// The time of the last input.
    last: Instant,
    /// Hashes of actions that were polled since the last input.
    actions: Vec<u8>,
    overrun: bool,
    /// The source of nonces for encrypted checkpoints.
    nonces: Rng,
}

/// A clone does not record.
impl Clone for Tape {
    fn clone(&self) -> Self {
        Self(None)
    }
}

impl Tape {
    pub(crate) fn begin(start: Start) -> Self {
        let mut recording = Recording {
            written: preamble(),
            last: start.at(),
            actions: Vec::new(),
            overrun: false,
            nonces: Rng::new(start.seed, Purpose::Journal),
        };
        recording.append(&Entry::Start(Box::new(start)));
        Self(Some(Box::new(recording)))
    }

    /// Starts a new journal from a checkpoint taken at `now`.
    pub(crate) fn restart(&mut self, now: Instant, node: Vec<u8>, keys: Option<&Keyring>) {
        if let Some(recording) = &mut self.0 {
            let checkpoint = Checkpoint::new(now, node, keys, &mut recording.nonces);
            recording.last = now;
            recording.actions.clear();
            recording.written.clear();
            recording.written.extend(preamble());
            recording.append(&Entry::Checkpoint(checkpoint));
        }
    }

    #[inline]
    pub(crate) fn is_recording(&self) -> bool {
        self.0.is_some()
    }

    /// Records an input before it is handled, so that an input that crashes the node is in the
    /// journal.
    #[inline]
    pub(crate) fn input<'a>(&mut self, now: Option<Instant>, input: impl FnOnce() -> Input<'a>) {
        if let Some(recording) = &mut self.0 {
            recording.input(now, input());
        }
    }

    #[inline]
    pub(crate) fn action(&mut self, action: &Action, bytes: &[u8]) {
        if let Some(recording) = &mut self.0 {
            let hash = hash_action(action, bytes);
            recording.actions.extend_from_slice(&hash);
            if matches!(action, Action::Wait(_)) {
                recording.finish_actions();
            }
        }
    }

    /// Appends the pending bytes to `out`. Returns `false` if recording is off.
    pub(crate) fn take(&mut self, out: &mut Vec<u8>) -> bool {
        let Some(recording) = &mut self.0 else {
            return false;
        };
        recording.finish_actions();
        out.append(&mut recording.written);
        let goes_on = !recording.overrun;
        if !goes_on {
            self.0 = None;
        }
        goes_on
    }

    pub(crate) fn waiting(&self) -> usize {
        self.0
            .as_ref()
            .map_or(0, |recording| recording.written.len())
    }
}

impl Recording {
    fn input(&mut self, now: Option<Instant>, input: Input<'_>) {
        self.finish_actions();
        let now = now.unwrap_or(self.last);
        // A wrapping subtraction also gives the right result for a negative offset.
        let after = now.as_nanos().wrapping_sub(self.last.as_nanos());
        self.last = now;
        self.append(&Entry::Input(after.cast_signed(), input));
    }

    fn finish_actions(&mut self) {
        if !self.actions.is_empty() {
            let mut actions = core::mem::take(&mut self.actions);
            assert!(actions.len().is_multiple_of(HASH_LEN));
            self.append(&Entry::Actions(&actions));
            actions.clear();
            self.actions = actions;
        }
    }

    fn append(&mut self, entry: &Entry<'_>) {
        if self.overrun {
            return;
        }
        let start = self.written.len();
        self.written.extend_from_slice(&[0; RECORD_HEADER]);
        postcard::to_extend(entry, &mut self.written).expect("every input is serialisable");
        let (header, entry) = self.written[start..].split_at_mut(RECORD_HEADER);
        match record_header(entry) {
            Some(known) if start + entry.len() <= MAX_WAITING => header.copy_from_slice(&known),
            _ => {
                self.written.truncate(start);
                self.overrun = true;
            }
        }
    }
}
