//! The sender of one direction of a stream: a model of TCP that counts bytes, but holds none.
//!
//! The fate of a packet and of its acknowledgement is decided when it is sent. The sender acts on it
//! only when a real one would know it, and needs no timer once everything is certain to arrive. A short
//! exchange without loss therefore costs no extra event. Times are in nanoseconds.

#[cfg(test)]
mod tests;
mod window;

use std::collections::VecDeque;

use window::Window;

/// The payload of a full packet on Ethernet, in bytes.
pub(super) const MAX_PAYLOAD: usize = 1_448;

/// The retransmission timeout until a round trip has been measured (RFC 6298).
const HANDSHAKE_TIMEOUT: u64 = 1_000_000_000;
/// How often Linux repeats a handshake before the timeout begins to double: `tcp_syn_linear_timeouts`.
const LINEAR_TIMEOUTS: u32 = 4;
/// What Linux at least adds to the round trip for a retransmission timeout.
const MIN_TIMEOUT: u64 = 200_000_000;
const MAX_TIMEOUT: u64 = 120_000_000_000;
/// What is added to two round trips before the last packets of a flight are probed for.
const PROBE_MARGIN: u64 = 2_000_000;

/// Packets within this time are sent, received and acknowledged together, as with offloading.
const BATCH: u64 = 1_000_000;

/// What happens to a packet. All are delays from when it is sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fate {
    /// Until it has left its host.
    pub(super) leaves: u64,
    pub(super) arrives: Option<u64>,
    /// Until its acknowledgement is back.
    pub(super) acked: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
struct Packet {
    number: u64,
    len: usize,
}

/// One attempt to send a packet.
#[derive(Debug, Clone, Copy)]
struct Attempt {
    packet: Packet,
    sent_at: u64,
    left_at: u64,
    acked_at: Option<u64>,
}

/// The state of a sender.
#[derive(Debug, Clone, Default)]
pub(super) struct Flow {
    /// Whether a handshake and a lone packet are repeated as soon as Linux does, and not as in RFC 6298.
    pub(super) follows_linux: bool,
    /// The bytes that have been written, but never sent.
    unsent: usize,
    /// The length and the arrival time of each packet that [`Flow::pop_arrival`] has yet to return.
    reassembly: VecDeque<(usize, Option<u64>)>,
    /// The number of the first packet in `reassembly`.
    first: u64,
    in_flight: VecDeque<Attempt>,
    /// The packets to send again.
    lost: VecDeque<Packet>,
    window: Window,
    round_trip: Option<u64>,
    last_ack: u64,
    /// Whether a timer has expired since the last acknowledgement. One packet is then sent at a time.
    is_probing: bool,
    /// The retransmission timeouts since the last acknowledgement.
    pub(super) timeouts: u32,
    /// When the last full batch has left the host. Waiting for it bounds the host's queue.
    throttled_until: u64,
}

impl Flow {
    pub(super) fn write(&mut self, len: usize) {
        self.unsent += len;
    }

    /// Gives up everything that is not certain to arrive in order.
    pub(super) fn discard(&mut self) {
        *self = Self {
            round_trip: self.round_trip,
            ..Self::default()
        };
    }

    /// Sends what the window allows, and returns when to call it again. `transmit` gets the length
    /// of each packet. New bytes are sent only if the receiver `has_room`.
    pub(super) fn advance(
        &mut self,
        now: u64,
        has_room: bool,
        mut transmit: impl FnMut(usize) -> Fate,
    ) -> Option<u64> {
        self.read_acks(now);
        if self.next_ack().is_none() && self.timer().is_some_and(|timer| timer <= now) {
            self.expire(now);
        }
        if self.in_flight.is_empty() && now - self.last_ack > self.timeout() {
            self.window.on_idle();
        }
        let mut first_leaves = None;
        while self.throttled_until <= now
            && self.is_window_open()
            && let Some(packet) = self.next_packet(has_room)
        {
            let fate = transmit(packet.len);
            self.record(packet, fate, now);
            if fate
                .leaves
                .saturating_sub(*first_leaves.get_or_insert(fate.leaves))
                >= BATCH
            {
                self.throttled_until = now.saturating_add(fate.leaves);
            }
        }
        self.next_wake(has_room).map(|wake| wake.max(now))
    }

    /// Returns the arrival time and the number of the next bytes that arrive without a gap.
    pub(super) fn pop_arrival(&mut self) -> Option<(u64, usize)> {
        let begins = self.reassembly.front()?.1?;
        let mut ends = begins;
        let mut bytes = 0;
        while let Some(&(len, Some(at))) = self.reassembly.front()
            && at <= begins.saturating_add(2 * BATCH)
        {
            ends = ends.max(at);
            bytes += len;
            self.reassembly.pop_front();
            self.first += 1;
        }
        Some((ends, bytes))
    }

    fn is_window_open(&self) -> bool {
        let limit = if self.is_probing {
            1
        } else {
            self.window.packets()
        };
        self.in_flight.len() < limit
    }

    fn next_packet(&mut self, has_room: bool) -> Option<Packet> {
        if let Some(packet) = self.lost.pop_front() {
            return Some(packet);
        }
        if self.unsent == 0 || !has_room {
            return None;
        }
        let number = self.first + self.reassembly.len() as u64;
        let len = self.unsent.min(MAX_PAYLOAD);
        self.unsent -= len;
        self.reassembly.push_back((len, None));
        Some(Packet { number, len })
    }

    fn record(&mut self, packet: Packet, mut fate: Fate, now: u64) {
        if self.round_trip.is_none() {
            // The next step of a handshake acknowledges this one, and is delayed or lost separately.
            fate.acked = fate.arrives.map(|delay| delay.saturating_mul(2));
            self.round_trip = fate.acked;
        }
        if let Some(delay) = fate.arrives
            && let Some(index) = packet.number.checked_sub(self.first)
        {
            let (_, arrival) = &mut self.reassembly[index as usize];
            arrival.get_or_insert(now.saturating_add(delay));
        }
        self.in_flight.push_back(Attempt {
            packet,
            sent_at: now,
            left_at: now.saturating_add(fate.leaves),
            acked_at: fate.acked.map(|delay| now.saturating_add(delay)),
        });
    }

    fn is_missing(&self, packet: Packet) -> bool {
        let index = packet.number.checked_sub(self.first);
        index.is_some_and(|index| self.reassembly[index as usize].1.is_none())
    }

    /// Handles the acknowledgements that are back. Each tells which earlier packets are missing.
    fn read_acks(&mut self, now: u64) {
        let is_window_used = 2 * self.in_flight.len() >= self.window.packets();
        while let Some((index, acked_at)) = self.next_ack().filter(|&(_, at)| at <= now) {
            let sample = acked_at - self.in_flight[index].sent_at;
            self.round_trip = self.round_trip.map(|mean| mean - mean / 8 + sample / 8);
            self.last_ack = self.last_ack.max(acked_at);
            self.timeouts = 0;
            if std::mem::take(&mut self.is_probing) {
                let mut lost = std::mem::take(&mut self.lost);
                lost.retain(|&packet| self.is_missing(packet));
                self.lost = lost;
            }
            for nth in 0..=index {
                let attempt = self.in_flight[nth];
                if self.is_missing(attempt.packet) {
                    self.window.on_loss(attempt.sent_at, acked_at);
                    self.lost.push_back(attempt.packet);
                } else if is_window_used {
                    self.window.on_ack(attempt.sent_at, acked_at);
                }
            }
            self.in_flight.drain(..=index);
        }
    }

    /// Returns the index and the time of the first attempt that will be acknowledged.
    fn next_ack(&self) -> Option<(usize, u64)> {
        let mut attempts = self.in_flight.iter().enumerate();
        attempts.find_map(|(index, attempt)| Some((index, attempt.acked_at?)))
    }

    /// Returns the retransmission timeout, with its backoff.
    fn timeout(&self) -> u64 {
        let base = self.round_trip.map_or(HANDSHAKE_TIMEOUT, |round_trip| {
            round_trip.saturating_add(round_trip.max(MIN_TIMEOUT))
        });
        let linear = if self.is_linux_handshake() {
            LINEAR_TIMEOUTS
        } else {
            0
        };
        let backoff = 2u64.saturating_pow(self.timeouts.saturating_sub(linear));
        base.saturating_mul(backoff).min(MAX_TIMEOUT)
    }

    fn is_linux_handshake(&self) -> bool {
        self.follows_linux && self.round_trip.is_none()
    }

    /// Returns the delay of a tail loss probe, if one precedes the timeout (RFC 8985).
    fn probe_delay(&self) -> Option<u64> {
        let round_trip = self.round_trip?;
        if self.in_flight.len() > 1 {
            return Some(round_trip.saturating_mul(2).saturating_add(PROBE_MARGIN));
        }
        // The acknowledgement of a lone packet may be delayed, so its probe waits for a whole timeout.
        (self.follows_linux && !self.is_probing).then(|| self.timeout())
    }

    /// Returns when the sender stops waiting for an acknowledgement.
    fn timer(&self) -> Option<u64> {
        let since = self.in_flight.front()?.left_at.max(self.last_ack);
        Some(since.saturating_add(self.probe_delay().unwrap_or_else(|| self.timeout())))
    }

    /// Takes all packets in flight for lost.
    fn expire(&mut self, now: u64) {
        // A lost handshake says nothing about the capacity of the path.
        if self.round_trip.is_some() && !self.is_probing {
            self.window.on_loss(self.in_flight[0].sent_at, now);
        }
        if self.probe_delay().is_none() {
            self.timeouts += 1;
            // One lost handshake does not cost the initial window (RFC 6928).
            if self.timeouts > 1 || !self.is_linux_handshake() {
                self.window.on_timeout();
            }
        }
        self.is_probing = true;
        while let Some(attempt) = self.in_flight.pop_back() {
            self.lost.push_front(attempt.packet);
        }
    }

    fn next_wake(&self, has_room: bool) -> Option<u64> {
        let has_more = !self.lost.is_empty() || (self.unsent > 0 && has_room);
        if has_more && self.is_window_open() {
            return Some(self.throttled_until);
        }
        let acks = self.in_flight.iter().map(|attempt| attempt.acked_at);
        if !has_more && acks.clone().all(|ack| ack.is_some()) {
            return None;
        }
        let Some((_, first)) = self.next_ack() else {
            return self.timer();
        };
        let batch = acks
            .flatten()
            .take_while(|&at| at <= first.saturating_add(BATCH));
        batch.max()
    }
}
