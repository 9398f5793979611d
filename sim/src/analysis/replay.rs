//! Replays a node's journal and finds the first action that differs.

use std::collections::BTreeMap;
use std::fmt;

use serf_core::journal::{
    CheckpointError, Damage, Entry, HASH_LEN, Input, MissingKey, Reader, StartError, hash_action,
};
use serf_core::keyring::Key;
use serf_core::{Action, Event, Instant, Node};

/// A step-by-step replay of a journal from a real node or a [`World`](crate::World).
///
/// Each action is compared with its recorded hash. If all match, the replayed node went through the
/// same states as the original.
#[derive(Debug)]
pub struct Replay<'a> {
    reader: Reader<'a>,
    keys: Vec<Key>,
    began: Instant,
    node: Node,
    now: Instant,
    summary: Summary,
    /// A description of the last input.
    last: String,
    buffer: Vec<u8>,
    marks: Vec<u64>,
}

/// Hashes a payload, so that it can be found in the receiver's journal.
pub(crate) fn mark(bytes: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(bytes)
}

/// The counters of a replay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The number of inputs, by kind.
    pub inputs: BTreeMap<&'static str, u64>,
    /// The number of verified actions, by kind.
    pub actions: BTreeMap<&'static str, u64>,
    /// The number of emitted events, by kind.
    pub events: BTreeMap<String, u64>,
    /// Bytes of the journal.
    pub bytes: usize,
}

/// One step of a replay.
#[derive(Debug)]
pub enum Step<'a> {
    /// The node received an input.
    Input(Input<'a>),
    /// The node's verified actions, each with its payload size.
    Actions(Vec<(Action, usize)>),
}

/// The reason why a replay cannot continue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// An action differs from the journal.
    Differs(Box<Difference>),
    /// The rest of the journal cannot be read.
    Damage(Damage),
    /// The node used a key that was not provided.
    MissingKey(MissingKey),
    /// The journal has no start record.
    NoStart,
    /// The start record is invalid.
    Start(StartError),
    /// The initial checkpoint cannot be read.
    Checkpoint(CheckpointError),
    /// The journal has a second start record.
    SecondStart,
}

/// The first action that differs from the journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The number of preceding inputs.
    pub inputs: u64,
    /// The time on the node's clock.
    pub at: Instant,
    /// A description of the last input.
    pub input: String,
    /// The index of the action after that input.
    pub action: usize,
    /// The recorded hash.
    pub expected: [u8; HASH_LEN],
    /// A description of the replayed action.
    pub found: String,
    /// The hash of the replayed action.
    pub hash: [u8; HASH_LEN],
}

impl<'a> Replay<'a> {
    /// Creates the node that a journal describes. `keys` are its encryption keys, in any order.
    ///
    /// # Errors
    /// Returns [`Stop::Damage`], [`Stop::NoStart`], [`Stop::Start`], [`Stop::Checkpoint`] or
    /// [`Stop::MissingKey`].
    // Inline, so that only a program that replays journals compiles the deserialiser of a node.
    #[inline]
    pub fn new(journal: &'a [u8], keys: Vec<Key>) -> Result<Self, Stop> {
        let mut reader = Reader::new(journal);
        let (node, began) = match reader.next().map_err(Stop::Damage)? {
            Some(Entry::Start(start)) => (start.build().map_err(Stop::Start)?, start.at()),
            Some(Entry::Checkpoint(checkpoint)) => {
                let node = checkpoint.build(&keys);
                let node = node.map_err(|error| match error {
                    CheckpointError::MissingKey(missing) => Stop::MissingKey(missing),
                    unknown => Stop::Checkpoint(unknown),
                })?;
                (node, checkpoint.at())
            }
            _ => return Err(Stop::NoStart),
        };
        Ok(Self {
            reader,
            keys,
            node,
            now: began,
            began,
            summary: Summary::default(),
            last: "its start".to_owned(),
            buffer: Vec::new(),
            marks: Vec::new(),
        })
    }

    /// Returns the journal's start time.
    #[must_use]
    pub const fn began(&self) -> Instant {
        self.began
    }

    /// Returns the node in its current state.
    #[must_use]
    pub const fn node(&self) -> &Node {
        &self.node
    }

    /// Returns the time of the last input.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Returns the counters so far.
    #[must_use]
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Returns the [`mark`] of the payload of each action in the last step.
    pub(crate) fn marks(&self) -> &[u64] {
        &self.marks
    }

    /// Returns the number of inputs so far.
    #[must_use]
    pub fn inputs(&self) -> u64 {
        self.summary.inputs.values().sum()
    }

    /// Replays one step, or returns `None` at the end of the journal.
    ///
    /// # Errors
    /// Returns a [`Stop`] if the replay cannot continue.
    pub fn step(&mut self) -> Result<Option<Step<'a>>, Stop> {
        let entry = self.reader.next().map_err(Stop::Damage)?;
        self.summary.bytes = self.reader.offset();
        match entry {
            None => Ok(None),
            Some(Entry::Start(_) | Entry::Checkpoint(_)) => Err(Stop::SecondStart),
            Some(Entry::Input(after, input)) => {
                // The inverse of the recorder's wrapping subtraction, so time may also go
                // backwards.
                let now = self.now.as_nanos().wrapping_add(after.cast_unsigned());
                self.now = Instant::from_nanos(now);
                input
                    .apply(&mut self.node, self.now, &self.keys)
                    .map_err(Stop::MissingKey)?;
                *self.summary.inputs.entry(input.kind()).or_default() += 1;
                self.last.clear();
                describe(&input, &mut self.last);
                Ok(Some(Step::Input(input)))
            }
            Some(Entry::Actions(hashes)) => {
                self.check(hashes).map(|done| Some(Step::Actions(done)))
            }
        }
    }

    fn check(&mut self, hashes: &[u8]) -> Result<Vec<(Action, usize)>, Stop> {
        let mut done = Vec::new();
        self.marks.clear();
        for (nth, expected) in hashes.chunks(HASH_LEN).enumerate() {
            self.buffer.clear();
            let action = self.node.poll_action(&mut self.buffer);
            let hash = hash_action(&action, &self.buffer);
            if hash != *expected {
                let mut wanted = [0; HASH_LEN];
                wanted[..expected.len()].copy_from_slice(expected);
                return Err(Stop::Differs(Box::new(Difference {
                    inputs: self.inputs(),
                    at: self.now,
                    input: self.last.clone(),
                    action: nth,
                    expected: wanted,
                    found: format!("{action:?} with {} bytes", self.buffer.len()),
                    hash,
                })));
            }
            *self.summary.actions.entry(kind(&action)).or_default() += 1;
            if let Action::Event(event) = &action {
                *self.summary.events.entry(event_kind(event)).or_default() += 1;
            }
            self.marks.push(mark(&self.buffer));
            done.push((action, self.buffer.len()));
        }
        Ok(done)
    }
}

/// Appends a description of an input. Payloads are shown by length.
pub fn describe(input: &Input<'_>, out: &mut String) {
    use fmt::Write as _;
    // Writing to a `String` cannot fail.
    let _ = match input {
        Input::Datagram { from, bytes } => {
            write!(out, "datagram of {} bytes from {from}", bytes.len())
        }
        Input::Accept { from } => write!(out, "stream accepted from {from}"),
        Input::Opened(id) => write!(out, "stream-{id} opened"),
        Input::Data(id, bytes) => write!(out, "{} bytes on stream-{id}", bytes.len()),
        Input::Finished(id) => write!(out, "stream-{id} finished by the peer"),
        Input::Failed(id, why) => write!(out, "stream-{id} failed: {why}"),
        Input::Send { member, payload } => {
            write!(out, "message of {} bytes to '{member}'", payload.len())
        }
        Input::UserEvent { name, payload, .. } => {
            write!(out, "user event '{name}' with {} bytes", payload.len())
        }
        Input::Query { name, payload, .. } => {
            write!(out, "query '{name}' with {} bytes", payload.len())
        }
        Input::Respond { query, payload } => {
            write!(out, "response of {} bytes to {query:?}", payload.len())
        }
        Input::Restore(state) => {
            let members = state.alive().len() + state.failed().len();
            write!(out, "snapshot of {members} members restored")
        }
        other => write!(out, "{other:?}"),
    };
}

const fn kind(action: &Action) -> &'static str {
    match action {
        Action::SendDatagram { .. } => "datagram sent",
        Action::OpenStream { .. } => "stream dialled",
        Action::WriteStream { .. } => "stream written",
        Action::CloseStream { .. } => "stream closed",
        Action::Event(_) => "event",
        Action::Answer { .. } => "answer",
        Action::QueryEnded { .. } => "query ended",
        Action::Done { .. } => "command done",
        Action::Wait(_) => "wait",
    }
}

/// Returns the kind of a member event, or the first word of any other event's text.
fn event_kind(event: &Event) -> String {
    match event {
        Event::Member(change) => change.kind.as_str().to_owned(),
        other => {
            let text = format!("{other:?}");
            let end = text.find(|c: char| !c.is_alphanumeric());
            text[..end.unwrap_or(text.len())].to_owned()
        }
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Differs(difference) => difference.fmt(f),
            Self::Damage(damage) => damage.fmt(f),
            Self::MissingKey(missing) => missing.fmt(f),
            Self::NoStart => f.write_str("the start record is missing"),
            Self::Start(error) => write!(f, "the start record is invalid: {error}"),
            Self::Checkpoint(error) => error.fmt(f),
            Self::SecondStart => f.write_str("there is a second start record"),
        }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = |hash: [u8; HASH_LEN]| u32::from_be_bytes(hash);
        write!(
            f,
            "input {} at {:?} ({}), action {}: expected one with the hash {:08x}, found {} with \
             the hash {:08x}",
            self.inputs,
            self.at,
            self.input,
            self.action,
            hex(self.expected),
            self.found,
            hex(self.hash),
        )
    }
}
