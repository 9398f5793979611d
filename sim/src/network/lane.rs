//! One direction of a connection: the segments that have been written, and when they arrive.

use std::collections::VecDeque;

use super::flow::{Fate, Flow};

/// The unread bytes at which a receiver stops its sender: Linux's initial buffer for TCP.
const RECEIVE_BUFFER: usize = 128 * 1024;

/// A unit of traffic on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Segment {
    /// A connection request, like TCP's SYN.
    Dial,
    /// The connection is established.
    Accepted,
    /// No process is listening.
    Refused,
    Data(Vec<u8>),
    /// Orderly end of this direction.
    Finish,
    /// The sender has aborted the connection, or does not know it.
    Reset,
    /// The network breaks the connection here, for both ends.
    Severed,
}

impl Segment {
    /// Returns the bytes that it takes in the stream. As in TCP, a signal counts as one.
    fn size(&self) -> usize {
        match self {
            Self::Data(payload) => payload.len().max(1),
            _ => 1,
        }
    }
}

/// The traffic toward one end of a connection. Times are in nanoseconds.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lane {
    flow: Flow,
    /// The segments whose arrival is not certain yet.
    written: VecDeque<Segment>,
    /// The bytes of the first of them that have moved on to `arriving`.
    moved: usize,
    /// The time of the queued event for the sender, if there is one.
    wake: Option<u64>,
    arriving: VecDeque<(u64, Segment)>,
    /// The arrival time of the last segment, which later ones cannot precede.
    last: u64,
    /// Whether the receiver has an event for this lane, in the queue or in its backlog.
    is_expected: bool,
}

impl Lane {
    pub(crate) fn write(&mut self, segment: Segment) {
        self.flow.write(segment.size());
        self.written.push_back(segment);
    }

    /// Sets whether the sender repeats packets as soon as Linux does.
    pub(super) fn follow_linux(&mut self, follows: bool) {
        self.flow.follows_linux = follows;
    }

    /// Returns the first segment whose arrival is not certain yet.
    pub(crate) fn outstanding(&self) -> Option<&Segment> {
        self.written.front()
    }

    /// Returns the retransmission timeouts since the last acknowledgement.
    #[cfg(feature = "internal")]
    pub(crate) fn timeouts(&self) -> u32 {
        self.flow.timeouts
    }

    /// Sends what can be sent now. Returns the time of the sender's next event, if it needs a new one.
    pub(super) fn advance(&mut self, now: u64, transmit: impl FnMut(usize) -> Fate) -> Option<u64> {
        let wake = self.flow.advance(now, self.has_room(now), transmit);
        while let Some((at, mut bytes)) = self.flow.pop_arrival() {
            self.last = self.last.max(at);
            while bytes > 0
                && let Some(segment) = self.take_written(bytes)
            {
                bytes -= segment.size();
                self.arriving.push_back((self.last, segment));
            }
        }
        let wake = wake.filter(|&wake| self.wake.is_none_or(|queued| wake < queued))?;
        self.wake = Some(wake);
        self.wake
    }

    /// Takes the next written segment, or its next `most` bytes.
    fn take_written(&mut self, most: usize) -> Option<Segment> {
        match self.written.front()? {
            Segment::Data(payload) if self.moved > 0 || payload.len() > most => {
                let end = payload.len().min(self.moved + most);
                let part = payload[self.moved..end].to_vec();
                self.moved = end;
                if end == payload.len() {
                    self.written.pop_front();
                    self.moved = 0;
                }
                Some(Segment::Data(part))
            }
            _ => self.written.pop_front(),
        }
    }

    fn has_room(&self, now: u64) -> bool {
        let unread = self.arriving.iter().take_while(|(at, _)| *at < now);
        unread.map(|(_, segment)| segment.size()).sum::<usize>() < RECEIVE_BUFFER
    }

    /// Handles an event for the sender. Returns `false` if an earlier one has replaced it.
    pub(crate) fn wake(&mut self, now: u64) -> bool {
        self.wake.take_if(|wake| *wake == now).is_some()
    }

    /// Returns `true` if the sender waits for nothing but the receiver to read.
    pub(crate) fn awaits_reader(&self) -> bool {
        self.wake.is_none() && !self.written.is_empty()
    }

    /// Returns the time of the receiver's next event, if it needs a new one.
    pub(crate) fn expect_arrival(&mut self) -> Option<u64> {
        let (at, _) = self.arriving.front().filter(|_| !self.is_expected)?;
        self.is_expected = true;
        Some(*at)
    }

    /// Returns the segment that arrives next.
    pub(crate) fn head(&self) -> Option<&Segment> {
        self.arriving.front().map(|(_, segment)| segment)
    }

    /// Handles an event for the receiver. Returns no segment if the event's own was aborted.
    pub(crate) fn receive(&mut self, now: u64) -> Option<Segment> {
        self.is_expected = false;
        self.arriving.front().filter(|(at, _)| *at <= now)?;
        self.arriving.pop_front().map(|(_, segment)| segment)
    }

    /// Drops the segments whose arrival is not certain yet.
    pub(super) fn stop_sending(&mut self) {
        self.flow.discard();
        self.written.clear();
        self.moved = 0;
        self.wake = None;
    }

    /// Drops all segments, except those that arrive before `from`.
    pub(super) fn abort(&mut self, from: u64) {
        self.stop_sending();
        self.arriving.retain(|(at, _)| *at < from);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(delay: u64) -> impl FnMut(usize) -> Fate {
        move |_| Fate {
            leaves: 0,
            arrives: Some(delay),
            acked: Some(2 * delay),
        }
    }

    /// Returns a lane with a segment of one byte for each delay.
    fn sent(delays: [u8; 2]) -> Lane {
        let mut lane = Lane::default();
        for delay in delays {
            lane.write(Segment::Data(vec![delay]));
            assert_eq!(lane.advance(0, after(delay.into())), None);
        }
        lane
    }

    #[test]
    fn segments_keep_their_order_though_later_ones_are_faster() {
        let mut lane = sent([50, 20]);
        for byte in [50, 20] {
            assert_eq!(lane.expect_arrival(), Some(50));
            assert_eq!(lane.expect_arrival(), None, "one event at a time");
            assert_eq!(lane.receive(50), Some(Segment::Data(vec![byte])));
        }
        assert_eq!(lane.expect_arrival(), None);
    }

    #[test]
    fn an_abort_does_not_overtake_what_is_about_to_arrive() {
        let mut lane = sent([10, 20]);
        lane.abort(15);
        assert_eq!(lane.receive(20), Some(Segment::Data(vec![10])));
        assert_eq!(lane.receive(20), None);
    }

    #[test]
    fn a_sender_waits_for_a_slow_reader_and_every_byte_arrives_in_order() {
        let payload = Vec::from_iter((0..1_000_000u32).map(|nth| (nth % 251) as u8));
        let mut lane = Lane::default();
        lane.write(Segment::Data(payload.clone()));
        let mut now = 0;
        let mut received = Vec::new();
        let mut reads = 0;
        while lane.awaits_reader() {
            while let Some(wake) = lane.advance(now, after(10)) {
                now = wake;
                assert!(lane.wake(now));
            }
            now += 10;
            while let Some(Segment::Data(part)) = lane.receive(now) {
                received.extend(part);
            }
            reads += 1;
        }
        assert!(reads >= 3, "{reads} reads");
        assert!(received == payload);
    }
}
