//! A job: one input for one node, handled on any thread. The node's actions are buffered until the
//! world reaches the time of the input.

use std::mem;
use std::net::SocketAddr;

use serf_core::{Action, Event, Instant, Node, StreamId, StreamInput};
use xxhash_rust::xxh3::xxh3_64;

/// The most spare buffers that an [`Output`] keeps.
const MAX_SPARE_BUFFERS: usize = 8;

/// A node, an input for it, and the resulting actions.
#[derive(Debug)]
pub(crate) struct Job {
    pub(crate) node: Box<Node>,
    pub(crate) input: Input,
    /// The time of the input, by the node's clock.
    pub(crate) now: Instant,
    pub(crate) output: Output,
}

/// An input that a node can handle early.
#[derive(Debug)]
pub(crate) enum Input {
    /// Its deadline has passed.
    Tick,
    /// A datagram and its source.
    Datagram(SocketAddr, Vec<u8>),
    /// An outbound stream is established.
    Opened(StreamId),
    /// Stream data, and the maximum bytes per read.
    Data(StreamId, Vec<u8>, usize),
}

/// The actions of a job. It is reused, so that jobs do not allocate.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) actions: Vec<(Action, Written)>,
    pub(crate) spare: Vec<Vec<u8>>,
}

/// The payload of an action, and its hash.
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

impl Job {
    /// Passes the input to the node and buffers its actions, up to the first one that the world
    /// may answer immediately.
    pub(crate) fn run(&mut self) {
        let (node, now) = (&mut self.node, self.now);
        node.warm_cache();
        match &self.input {
            Input::Tick => node.handle_tick(now),
            Input::Datagram(from, payload) => node.handle_datagram(*from, payload, now),
            Input::Opened(id) => node.handle_stream(*id, StreamInput::Opened, now),
            Input::Data(id, payload, read_size) => {
                for chunk in payload.chunks(*read_size) {
                    node.handle_stream(*id, StreamInput::Data(chunk), now);
                }
            }
        }
        let Output { actions, spare } = &mut self.output;
        let mut payload = spare.pop().unwrap_or_default();
        loop {
            let action = self.node.poll_action(&mut payload);
            let last = matches!(
                action,
                Action::Wait(_)
                    | Action::OpenStream { .. }
                    | Action::Event(Event::Query(_) | Event::Newcomer(_))
            );
            let written = match action {
                Action::SendDatagram { .. } | Action::WriteStream { .. } => {
                    let next = spare.pop().unwrap_or_default();
                    Written::new(mem::replace(&mut payload, next))
                }
                _ => Written::default(),
            };
            actions.push((action, written));
            if last {
                break;
            }
        }
        spare.push(payload);
    }
}

impl Output {
    /// Keeps a buffer for later payloads.
    pub(crate) fn recycle(&mut self, mut buffer: Vec<u8>) {
        if self.spare.len() < MAX_SPARE_BUFFERS {
            buffer.clear();
            self.spare.push(buffer);
        }
    }
}
