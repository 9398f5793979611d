//! The cluster label and encryption of packets and streams (wire-protocol reference, sections 2.3
//! and 2.4).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::UNAWAITED_SEQ;
use super::peer_keys::PeerKeys;
use crate::action::StreamFailure;
use crate::context::Cx;
use crate::context::dest::{Dest, KeyChoice};
use crate::event::Event;
use crate::keyring::Keyring;
use crate::member::Profile;
use crate::rng::Rng;
use crate::secret;
use crate::time::Instant;
use crate::wire::Wire;
use crate::wire::label::{Label, LabelError};
use crate::wire::memberlist::{self, Framing, Unpacker};
use crate::wire::native::{self, Frame};
use crate::wire::seal::{self, FRAME_FIRST_BYTE, PACKET_OVERHEAD, Seal, SealError, Sealer};

/// The minimum interval between reports of decryption failures.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// Labels and encrypts packets and streams. Frequently used fields come first in memory.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C)]
pub(crate) struct Envelope {
    label: Label,
    /// Never saved.
    #[serde(skip)]
    ring: Option<Box<Ring>>,
    /// The time of the last successful decryption.
    opened: Option<Instant>,
    /// The time of the last report of a decryption failure.
    reported_at: Option<Instant>,
    /// Set if that report was about a stream.
    has_reported_stream: bool,
    /// Set if nothing has been decrypted since `reported_at`.
    undecryptable: bool,
    /// Set if the current input arrived in plaintext although there are keys.
    #[serde(skip)]
    exposed: bool,
    /// Set if the current output is plaintext although there are keys.
    #[serde(skip)]
    pub(crate) exposes: bool,
    /// A reusable buffer for decryption.
    #[serde(skip)]
    scratch: Vec<u8>,
    pub(crate) peer_keys: PeerKeys,
    /// The index of the key that decrypted the last stream frame.
    #[serde(skip)]
    pub(crate) key_in_hand: u8,
    nonces: Rng,
}

#[derive(Debug, Clone)]
struct Ring {
    keys: Keyring,
    sealer: Sealer,
}

impl Envelope {
    pub(crate) const fn new(label: Label, nonces: Rng) -> Self {
        Self {
            label,
            ring: None,
            nonces,
            scratch: Vec::new(),
            opened: None,
            reported_at: None,
            has_reported_stream: false,
            undecryptable: false,
            exposed: false,
            exposes: false,
            peer_keys: PeerKeys::new(),
            key_in_hand: 0,
        }
    }

    pub(crate) fn set_keys(&mut self, keys: Keyring) {
        if let Some(ring) = &self.ring {
            self.peer_keys.on_keyring_changed(&ring.keys, &keys);
        }
        let sealer = Sealer::new(&keys);
        self.ring = Some(Box::new(Ring { keys, sealer }));
    }

    pub(crate) fn label(&self) -> &Label {
        &self.label
    }

    pub(crate) fn keys(&self) -> Option<&Keyring> {
        self.ring.as_ref().map(|ring| &ring.keys)
    }

    /// Returns `false` if there is neither a label nor encryption.
    pub(crate) fn is_used(&self) -> bool {
        self.ring.is_some() || self.label.header_len() > 0
    }

    /// Returns `true` if the current input is unauthenticated although there are keys.
    pub(crate) const fn is_exposed(&self) -> bool {
        self.exposed
    }

    /// Records whether the current input arrived in plaintext.
    pub(crate) fn expose(&mut self, unsealed: bool) {
        self.exposed = unsealed && self.ring.is_some();
    }

    /// Begins a packet of at most `budget` bytes; [`seal_packet`](Self::seal_packet) ends it.
    #[inline]
    pub(crate) fn open_packet(&self, buf: &mut Vec<u8>, budget: usize) {
        if self.ring.is_some() {
            // A reallocation would leave plaintext in freed memory. The extra space holds a message
            // that turns out not to fit.
            buf.reserve(2 * budget);
        }
        self.label.append_header(buf);
    }

    /// Records which key a peer has used.
    #[inline]
    fn opened_by(&mut self, from: SocketAddr, key: usize, now: Instant) {
        if key > 0 || !self.peer_keys.is_empty() {
            self.peer_keys
                .on_used(from, u8::try_from(key).unwrap_or(0), now);
        }
    }

    /// Records that a peer has not acknowledged a ping or the packet of a link in time.
    pub(crate) fn on_timeout(&mut self, peer: SocketAddr, cx: &Cx) {
        self.peer_keys
            .on_silence(peer, cx.params.probe_timeout, cx.now);
    }

    /// Offers the primary key to a member that has answered a probe in another one.
    #[inline]
    pub(crate) fn on_probe_answered(&mut self, member: &Profile, cx: &mut Cx) {
        if !self.peer_keys.is_empty() {
            self.peer_keys.on_offer(member.addr, cx.now);
            self.offer_primary_key(UNAWAITED_SEQ, member, cx);
        }
    }

    /// Tries another key for a peer that could not decrypt a stream. It may never dial this node itself.
    pub(crate) fn on_key_refused(&mut self, peer: SocketAddr, cx: &Cx) {
        let count = self.keys().map_or(0, |ring| ring.keys().len());
        self.peer_keys
            .on_refused(peer, count, cx.params.probe_timeout, cx.now);
    }

    /// Pings a member under the primary key, if it has last used another one.
    ///
    /// Two nodes that have both changed keys would otherwise keep answering each other in the old one, and a
    /// suspect that has removed the old one could not answer at all.
    pub(crate) fn offer_primary_key(&self, seq: u32, member: &Profile, cx: &mut Cx) {
        if !self.peer_keys.is_empty() && member.tree && self.key_for(member.addr) > 0 {
            let mut to = cx.dest(member);
            // The member may lack the key, so gossip in this packet could be lost.
            to.key = KeyChoice::at(0);
            to.piggyback = false;
            cx.ping(seq, &member.name, to);
        }
    }

    /// Returns the index of the key for a peer.
    pub(crate) fn key_for(&self, to: SocketAddr) -> u8 {
        self.peer_keys.key_for(to)
    }

    /// Encrypts the packet that begins at `start`, if there are keys.
    pub(crate) fn seal_packet(&mut self, buf: &mut Vec<u8>, start: usize, to: Dest, cx: &mut Cx) {
        if let Some(Ring { sealer, .. }) = self.ring.as_deref() {
            cx.counters.encryptions += 1;
            let mut seal =
                Seal::new(sealer.nonce(self.nonces.nonce(), &self.label, false, &buf[start..]));
            seal.key = to
                .key
                .index()
                .unwrap_or_else(|| self.key_for(to.addr))
                .into();
            sealer.seal(buf, start, seal, self.label.as_bytes());
        }
    }

    /// Encrypts the frame that begins at `start` with the key at this index, if there are keys.
    pub(crate) fn seal_frame(&mut self, buf: &mut Vec<u8>, start: usize, key: u8, cx: &mut Cx) {
        if let Some(Ring { sealer, .. }) = self.ring.as_deref() {
            cx.counters.encryptions += 1;
            let mut seal =
                Seal::new(sealer.nonce(self.nonces.nonce(), &self.label, true, &buf[start..]));
            seal.key = key.into();
            sealer.seal_with_header(buf, start, seal, &self.label);
        }
    }

    /// Returns `true` if no recent input could be decrypted.
    pub(crate) const fn cannot_decrypt(&self) -> bool {
        self.undecryptable
    }

    /// Returns the bytes available for messages in a packet of `budget` bytes.
    pub(crate) fn room(&self, budget: usize) -> usize {
        // Reserved even if outgoing encryption is off, because packets with keys are always
        // encrypted.
        let seal = match self.ring {
            Some(_) => PACKET_OVERHEAD,
            None => 0,
        };
        budget.saturating_sub(seal + self.label.header_len())
    }

    /// Strips the cluster label. Returns `None` if the datagram has another label.
    #[inline(always)]
    pub(crate) fn unlabel<'b>(&self, bytes: &'b [u8]) -> Option<&'b [u8]> {
        let labelled = self.label.check(bytes).ok()?;
        Some(&bytes[labelled..])
    }

    /// Takes the decryption buffer, which must be [returned](Self::put_back).
    pub(crate) fn take_scratch(&mut self) -> Vec<u8> {
        core::mem::take(&mut self.scratch)
    }

    /// Zeroises and stores the decryption buffer.
    pub(crate) fn put_back(&mut self, mut scratch: Vec<u8>) {
        secret::truncate(&mut scratch, 0);
        self.scratch = scratch;
    }

    /// Decrypts a packet into `copy`. Returns `None` if no key fits and plaintext is not accepted.
    /// Accepted plaintext is flagged until the next [`expose`](Self::expose).
    #[inline(never)]
    pub(crate) fn unseal<'b>(
        &mut self,
        from: SocketAddr,
        bytes: &'b [u8],
        copy: &'b mut Vec<u8>,
        cx: &mut Cx,
    ) -> Option<&'b [u8]> {
        copy.clear();
        copy.extend_from_slice(bytes);
        let ring = self.ring.as_ref();
        let opened = ring.map(|ring| ring.sealer.open(copy, self.label.as_bytes()));
        let packet = match opened {
            Some(Ok((key, packet))) => {
                self.opened_by(from, key, cx.now);
                packet
            }
            _ if cx.params.verify_incoming || !is_plaintext(from, bytes, cx) => {
                self.not_decrypted(from, false, cx);
                return None;
            }
            _ => {
                self.expose(true);
                bytes
            }
        };
        self.on_decrypted(cx);
        Some(packet)
    }

    /// Records a successful decryption.
    fn on_decrypted(&mut self, cx: &mut Cx) {
        self.opened = Some(cx.now);
        if self.undecryptable {
            self.undecryptable = false;
            cx.event(Event::Decrypting);
        }
    }

    /// Records a decryption failure, and reports it periodically.
    pub(crate) fn not_decrypted(&mut self, from: SocketAddr, is_stream: bool, cx: &mut Cx) {
        cx.counters.dropped_undecryptable += 1;
        let recently =
            |at: &Option<Instant>| at.is_some_and(|at| cx.now.since(at) < REPORT_INTERVAL);
        // A stream comes from any port, so only a datagram tells which member has another key.
        let says_more = self.has_reported_stream && !is_stream;
        if recently(&self.reported_at) && !says_more {
            return;
        }
        // Without keys, this node can still read its own cluster, so the sender is misconfigured.
        let all = self.ring.is_some() && !recently(&self.opened);
        self.reported_at = Some(cx.now);
        self.has_reported_stream = is_stream;
        self.undecryptable = all;
        cx.event(Event::Undecryptable { from, all });
    }

    /// Labels and encrypts the frame at `start`, which is the first in its direction.
    pub(crate) fn wrap_frame(
        &mut self,
        buf: &mut Vec<u8>,
        start: usize,
        key: u8,
        dialled: bool,
        cx: &mut Cx,
    ) {
        if cx.params.verify_outgoing {
            self.seal_frame(buf, start, key, cx);
        }
        if dialled && self.label.header_len() > 0 {
            let frame = buf.split_off(start);
            self.label.append_header(buf);
            buf.extend_from_slice(&frame);
        }
    }

    /// Checks whether the bytes hold a whole frame. Its length includes the envelope.
    pub(crate) fn frame_in(
        &self,
        received: &[u8],
        framing: &mut Framing,
        dialled: bool,
        cx: &Cx,
    ) -> Result<Frame, StreamFailure> {
        let cap = cx.params.max_stream_message;
        let Some(label) = self.label_of(received, dialled)? else {
            return Ok(Frame::Partial);
        };
        let rest = &received[label..];
        let frame = if is_sealed(rest) {
            seal::frame(rest, cap).map_err(|error| match error {
                SealError::TooLarge { .. } => StreamFailure::TooLarge,
                _ => StreamFailure::Protocol,
            })?
        } else {
            let frame = match cx.wire_of(rest) {
                Some(Wire::Memberlist) => framing
                    .advance(rest, cap)
                    .map_err(|error| matches!(error, memberlist::StreamError::TooLarge { .. })),
                _ => native::frame(rest, cap)
                    .map_err(|error| matches!(error, native::StreamError::TooLarge { .. })),
            };
            frame.map_err(|too_large| match (&self.ring, too_large) {
                (Some(_), _) => StreamFailure::Undecryptable,
                (None, true) => StreamFailure::TooLarge,
                (None, false) => StreamFailure::Protocol,
            })?
        };
        Ok(match frame {
            Frame::Complete { len } => Frame::Complete { len: label + len },
            Frame::Partial => Frame::Partial,
        })
    }

    /// Returns the length of a stream's label header, or `None` if more bytes are needed.
    fn label_of(&self, received: &[u8], dialled: bool) -> Result<Option<usize>, StreamFailure> {
        if dialled {
            return Ok(Some(0));
        }
        match self.label.check(received) {
            Ok(len) => Ok(Some(len)),
            Err(LabelError::Partial) => Ok(None),
            Err(_) => Err(StreamFailure::OtherCluster),
        }
    }

    /// Removes the envelope of a complete frame. The second value is true if it arrived in
    /// plaintext although there are keys, which is allowed only for a refusal.
    pub(crate) fn unwrap_frame<'b>(
        &mut self,
        received: &'b mut [u8],
        dialled: bool,
        cx: &mut Cx,
    ) -> Result<(&'b [u8], bool), StreamFailure> {
        let label = self.label_of(received, dialled)?;
        let frame = &mut received[label.unwrap_or(0)..];
        if !is_sealed(frame) {
            self.expose(true);
            self.key_in_hand = 0;
            return Ok((frame, self.exposed && cx.params.verify_incoming));
        }
        let sealer = self.ring.as_ref().map(|ring| &ring.sealer);
        match sealer.map(|sealer| sealer.open_frame_by(frame, &self.label)) {
            Some(Ok((key, plain))) => {
                self.key_in_hand = u8::try_from(key).unwrap_or(0);
                self.on_decrypted(cx);
                Ok((plain, false))
            }
            Some(Err(SealError::NoKey)) | None => Err(StreamFailure::Undecryptable),
            Some(Err(_)) => Err(StreamFailure::Protocol),
        }
    }
}

/// Distinguishes a plaintext ping from an undecryptable packet, which can have the same first byte.
fn is_plaintext(from: SocketAddr, bytes: &[u8], cx: &Cx) -> bool {
    let may_be_sealed = bytes
        .first()
        .is_some_and(|&version| version <= seal::VERSION);
    !may_be_sealed || {
        let mut unpacker = Unpacker::new();
        let packet = memberlist::read_packet(bytes, cx.origin(from), &mut unpacker);
        packet.is_ok_and(|mut messages| matches!(messages.next(), Some(Ok(_))))
    }
}

/// Returns `true` if a frame is encrypted, with any key.
fn is_sealed(frame: &[u8]) -> bool {
    frame.first() == Some(&FRAME_FIRST_BYTE)
}
