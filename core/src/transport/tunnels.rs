//! Streams that carry datagrams to peers that UDP does not reach.
//!
//! The dialler sends one ordinary frame that names both ends. After that, each datagram is written with a
//! length of two bytes, and keeps its own label and encryption. The acceptor sends only an empty one, to accept.
//! It answers on a tunnel of its own, so a member stays alive only if its advertised address can be reached.
//!
//! A tunnel may lose datagrams like any other path. It is closed after `stream_timeout` and dialled again on
//! demand, so that a driver can bound it like every other stream.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use super::Transport;
use crate::action::{StreamId, StreamInput};
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::context::timers::Timer;
use crate::context::{Cx, Phase};
use crate::member::Profile;
use crate::time::Instant;
use crate::wire::Wire;

/// Tunnels at once. Each takes a file descriptor.
const MAX_TUNNELS: usize = 64;

/// Bytes that may wait for a tunnel to open.
const MAX_WAITING: usize = 32 << 10;

/// Bytes after which a tunnel is replaced. This bounds the backlog in the driver.
const MAX_WRITTEN: usize = 1 << 20;

/// Probe intervals within which a tunnel must open.
const CONNECT_PROBES: u32 = 2;

/// The open tunnels, oldest first.
pub(super) type Tunnels = BTreeMap<StreamId, Tunnel>;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Tunnel {
    peer: Arc<Profile>,
    is_dialled: bool,
    /// The index of the key for the first frame.
    key: u8,
    /// What to write once the peer has accepted; `None` after that.
    waiting: Option<Vec<u8>>,
    /// The start of an incomplete datagram.
    received: Vec<u8>,
    written: usize,
    deadline: Instant,
}

impl Tunnel {
    /// The last quarter of a tunnel's time is left for the datagrams in flight.
    fn is_writable(&self, cx: &Cx) -> bool {
        let has_time = cx.now + cx.params.stream_timeout / 4 < self.deadline;
        let has_room = self.written < MAX_WRITTEN.min(cx.params.max_stream_message);
        self.is_dialled && (self.waiting.is_some() || has_time && has_room)
    }

    fn write(&mut self, id: StreamId, bytes: Vec<u8>, cx: &mut Cx) {
        match &mut self.waiting {
            Some(waiting) if waiting.len() < MAX_WAITING => waiting.extend(bytes),
            Some(_) => cx.counters.refused_forwards += 1,
            None => {
                self.written += bytes.len();
                cx.push(Output::WriteTunnel { id, bytes });
            }
        }
    }

    /// Returns the datagrams that `bytes` complete.
    fn read(&mut self, bytes: &[u8]) -> Vec<Vec<u8>> {
        self.received.extend_from_slice(bytes);
        let mut datagrams = Vec::new();
        let mut rest = &self.received[..];
        while let Some((len, body)) = rest.split_first_chunk()
            && let Some((datagram, after)) = body.split_at_checked(u16::from_le_bytes(*len).into())
        {
            if !datagram.is_empty() {
                datagrams.push(datagram.to_vec());
            }
            rest = after;
        }
        let consumed = self.received.len() - rest.len();
        self.received.drain(..consumed);
        datagrams
    }
}

impl Transport {
    pub(crate) fn is_tunnel(&self, id: StreamId) -> bool {
        self.tunnels.contains_key(&id)
    }

    /// Sends a finished datagram over a tunnel, and dials one if necessary.
    pub(crate) fn send_tunnelled(&mut self, to: &Arc<Profile>, datagram: &[u8], cx: &mut Cx) {
        let Ok(len) = u16::try_from(datagram.len()) else {
            return;
        };
        if cx.phase == Phase::Stopped {
            return;
        }
        let framed = [&len.to_le_bytes(), datagram].concat();
        let best = self
            .tunnels
            .iter_mut()
            .filter(|(_, tunnel)| tunnel.peer.view_share == to.view_share && tunnel.is_writable(cx))
            .max_by_key(|(_, tunnel)| tunnel.waiting.is_none());
        if let Some((&id, tunnel)) = best {
            return tunnel.write(id, framed, cx);
        }
        let id = self.streams.take_id();
        cx.push(Output::OpenStream { id, to: to.addr });
        self.add_tunnel(id, to, Some(framed), cx);
    }

    /// Turns an inbound stream into a tunnel from a member.
    pub(crate) fn accept_tunnel(&mut self, id: StreamId, from: &Arc<Profile>, cx: &mut Cx) {
        self.streams.remove(id, cx);
        self.add_tunnel(id, from, None, cx);
        let bytes = 0_u16.to_le_bytes().to_vec();
        cx.push(Output::WriteTunnel { id, bytes });
    }

    fn add_tunnel(
        &mut self,
        id: StreamId,
        peer: &Arc<Profile>,
        waiting: Option<Vec<u8>>,
        cx: &mut Cx,
    ) {
        if self.tunnels.len() >= MAX_TUNNELS.min(cx.params.max_inbound_streams / 2)
            && let Some((oldest, _)) = self.tunnels.pop_first()
        {
            close(oldest, cx);
            cx.counters.evicted_tunnels += 1;
        }
        let mut lifetime = cx.params.stream_timeout;
        if waiting.is_some() {
            lifetime = lifetime.min(cx.params.probe_interval * CONNECT_PROBES);
        }
        let tunnel = Tunnel {
            peer: Arc::clone(peer),
            is_dialled: waiting.is_some(),
            key: self.envelope.key_for(peer.addr),
            waiting,
            received: Vec::new(),
            written: 0,
            deadline: cx.now + lifetime,
        };
        cx.timers.set_earlier(Timer::Tunnel, tunnel.deadline);
        self.tunnels.insert(id, tunnel);
    }

    /// Advances a tunnel by one input. Returns its peer and the datagrams that have arrived, if any.
    pub(crate) fn on_tunnel_input(
        &mut self,
        id: StreamId,
        input: StreamInput<'_>,
        cx: &mut Cx,
    ) -> Option<(Arc<Profile>, Vec<Vec<u8>>)> {
        let tunnel = self.tunnels.get_mut(&id)?;
        match input {
            StreamInput::Opened if tunnel.waiting.is_some() => {
                let to = StreamWrite {
                    id,
                    wire: Wire::Native,
                    key: tunnel.key,
                    dialled: true,
                };
                cx.push(Output::Write(
                    to,
                    StreamContent::Tunnel(tunnel.peer.name.clone()),
                ));
            }
            StreamInput::Opened | StreamInput::Data([]) => {}
            // Any other first byte begins a refusal.
            StreamInput::Data(bytes @ [first, ..]) if tunnel.waiting.is_none() || *first == 0 => {
                cx.counters.stream_bytes_received += bytes.len() as u64;
                if let Some(waiting) = tunnel.waiting.take() {
                    tunnel.deadline = cx.now + cx.params.stream_timeout;
                    tunnel.write(id, waiting, cx);
                }
                let datagrams = tunnel.read(bytes);
                return (!datagrams.is_empty()).then(|| (Arc::clone(&tunnel.peer), datagrams));
            }
            StreamInput::Data(_) | StreamInput::Finished | StreamInput::Failed(_) => {
                if let StreamInput::Data(refusal) = input {
                    cx.counters.stream_bytes_received += refusal.len() as u64;
                }
                self.tunnels.remove(&id);
                close(id, cx);
            }
        }
        None
    }

    /// Handles [`Timer::Tunnel`].
    pub(crate) fn expire_tunnels(&mut self, cx: &mut Cx) {
        self.tunnels.retain(|&id, tunnel| {
            if tunnel.deadline <= cx.now {
                close(id, cx);
                return false;
            }
            cx.timers.set_earlier(Timer::Tunnel, tunnel.deadline);
            true
        });
    }

    pub(crate) fn close_tunnels(&mut self, cx: &mut Cx) {
        for id in mem::take(&mut self.tunnels).into_keys() {
            close(id, cx);
        }
    }
}

/// A datagram that is still unsent has been retransmitted by now, so nothing is flushed.
fn close(id: StreamId, cx: &mut Cx) {
    cx.push(Output::CloseStream { id, abort: true });
}
