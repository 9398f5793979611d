//! What a node does about one input, written down where it is done, to be carried out in the world when
//! its time has come.

use std::mem;
use std::net::SocketAddr;

use serf_core::{Action, Event, Instant, Node, StreamId, StreamInput};
use xxhash_rust::xxh3::xxh3_64;

/// A node with an input to deal with, and what it answers.
#[derive(Debug)]
pub(crate) struct Errand {
    pub(crate) node: Box<Node>,
    pub(crate) input: Input,
    /// What the node takes for the time.
    pub(crate) now: Instant,
    pub(crate) paper: Paper,
}

/// What a node gets.
#[derive(Debug)]
pub(crate) enum Input {
    /// Its deadline has come.
    Tick,
    /// A datagram, and where it comes from.
    Datagram(SocketAddr, Vec<u8>),
    /// A stream that it has opened stands.
    Opened(StreamId),
    /// Bytes of a stream, and how many of them at once.
    Data(StreamId, Vec<u8>, usize),
}

/// What is written down, and what to write on.
#[derive(Debug, Default)]
pub(crate) struct Paper {
    pub(crate) steps: Vec<Step>,
    pub(crate) unused: Vec<Vec<u8>>,
}

/// One action.
#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) action: Action,
    pub(crate) written: Written,
}

/// The bytes that go with an action, and their hash.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) bytes: Vec<u8>,
    pub(crate) hash: u64,
}

impl Written {
    #[inline(always)]
    pub(crate) fn new(bytes: Vec<u8>) -> Self {
        let hash = xxh3_64(&bytes);
        Self { bytes, hash }
    }
}

/// Unused buffers on a paper, at most.
const KEPT: usize = 8;

impl Errand {
    /// Hands the input to the node, and writes down what it asks for until it waits, or until the world
    /// may have an answer for it at once.
    pub(crate) fn run(&mut self) {
        let (node, now) = (&mut self.node, self.now);
        node.prefetch();
        match &self.input {
            Input::Tick => node.handle_tick(now),
            Input::Datagram(from, payload) => node.handle_datagram(*from, payload, now),
            Input::Opened(id) => node.handle_stream(*id, StreamInput::Opened, now),
            Input::Data(id, payload, most) => {
                for chunk in payload.chunks(*most) {
                    node.handle_stream(*id, StreamInput::Data(chunk), now);
                }
            }
        }
        let Paper { steps, unused } = &mut self.paper;
        let mut payload = unused.pop().unwrap_or_default();
        loop {
            let action = self.node.poll_action(&mut payload);
            let last = matches!(
                action,
                Action::Wait(_) | Action::OpenStream { .. } | Action::Event(Event::Query(_))
            );
            let written = match action {
                Action::SendDatagram { .. } | Action::WriteStream { .. } => {
                    let next = unused.pop().unwrap_or_default();
                    Written::new(mem::replace(&mut payload, next))
                }
                _ => Written::default(),
            };
            steps.push(Step { action, written });
            if last {
                break;
            }
        }
        unused.push(payload);
    }
}

impl Paper {
    /// Takes a buffer to write on.
    pub(crate) fn keep(&mut self, mut buffer: Vec<u8>) {
        if self.unused.len() < KEPT {
            buffer.clear();
            self.unused.push(buffer);
        }
    }
}
